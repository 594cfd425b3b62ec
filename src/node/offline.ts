// Checks the logs of a data directory without running a node, for `sidelog verify` and its --accept-loss. Checking
// changes nothing. Accepting a loss lets a log that refuses records take them again, and gives up what is damaged. The
// caller has locked the data directory.
//
// Invariant: nothing is removed. A file that is in the way (a damaged snapshot, or one of lost entries) is renamed.
import { Catalog } from '../catalog/catalog.ts';
import { CLUSTER_LOG } from '../catalog/types.ts';
import { DiskError, isUnreadable, readWholeFile, withOpen } from '../index/disk.ts';
import type { Disk } from '../index/disk.ts';
import { decodeConfiguration, isSoleVoter } from '../raft/config.ts';
import { StateError } from '../replica/control.ts';
import { isManifest } from '../replica/modules/kafka/block-manifest.ts';
import { describeBlock, orderOf } from '../replica/modules/kafka/record-order.ts';
import { decodeSnapshotInSlices } from '../replica/snapshot.ts';
import { isSnapshotName, SNAPSHOT_BYTES_MAX, snapshotIndex, SnapshotStore } from '../replica/snapshot-store.ts';
import type { LogDescriptor } from '../replica/settings.ts';
import { ReplicaState, StateRebuild } from '../replica/state.ts';
import { DamageError, describeDamage, messageOf } from '../segment/damage.ts';
import type { DamageRange } from '../segment/damage.ts';
import { SyncGate } from '../segment/gates.ts';
import { segmentFirstIndex, segmentName } from '../segment/head.ts';
import { isTrimmed, NO_SEGMENT } from '../segment/recovery/heads-read.ts';
import { clearBadHead } from '../segment/recovery/last-end.ts';
import { RaftStateJournal } from '../segment/raft-state/journal.ts';
import type { RaftStateRecord } from '../segment/raft-state/journal-format.ts';
import { SegmentedLog } from '../segment/log.ts';
import type { LogOptions } from '../segment/log-options.ts';
import { acceptLoss, mendHeads } from '../segment/recovery/repair.ts';
import { verifyLog } from '../segment/recovery/verify.ts';
import type { VerifyReport } from '../segment/recovery/verify.ts';
import { batchIndex } from '../wire/batch.ts';
import { ignoreError } from '../wire/errors.ts';
import { LogFiles, LOGS, missingFolders, TRASH } from './logs/files.ts';
import type { FoundLog } from './logs/files.ts';
import { RestoreError } from './logs/restore.ts';
import { isUnbegun } from './logs/unbegun.ts';

const OFFLINE_SEGMENT_BYTES = 64 * 1024 * 1024;

export interface OfflineOptions {
  readonly disk: Disk;
  readonly yieldTurn: () => Promise<void>;
  /** Builds index files again that do not match their segment. */
  readonly repairIndex: boolean;
  /** Called now and then with how many bytes of a log were read, of how many. */
  readonly progress: (log: string, doneBytes: number, totalBytes: number) => void;
}

export interface LogCheck {
  readonly name: string;
  readonly uid: string;
  readonly folder: string;
  readonly deleted: boolean;
  /** Null when its segments cannot even be found; `faults` says why. */
  readonly report: VerifyReport | null;
  /** Faults of other files than segments and indexes: one line each. */
  readonly faults: string[];
}

/** Finds all logs, in the trash too. What a crash left half-made stays. Rejects with DiskError. */
export async function findLogs(disk: Disk): Promise<FoundLog[]> {
  const files = new LogFiles(disk);
  return [...(await files.look()), ...(await files.findTrash())];
}

/** Finds the folders of logs that the journal has and the disk has not. `entries` are those of the journal. */
export async function findMissing(disk: Disk, entries: readonly RaftStateRecord[]): Promise<string[]> {
  return missingFolders(entries, await findLogs(disk)).map((uid) => `${LOGS}/${uid}`);
}

/** Removes those logs from the journal, so that their names are free. Rejects with DiskError. */
export async function giveUpMissing(disk: Disk): Promise<void> {
  await withOpen(RaftStateJournal.open(disk, undefined, true), async (journal) => {
    const missing = new Set(missingFolders(journal.list(), await findLogs(disk)));
    for (const entry of journal.list()) {
      if (missing.has(entry.logUid.toString('hex'))) await journal.put({ ...entry, state: 'removed' });
    }
  });
}

