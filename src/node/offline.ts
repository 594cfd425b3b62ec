// Checks the logs of a data directory without running a node, for `sidelog verify` and its --accept-loss. Checking
// changes nothing. Accepting a loss lets a log that refuses records take them again, and gives up what is damaged. The
// caller has locked the data directory.
//
// Invariant: nothing is removed except indexes. A file that is in the way (a damaged snapshot, or one of lost
// entries) is renamed.
import { Catalog } from '../catalog/catalog.ts';
import { CLUSTER_LOG } from '../catalog/types.ts';
import { DiskError, isUnreadable, readWholeFile, withOpen } from '../index/disk.ts';
import type { Disk } from '../index/disk.ts';
import { decodeConfiguration, isSoleVoter } from '../raft/config.ts';
import { lostStartOf } from '../replica/catch-up/offsite-patch.ts';
import { isManifest } from '../replica/modules/kafka/block-manifest.ts';
import { describeBlock, orderOf } from '../replica/modules/kafka/record-order.ts';
import { acceptedDamage, isEndUnknown } from '../replica/salvage/losses.ts';
import { isSnapshotName, SNAPSHOT_BYTES_MAX, SnapshotStore } from '../replica/snapshot-store.ts';
import { replayFault, storeReplayStart } from '../replica/salvage/replay-start.ts';
import type { LogDescriptor } from '../replica/settings.ts';
import { ReplicaState, StateRebuild } from '../replica/state.ts';
import { DamageError, describeDamage, messageOf } from '../segment/damage.ts';
import type { DamageRange } from '../segment/damage.ts';
import { SyncGate } from '../segment/gates.ts';
import { type LogEnd, segmentFirstIndex, segmentName } from '../segment/head.ts';
import { isTrimmed, leavesNoSegment, listSegments, NO_SEGMENT } from '../segment/recovery/heads-read.ts';
import { clearBadHead } from '../segment/recovery/last-end.ts';
import { RaftStateJournal } from '../segment/raft-state/journal.ts';
import type { RaftStateRecord } from '../segment/raft-state/journal-format.ts';
import { SegmentedLog } from '../segment/log.ts';
import type { LogOptions, LogStart } from '../segment/log-options.ts';
import { acceptLoss, mendHeads } from '../segment/recovery/repair.ts';
import { verifyLog } from '../segment/recovery/verify.ts';
import type { VerifyReport } from '../segment/recovery/verify.ts';
import { assert } from '../wire/assert.ts';
import { batchIndex } from '../wire/batch.ts';
import { ignoreError } from '../wire/errors.ts';
import { LogFiles, LOGS, missingFolders, TRASH } from './logs/files.ts';
import type { FoundLog } from './logs/files.ts';
import { RestoreError } from './logs/restore.ts';
import { isUnbegun } from './logs/unbegun.ts';
import { LogListing } from './remedy/listing.ts';
import { type CheckedLog, planSalvage, type SalvagePlan } from './remedy/plan.ts';
import { putSnapshotsAside, readSnapshots, type StoredLog, storeSnapshot } from './remedy/snapshots.ts';

const OFFLINE_SEGMENT_BYTES = 64 * 1024 * 1024;

export interface OfflineOptions {
  readonly disk: Disk;
  readonly yieldTurn: () => Promise<void>;
  /** Builds index files again that do not match their segment. */
  readonly repairIndex: boolean;
  /** Called now and then with how many bytes of a log were read, of how many. */
  readonly progress: (log: string, doneBytes: number, totalBytes: number) => void;
  /** A command that examines many logs shares one listing, because each damaged log needs the names of all others. */
  readonly listing?: LogListing;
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
  /** What each feature would lose or repeat if this replica continued alone, one line each. */
  readonly effects: readonly string[];
  /** The ranges of `report.damage` whose loss an earlier remedy has accepted. */
  readonly accepted: readonly DamageRange[];
  /** Other replicas have a vote, and can repair this one. */
  readonly hasPeers: boolean;
  /** The damage hides the end of the log, so this replica cannot accept records. */
  readonly lacksEnd: boolean;
}

type ExaminedLog = LogCheck & { readonly plan: SalvagePlan | null };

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
  const { plan: _plan, ...check } = await examineLog(found, options);
  return check;
}

