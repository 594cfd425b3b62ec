// The offline check of one log: every checksum, the order of every batch, every entry of the stored indexes. It changes
// nothing, except that it builds wrong index files again if asked (`repairIndex`). The caller must lock the data
// directory. The active segment's index is not checked, because every start builds it again.
//
// Invariant: a report without findings means that every byte below the durable mark was read and is valid.
import type { Disk, DiskFile } from '../../index/disk.ts';
import { IndexDamageError } from '../../index/offset-index.ts';
import type { OffsetIndex } from '../../index/offset-index.ts';
import { appendTime, baseOffset, batchCount, isControl } from '../../wire/batch.ts';
import { NONE } from '../../wire/limits.ts';
import { DamageError } from '../damage.ts';
import type { DamageRange } from '../damage.ts';
import { endBefore, LogEnd, SEGMENT_HEAD_SIZE, showsEnd } from '../head.ts';
import { listSegments, noSegment, readHeads, unknownEnd } from './heads-read.ts';
import type { ReadSegment } from './heads-read.ts';
import { lastValidEnd } from './last-end.ts';
import { buildIndex, openStoredIndex, StoredPlaces } from '../index-build.ts';
import { Scan } from '../scan.ts';
import type { BatchVisitor } from '../scan.ts';
import type { Segment } from '../segment.ts';
import { blockEnd, readAroundBadBlocks, UNREADABLE } from '../unreadable.ts';
import { walkDurable } from '../walk.ts';

/** An index file that does not agree with its segment. No record is lost by that. */
export interface IndexFinding {
  readonly file: string;
  readonly reason: string;
  /** The file was never finished, as after a crash. It is built again at its first use. */
  readonly unfinished: boolean;
  readonly repaired: boolean;
}

export interface VerifyOptions {
  readonly disk: Disk;
  /** Folder of the segments. */
  readonly directory: string;
  /** The log_uid that the heads must have; null = any. */
  readonly logUid: Buffer | null;
  /** Build index files again that do not agree with their segment. */
  readonly repairIndex: boolean;
  /** Called now and then with the bytes read so far, and all bytes. */
  readonly progress?: (doneBytes: number, totalBytes: number) => void;
  readonly yieldTurn: () => Promise<void>;
  /** Called, in order, for what a start rebuilds the state from: headers of data batches, whole control batches. */
  readonly visit?: BatchVisitor;
  /** Called, in order, with each complete batch whose checksums are valid. */
  readonly visitIntact?: BatchVisitor;
}

export interface VerifyReport {
  readonly segments: number;
  readonly batches: number;
  readonly records: number;
  readonly bytes: number;
  /** Entries that the log has, damaged ones included. */
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly firstOffset: number;
  readonly nextOffset: number;
  /** Damaged bytes below the durable mark, in the order of the log. */
  readonly damage: readonly DamageRange[];
  /** Index files that do not agree with their segment; never a loss. */
  readonly index: readonly IndexFinding[];
  /** Bytes of an unsynced group behind the end, which the next start truncates. They are no damage. */
  readonly unsyncedBytes: number;
}

/** Rejects with DiskError. */
export async function verifyLog(options: VerifyOptions): Promise<VerifyReport> {
  const check = new LogCheck(options);
  await check.run();
  return check.report();
}

class LogCheck {
  readonly #options: VerifyOptions;
  readonly #damage: DamageRange[] = [];
  readonly #index: IndexFinding[] = [];
  #read: ReadSegment[] = [];
  #totalBytes = 0;
  #doneBytes = 0;
  #batches = 0;
  #records = 0;
  #unsyncedBytes = 0;
  #end: LogEnd = new LogEnd(0, 0, 0, 0, 0);

  constructor(options: VerifyOptions) {
    this.#options = options;
  }