/** Checks one log. */
export async function checkLog(found: FoundLog, options: OfflineOptions): Promise<LogCheck> {
  const { disk, yieldTurn, repairIndex, progress } = options;
  // `acceptLossOf` may have corrected the file since it was found.
  const { descriptor } = found.isCorrupt === true ? await new LogFiles(disk).reread(found) : found;
  const deleted = found.folder.startsWith(`${TRASH}/`);
  // The files of a log that is being restored get a new log_uid one by one, so they may differ. The next start finishes
  // that.
  const restoring = typeof descriptor !== 'string' && (descriptor.formerUid !== undefined && found.folder !== `${LOGS}/${found.uid}`);
  const faults: string[] = [];
  if (typeof descriptor === 'string') faults.push(`${found.folder}/log.json: ${descriptor}`);
  else if (descriptor.uid !== found.uid && !deleted) faults.push(`${found.folder}/log.json: names another log_uid`);
  const name = typeof descriptor === 'string' ? '' : descriptor.name;
  const identity = { name, uid: found.uid, folder: found.folder, deleted, faults };
  try {
    const directory = await new LogFiles(disk).generationFolder(found.folder);
    const logUid = Buffer.from(found.uid, 'hex');
    const newest = restoring ? null : await checkSnapshots(disk, directory, logUid, yieldTurn, faults);
    const rebuild = rebuildFrom(newest ?? new ReplicaState(logUid), name);
    const { appliedIndex } = rebuild.state;
    const manifests = new Set<number>();
    const report = await verifyLog({
      disk, directory, logUid: restoring ? null : logUid, repairIndex, yieldTurn, progress: (done, total) => progress(name, done, total),
      visit: (buffer, at) => {
        if (isManifest(buffer, at)) manifests.add(batchIndex(buffer, at));
        if (batchIndex(buffer, at) > appliedIndex) rebuild.visit(buffer, at);
      },
    });
    if (restoring) return { ...identity, report };
    // Only the fault matters here, so term and time may be 0.
    rebuild.reach({ lastTerm: 0, lastAppendTime: 0, ...report });
    const hasPeers = typeof descriptor !== 'string' && !isOnlyVoter(descriptor, rebuild.state);
    const remedy = hasPeers
      ? 'start the node, and the other replicas repair or replace this one'
      : 'the log takes no records until that is accepted (--accept-loss)';
    if (rebuild.fault !== '') faults.push(`${directory}: ${rebuild.fault}: ${remedy}`);
    // Damage is a finding of its own, which the operator can accept.
    const mapFault = report.damage.length > 0 ? null : faultOfBlockMap(rebuild.state, manifests);
    if (mapFault !== null) faults.push(`${directory}: ${mapFault}: replace this replica, or restore the log`);
    return { ...identity, report: { ...report, damage: [...report.damage, ...missingSegments(directory, report, rebuild)] } };
  } catch (error) {
    // A log that cannot be read is a finding, and the other logs are still checked.
    if (!(error instanceof RestoreError || error instanceof DiskError)) throw error;
    faults.push(messageOf(error));
    return { ...identity, report: null };
  }
}

function faultOfBlockMap({ modules, logStart, nextOffset }: ReplicaState, manifests: Set<number>): string | null {
  const order = orderOf(modules);
  if (order === null) return null;
  const lost = [...order.served, ...order.blocks].find(({ manifestIndex }) => !manifests.has(manifestIndex));
  return lost === undefined ? order.faultIn(logStart, nextOffset) : `${describeBlock(lost)} has lost its manifest`;
}

/** Removes the finding "no segment file" for a replica whose creation a crash interrupted. */
export async function excuseUnbegun(check: LogCheck, found: FoundLog, disk: Disk): Promise<LogCheck> {
  const { report } = check;
  if (report?.segments !== 0 || !(await isUnbegun(disk, found))) return check;
  return { ...check, report: { ...report, damage: report.damage.filter(({ reason }) => reason !== NO_SEGMENT) } };
}

/** The catalog of a cluster is a log whose commands only its own state machine can read. */
function rebuildFrom(state: ReplicaState, name: string): StateRebuild {
  if (name === CLUSTER_LOG) state.plugIn(new Catalog());
  return new StateRebuild(state);
}

/** Returns the newest valid snapshot, or null. Adds a line to `faults` for each that is not valid. */
async function checkSnapshots(
  disk: Disk, directory: string, logUid: Buffer, yieldTurn: () => Promise<void>, faults: string[],
): Promise<ReplicaState | null> {
  let newest: ReplicaState | null = null;
  for (const name of (await disk.list(directory)).filter(isSnapshotName).sort()) {
    const path = `${directory}/${name}`;
    try {
      const slices = decodeSnapshotInSlices(await readWholeFile(disk, path, SNAPSHOT_BYTES_MAX), logUid);
      let step = slices.next();
      for (; step.done !== true; step = slices.next()) await yieldTurn();
      newest = step.value;
    } catch (error) {
      if (!(error instanceof StateError || error instanceof DiskError)) throw error;
      faults.push(error instanceof StateError ? `${path}: ${error.message}` : messageOf(error));
    }
  }
  return newest;
}