/** Returns the lines that `acceptLossOf` would announce for a sole voter, and changes nothing. */
export async function previewLossOf(
  found: FoundLog, disk: Disk, yieldTurn: () => Promise<void>, listing = new LogListing(disk),
): Promise<string[]> {
  return [...(await examineLog(found, quietOptions(disk, yieldTurn, listing))).effects];
}

function quietOptions(disk: Disk, yieldTurn: () => Promise<void>, listing: LogListing): OfflineOptions {
  return { disk, yieldTurn, listing, repairIndex: false, progress: () => {} };
}

async function examineLog(
  found: FoundLog, { disk, yieldTurn, repairIndex, progress, listing = new LogListing(disk) }: OfflineOptions,
): Promise<ExaminedLog> {
  // `acceptLossOf` may have corrected the file since it was found.
  const current = found.isCorrupt === true ? await new LogFiles(disk).reread(found) : found;
  const { descriptor } = await new LogFiles(disk).asCorrected(current);
  const deleted = found.folder.startsWith(`${TRASH}/`);
  // The files of a log that is being restored get a new log_uid one by one, so they may differ. The next start finishes
  // that.
  const restoring = typeof descriptor !== 'string' && descriptor.formerUid !== undefined &&
    (deleted ? descriptor.uid !== found.uid : found.folder !== `${LOGS}/${found.uid}`);
  const faults: string[] = [];
  if (typeof current.descriptor === 'string') faults.push(`${found.folder}/log.json: ${current.descriptor}`);
  else if (current.descriptor.uid !== found.uid && !deleted) faults.push(`${found.folder}/log.json: names another log_uid`);
  const name = typeof descriptor === 'string' ? '' : descriptor.name;
  const nothingLost = { effects: [], accepted: [], hasPeers: false, lacksEnd: false, plan: null };
  const identity = { name, uid: found.uid, folder: found.folder, deleted, faults, ...nothingLost };
  try {
    const directory = await new LogFiles(disk).generationFolder(found.folder);
    const logUid = Buffer.from(found.uid, 'hex');
    const stored = { disk, directory, logUid, yieldTurn };
    const newest = restoring ? null : (await readSnapshots(stored, faults)).at(-1);
    const rebuild = rebuildFrom(newest ?? new ReplicaState(logUid), name);
    const { appliedIndex } = rebuild.state;
    rebuild.fault = replayFault(await disk.list(directory), appliedIndex);
    const manifests = new Set<number>();
    const report = await verifyLog({
      disk, directory, logUid: restoring ? null : logUid, repairIndex, yieldTurn, progress: (done, total) => progress(name, done, total),
      visit: (buffer, at) => {
        if (isManifest(buffer, at)) manifests.add(batchIndex(buffer, at));
        if (batchIndex(buffer, at) > appliedIndex) rebuild.visit(buffer, at);
      },
    });
    if (restoring) return { ...identity, report, accepted: await acceptedBeforeRestore(stored, descriptor, report) };
    // Only the fault matters here, so term and time may be 0.
    rebuild.reach({ lastTerm: 0, lastAppendTime: 0, ...report });
    const isKnown = typeof descriptor !== 'string';
    const checked = { ...stored, report, rebuild, snapshotIndex: appliedIndex, listing };
    const plan = isKnown ? await planSalvage({ ...checked, descriptor }) : null;
    const isAhead = appliedIndex > report.lastIndex;
    // No replica repairs a log in the trash.
    const hasPeers = isKnown && !deleted && !isOnlyVoter(descriptor, (isAhead ? rebuild : (plan ?? rebuild)).state);
    const remedy = hasPeers
      ? 'start the node, and the other replicas repair or replace this one'
      : 'the log takes no records until that is accepted (--accept-loss)';
    if (rebuild.fault !== '') faults.push(`${directory}: ${rebuild.fault}: ${remedy}`);
    faults.push(...blockMapFaults(checked, manifests, plan !== null && !hasPeers));
    const damage = [...report.damage, ...missingSegments(directory, report, rebuild)];
    const lacksEnd = isAhead || report.segments === 0 || isEndUnknown(report);
    const accepted = acceptedDamage(damage, rebuild.state);
    const effects = plan?.effects ?? [];
    return { ...identity, report: { ...report, damage }, plan, effects, accepted, hasPeers, lacksEnd };
  } catch (error) {
    // A log that cannot be read is a finding, and the other logs are still checked.
    if (!(error instanceof RestoreError || error instanceof DiskError)) throw error;
    faults.push(messageOf(error));
    return { ...identity, report: null };
  }
}

