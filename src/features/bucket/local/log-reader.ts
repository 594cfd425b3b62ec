// Reads a log's entries and snapshots from its files, whether or not a node has the log open. A sole voter
// never truncates entries that it has reported as durable, so the files need no lock.
//
// Invariant: the returned entries have valid checksums, and each continues the previous one.
import { createHash } from 'node:crypto';
import {
  baseName,
  type Disk,
  DiskError,
  type DiskFile,
  readWholeFile,
  withOpen,
} from '../../../index/disk.ts';
import { LogFiles, LOGS, TRASH } from '../../../node/logs/files.ts';
import { RestoreError } from '../../../node/logs/restore.ts';
import type { LogDescriptor } from '../../../replica/settings.ts';
import { SNAPSHOT_BYTES_MAX, snapshotIndex, snapshotName } from '../../../replica/snapshot-store.ts';
import { DamageError } from '../../../segment/damage.ts';
import { decodeHead, SEGMENT_HEAD_SIZE, segmentFirstIndex, segmentName } from '../../../segment/head.ts';
import { listSegments } from '../../../segment/recovery/heads-read.ts';
import * as batch from '../../../wire/batch.ts';
import { readU32 } from '../../../wire/bytes.ts';
import { ignoreError } from '../../../wire/errors.ts';
import { BATCH_HEADER_SIZE } from '../../../wire/limits.ts';
import { LocalReadError } from '../errors.ts';
import {
  type EntriesPart,
  isSamePoint,
  LOG_BEGINNING,
  type LoadedPart,
  type LogPoint,
  type SnapshotPart,
} from '../format/contents.ts';
import { type ReadCursor, skipAcceptedGap } from './accepted-gap.ts';

const SEEK_SIZE = 1024 * 1024;
const DIGEST_SIZE = 32;

/** What a read did not find: the file with the entry of this index, or a snapshot. */
type Missing = number | 'snapshot';

/** A LocalReadError that names its log. */
export class LogReadError extends LocalReadError {
  readonly uid: string;
  /** Null if the read failed for another reason, such as an I/O error or a wrong checksum. */
  readonly missing: Missing | null;

  constructor(uid: string, message: string, options?: ErrorOptions & { missing?: Missing | null }) {
    super(message, options);
    this.uid = uid;
    this.missing = options?.missing ?? null;
  }
}

/** The point after the batch at buffer[at]. */
export function pointAfter(buffer: Buffer, at: number): LogPoint {
  return {
    index: batch.batchIndex(buffer, at),
    term: batch.batchTerm(buffer, at),
    nextOffset: batch.baseOffset(buffer, at) + batch.batchCount(buffer, at),
    appendTime: batch.appendTime(buffer, at),
    check: readU32(buffer, at + batch.AT_HEADER_CRC),
  };
}

/** Each method rejects with LocalReadError. Calls must not overlap. */
export class LogReader {
  /** Whether reading continues in the trash if the log is deleted. */
  followsDeletion = false;
  readonly #disk: Disk;
  readonly #uid: string;
  #folder: string;
  #directory: string | null = null;
  #place: ReadCursor | null = null;

  constructor(disk: Disk, uid: string, folder = `${LOGS}/${uid}`) {
    this.#disk = disk;
    this.#uid = uid;
    this.#folder = folder;
  }

  /** After a `read`: the first index of the segment that was read, and the byte at which the result ends. */
  get cursor(): { segment: number; position: number } {
    const { segment, position } = this.#place!;
    return { segment, position };
  }

  /** The newest snapshot with an index in this range; null if there is none. */
  snapshot(fromIndex: number, toIndex: number): Promise<(LoadedPart & { part: SnapshotPart }) | null> {
    return this.#guarded(async () => {
      const indexes = (await this.#list()).map(snapshotIndex);
      const index = indexes.findLast((one) => one >= Math.max(1, fromIndex) && one <= toIndex);
      if (index === undefined) return null;
      const path = `${this.#directory}/${snapshotName(index)}`;
      const bytes = await readWholeFile(this.#disk, path, SNAPSHOT_BYTES_MAX);
      if (!hasValidDigest(bytes)) throw new LocalReadError(`${path} is damaged`);
      return { part: { uid: this.#uid, size: bytes.length, snapshot: index }, bytes };
    });
  }

  /** Moves the cursor to just after entry `index`, which must be durable, and returns that point. */
  seek(index: number): Promise<LogPoint> {
    return this.#guarded(async () => {
      if (this.#place?.point.index === index) return this.#place.point;
      const segments = listSegments(await this.#list());
      if (index === 0 && segments.length === 0) return LOG_BEGINNING;
      const segment = segments.findLast((first) => first <= index + 1);
      if (segment === undefined)
        throw new LogReadError(this.#uid, `${this.#folder} has no entry ${index + 1}`, {
          missing: index + 1,
        });
      this.#place = { point: await this.#before(segment), segment, position: SEGMENT_HEAD_SIZE };
      while (this.#place.point.index < index) {
        const from = this.#place.point;
        await this.#next(index, SEEK_SIZE, false).catch((error: unknown) =>
          this.#skipGap(from, index, error),
        );
      }
      return this.#place.point;
    });
  }

