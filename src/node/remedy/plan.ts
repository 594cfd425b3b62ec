// Determines the state that a damaged log has once its loss is accepted. It reads the log's files, and changes nothing,
// so a preview and the remedy announce the same effects.
import { Catalog } from '../../catalog/catalog.ts';
import { CLUSTER_LOG } from '../../catalog/types.ts';
import { DiskError } from '../../index/disk.ts';
import { ACCEPTED_LOSS, acceptedRangesOf } from '../../replica/modules/accepted-loss.ts';
import {
  destroyedRanges,
  gapsOf,
  isAccepted,
  isEndUnknown,
  type LogExtent,
  lacksManifests,
  lostEndOf,
  toAccepted,
} from '../../replica/salvage/losses.ts';
import { SALVAGE_LOST } from '../../replica/salvage/replay-start.ts';
import type { LogFacts, ScanRequest } from '../../replica/salvage/rule.ts';
import { Salvage } from '../../replica/salvage/salvage.ts';
import type { LogDescriptor } from '../../replica/settings.ts';
import { encodeSnapshot } from '../../replica/snapshot.ts';
import { ReplicaState, type StateRebuild } from '../../replica/state.ts';
import { needsJournal } from '../../segment/head.ts';
import { listSegments, leavesNoSegment, noSegment, readHeads } from '../../segment/recovery/heads-read.ts';
import { verifyLog, type VerifyReport } from '../../segment/recovery/verify.ts';
import { batchIndex } from '../../wire/batch.ts';
import { ignoreError } from '../../wire/errors.ts';
import { BUCKET_NOTE } from '../bucket-note.ts';
import { type FoundLog, LogFiles, TRASH } from '../logs/files.ts';
import { RestoreError } from '../logs/restore.ts';
import type { LogListing } from './listing.ts';
import { readSnapshots, type StoredLog } from './snapshots.ts';

export interface CheckedLog extends StoredLog {
  readonly descriptor: LogDescriptor;
  readonly report: VerifyReport;
  readonly listing: LogListing;
  /** The result of an ordinary replay on the newest valid snapshot. */
  readonly rebuild: StateRebuild;
  /** The index of that snapshot. A running log may have stored a later one since `report`, which is ignored. */
  readonly snapshotIndex: number;
}

export interface SalvagePlan {
  /** At the end of the log. If the last entries are destroyed, its term and time are those of an earlier entry. */
  readonly state: ReplicaState;
  /** What each feature loses or repeats, one line each. */
  readonly effects: readonly string[];
  /** Whether `state` must be stored as a snapshot. */
  readonly needsSnapshot: boolean;
  /** No entry is left, so the log continues in a new segment after `state`. */
  readonly needsSegment: boolean;
}

/** Resolves with null if there is no loss to accept, or if the segments cannot be identified. Rejects with DiskError. */
export async function planSalvage(log: CheckedLog): Promise<SalvagePlan | null> {
  const { report, rebuild, descriptor } = log;
  const { logStart, appliedIndex } = rebuild.state;
  const lacksBlocks = lacksManifests(report, rebuild.state);
  const isComplete = !lacksBlocks && report.firstOffset <= logStart && appliedIndex <= report.lastIndex;
  if (isComplete && report.damage.length === 0 && rebuild.fault === '') return null;
  if (report.segments === 0 && !report.damage.some(leavesNoSegment)) return null;

  const snapshots = [new ReplicaState(log.logUid), ...(await readSnapshots(log))].filter(
    (one) => one.appliedIndex <= log.snapshotIndex,
  );
  const newest = snapshots.at(-1)!;
  const needsSegment =
    report.segments === 0 || (report.lastIndex === 0 && (newest.appliedIndex > 0 || (await hasLostEnd(log))));
  // A snapshot needs an entry, so a log that has lost everything continues after a lost entry 1 of term 1.
  if (needsSegment) newest.appliedTerm ||= 1;
  const extent = needsSegment ? emptyAfter(newest, log.directory) : report;
  const base = snapshots.findLast((one) => one.appliedIndex <= extent.lastIndex)!;
  const ahead = newest === base ? null : newest;
  const gaps = gapsOf(extent, base, logStart);
  const losses = gaps.filter((gap) => !isAccepted(gap, acceptedRangesOf(base.modules)));
  const end = lostEndOf(extent, ahead);
  if (end !== null) losses.push(end);
  // Damage to trimmed entries costs nothing, but it blocks copies of the log until it is accepted.
  const destroyed = destroyedRanges(extent);
  const blocksCopies = destroyed.some((range) => !isAccepted(range, acceptedRangesOf(base.modules)));
  if (losses.length === 0 && rebuild.fault === '' && !blocksCopies && !lacksBlocks) return null;

  const isCatalog = descriptor.name === CLUSTER_LOG;
  if (isCatalog) base.plugIn(new Catalog());
  const siblings = await siblingsOf(log);
  const facts = await factsOf(log, extent, siblings);
  const salvage = new Salvage(facts, base, isCatalog ? null : ahead, losses);
  await replay(log, salvage);
  const replayed =
    salvage.isInDoubt || lacksBlocks || gaps.length > 0 || blocksCopies ? null : encodeSnapshot(base);
  for (const request of salvage.reachEnd(extent.lastIndex)) await scan(log, siblings, request);
  salvage.finish();
  if (losses.some(({ isEnd }) => !isEnd) && (await log.disk.exists(BUCKET_NOTE)))
    salvage.announce('records', BUCKET_EFFECT);
  if (rebuild.fault === SALVAGE_LOST) salvage.announce('definitions', SALVAGE_LOST_EFFECT);

  const { state } = salvage;
  const effects = isCatalog ? [CATALOG_EFFECT] : salvage.effects;
  if (state.appliedIndex === 0 || replayed?.equals(encodeSnapshot(state))) {
    return { state, effects, needsSnapshot: false, needsSegment };
  }
  state.modules
    .of(ACCEPTED_LOSS)
    .apply({ index: state.appliedIndex, ranges: toAccepted([...gaps, ...destroyed]) });
  return { state, effects, needsSnapshot: true, needsSegment };
}