/** Finds segment files that are missing at either end of the log. Only the log's state shows that they existed. */
function missingSegments(directory: string, report: VerifyReport, { state }: StateRebuild): DamageRange[] {
  const { firstIndex, firstOffset, lastIndex, nextOffset, segments } = report;
  // A log without any segment is reported already.
  if (segments === 0) return [];
  const missing: DamageRange[] = [];
  if (firstOffset > state.logStart) {
    missing.push({
      file: `${directory}/${segmentName(firstIndex)}`, position: 0, firstIndex: 1, lastIndex: firstIndex - 1,
      firstOffset: state.logStart, lastOffset: firstOffset - 1, reason: 'the segment files before this one are missing',
    });
  }
  if (state.appliedIndex > lastIndex) {
    missing.push({
      file: directory, position: 0, firstIndex: lastIndex + 1, lastIndex: state.appliedIndex,
      firstOffset: nextOffset, lastOffset: state.nextOffset - 1, reason: 'entries below the newest snapshot are missing at the end of the log',
    });
  }
  return missing;
}

/**
 * Makes a log take records again when damage hides its end or its state. Returns what was given up, one line each; no
 * line when there was no such damage. A damaged replica of a log with others would vote as if it had never had what it
 * gives up; so it counts no more instead, and its node gets a new one from the others. With `becomesOnlyVoter` it
 * continues instead, because it gets a new log_uid. Rejects with DiskError or DamageError.
 */
export async function acceptLossOf(found: FoundLog, disk: Disk, yieldTurn: () => Promise<void>, becomesOnlyVoter = false): Promise<string[]> {
  const files = new LogFiles(disk);
  if (found.isCorrupt === true && (await files.correctDescriptor(found.folder))) {
    const corrected = `${found.folder}/log.json: one flipped bit was corrected; no record was lost`;
    return [corrected, ...(await acceptLossOf(await files.reread(found), disk, yieldTurn))];
  }
  if (typeof found.descriptor === 'string') return [];
  const directory = await files.generationFolder(found.folder);
  const given: string[] = [];
  const uid = Buffer.from(found.uid, 'hex');
  const { name } = found.descriptor;
  given.push(...(await giveUpUnreadable(disk, directory)));
  for (const file of await mendHeads(disk, directory, uid)) given.push(`${file}: its damaged head was written anew; no record was lost by it`);
  let rebuild = await stateAt(disk, directory, uid, name, yieldTurn);
  if (!becomesOnlyVoter && !isOnlyVoter(found.descriptor, rebuild.state)) return [...given, ...(await giveUpReplica(found, disk, yieldTurn))];
  const endLost = await acceptLoss(disk, directory, uid, yieldTurn);
  if (endLost !== null) given.push(describeDamage(endLost));
  rebuild = await stateAt(disk, directory, uid, name, yieldTurn);
  if (rebuild.aheadOfLog) {
    await putSnapshotsAside(disk, directory, rebuild.lastIndex);
    given.push(
      `${directory}: the log ends before its newest snapshot: its last entries are lost and their offsets will be ` +
        'reused; producers, positions and fence are those of an older snapshot',
    );
    rebuild = await stateAt(disk, directory, uid, name, yieldTurn);
  }
  if (rebuild.fault === '') return given;
  given.push(`${directory}: ${rebuild.fault}: what they and all later entries said of producers, positions, fence and trims is forgotten`);
  await new SnapshotStore(disk, directory, yieldTurn).write(rebuild.state);
  return given;
}

/** Like `acceptLossOf`, but leaves a log that cannot be opened as it is. The next check or startup reports that log. */
export async function tryAcceptLossOf(...args: Parameters<typeof acceptLossOf>): Promise<string[]> {
  return acceptLossOf(...args).catch(ignoreError([DamageError, RestoreError, DiskError], []));
}

/** Turns bad blocks in snapshots and heads into ordinary corruption, which no later step fails on. */
async function giveUpUnreadable(disk: Disk, directory: string): Promise<string[]> {
  const given: string[] = [];
  for (const name of await disk.list(directory)) {
    const path = `${directory}/${name}`;
    if (isSnapshotName(name) && (await isUnreadableFile(disk, path)) && (await new LogFiles(disk).hasBadBlock(path))) {
      await disk.rename(path, `${path}.damaged`);
      given.push(`${path}: this snapshot is unreadable, and was renamed`);
    } else if (segmentFirstIndex(name) > 0) await clearBadHead(disk, path);
  }
  if (given.length > 0) await disk.syncDirectory(directory);
  return given;
}

function isUnreadableFile(disk: Disk, path: string): Promise<boolean> {
  return readWholeFile(disk, path, SNAPSHOT_BYTES_MAX).then(() => false, isUnreadable);
}

