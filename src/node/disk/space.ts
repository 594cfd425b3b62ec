// Room on the disk: decides before an entry gets an index whether there is room for it, and keeps a ballast that is
// removed when even the reserve is used up. It removes nothing else; the trash belongs to its caller.
//
// It knows the file system through statfs and counts the bytes accepted since. statfs says little about a quota, inodes
// or file descriptors: once a write has failed for want of them, only a trial shows that they are there again.
// Invariant: `free` never counts bytes accepted after the reading on which it rests, nor those that were accepted
// before it and not yet written.
import { DiskError, isShortage, unlinkIfThere, withOpen } from '../../index/disk.ts';
import type { Disk } from '../../index/disk.ts';
import { RoomFor } from '../../replica/context.ts';
import type { Room } from '../../replica/context.ts';
import { COMPACTED_SEGMENT_BYTES_MAX } from '../../replica/modules/compaction/compaction.ts';
import type { LogDescriptor } from '../../replica/settings.ts';
import { explainCode } from '../../segment/damage.ts';

/** Removed when the disk is nearly full, so that trims, fences and snapshots still have room. */
export const BALLAST_BYTES = 8 * 1024 * 1024;
export const BALLAST_PATH = 'ballast';
/**
 * Empty files that belong to the ballast. When a file system has no free inodes, a trim needs theirs for two snapshots
 * (three while one replaces another), the log's next segment and its index.
 */
const BALLAST_INODES = ['ballast.1', 'ballast.2', 'ballast.3', 'ballast.4', 'ballast.5'];
/** Written and removed to test whether there is room. */
const TRIAL_PATH = 'trial';
const PROBE_BYTES = 512;
const ZEROS_SIZE = 256 * 1024;
/** The disk is tight below this many times the room that the ballast needs to be made. */
const TIGHT_FACTOR = 4;

/** Shortages that end when files are deleted: room, inodes and quotas; not file descriptors or memory. */
const FREED_BY_DELETING: ReadonlySet<string> = new Set(['ENOSPC', 'EDQUOT']);

/** A new log takes six inodes, a new segment two. */
const FREE_FILES_MIN = 8;

const RESERVE_BYTES_MAX = 256 * 1024 * 1024;
const RESERVE_PERCENT = 2;
const RESERVE_BATCHES_MIN = 4;
/** A new reading is needed when this part (1/8) of the room above the reserve was accepted since the last one. */
const STALE_SHARE = 8;

export interface SpaceOptions {
  readonly disk: Disk;
  readonly maxBatchBytes: number;
  /** -1 = the smaller of 256 MiB and 2 %, at least four batches. */
  readonly reserveBytes: number;
  readonly ballastBytes: number;
  /** Bytes accepted by all logs and not yet written. */
  unwrittenBytes(): number;
}

export class Space implements Room {
  /** Free bytes at the last reading, less what was then accepted but not yet written. */
  #freeBytes = Number.MAX_SAFE_INTEGER;
  #acceptedBytes = 0;
  #reserveBytes = 0;
  /** Added to the reserve on a node with a compacted log, for the copies that precede a trim. */
  copyReserveBytes = 0;
  #totalBytes = 0;
  /** Free inodes, without those that the ballast gave back. */
  #freeFiles = Infinity;
  /** Why a write failed although there should have been room; null = none has failed since the last trial. */
  #shortage: DiskError | null = null;
  /** The last reading is older than the shortage. */
  #shortageIsNew = false;
  /** A trial has succeeded since the shortage, on a disk that still has no room for records. */
  #isReserveUsable = false;
  #measured = false;
  #measuring: Promise<void> | null = null;
  #ballastHeld = false;
  /** The ballast was removed. Its room is for maintenance, not for records, until it is made again. */
  #ballastLent = false;
  /** Whether the ballast of an earlier run was looked for. */
  #looked = false;
  readonly #options: SpaceOptions;

  constructor(options: SpaceOptions) {
    this.#options = options;
  }

