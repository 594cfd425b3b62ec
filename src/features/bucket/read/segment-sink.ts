// Writes entries from a bucket into new segment files. No file stays open between two calls, because a
// thousand logs may be filled at once.
import { type Disk, withOpen } from '../../../index/disk.ts';
import { isSegmentBreak } from '../../../replica/segment-break.ts';
import { type LogSettings, segmentAgeMsMax } from '../../../replica/settings.ts';
import {
  encodeHead,
  encodeMark,
  LogEnd,
  MARK_POSITIONS,
  SEGMENT_HEAD_SIZE,
  segmentName,
} from '../../../segment/head.ts';
import * as batch from '../../../wire/batch.ts';
import { U32_MAX } from '../../../wire/limits.ts';
import type { LogPoint } from '../format/contents.ts';
import { pointAfter } from '../local/log-reader.ts';

interface OpenSegment {
  readonly before: LogPoint;
  readonly firstMs: number;
  end: LogPoint;
  size: number;
}

interface SinkTarget {
  readonly disk: Disk;
  /** The generation folder. */
  readonly directory: string;
  readonly uid: string;
  readonly settings: LogSettings;
}

/** Each method rejects with DiskError. The caller syncs the folder. */
export class SegmentSink {
  #target: SinkTarget;
  #segment: OpenSegment | null = null;

  constructor(target: SinkTarget) {
    this.#target = target;
  }

  /** A log's retention time limits the age of its segments, on which erasure relies. */
  alter(settings: LogSettings): void {
    this.#target = { ...this.#target, settings };
  }

  /** Appends complete batches that continue from `from`. Starts a new segment after a gap. */
  async append(from: LogPoint, bytes: Buffer): Promise<void> {
    if (this.#segment?.end.index !== from.index) await this.finish();
    for (let start = 0, before = from; start < bytes.length;) {
      const isNew = this.#segment === null;
      this.#segment ??= {
        before,
        firstMs: batch.appendTime(bytes, start),
        end: before,
        size: SEGMENT_HEAD_SIZE,
      };
      const segment = this.#segment;
      let [at, last] = [start, -1];
      while (at < bytes.length && ((isNew && at === start) || this.#fits(segment, at - start, bytes, at))) {
        last = at;
        at += batch.batchSize(bytes, at);
      }
      if (last >= 0) {
        await this.#write(segment, isNew ? 'create' : 'write', bytes.subarray(start, at), segment.size);
        segment.size += at - start;
        segment.end = pointAfter(bytes, last);
      }
      [start, before] = [at, segment.end];
      if (at < bytes.length) await this.finish();
    }
  }

  /** Moves an existing segment file into the folder, and truncates it to its first `size` bytes. */
  async adopt(path: string, before: LogPoint, end: LogPoint, size: number): Promise<void> {
    const { disk, directory } = this.#target;
    const target = `${directory}/${segmentName(before.index + 1)}`;
    await disk.rename(path, target);
    await withOpen(disk.open(target, 'write'), async (file) => {
      const head = this.#headOf({ before, firstMs: 0, end, size });
      await file.truncate(size);
      await file.write(head, 0, head.length, 0);
      await file.sync();
    });
  }

  /** Writes the only segment of a log without entries. */
  async writeEmpty(before: LogPoint): Promise<void> {
    const segment = { before, firstMs: 0, end: before, size: SEGMENT_HEAD_SIZE };
    await this.#write(segment, 'create', this.#headOf(segment), 0, true);
  }

  /** Writes the header of the current segment and syncs the file. */
  async finish(): Promise<void> {
    const segment = this.#segment;
    this.#segment = null;
    if (segment !== null) await this.#write(segment, 'write', this.#headOf(segment), 0, true);
  }

  #fits(segment: OpenSegment, addedSize: number, bytes: Buffer, at: number): boolean {
    const { settings } = this.#target;
    return (
      !isSegmentBreak(bytes, at) &&
      segment.size + addedSize + batch.batchSize(bytes, at) <= settings.segmentBytes &&
      batch.appendTime(bytes, at) - segment.firstMs < segmentAgeMsMax(settings) &&
      batch.baseOffset(bytes, at) - segment.before.nextOffset < U32_MAX
    );
  }

  #headOf({ before, end, size }: OpenSegment): Buffer {
    const firstIndex = before.index + 1;
    const head = encodeHead({
      logUid: Buffer.from(this.#target.uid, 'hex'),
      firstIndex,
      firstOffset: before.nextOffset,
      termBefore: before.term,
      appendTimeBefore: before.appendTime,
    });
    const mark = new LogEnd(size, end.index, end.term, end.nextOffset, end.appendTime);
    for (const [slot, position] of MARK_POSITIONS.entries()) {
      encodeMark(head, position, slot, mark, end.index, firstIndex);
    }
    return head;
  }

  async #write(
    { before }: OpenSegment,
    mode: 'create' | 'write',
    bytes: Buffer,
    position: number,
    syncs = false,
  ): Promise<void> {
    const { disk, directory } = this.#target;
    await withOpen(disk.open(`${directory}/${segmentName(before.index + 1)}`, mode), async (file) => {
      await file.write(bytes, 0, bytes.length, position);
      if (syncs) await file.sync();
    });
  }
}

/**
 * Whether `bytes` holds complete, consecutive batches from `from` to `to`. Batch bodies are not checked,
 * because the containing object has a checksum.
 */
export function leadsTo(from: LogPoint, bytes: Buffer, to: LogPoint): boolean {
  let { index, nextOffset } = from;
  let at = 0;
  while (at < bytes.length) {
    if (batch.checkHeader(bytes, at, bytes.length) !== batch.BatchFault.OK) return false;
    if (batch.batchIndex(bytes, at) !== ++index || batch.baseOffset(bytes, at) !== nextOffset) return false;
    nextOffset += batch.batchCount(bytes, at);
    at += batch.batchSize(bytes, at);
  }
  return at === bytes.length && index === to.index && nextOffset === to.nextOffset;
}

/** The batches after the entry `index`. */
export function after(bytes: Buffer, index: number): Buffer {
  let at = 0;
  while (at < bytes.length && batch.batchIndex(bytes, at) <= index) at += batch.batchSize(bytes, at);
  return bytes.subarray(at);
}