  async run(): Promise<void> {
    const { disk, directory, logUid } = this.#options;
    const firstIndexes = listSegments(await disk.list(directory));
    if (firstIndexes.length === 0) {
      this.#damage.push(noSegment(directory));
      return;
    }
    try {
      this.#read = await readHeads(disk, directory, logUid, firstIndexes, (range) => this.#damage.push(range));
    } catch (error) {
      if (!(error instanceof DamageError)) throw error;
      this.#damage.push(error);
      return;
    }
    for (const { segment } of this.#read) this.#totalBytes += segment.end.position;
    for (const [i, read] of this.#read.entries()) await this.#checkSegment(read, i === this.#read.length - 1);
  }

  report(): VerifyReport {
    const first = this.#read[0]?.segment;
    return {
      segments: this.#read.length,
      batches: this.#batches,
      records: this.#records,
      bytes: this.#doneBytes,
      firstIndex: first?.firstIndex ?? 1,
      lastIndex: this.#end.index,
      firstOffset: first?.firstOffset ?? 0,
      nextOffset: this.#end.nextOffset,
      damage: this.#damage,
      index: this.#index,
      unsyncedBytes: this.#unsyncedBytes,
    };
  }

  async #checkSegment(read: ReadSegment, newest: boolean): Promise<void> {
    const { segment, decoded } = read;
    const { disk } = this.#options;
    const file = await disk.open(segment.path, 'read');
    const base = this.#doneBytes;
    // The active segment's index is not sealed, so it cannot be trusted.
    const places = newest ? null : new StoredPlaces(disk, segment);
    try {
      const expected = new ExpectedIndex();
      const walk = (start: LogEnd, final: LogEnd): Promise<void> => walkDurable({
        file,
        path: segment.path,
        start,
        final,
        bodies: true,
        controlBodies: true,
        header: (buffer, at, position) => {
          expected.add(buffer, at, position);
          this.#doneBytes = base + position - SEGMENT_HEAD_SIZE;
          if (!isControl(buffer, at)) this.#options.visit?.(buffer, at, position);
        },
        visit: (buffer, at, position) => {
          this.#batches++;
          this.#records += batchCount(buffer, at);
          this.#options.visitIntact?.(buffer, at, position);
          if (isControl(buffer, at)) this.#options.visit?.(buffer, at, position);
        },
        lost: (from, _position, _before, end) => {
          expected.addLost(end.index - from + 1);
          return null;
        },
        damaged: (range) => this.#damage.push(range),
        places,
        betweenReads: () => this.#turn(),
      });
      await walk(endBefore(segment), segment.end);
      this.#doneBytes = base + segment.end.position;
      this.#end = segment.end.copy();
      const size = await file.size();
      if (newest) {
        const { end, fault } = await this.#validEnd(file, segment.end, size);
        if (!showsEnd(decoded.mark) || fault === UNREADABLE) {
          // Accepting the loss also keeps the valid batches after a gap.
          this.#end = await lastValidEnd(file, end, this.#options.yieldTurn);
          if (this.#end.index > end.index) await walk(end, this.#end);
          this.#damage.push(unknownEnd(read, this.#end));
        } else this.#unsyncedBytes = Math.max(0, size - end.position);
      } else {
        const hasExcess = size > segment.end.position && !(await isPadding(file, segment.end.position, size));
        if (hasExcess) this.#damage.push(behindEnd(segment.path, segment.end));
        await this.#checkIndex(segment, file, expected);
      }
    } finally {
      await places?.close();
      await file.close();
    }
  }

  /** Where the valid batches behind the durable mark end. */
  async #validEnd(file: DiskFile, from: LogEnd, size: number): Promise<Pick<Scan, 'end' | 'fault'>> {
    const scan = new Scan(from.copy(), {
      file,
      limit: Math.max(size, from.position),
      bodiesFrom: 0,
      controlBodies: true,
      visit: (buffer, at, position) => {
        this.#batches++;
        this.#records += batchCount(buffer, at);
        this.#options.visitIntact?.(buffer, at, position);
        this.#options.visit?.(buffer, at, position);
      },
      betweenReads: () => this.#turn(),
      reportsBadBlocks: true,
    });
    await scan.run();
    this.#end = scan.end;
    return scan;
  }

  async #checkIndex(segment: Segment, file: DiskFile, expected: ExpectedIndex): Promise<void> {
    const { disk, yieldTurn } = this.#options;
    const finding = await checkIndex(disk, segment, expected);
    if (finding === null) return;
    if (this.#options.repairIndex) await repairIndex(disk, segment, file, yieldTurn);
    this.#index.push({ ...finding, repaired: this.#options.repairIndex });
  }

  #turn(): Promise<void> {
    this.#options.progress?.(Math.min(this.#doneBytes, this.#totalBytes), this.#totalBytes);
    return this.#options.yieldTurn();
  }
}

