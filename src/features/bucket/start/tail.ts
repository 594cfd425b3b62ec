// Finds where a returning directory's log diverges from the bucket's, and copies the entries from there on, so
// that only they are set aside.
import type { Disk } from '../../../index/disk.ts';
import { stateAt } from '../../../node/offline.ts';
import type { LogDescriptor } from '../../../replica/settings.ts';
import { SnapshotStore } from '../../../replica/snapshot-store.ts';
import { listSegments } from '../../../segment/recovery/heads-read.ts';
import * as batch from '../../../wire/batch.ts';
import { ignoreError } from '../../../wire/errors.ts';
import { LocalReadError } from '../errors.ts';
import { isSamePoint, type LogPoint } from '../format/contents.ts';
import { holdsPoint, type LogReader, pointAfter } from '../local/log-reader.ts';
import type { BucketPorts } from '../ports.ts';
import { SegmentSink } from '../read/segment-sink.ts';

const READ_SIZE = 1024 * 1024;

export interface ReturningLog {
  readonly reader: LogReader;
  /** The generation folder. */
  readonly directory: string;
  readonly descriptor: LogDescriptor;
  readonly start: LogPoint;
  readonly end: LogPoint;
}

/**
 * Resolves with the last point up to which the bucket has, or once had, the entries of the log. `uploadedIndex` is
 * known to be such an entry. Rejects with LocalReadError or DiskError.
 */
export async function lastCommonPoint(
  disk: Disk,
  log: ReturningLog,
  filled: LogReader | undefined,
  uploadedIndex: number,
): Promise<LogPoint> {
  const { reader, start, end } = log;
  let index = Math.min(Math.max(start.index, uploadedIndex), end.index);
  if (filled === undefined) return reader.seek(index);
  const later = listSegments(await disk.list(log.directory)).filter((one) => one > index && one <= end.index);
  for (const first of later.toReversed()) {
    if (!(await holdsPoint(filled, await reader.seek(first)))) continue;
    index = first;
    break;
  }
  let common = await reader.seek(index);
  while (common.index < end.index) {
    const theirs = await pointsAfter(filled, common.index, end.index).catch(ignoreError(LocalReadError, []));
    const ours = await pointsAfter(reader, common.index, common.index + Math.max(1, theirs.length));
    for (const [i, point] of ours.entries()) {
      if (theirs[i] === undefined || !isSamePoint(point, theirs[i])) return common;
      common = point;
    }
  }
  return common;
}

/**
 * Writes the entries after `from` to a new generation folder, with a snapshot that makes them readable without the
 * earlier entries. Rejects with LocalReadError or DiskError.
 */
export async function copyTail(
  { disk, yieldTurn }: BucketPorts,
  { reader, descriptor, end }: ReturningLog,
  from: LogPoint,
  directory: string,
): Promise<void> {
  const { uid, name, settings } = descriptor;
  await disk.removeTree(directory);
  await disk.makeDirectory(directory);
  const sink = new SegmentSink({ disk, directory, uid, settings });
  for (let { index } = from; index < end.index;) {
    const { part, bytes } = await reader.read(index, end.index, READ_SIZE);
    await sink.append(part.from, bytes);
    index = part.to.index;
  }
  await sink.finish();
  await disk.syncDirectory(directory);
  const { state } = await stateAt(disk, directory, Buffer.from(uid, 'hex'), name, yieldTurn);
  await new SnapshotStore(disk, directory, yieldTurn).write(state);
}

/** Resolves with the points after the next entries: at least one, and none above `toIndex`. */
async function pointsAfter(reader: LogReader, index: number, toIndex: number): Promise<LogPoint[]> {
  const { bytes } = await reader.read(index, toIndex, READ_SIZE);
  const points: LogPoint[] = [];
  for (let at = 0; at < bytes.length; at += batch.batchSize(bytes, at)) points.push(pointAfter(bytes, at));
  return points;
}