async function acceptedBeforeRestore(
  stored: StoredLog, { formerUid }: LogDescriptor, { damage }: VerifyReport,
): Promise<DamageRange[]> {
  if (damage.length === 0) return [];
  const state = (await readSnapshots({ ...stored, logUid: Buffer.from(formerUid!, 'hex') })).at(-1);
  return state === undefined ? [] : acceptedDamage(damage, state);
}

function blockMapFaults(
  { directory, report, rebuild }: Pick<CheckedLog, 'directory' | 'report' | 'rebuild'>, manifests: Set<number>,
  canAcceptLoss: boolean,
): string[] {
  // Damage is a finding of its own, which the operator can accept.
  const fault = report.damage.length > 0 ? null : faultOfBlockMap(rebuild.state, manifests);
  const remedy = canAcceptLoss ? 'put the file back, or use --accept-loss' : 'replace this replica, or restore the log';
  return fault === null ? [] : [`${directory}: ${fault}: ${remedy}`];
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
  const damage = report.damage.filter(({ reason }) => reason !== NO_SEGMENT);
  return { ...check, report: { ...report, damage }, effects: [], lacksEnd: false };
}

/** The catalog of a cluster is a log whose commands only its own state machine can read. */
function rebuildFrom(state: ReplicaState, name: string): StateRebuild {
  if (name === CLUSTER_LOG) state.plugIn(new Catalog());
  return new StateRebuild(state);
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
 * continues instead, because it gets a new log_uid. The caller must have raised the active version.
 * Rejects with DiskError or DamageError.
 */
export async function acceptLossOf(
  found: FoundLog, disk: Disk, yieldTurn: () => Promise<void>, becomesOnlyVoter = false,
  listing = new LogListing(disk),
): Promise<string[]> {
  const files = new LogFiles(disk);
  if (found.isCorrupt === true && (await files.correctDescriptor(found.folder))) {
    const corrected = `${found.folder}/log.json: one flipped bit was corrected; no record was lost`;
    listing.forget();
    const reread = await files.reread(found);
    return [corrected, ...(await acceptLossOf(reread, disk, yieldTurn, becomesOnlyVoter, listing))];
  }
  if (typeof found.descriptor === 'string') return [];
  const directory = await files.generationFolder(found.folder);
  const given: string[] = [];
  const uid = Buffer.from(found.uid, 'hex');
  given.push(...(await giveUpUnreadable(disk, directory)));
  const rewritten = await mendHeads(disk, directory, uid).catch((error: unknown) => {
    if (error instanceof DamageError && leavesNoSegment(error)) return [];
    throw error;
  });
  for (const file of rewritten) given.push(`${file}: its damaged head was written anew; no record was lost by it`);
  if (await isUnbegun(disk, found)) return given;
  const stored = { disk, directory, logUid: uid, yieldTurn };
  await loadSnapshot(stored);
  const examine = (): ReturnType<typeof examineLog> => examineLog(found, quietOptions(disk, yieldTurn, listing));
  let check = await examine();
  if (check.hasPeers && !becomesOnlyVoter) return [...given, ...(await giveUpReplica(found, disk, check))];
  if (check.plan === null) return given;
  if (check.plan.needsSegment) {
    await continueAfterSnapshot(stored, check.plan);
    return [...given, ...check.effects];
  }
  const endLost = await acceptLoss(disk, directory, uid, yieldTurn, async (end) => {
    // The write journal may have supplied more entries.
    if (end.index !== check.report!.lastIndex) check = await examine();
    if (check.plan !== null) await storePlan(stored, check.plan, end);
  });
  if (endLost !== null) return [...given, describeDamage(endLost), ...check.effects];
  // Opening the log makes its last entries durable, which the snapshot relies on.
  const log = await openOffline(disk, directory, uid, check.plan.state.appliedIndex, yieldTurn);
  await log.close();
  await storePlan(stored, check.plan, { index: log.lastIndex, term: log.lastTerm, appendTime: log.lastAppendTime });
  return [...given, ...check.effects];
}

async function storePlan(
  stored: StoredLog, { state, needsSnapshot }: SalvagePlan, end: Pick<LogEnd, 'index' | 'term' | 'appendTime'>,
): Promise<void> {
  const { disk, directory } = stored;
  assert(state.appliedIndex === end.index, 'a salvaged state is that of the last entry');
  // The key index may point at lost records. The server rebuilds it.
  if (await disk.exists(`${directory}/keys`)) {
    await disk.removeTree(`${directory}/keys`);
    await disk.syncDirectory(directory);
  }
  state.appliedTerm = end.term;
  state.appliedTime = end.appendTime;
  if (needsSnapshot) await storeSnapshot(stored, state);
  await putSnapshotsAside(stored, end.index);
  await storeReplayStart(disk, directory, state);
}

/** Creates the segment last, because the log counts as damaged until it has one. */
async function continueAfterSnapshot(stored: StoredLog, plan: SalvagePlan): Promise<void> {
  const { disk, directory, logUid, yieldTurn } = stored;
  const { appliedIndex: index, appliedTerm: term, appliedTime: appendTime, nextOffset } = plan.state;
  const names = listSegments(await disk.list(directory)).map((first) => segmentName(first));
  assert(names.length <= 1, 'a log without entries has at most one segment');
  for (const name of names) await disk.rename(`${directory}/${name}`, `${directory}/${name}.damaged`);
  await disk.syncDirectory(directory);
  await storePlan(stored, plan, { index, term, appendTime });
  const start = { firstIndex: index + 1, firstOffset: nextOffset, termBefore: term, appendTimeBefore: appendTime };
  await beginLog(disk, directory, logUid, yieldTurn, start);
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

async function giveUpReplica(found: FoundLog, disk: Disk, check: ExaminedLog): Promise<string[]> {
  const { faults, report, name, plan } = check;
  // Without a plan, all destroyed entries belong to an accepted loss, which the other replicas share.
  const isAccepted = ({ firstIndex, lastIndex }: DamageRange): boolean => plan === null && firstIndex <= lastIndex;
  // Without the catalog a node does not know what to do; an emptied one is told everything when it joins again.
  if (name === CLUSTER_LOG) return [];
  if (faults.length === 0 && report?.segments !== 0 && report?.damage.every(isAccepted)) return [];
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
  /** Opening the log has revealed damage or missing segments, whose loss has not been accepted. */
  readonly isDamaged: boolean;
  /** The oldest segments are missing, and their loss has not been accepted. */
  readonly lacksStart: boolean;
  /** The last entry of the missing segments whose loss has not been accepted, or 0 if there is none. */
  readonly lastMissingIndex: number;
}

/** Returns the newest valid snapshot, and renames the corrupt ones after it. */
export async function loadSnapshot({ disk, directory, logUid, yieldTurn }: StoredLog): Promise<ReplicaState | null> {
  const { state, unreadable } = await new SnapshotStore(disk, directory, yieldTurn).load(logUid);
  // The state of trimmed entries is only in the snapshot, which may be readable later.
  if (state === null && unreadable !== null && (await isTrimmed(disk, directory))) throw unreadable;
  return state;
}

/** Rebuilds the state at the log's end from snapshots and entries, as a node does at its start. */
export async function stateAt(disk: Disk, directory: string, uid: Buffer, name: string, yieldTurn: () => Promise<void>): Promise<Rebuilt> {
  const loaded = await loadSnapshot({ disk, directory, logUid: uid, yieldTurn });
  const rebuild = rebuildFrom(loaded ?? new ReplicaState(uid), name);
  const { state } = rebuild;
  rebuild.fault = replayFault(await disk.list(directory), state.appliedIndex);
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
  const { isEndUnknown, damage } = log;
  const lacksStart = lostStartOf(log, state) !== null;
  const accepted = acceptedDamage(damage, state);
  const isDamaged = damage.length > accepted.length || lacksStart;
  const missing = damage.filter((range) => !accepted.includes(range) && log.missingSegments.covers(range));
  const lastMissingIndex = Math.max(lacksStart ? log.firstIndex - 1 : 0, ...missing.map((range) => range.lastIndex));
  await log.close();
  return { state, lastIndex, nextOffset, fault, aheadOfLog, isEndUnknown, isDamaged, lacksStart, lastMissingIndex };
}

/** Creates the empty first segment of a log, as the server does when it opens a new log. */
export async function beginLog(
  disk: Disk, directory: string, uid: Buffer, yieldTurn: () => Promise<void>, start?: LogStart,
): Promise<void> {
  const log = await SegmentedLog.create(offlineOptions(disk, directory, uid, yieldTurn), start);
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