/** A repair of a bad last block pads it with zeros, which remain if a crash follows. */
async function isPadding(file: DiskFile, end: number, size: number): Promise<boolean> {
  if (size !== blockEnd(end)) return false;
  const bytes = Buffer.alloc(size - end);
  await readAroundBadBlocks(file, bytes, 0, bytes.length, end);
  return bytes.every((byte) => byte === 0);
}

function behindEnd(file: string, end: LogEnd): DamageRange {
  return {
    file,
    position: end.position,
    firstIndex: end.index + 1,
    lastIndex: end.index,
    firstOffset: end.nextOffset,
    lastOffset: end.nextOffset - 1,
    reason: 'bytes behind the end of a complete segment',
  };
}

/** The entries that the index of a segment must have, collected from its batches. */
class ExpectedIndex {
  readonly #positions: number[] = [];
  readonly #offsets: number[] = [];
  readonly #times: number[] = [];

  add(buffer: Buffer, at: number, position: number): void {
    this.#positions.push(position);
    this.#offsets.push(baseOffset(buffer, at));
    this.#times.push(appendTime(buffer, at));
  }

  /** Adds `count` entries with lost headers, which are not compared. */
  addLost(count: number): void {
    for (let i = 0; i < count; i++) {
      this.#positions.push(NONE);
      this.#offsets.push(NONE);
      this.#times.push(NONE);
    }
  }

  /** '' when `index` agrees, else the first difference. Throws IndexDamageError. */
  differenceTo(index: OffsetIndex): string {
    for (let i = 0; i < index.count; i++) {
      const position = index.positionAt(i);
      if (this.#positions[i] === NONE) continue;
      if (position !== this.#positions[i]) return `entry ${i} says byte ${position}, the batch begins at ${this.#positions[i]}`;
      if (index.offsetAt(i) !== this.#offsets[i]) return `entry ${i} says offset ${index.offsetAt(i)} instead of ${this.#offsets[i]}`;
      if (index.msAt(i) !== this.#times[i]) return `entry ${i} says time ${index.msAt(i)} instead of ${this.#times[i]}`;
    }
    return '';
  }
}

/** Null when the stored index agrees. Rejects with DiskError. */
async function checkIndex(
  disk: Disk, segment: Segment, expected: ExpectedIndex,
): Promise<Omit<IndexFinding, 'repaired'> | null> {
  const { indexPath } = segment;
  if (segment.firstMs === NONE) return { file: indexPath, reason: 'the first batch of its segment is damaged', unfinished: false };
  const index = await openStoredIndex(disk, segment);
  if (index === null) return { file: indexPath, reason: 'missing or too short', unfinished: true };
  try {
    const reason = expected.differenceTo(index);
    return reason === '' ? null : { file: indexPath, reason, unfinished: false };
  } catch (error) {
    if (!(error instanceof IndexDamageError)) throw error;
    if (index.isUnsealed(error.block)) return { file: indexPath, reason: `block ${error.block} is not sealed`, unfinished: true };
    return { file: indexPath, reason: `block ${error.block} does not match its checksum`, unfinished: false };
  } finally {
    await index.close();
  }
}

/** Builds the index file again and seals it. Rejects with DiskError. */
export async function repairIndex(disk: Disk, segment: Segment, file: DiskFile, yieldTurn: () => Promise<void>): Promise<void> {
  const index = await buildIndex({
    disk, segment, file, final: segment.end, visit: null, header: null, lost: null, damaged: () => {}, yieldTurn,
  });
  try {
    await index.seal();
  } finally {
    await index.close();
  }
  await disk.syncDirectory(segment.directory);
}