/** Whether no other replica of the log has a vote, as far as its own entries say. */
function isOnlyVoter({ replicaId, voters }: LogDescriptor, { configuration }: ReplicaState): boolean {
  const config = configuration === null ? null : decodeConfiguration(configuration);
  return config === null ? voters === undefined && configuration === null : isSoleVoter(config, replicaId);
}

async function giveUpReplica(found: FoundLog, disk: Disk, yieldTurn: () => Promise<void>): Promise<string[]> {
  const { faults, report, name } = await checkLog(found, { disk, yieldTurn, repairIndex: false, progress: () => {} });
  // Without the catalog a node does not know what to do; an emptied one is told everything when it joins again.
  if ((faults.length === 0 && report?.damage.length === 0) || name === CLUSTER_LOG) return [];
  const { replicaId } = found.descriptor as LogDescriptor;
  await withOpen(RaftStateJournal.open(disk, undefined, true), async (journal) => {
    const logUid = Buffer.from(found.uid, 'hex');
    await journal.put({ ...(journal.get(logUid, replicaId) ?? { logUid, replicaId, term: 0, vote: 0 }), state: 'lost' });
  });
  return [`${found.folder}: this replica counts no more; the other nodes of the cluster have the log, and give this one a new replica`];
}

export interface Rebuilt {
  /** As of the last entry of the log. */
  readonly state: ReplicaState;
  readonly lastIndex: number;
  /** After the last entry of the log. The state may be ahead of it. */
  readonly nextOffset: number;
  /** Why the state is not what the entries would make of it; '' when it is. */
  readonly fault: string;
  /** The newest snapshot is of an entry that the log does not have. */
  readonly aheadOfLog: boolean;
  /** Acknowledged entries may have followed `lastIndex`. */
  readonly isEndUnknown: boolean;
}

/** Rebuilds the state at the log's end from snapshots and entries, as a node does at its start. */
export async function stateAt(disk: Disk, directory: string, uid: Buffer, name: string, yieldTurn: () => Promise<void>): Promise<Rebuilt> {
  const loaded = await new SnapshotStore(disk, directory, yieldTurn).load(uid);
  // The state of trimmed entries is only in the snapshot, which may be readable later.
  if (loaded.state === null && loaded.unreadable !== null && (await isTrimmed(disk, directory))) throw loaded.unreadable;
  const rebuild = rebuildFrom(loaded.state ?? new ReplicaState(uid), name);
  const { state } = rebuild;
  const log = await SegmentedLog.open(
    offlineOptions(disk, directory, uid, yieldTurn),
    (buffer, at) => rebuild.visit(buffer, at),
    state.appliedIndex,
  );
  const { lastIndex, nextOffset } = log;
  const aheadOfLog = state.appliedIndex > lastIndex;
  rebuild.reach(log);
  const { fault } = rebuild;
  if (fault !== '') state.logStart = Math.max(state.logStart, log.firstOffset);
  const { isEndUnknown } = log;
  await log.close();
  return { state, lastIndex, nextOffset, fault, aheadOfLog, isEndUnknown };
}

/** Creates the empty first segment of a log, as the server does when it opens a new log. */
export async function beginLog(disk: Disk, directory: string, uid: Buffer, yieldTurn: () => Promise<void>): Promise<void> {
  const log = await SegmentedLog.create(offlineOptions(disk, directory, uid, yieldTurn));
  await log.close();
}

/** Opens a log that ends at `lastIndex` for appending. The caller must close it. */
export function openOffline(disk: Disk, directory: string, uid: Buffer, lastIndex: number, yieldTurn: () => Promise<void>): Promise<SegmentedLog> {
  const options = { ...offlineOptions(disk, directory, uid, yieldTurn), segmentBytes: OFFLINE_SEGMENT_BYTES };
  return SegmentedLog.open(options, () => {}, lastIndex);
}

function offlineOptions(disk: Disk, directory: string, logUid: Buffer, yieldTurn: () => Promise<void>): LogOptions {
  return {
    disk, directory, logUid, yieldTurn, segmentBytes: Number.MAX_SAFE_INTEGER, maxSegmentAgeMs: Number.MAX_SAFE_INTEGER,
    durability: { mode: 'fsync' }, cacheBytes: 0, syncGate: new SyncGate(1), defer: (task) => task(),
  };
}

async function putSnapshotsAside(disk: Disk, directory: string, lastIndex: number): Promise<void> {
  for (const name of (await disk.list(directory)).filter(isSnapshotName)) {
    if (snapshotIndex(name) > lastIndex) await disk.rename(`${directory}/${name}`, `${directory}/${name}.damaged`);
  }
  await disk.syncDirectory(directory);
}