  get freeBytes(): number {
    return Math.max(0, this.#freeBytes - this.#acceptedBytes);
  }

  get totalBytes(): number {
    return this.#totalBytes;
  }

  get reserveBytes(): number {
    return this.#reserveBytes + this.copyReserveBytes;
  }

  get ballastHeld(): boolean {
    return this.#ballastHeld;
  }

  /** True when there is no room for the largest batch, so that batches may be refused. */
  get full(): boolean {
    return !this.admits(RoomFor.RECORDS, this.#options.maxBatchBytes);
  }

  /** It refuses records, or has too few inodes for a log's next segment. Other nodes should lead and get new logs. */
  get isShort(): boolean {
    return this.full || this.#freeFiles < FREE_FILES_MIN;
  }

  /** A write has failed for want of something, and no trial has succeeded since. */
  get isExhausted(): boolean {
    return this.#shortage !== null;
  }

  /** Why `full` is true, in words for clients and operators; '' when it is not. */
  get reason(): string {
    if (!this.full) return '';
    const shortage = this.#shortage;
    const isForCopies = this.#lacksBytes && this.freeBytes + this.copyReserveBytes >= this.#keptBytes + this.#options.maxBatchBytes;
    if (isForCopies) return 'the disk is nearly full, and the rest is reserved for the copies of a compacted log';
    if (shortage === null || this.#lacksBytes) return 'the disk is nearly full';
    if (shortage.code === 'ENOSPC' && this.#freeFiles <= 0) return 'the file system takes no more files (it has no free inodes): remove some';
    return explainCode(shortage.code);
  }

  /** Whether the free bytes are too few for the largest batch. */
  get #lacksBytes(): boolean {
    return this.freeBytes < this.#keptBytes + this.#options.maxBatchBytes;
  }

  /** Free bytes that records must not use. */
  get #keptBytes(): number {
    return this.reserveBytes + (this.#ballastLent ? this.#options.ballastBytes : 0);
  }

  /**
   * True when deleted logs must be removed before their time: the default reserve and the reserve for copies leave no
   * room for a batch, or a write failed for want of something that deleting gives back. A larger --reserve only refuses
   * records; it removes nothing.
   */
  get needsDeleting(): boolean {
    if (this.#shortage !== null && FREED_BY_DELETING.has(this.#shortage.code)) return true;
    const beyondDefault = Math.max(0, this.#reserveBytes - this.#defaultReserve);
    return this.freeBytes < this.#keptBytes - beyondDefault + this.#options.maxBatchBytes;
  }

  /** True when the room for records is smaller than the default reserve. Soft positions then yield. */
  get isLow(): boolean {
    return this.needsDeleting || this.freeBytes < this.#keptBytes + this.#defaultReserve;
  }

  /** So little is free that the ballast may be needed soon. */
  get tight(): boolean {
    return this.#freeBytes < TIGHT_FACTOR * (this.#reserveBytes + 2 * this.#options.ballastBytes);
  }

  /**
   * True when a new reading is needed: a write has failed since the last one, or so many bytes were accepted that the
   * files around the records (heads, indexes, zeros written ahead), which only a reading counts, could use up the
   * reserve.
   */
  get stale(): boolean {
    if (this.#shortageIsNew) return true;
    const room = Math.max(0, this.#freeBytes - this.#keptBytes);
    return this.#measured && this.#acceptedBytes * STALE_SHARE > room;
  }

  /** Whether `bytes` more may be taken for this purpose. Before the first reading all are. */
  admits(purpose: RoomFor, bytes: number): boolean {
    const left = this.#freeBytes - this.#acceptedBytes - bytes;
    const isExempt = purpose === RoomFor.MAINTENANCE || (purpose === RoomFor.SMALL_STATE && this.#isReserveUsable);
    if (!isExempt && this.#shortage !== null) return false;
    if (purpose === RoomFor.RECORDS) return left >= this.#keptBytes;
    if (purpose === RoomFor.SMALL_STATE) return left >= this.#reserveBytes / 2;
    return left >= 0;
  }

  /** Counts bytes that were accepted and will be written. */
  accepted(bytes: number): void {
    this.#acceptedBytes += bytes;
  }

  /** Reads the file system; concurrent calls share one reading. Rejects with DiskError. */
  measure(): Promise<void> {
    this.#measuring ??= this.#measure().finally(() => {
      this.#measuring = null;
    });
    return this.#measuring;
  }

  async #measure(): Promise<void> {
    const acceptedBefore = this.#acceptedBytes;
    const unwritten = this.#options.unwrittenBytes();
    const { freeBytes, totalBytes, freeFiles } = await this.#options.disk.space();
    this.#acceptedBytes -= acceptedBefore;
    this.#freeBytes = Math.max(0, freeBytes - unwritten);
    this.#totalBytes = totalBytes;
    this.#freeFiles = freeFiles - (this.#ballastLent ? 1 + BALLAST_INODES.length : 0);
    this.#shortageIsNew = false;
    if (!this.#measured) this.#reserveBytes = this.#options.reserveBytes >= 0 ? this.#options.reserveBytes : this.#defaultReserve;
    this.#measured = true;
  }

  get #defaultReserve(): number {
    return defaultReserve(this.#totalBytes, this.#options.maxBatchBytes);
  }

  /** A write failed although room was expected. No record is admitted until a trial succeeds. */
  exhausted(shortage: DiskError): void {
    this.#shortage = shortage;
    this.#shortageIsNew = true;
    this.#isReserveUsable = false;
  }

  /**
   * After a shortage: writes as many bytes as the largest batch has, and the ballast if it was removed. The shortage is
   * over when both succeed. On a disk without room for records, the first write alone readmits small state, which
   * includes the copies that let compaction free space. Called after `measure`. Rejects with DiskError.
   */
  async tryAgain(): Promise<void> {
    if (this.#shortage === null) return;
    const isForRecords = !this.#lacksBytes;
    const hasReserve = this.freeBytes >= this.#reserveBytes / 2 + this.#options.maxBatchBytes;
    if (!isForRecords && (this.#isReserveUsable || !hasReserve)) return;
    try {
      await this.#tryRoom(isForRecords);
      if (isForRecords) this.#shortage = null;
      else this.#isReserveUsable = true;
    } catch (error) {
      if (!(error instanceof DiskError) || !isShortage(error)) throw error;
      this.#shortage = error;
      this.#isReserveUsable = false;
      await this.releaseBallast();
    }
  }

  /** Writes, syncs and removes a small file. Must not overlap with `tryAgain`. Rejects with DiskError. */
  async probe(): Promise<void> {
    const { disk } = this.#options;
    try {
      await writeZeros(disk, TRIAL_PATH, PROBE_BYTES);
    } finally {
      await unlinkIfThere(disk, TRIAL_PATH);
    }
  }

  async #tryRoom(withBallast: boolean): Promise<void> {
    const { disk, maxBatchBytes, ballastBytes } = this.#options;
    try {
      await writeZeros(disk, TRIAL_PATH, maxBatchBytes);
      if (withBallast && this.#ballastLent) await this.#writeBallast(ballastBytes);
    } finally {
      await unlinkIfThere(disk, TRIAL_PATH);
    }
  }

  /**
   * Writes the ballast when there is room for it above the reserve, and removes it when the disk is nearly full. Called
   * now and then; no request waits for it. Rejects with DiskError.
   */
  async tendBallast(): Promise<void> {
    const size = this.#options.ballastBytes;
    if (size === 0) return;
    if (!this.#looked) {
      // A crash may have left the trial file.
      await unlinkIfThere(this.#options.disk, TRIAL_PATH);
      this.#ballastHeld = await this.#isThere(size);
      this.#looked = true;
    }
    if (this.#ballastHeld) {
      if (this.freeBytes < size / 2) await this.releaseBallast();
      return;
    }
    if (this.#shortage !== null || this.freeBytes < this.#reserveBytes + 2 * size) return;
    await this.#writeBallast(size);
  }

  async releaseBallast(): Promise<void> {
    if (!this.#ballastHeld) return;
    this.#ballastHeld = false;
    this.#ballastLent = true;
    await this.#removeBallast();
    await this.measure();
  }

  async #isThere(size: number): Promise<boolean> {
    const { disk } = this.#options;
    if (!(await disk.exists(BALLAST_PATH))) return false;
    return withOpen(disk.open(BALLAST_PATH, 'read'), async (file) => {
      return (await file.size()) === size;
    });
  }

  async #writeBallast(size: number): Promise<void> {
    const { disk } = this.#options;
    try {
      for (const path of BALLAST_INODES) await writeZeros(disk, path, 0);
      await writeZeros(disk, BALLAST_PATH, size);
      this.#ballastHeld = true;
      this.#ballastLent = false;
    } catch (error) {
      await this.#removeBallast();
      throw error;
    }
  }

  async #removeBallast(): Promise<void> {
    for (const path of [BALLAST_PATH, ...BALLAST_INODES]) await unlinkIfThere(this.#options.disk, path);
  }
}

/** Makes a file of written zeros, so that its blocks are really allocated. Rejects with DiskError. */
async function writeZeros(disk: Disk, path: string, size: number): Promise<void> {
  await unlinkIfThere(disk, path);
  await withOpen(disk.open(path, 'create'), async (file) => {
    const zeros = Buffer.alloc(Math.min(size, ZEROS_SIZE));
    for (let position = 0; position < size; position += zeros.length) {
      await file.write(zeros, 0, Math.min(zeros.length, size - position), position);
    }
    // Some file systems report only at the sync that there was no room.
    if (size > 0) await file.sync();
  });
}

/** The room that the copies of a pass need: two segments of the compacted log whose segments are largest. */
export function copyReserve(logs: readonly { readonly descriptor: LogDescriptor }[]): number {
  let segmentBytes = 0;
  for (const { descriptor } of logs) {
    if (descriptor.isCompacted) segmentBytes = Math.max(segmentBytes, descriptor.settings.segmentBytes);
  }
  return 2 * Math.min(segmentBytes, COMPACTED_SEGMENT_BYTES_MAX);
}

/** The reserve on a file system of this size, unless `--reserve` is given. */
export function defaultReserve(totalBytes: number, maxBatchBytes: number): number {
  const wished = Math.min(RESERVE_BYTES_MAX, Math.floor((totalBytes / 100) * RESERVE_PERCENT));
  return Math.max(wished, RESERVE_BATCHES_MIN * maxBatchBytes);
}
