// Reads the figures that a log listing shows for a closed log, without opening it: nothing is written or
// synced, no index is built and no term begins. It reads the newest snapshot and the batch headers after it,
// as opening the log would.
//
// Invariant: a summary is exactly what the log would report once opened. There is no summary if only recovery
// can tell (damage, batches after the durable mark, other voters).
import { readWholeFile, withOpen } from '../index/disk.ts';
import type { Disk, DiskFile } from '../index/disk.ts';
import type { Configuration } from '../raft/config.ts';
import { endBefore } from '../segment/head.ts';
import { listSegments, marksShowEnd, readHeads } from '../segment/recovery/heads-read.ts';
import { Scan } from '../segment/scan.ts';
import type { Segment } from '../segment/segment.ts';
import { batchIndex } from '../wire/batch.ts';
import { BATCH_HEADER_SIZE } from '../wire/limits.ts';
import type { ReplicaContext } from './context.ts';
import { RaftScan } from './group/start.ts';
import type { LogDescriptor, LogFigures } from './settings.ts';
import { decodeSnapshotInSlices } from './snapshot.ts';
import { SNAPSHOT_BYTES_MAX, snapshotIndex, snapshotName } from './snapshot-store.ts';
import { replayFault } from './salvage/replay-start.ts';
import { ReplicaState } from './state.ts';
import { activeFence } from './modules/lifted-fence.ts';

export interface LogSummary {
  readonly figures: LogFigures;
  readonly state: ReplicaState;
}

/**
 * Returns null if the log must be opened to get its summary. Rejects with DiskError, DamageError or
 * StateError.
 */
export async function readSummary(
  context: ReplicaContext,
  descriptor: LogDescriptor,
  directory: string,
): Promise<LogSummary | null> {
  const { disk, journal, raft } = context;
  const { replicaId } = descriptor;
  const uid = Buffer.from(descriptor.uid, 'hex');
  const stored = journal.get(uid, replicaId);
  // A replica that is not yet `active` must be opened, because it may still have to complete its creation.
  if (stored?.state !== 'active') return null;
  const names = await disk.list(directory);
  const segments = await wholeSegments(disk, directory, uid, names);
  if (segments === null) return null;

  const state = await newestState(context, directory, uid, names);
  if (replayFault(names, state.appliedIndex) !== '') return null;
  const voters = descriptor.voters ?? [{ replicaId, nodeId: raft.nodeId }];
  const founding: Configuration = { voters, learners: [], generation: 0 };
  const scan = new RaftScan(state, replicaId, founding);
  const newest = segments.at(-1)!;
  for (const segment of segments) {
    if (segment !== newest && segment.end.index <= state.appliedIndex) continue;
    if (!(await replay(context, segment, scan, segment === newest))) return null;
  }
  const isComplete =
    scan.fault === '' && scan.rebuild.fault === '' && state.appliedIndex === newest.end.index;
  if (!scan.alone || !isComplete || segments[0]!.firstOffset > state.logStart) return null;

  // A sole voter begins a new term whenever it is opened, so no client will see an earlier one than this.
  const term = Math.max(stored.term, newest.end.term) + 1;
  const bytes = segments.reduce((sum, { end }) => sum + end.position, 0);
  const { logStart, nextOffset: committedEnd } = state;
  const fence = activeFence(state.fence, state);
  return { figures: { logStart, committedEnd, fence, bytes, term }, state };
}

/**
 * Returns the segments as their headers describe them, or null if there are none or a header or mark is
 * damaged.
 */
async function wholeSegments(
  disk: Disk,
  directory: string,
  uid: Buffer,
  names: readonly string[],
): Promise<Segment[] | null> {
  let isDamaged = false;
  const heads = await readHeads(disk, directory, uid, listSegments(names), () => {
    isDamaged = true;
  });
  if (isDamaged || !marksShowEnd(heads)) return null;
  return heads.map(({ segment }) => segment);
}

async function newestState(
  { disk, yieldTurn }: ReplicaContext,
  directory: string,
  uid: Buffer,
  names: readonly string[],
): Promise<ReplicaState> {
  const index = names.reduce((newest, name) => Math.max(newest, snapshotIndex(name)), 0);
  if (index === 0) return new ReplicaState(uid);
  const bytes = await readWholeFile(disk, `${directory}/${snapshotName(index)}`, SNAPSHOT_BYTES_MAX);
  const slices = decodeSnapshotInSlices(bytes, uid);
  for (let step = slices.next(); ; step = slices.next()) {
    if (step.done === true) return step.value;
    await yieldTurn();
  }
}

/** Applies the batches that the state lacks. Returns false if the file does not end where its mark says. */
async function replay(
  { disk, yieldTurn }: ReplicaContext,
  segment: Segment,
  scan: RaftScan,
  isNewest: boolean,
): Promise<boolean> {
  const { appliedIndex } = scan.rebuild.state;
  return withOpen(disk.open(segment.path, 'read'), async (file) => {
    const size = await file.size();
    const { end } = segment;
    if (size < end.position) return false;
    if (isNewest && size > end.position && !(await isBlankAt(file, end.position))) return false;
    if (end.index <= appliedIndex) return true;
    const batches = new Scan(endBefore(segment), {
      file,
      limit: end.position,
      bodiesFrom: Infinity,
      controlBodies: true,
      visit: (buffer, at) => {
        if (batchIndex(buffer, at) > appliedIndex) scan.visit(buffer, at);
      },
      betweenReads: yieldTurn,
    });
    await batches.run();
    return batches.end.equals(end);
  });
}

/**
 * Whether the file has only zeros at `position`. Zeros are written ahead of a log's end and are not a batch.
 */
async function isBlankAt(file: DiskFile, position: number): Promise<boolean> {
  const header = Buffer.alloc(BATCH_HEADER_SIZE);
  await file.read(header, 0, header.length, position);
  return header.every((byte) => byte === 0);
}
