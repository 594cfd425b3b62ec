// Finds where a log's files continue after entries whose loss an operator has accepted.
import { type Disk, withOpen } from '../../../index/disk.ts';
import { readSnapshots } from '../../../node/remedy/snapshots.ts';
import { acceptedRangesOf } from '../../../replica/modules/accepted-loss.ts';
import { isReplayStartName } from '../../../replica/salvage/replay-start.ts';
import { isWithin } from '../../../segment/damage.ts';
import { endBefore, type LogEnd } from '../../../segment/head.ts';
import { StoredPlaces } from '../../../segment/index-build.ts';
import { listSegments, readHeads } from '../../../segment/recovery/heads-read.ts';
import type { Segment } from '../../../segment/segment.ts';
import { walkDurable } from '../../../segment/walk.ts';
import { baseOffset, batchIndex } from '../../../wire/batch.ts';
import type { LogPoint } from '../format/contents.ts';

/** Just after `point`, at byte `position` of the segment whose first index is `segment`. */
export interface ReadCursor {
  point: LogPoint;
  segment: number;
  position: number;
}

/**
 * Returns the cursor before the first valid header after the unreadable entry `index`, or null unless the loss of the
 * entries up to there was accepted. Rejects with DiskError or DamageError.
 */
export async function skipAcceptedGap(
  disk: Disk,
  directory: string,
  uid: string,
  index: number,
): Promise<ReadCursor | null> {
  const names = await disk.list(directory);
  if (!names.some(isReplayStartName)) return null;
  const logUid = Buffer.from(uid, 'hex');
  const state = (await readSnapshots({ disk, directory, logUid, yieldTurn: async () => {} })).at(-1);
  const ranges = state === undefined ? [] : acceptedRangesOf(state.modules);
  if (!isWithin(ranges, { firstIndex: index, lastIndex: index })) return null;
  const heads = await readHeads(disk, directory, logUid, listSegments(names), () => {});
  const segment = heads.find((head) => head.segment.end.index >= index)?.segment;
  if (segment === undefined) return null;
  const cursor =
    segment.firstIndex > index
      ? cursorAt(segment, endBefore(segment))
      : await nextHeader(disk, segment, index);
  return isWithin(ranges, { firstIndex: index, lastIndex: cursor.point.index }) ? cursor : null;
}

function cursorAt(segment: Segment, { position, index, term, nextOffset, appendTime }: LogEnd): ReadCursor {
  return { point: { index, term, nextOffset, appendTime, check: 0 }, segment: segment.firstIndex, position };
}

/** Returns the end of the segment if no valid header follows `index`. */
async function nextHeader(disk: Disk, segment: Segment, index: number): Promise<ReadCursor> {
  const cursor = cursorAt(segment, segment.end);
  const header = (buffer: Buffer, at: number, position: number): void => {
    const before = batchIndex(buffer, at) - 1;
    if (before < index || before >= cursor.point.index) return;
    cursor.point = { index: before, term: 0, nextOffset: baseOffset(buffer, at), appendTime: 0, check: 0 };
    cursor.position = position;
  };
  const places = new StoredPlaces(disk, segment);
  const range = { path: segment.path, start: endBefore(segment), final: segment.end };
  const onlyHeaders = { bodies: false, controlBodies: false, visit: null, lost: null, betweenReads: null };
  await withOpen(disk.open(segment.path, 'read'), (file) =>
    walkDurable({ ...range, ...onlyHeaders, file, header, places, damaged: () => {} }),
  ).finally(() => places.close());
  return cursor;
}
