// Copies one log out of a data directory, on which a server may run, and checks every byte of the copy.
//
// It needs neither the lock nor the server. A segment only grows, its head is read before the batches that its mark
// names, and an open file outlives a trim. So the copy is what a kill -9 would have left at some moment of the call. What
// can still go wrong (a trim before the files are open, a tail that a new leader replaces) fails the check.
//
// Invariant: nothing is written to the source.
import { baseName, type Disk, DiskError, type DiskFile, isUnreadable } from '../../index/disk.ts';
import { LogFiles, LOGS } from '../logs/files.ts';
import { beginLog, checkLog, loadSnapshot, stateAt } from '../offline.ts';
import { CRONS } from '../../replica/modules/schedules/crons.ts';
import { isUnbegun } from '../logs/unbegun.ts';
import { isReplayStartName } from '../../replica/salvage/replay-start.ts';
import type { LogDescriptor } from '../../replica/settings.ts';
import { isSnapshotName } from '../../replica/snapshot-store.ts';
import { ReplicaState } from '../../replica/state.ts';
import { describeDamage } from '../../segment/damage.ts';
import { decodeHead, MARK_POSITIONS, MARK_SLOT_SIZE, SEGMENT_HEAD_SIZE, segmentFirstIndex, segmentName } from '../../segment/head.ts';
import { leavesNoSegment, listSegments } from '../../segment/recovery/heads-read.ts';
import { clearCopiedFlag } from '../../segment/successor-flag.ts';
import { BLOCK_BYTES, readAroundBadBlocks } from '../../segment/unreadable.ts';

const CHUNK_SIZE = 1024 * 1024;

export interface LogCopy {
  /** As of the copy's last entry. */
  readonly state: ReplicaState;
  /** The first thing in it that does not hold; '' = all does. */
  readonly fault: string;
}

/** The copy is synced, and replaces an earlier one. Rejects with DiskError, DamageError or RestoreError. */
export async function copyLog(
  source: Disk,
  target: Disk,
  descriptor: LogDescriptor,
  yieldTurn: () => Promise<void>,
): Promise<LogCopy> {
  const { uid } = descriptor;
  const folder = `${LOGS}/${uid}`;
  const files = new LogFiles(target);
  await files.discard(uid);
  await files.create(descriptor);
  const [from, to] = [
    await new LogFiles(source).generationFolder(folder),
    await files.generationFolder(folder),
  ];
  const names = (await source.list(from)).filter(
    (file) => isSnapshotName(file) || isReplayStartName(file) || segmentFirstIndex(file) > 0,
  );
  const opened = new Map<string, DiskFile>();
  try {
    await openFiles(source, from, names, opened);
    for (const [name, file] of opened) await copyFile(file, await target.open(`${to}/${name}`, 'create'));
  } finally {
    for (const file of opened.values()) await file.close();
  }
  const newest = listSegments(names).at(-1);
  if (newest !== undefined) {
    const hasRolled = async (): Promise<boolean> => listSegments(await source.list(from)).some((first) => first > newest);
    await clearCopiedFlag(target, `${to}/${segmentName(newest)}`, hasRolled);
  }
  // An empty copy is correct only for a single node. In a cluster, other replicas may have records.
  const mayBeUnbegun = names.length === 0 && descriptor.voters === undefined;
  if (mayBeUnbegun && (await isUnbegun(source, { folder, uid, descriptor }))) {
    await beginLog(target, to, Buffer.from(uid, 'hex'), yieldTurn);
  }
  return verifyCopy(target, descriptor, yieldTurn);
}

/**
 * Adds the files to `opened`. The snapshots come first, because a busy log replaces them often. A copy needs only the
 * newest one, so the server may delete the others meanwhile.
 */
async function openFiles(
  source: Disk,
  folder: string,
  names: readonly string[],
  opened: Map<string, DiskFile>,
): Promise<void> {
  const snapshots = names.filter(isSnapshotName).sort().reverse();
  for (const name of [...snapshots, ...names.filter((other) => !isSnapshotName(other))]) {
    try {
      opened.set(name, await source.open(`${folder}/${name}`, 'read'));
    } catch (error) {
      const isDeleted = error instanceof DiskError && error.code === 'ENOENT';
      if (!isDeleted || snapshots.indexOf(name) < 1) throw error;
    }
  }
}

/** Checks every byte of a copy, and rebuilds its state. Rejects like `copyLog`. */
export async function verifyCopy(
  target: Disk,
  descriptor: LogDescriptor,
  yieldTurn: () => Promise<void>,
): Promise<LogCopy> {
  const { uid, name } = descriptor;
  const folder = `${LOGS}/${uid}`;
  const files = new LogFiles(target);
  const to = await files.generationFolder(folder);
  const { faults, report, accepted } = await checkLog(
    { folder, uid, descriptor },
    { disk: target, yieldTurn, repairIndex: true, progress: () => {} },
  );
  const logUid = Buffer.from(uid, 'hex');
  // As a start does, `stateAt` cuts off half a write, marks the end and syncs the folder.
  const state = report?.damage.some(leavesNoSegment)
    ? ((await loadSnapshot({ disk: target, directory: to, logUid, yieldTurn })) ?? new ReplicaState(logUid))
    : (await stateAt(target, to, logUid, name, yieldTurn)).state;
  // The log's first cron may have been set after its descriptor was read.
  if (state.modules.has(CRONS)) await files.writeDescriptor(folder, { ...descriptor, hasCrons: true });
  const damage = report?.damage.filter((range) => !accepted.includes(range));
  return { state, fault: damage?.map(describeDamage)[0] ?? faults[0] ?? '' };
}

/** Closes `to`. Bad blocks become zeros, which the check of the copy reports as damage. */
async function copyFile(from: DiskFile, to: DiskFile): Promise<void> {
  const chunk = Buffer.allocUnsafe(CHUNK_SIZE);
  const firstIndex = segmentFirstIndex(baseName(from.path));
  let markedEnd = Infinity;
  let badEnd = 0;
  try {
    for (let at = 0; ; ) {
      const length = at === 0 ? SEGMENT_HEAD_SIZE : CHUNK_SIZE;
      const { count, badBlocks } = await readAroundBadBlocks(from, chunk, 0, length, at);
      if (count === 0) break;
      if (at === 0) markedEnd = decodeHead(chunk, count, firstIndex).mark?.end.position ?? Infinity;
      for (const block of badBlocks) badEnd = Math.min(block + BLOCK_BYTES, at + count);
      await to.write(chunk, 0, count, at);
      // The end was reached: what comes now is later than the call.
      if (at > 0 && count < CHUNK_SIZE) break;
      at += count;
    }
    // Zeros after the mark would pass for a torn write. Without a mark, the end of the copy is unknown, too.
    if (badEnd > markedEnd) await to.write(chunk.fill(0), 0, 2 * MARK_SLOT_SIZE, MARK_POSITIONS[0]);
    await to.sync();
  } catch (error) {
    // The check reports an incomplete snapshot, and uses the other one.
    if (firstIndex > 0 || !isUnreadable(error)) throw error;
  } finally {
    await to.close();
  }
}