const SALVAGE_LOST_EFFECT =
  'the groups, crons, positions and fence that an earlier remedy kept from lost entries are forgotten; set them again';
const BUCKET_EFFECT =
  'the node and "verify --accept-loss" first fetch the damaged entries from the bucket, so only those that it lacks ' +
  'are lost';
const CATALOG_EFFECT =
  "definitions: each change of the cluster's nodes and logs that only a lost entry made is forgotten";

/** The write journal may still supply the end, once the remedy has cleared the bad blocks. */
async function hasLostEnd({ disk, directory, report }: CheckedLog): Promise<boolean> {
  const heads = await readHeads(disk, directory, null, listSegments(await disk.list(directory)), () => {});
  return isEndUnknown(report) && !heads.some(({ decoded }) => needsJournal(decoded.mark));
}

/** A schedule log is deleted with its target, so the siblings of a deleted log include the trash. */
async function siblingsOf({ listing, directory, descriptor }: CheckedLog): Promise<FoundLog[]> {
  const deleted = directory.startsWith(`${TRASH}/`) ? await listing.trash() : [];
  return [...(await listing.logs()), ...deleted].filter(({ uid }) => uid !== descriptor.uid);
}

function emptyAfter({ appliedIndex, nextOffset }: ReplicaState, directory: string): LogExtent {
  const lastIndex = Math.max(1, appliedIndex);
  return {
    firstIndex: lastIndex + 1,
    lastIndex,
    firstOffset: nextOffset,
    nextOffset,
    damage: [noSegment(directory)],
  };
}

async function factsOf(
  log: CheckedLog,
  { firstOffset, nextOffset }: LogExtent,
  found: readonly FoundLog[],
): Promise<LogFacts> {
  const { name, createdMs, isCompacted = false } = log.descriptor;
  const siblings = found.flatMap(({ descriptor }) => (typeof descriptor === 'string' ? [] : descriptor));
  return { name, createdMs, isCompacted, firstOffset, nextOffset, siblings };
}

async function replay(
  { disk, directory, logUid, yieldTurn, report }: CheckedLog,
  salvage: Salvage,
): Promise<void> {
  const destroyed = new Set(destroyedRanges(report).map(({ firstIndex }) => firstIndex));
  const visit = (buffer: Buffer, at: number): void => {
    const index = batchIndex(buffer, at);
    if (index <= report.lastIndex) salvage.visit(buffer, at, !destroyed.has(index));
  };
  await verifyLog({ disk, directory, logUid, yieldTurn, repairIndex: false, visit });
}

/** Visits nothing if the requested log is not in this data directory, or cannot be read. */
async function scan(
  log: CheckedLog,
  siblings: readonly FoundLog[],
  { name, visit }: ScanRequest,
): Promise<void> {
  const { disk, yieldTurn } = log;
  const read = (directory: string): Promise<unknown> =>
    verifyLog({ disk, directory, logUid: null, yieldTurn, repairIndex: false, visitIntact: visit });
  if (name === log.descriptor.name) {
    await read(log.directory);
    return;
  }
  const found = siblings.find(({ descriptor }) => typeof descriptor !== 'string' && descriptor.name === name);
  if (found === undefined) return;
  await new LogFiles(disk)
    .generationFolder(found.folder)
    .then(read)
    .catch(ignoreError([DiskError, RestoreError], null));
}
