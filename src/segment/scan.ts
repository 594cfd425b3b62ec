// Reads the batches of a segment file in order and checks each: its header, its body if asked, and that it continues
// the one before. It stops at the first bad batch. What that means is up to the caller: an unsynced group for
// recovery, damage below the mark.
import { DiskError } from '../index/disk.ts';
import type { DiskFile } from '../index/disk.ts';
import { assert } from '../wire/assert.ts';
import {
  appendTime, baseOffset, batchCount, BatchFault, batchIndex, batchSize, batchTerm, checkBody, checkHeader, faultName, isControl,
} from '../wire/batch.ts';
import { BATCH_HEADER_SIZE, BATCH_SIZE_MAX } from '../wire/limits.ts';
import { isNoted } from '../wire/streams/stream.ts';
import type { LogEnd } from './head.ts';
import { readAroundBadBlocks, touchesBlock, UNREADABLE } from './unreadable.ts';

/**
 * Called for a valid batch: its header is at `at` in `buffer`, and it lies at `position` in the file. The bytes are valid
 * during the call only. The whole batch is there if its body changes the state of the log, or if bodies are checked.
 */
export type BatchVisitor = (buffer: Buffer, at: number, position: number) => void;

export interface ScanOptions {
  readonly file: DiskFile;
  /** Exclusive end of the scan, at most the file's size. */
  readonly limit: number;
  /** From this position on bodies are read and checked too. */
  readonly bodiesFrom: number;
  /** Batches whose body changes the state of the log (control batches, notes) are read whole and checked, so that `visit` can read them. */
  readonly controlBodies: boolean;
  readonly visit: BatchVisitor | null;
  /** Runs before each read of the file, to yield the turn or to make room for the next batches. */
  readonly betweenReads: (() => Promise<void> | null) | null;
  /** A bad block stops the scan with the fault UNREADABLE, which must not be taken for an end. By default the scan rejects. */
  readonly reportsBadBlocks?: boolean;
  /** The term at `limit`, or 0 if it is unknown. A batch of a higher term belongs to another log. */
  readonly termMax?: number;
  /** The same for the append time. */
  readonly appendTimeMax?: number;
  /** The `buffer` of a finished scan, which this one reuses. */
  readonly buffer?: Buffer | undefined;
}

/** '' when the header at `at` continues `end`, else what is wrong. The header itself must be valid. */
function chainFault(buffer: Buffer, at: number, end: LogEnd): string {
  if (batchIndex(buffer, at) !== end.index + 1) return `index ${batchIndex(buffer, at)} after ${end.index}`;
  if (batchTerm(buffer, at) < end.term) return `term ${batchTerm(buffer, at)} after ${end.term}`;
  if (baseOffset(buffer, at) !== end.nextOffset) return `base offset ${baseOffset(buffer, at)} instead of ${end.nextOffset}`;
  if (appendTime(buffer, at) < end.appendTime) return `append time ${appendTime(buffer, at)} after ${end.appendTime}`;
  return '';
}

/** Moves `end` over the batch at `at`. */
export function advance(end: LogEnd, buffer: Buffer, at: number): void {
  end.position += batchSize(buffer, at);
  end.index = batchIndex(buffer, at);
  end.term = batchTerm(buffer, at);
  end.nextOffset = baseOffset(buffer, at) + batchCount(buffer, at);
  end.appendTime = appendTime(buffer, at);
}

export class Scan {
  /** The state after the last valid batch; `end.position` is where the next one begins. */
  readonly end: LogEnd;
  /** Why the scan stopped before `limit`; '' when it reached it. */
  fault = '';
  /** The header at `end.position` is valid and continues the log; only the body is bad. */
  bodyOnly = false;
  /** The header at `end.position` is valid, but does not continue the log. */
  breaksChain = false;
  readonly #options: ScanOptions;
  readonly #window: FileWindow;
  #lastSize = 0;

  /** Begins after `end`, which the scan moves. */
  constructor(end: LogEnd, options: ScanOptions) {
    this.end = end;
    this.#options = options;
    this.#window = new FileWindow(options.file, options.limit, options.betweenReads, options.buffer);
  }

  get buffer(): Buffer {
    return this.#window.bytes;
  }