  /**
   * Reads the entries after `afterIndex`, up to `toIndex` and at most `sizeMax` bytes. Always returns at
   * least one entry.
   */
  async read(
    afterIndex: number,
    toIndex: number,
    sizeMax: number,
  ): Promise<LoadedPart & { part: EntriesPart }> {
    const from = await this.seek(afterIndex);
    const readNext = (): Promise<Buffer> => this.#guarded(() => this.#next(toIndex, sizeMax, true));
    const bytes = await readNext().catch(async (error: Error) => {
      // The cursor may be at the end of a segment that has been trimmed since.
      const isMissing = error.cause instanceof DiskError && error.cause.code === 'ENOENT';
      if (!isMissing || !isSamePoint(await this.seek(afterIndex), from)) throw error;
      return readNext();
    });
    return { part: { uid: this.#uid, size: bytes.length, from, to: this.#place!.point }, bytes };
  }

  /** Like `read`, but returns a part without bytes for unreadable entries whose loss was accepted. */
  async readOrSkip(
    afterIndex: number,
    toIndex: number,
    sizeMax: number,
  ): Promise<LoadedPart & { part: EntriesPart }> {
    const from = await this.seek(afterIndex);
    return this.read(afterIndex, toIndex, sizeMax).catch(async (error: unknown) => {
      const to = await this.#guarded(() => this.#skipGap(from, toIndex, error));
      return { part: { uid: this.#uid, size: 0, from, to }, bytes: Buffer.alloc(0) };
    });
  }

  /** Moves the cursor past an accepted gap that ends by `toIndex`. Rethrows `error` if no such gap follows `from`. */
  async #skipGap(from: LogPoint, toIndex: number, error: unknown): Promise<LogPoint> {
    if (!(error instanceof LocalReadError || error instanceof DiskError)) throw error;
    const skipped = skipAcceptedGap(this.#disk, this.#directory!, this.#uid, from.index + 1);
    const cursor = await skipped.catch(ignoreError(DamageError, null));
    if (cursor === null || cursor.point.index > toIndex) throw error;
    this.#place = cursor;
    return cursor.point;
  }

  async #next(toIndex: number, sizeMax: number, checksBodies: boolean): Promise<Buffer> {
    const place = this.#place;
    if (place === null) throw new LocalReadError(`${this.#folder} has no segment`);
    const index = place.point.index + 1;
    let bytes = await this.#readAt(place.segment, place.position, sizeMax);
    if (bytes.length === 0 && place.segment !== index) {
      place.segment = index;
      place.position = SEGMENT_HEAD_SIZE;
      bytes = await this.#readAt(place.segment, place.position, sizeMax);
    }
    let at = 0;
    let last = -1;
    for (let next = index; next <= toIndex && isIntact(bytes, at, next, checksBodies); next++) {
      last = at;
      at += batch.batchSize(bytes, at);
    }
    if (last < 0) throw new LocalReadError(`entry ${index} in ${this.#pathOf(place.segment)} is damaged`);
    place.point = pointAfter(bytes, last);
    place.position += at;
    // Copy a small result so that it does not keep a large buffer alive.
    return at * 2 < bytes.length ? Buffer.from(bytes.subarray(0, at)) : bytes.subarray(0, at);
  }

  /**
   * Reads up to `sizeMax` bytes, or the entire first batch if that is larger. Returns an empty buffer if no
   * batch begins at `position`.
   */
  #readAt(segment: number, position: number, sizeMax: number): Promise<Buffer> {
    return withOpen(this.#disk.open(this.#pathOf(segment), 'read'), async (file) => {
      const left = (await file.size()) - position;
      const bytes = await readSome(file, position, Math.min(left, Math.max(sizeMax, BATCH_HEADER_SIZE)));
      if (batch.checkHeader(bytes, 0, bytes.length) !== batch.BatchFault.OK) return Buffer.alloc(0);
      const size = batch.batchSize(bytes, 0);
      return size <= bytes.length ? bytes : readSome(file, position, Math.min(left, size));
    });
  }

  /** Returns the point just before a segment's first entry, read from the segment header. */
  #before(segment: number): Promise<LogPoint> {
    return withOpen(this.#disk.open(this.#pathOf(segment), 'read'), async (file) => {
      const bytes = Buffer.alloc(SEGMENT_HEAD_SIZE);
      const { head, fault } = decodeHead(bytes, await file.read(bytes, 0, bytes.length, 0), segment);
      if (head === null) throw new LocalReadError(`${file.path}: ${fault}`);
      const { termBefore: term, firstOffset: nextOffset, appendTimeBefore: appendTime } = head;
      return { index: segment - 1, term, nextOffset, appendTime, check: 0 };
    });
  }

  async #list(): Promise<string[]> {
    this.#directory ??= await new LogFiles(this.#disk).generationFolder(this.#folder);
    return this.#disk.list(this.#directory);
  }

  #pathOf(segment: number): string {
    return `${this.#directory}/${segmentName(segment)}`;
  }

  async #guarded<T>(work: () => Promise<T>): Promise<T> {
    try {
      return await work();
    } catch (error) {
      const trash = `${TRASH}/${this.#uid}`;
      const mayHaveMoved = this.followsDeletion && error instanceof DiskError && this.#folder !== trash;
      if (mayHaveMoved && (await this.#disk.exists(trash).catch(() => false))) {
        this.#folder = trash;
        this.#directory &&= `${trash}/${baseName(this.#directory)}`;
        return this.#guarded(work);
      }
      this.#place = null;
      if (error instanceof LogReadError) throw error;
      if (error instanceof LocalReadError) throw new LogReadError(this.#uid, error.message);
      if (!(error instanceof DiskError || error instanceof RestoreError)) throw error;
      throw new LogReadError(this.#uid, error.message, { cause: error, missing: missingOf(error) });
    }
  }
}

function missingOf(error: Error): Missing | null {
  if (!(error instanceof DiskError) || error.code !== 'ENOENT') return null;
  const name = baseName(error.path);
  if (snapshotIndex(name) > 0) return 'snapshot';
  const firstIndex = segmentFirstIndex(name);
  return firstIndex > 0 ? firstIndex : null;
}

/** A damaged snapshot must not replace a good one in the bucket. */
function hasValidDigest(snapshot: Buffer): boolean {
  const digest = createHash('sha256').update(snapshot.subarray(0, -DIGEST_SIZE)).digest();
  return digest.equals(snapshot.subarray(-DIGEST_SIZE));
}

async function readSome(file: DiskFile, position: number, size: number): Promise<Buffer> {
  if (size <= 0) return Buffer.alloc(0);
  const bytes = Buffer.allocUnsafe(size);
  return bytes.subarray(0, await file.read(bytes, 0, size, position));
}

function isIntact(bytes: Buffer, at: number, index: number, checksBody: boolean): boolean {
  if (batch.checkHeader(bytes, at, bytes.length) !== batch.BatchFault.OK) return false;
  if (batch.batchIndex(bytes, at) !== index || at + batch.batchSize(bytes, at) > bytes.length) return false;
  return !checksBody || batch.checkBody(bytes, at, bytes.length) === batch.BatchFault.OK;
}

/** Whether the log's files contain exactly the entry that `point` describes. */
export async function holdsPoint(reader: LogReader, point: LogPoint): Promise<boolean> {
  const found = await reader.seek(point.index).catch(ignoreError(LocalReadError, null));
  return found !== null && isSamePoint(found, point);
}

/**
 * The error for a trimmed log that has no usable snapshot. Such a log cannot be rebuilt from its entries
 * alone.
 */
export function lacksSnapshot({ uid, name }: LogDescriptor): LogReadError {
  return new LogReadError(uid, `log ${name} has no snapshot that fits its entries`, { missing: 'snapshot' });
}