  /** Continues until `limit` or the first bad batch. Rejects with DiskError. */
  async run(): Promise<void> {
    const { limit } = this.#options;
    const window = this.#window;
    this.fault = '';
    this.bodyOnly = false;
    this.breaksChain = false;
    while (this.end.position < limit) {
      const { position } = this.end;
      if (!window.has(position, BATCH_HEADER_SIZE)) await window.load(position, BATCH_HEADER_SIZE, this.#lastSize);
      this.fault = this.#isUnreadable(BATCH_HEADER_SIZE) ? UNREADABLE : this.#headerFault(window.at(position));
      if (this.fault !== '') return;
      const size = batchSize(window.bytes, window.at(position));
      if (this.#wantsBody(window.at(position))) {
        if (!window.has(position, size)) await window.load(position, size, size);
        const fault = checkBody(window.bytes, window.at(position), window.end - window.start);
        const isUnreadable = this.#isUnreadable(size);
        if (fault !== BatchFault.OK || isUnreadable) {
          this.fault = isUnreadable ? UNREADABLE : faultName(fault);
          this.bodyOnly = true;
          return;
        }
      }
      this.#options.visit?.(window.bytes, window.at(position), position);
      this.#lastSize = size;
      advance(this.end, window.bytes, window.at(position));
    }
  }

  /** Skips a batch with a bad body (`bodyOnly`), and returns where its header is. */
  skipBody(): { readonly buffer: Buffer; readonly at: number } {
    const at = this.#window.at(this.end.position);
    advance(this.end, this.#window.bytes, at);
    return { buffer: this.#window.bytes, at };
  }

  /** Whether a bad block is among the next `size` bytes. Throws DiskError unless the caller handles bad blocks. */
  #isUnreadable(size: number): boolean {
    const { position } = this.end;
    if (!touchesBlock(this.#window.badBlocks, position, position + size)) return false;
    if (this.#options.reportsBadBlocks === true) return true;
    throw new DiskError('EIO', 'read', this.#options.file.path);
  }

  #headerFault(at: number): string {
    const { bytes, start, end } = this.#window;
    const fault = checkHeader(bytes, at, end - start);
    if (fault !== BatchFault.OK) return faultName(fault);
    const size = batchSize(bytes, at);
    if (size > BATCH_SIZE_MAX) return `a batch of ${size} bytes`;
    if (this.end.position + size > this.#options.limit) return faultName(BatchFault.SHORT);
    const { termMax = 0, appendTimeMax = 0 } = this.#options;
    if (termMax > 0 && batchTerm(bytes, at) > termMax) return `term ${batchTerm(bytes, at)} before ${termMax}`;
    if (appendTimeMax > 0 && appendTime(bytes, at) > appendTimeMax) return 'an append time after that of the last batch';
    const chain = chainFault(bytes, at, this.end);
    this.breaksChain = chain !== '';
    return chain;
  }

  #wantsBody(at: number): boolean {
    if (this.end.position >= this.#options.bodiesFrom) return true;
    const { bytes } = this.#window;
    return this.#options.controlBodies && (isControl(bytes, at) || isNoted(bytes, at));
  }
}

/** Bytes per read while batches are small, when every byte is needed. */
export const WINDOW_SIZE = 256 * 1024;
/** Bytes per read after a batch larger than SPARSE_BATCH_SIZE, when only the next header is needed. */
const SMALL_WINDOW_SIZE = 4096;
const SPARSE_BATCH_SIZE = 64 * 1024;

/**
 * A moving window over a file: one buffer, filled by large reads, or by small ones when only the headers of large batches
 * are needed. Invariant: `bytes[at(p)]` is file byte p for every p in [start, end); it never reads at or beyond `limit`.
 */
export class FileWindow {
  readonly file: DiskFile;
  /** No byte at or after this position is read. */
  readonly limit: number;
  bytes: Buffer;
  start = 0;
  end = 0;
  /** The blocks of the window that could not be read. Their bytes are zeros. */
  badBlocks: readonly number[] = [];
  readonly #betweenReads: (() => Promise<void> | null) | null;

  constructor(file: DiskFile, limit: number, betweenReads: (() => Promise<void> | null) | null, buffer?: Buffer) {
    this.file = file;
    this.limit = limit;
    this.#betweenReads = betweenReads;
    this.bytes = buffer ?? Buffer.allocUnsafe(Math.min(WINDOW_SIZE, Math.max(SMALL_WINDOW_SIZE, limit)));
  }

  /** Whether [position, position + size) is in memory. */
  has(position: number, size: number): boolean {
    return position >= this.start && position + size <= this.end;
  }

  /** Where the file's byte `position` lies in `bytes`. */
  at(position: number): number {
    return position - this.start;
  }

  /**
   * Moves the window so that it begins at `position` and holds `size` bytes, or as many as the file
   * has before `limit`. `lastBatchSize` tells how far apart headers lie. Rejects with DiskError.
   */
  async load(position: number, size: number, lastBatchSize: number): Promise<void> {
    assert(position <= this.limit, 'a window stays below its limit');
    const usual = lastBatchSize > SPARSE_BATCH_SIZE ? SMALL_WINDOW_SIZE : WINDOW_SIZE;
    const wanted = Math.min(Math.max(size, usual), this.limit - position);
    if (wanted > this.bytes.length) this.bytes = Buffer.allocUnsafe(wanted);
    const pause = this.#betweenReads?.();
    if (pause) await pause;
    const read = wanted === 0 ? null : await readAroundBadBlocks(this.file, this.bytes, 0, wanted, position);
    this.start = position;
    this.end = position + (read?.count ?? 0);
    this.badBlocks = read?.badBlocks ?? [];
  }
}
