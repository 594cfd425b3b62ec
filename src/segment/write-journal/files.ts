// The two files of the write journal. Frames go to the active file, while the other one is retired and wiped.
//
// Invariants: the files never grow, so a sync has only data to store. A file's header durably says that its frames
// are settled before any of them is overwritten.
import { type Disk, type DiskFile, unlinkIfThere, WRITE_NOW_SIZE_MAX } from '../../index/disk.ts';
import { assert } from '../../wire/assert.ts';
import { allOrThrow } from '../gates.ts';
import {
  encodeHeader,
  fillerOf,
  headerSize,
  type Layout,
  roundUpToPage,
  sealFrame,
  WRITE_JOURNAL_PATHS,
} from './format.ts';

/** Larger writes would get larger pages in the page cache, and a sync stores whole pages. */
const WIPE_SIZE = 64 * 1024;
/** On a busy node, each wait for the thread pool costs a whole turn. */
const WRITES_AT_ONCE = 16;

interface JournalFile {
  readonly file: DiskFile;
  /** Where its next frame begins. */
  position: number;
  /** The number of its newest frame. */
  lastFrame: number;
  /** When its first frame was written, in monotonic milliseconds, or Infinity while it is empty. */
  usedSinceMs: number;
}

export class JournalFiles {
  readonly layout: Layout;
  readonly #fileBytes: number;
  #active: JournalFile;
  #spare: JournalFile;
  #frameCount = 0;
  /** Stays true after a failed write or sync, which must never be retried. */
  #hasUnsyncedFrame = false;

  private constructor(layout: Layout, fileBytes: number, files: readonly DiskFile[]) {
    this.layout = layout;
    this.#fileBytes = fileBytes;
    this.#active = { file: files[0]!, position: headerSize(layout), lastFrame: 0, usedSinceMs: Infinity };
    this.#spare = { ...this.#active, file: files[1]! };
  }

  /** Rejects with DiskError, and then tries to remove what it has created. It never replaces an existing file. */
  static async create(disk: Disk, layout: Layout, fileBytes: number): Promise<JournalFiles> {
    const header = encodeHeader({ ...layout, settledFrame: 0, fileBytes });
    const files: DiskFile[] = [];
    try {
      for (const path of WRITE_JOURNAL_PATHS) {
        const file = await disk.open(path, 'create');
        files.push(file);
        await wipe(file, layout, 0, fileBytes);
        await file.write(header, 0, header.length, 0);
        await file.sync();
      }
      await disk.syncDirectory('');
    } catch (error) {
      for (const file of files) {
        await file.close().catch(() => {});
        await disk.unlink(file.path).catch(() => {});
      }
      throw error;
    }
    return new JournalFiles(layout, fileBytes, files);
  }

  /** The bytes left in the active file. */
  get roomBytes(): number {
    return this.#fileBytes - this.#active.position;
  }

  /** When the oldest frame that has not been wiped was written, or Infinity if there is none. */
  get usedSinceMs(): number {
    return Math.min(this.#active.usedSinceMs, this.#spare.usedSinceMs);
  }

  /**
   * Writes and syncs the first `size` bytes of `frame`, for which there must be room. The buffer can be reused as soon
   * as this returns. Rejects with DiskError.
   */
  async append(frame: Buffer, size: number, nowMs: number): Promise<void> {
    assert(!this.#hasUnsyncedFrame, 'the previous frame is synced');
    assert(roundUpToPage(size) <= this.roomBytes, 'the frame fits into the active file');
    this.#hasUnsyncedFrame = true;
    const active = this.#active;
    const { position } = active;
    const paddedSize = sealFrame(frame, size, this.layout, ++this.#frameCount);
    active.position += paddedSize;
    active.lastFrame = this.#frameCount;
    active.usedSinceMs = Math.min(active.usedSinceMs, nowMs);
    for (let at = 0; at < paddedSize; at += WRITE_NOW_SIZE_MAX) {
      active.file.writeNow(frame, at, Math.min(WRITE_NOW_SIZE_MAX, paddedSize - at), position + at);
    }
    await active.file.sync();
    this.#hasUnsyncedFrame = false;
  }

  /** Makes the other file active. */
  swap(): void {
    assert(this.#spare.position === headerSize(this.layout), 'the spare file is empty');
    assert(!this.#hasUnsyncedFrame, 'no frame is in flight');
    [this.#active, this.#spare] = [this.#spare, this.#active];
  }

  /** Empties the file that is not active. Its copies must be settled. Rejects with DiskError. */
  async retire(): Promise<void> {
    const spare = this.#spare;
    const { layout } = this;
    if (spare.position === headerSize(layout)) return;
    const { file, lastFrame } = spare;
    const header = encodeHeader({ ...layout, settledFrame: lastFrame, fileBytes: this.#fileBytes });
    await file.write(header, 0, header.length, 0);
    await file.sync();
    await wipe(file, layout, headerSize(layout), spare.position);
    await file.sync();
    spare.position = headerSize(layout);
    spare.usedSinceMs = Infinity;
  }

  /** Never rejects. */
  async close(): Promise<void> {
    for (const { file } of [this.#active, this.#spare]) await file.close().catch(() => {});
  }
}

/** No segment may need the journal any more. Rejects with DiskError. */
export async function removeWriteJournal(disk: Disk): Promise<void> {
  for (const path of WRITE_JOURNAL_PATHS) await unlinkIfThere(disk, path);
  await disk.syncDirectory('');
}

async function wipe(file: DiskFile, layout: Layout, from: number, to: number): Promise<void> {
  const filler = Buffer.alloc(Math.min(WIPE_SIZE, to - from), fillerOf(layout));
  for (let at = from; at < to;) {
    const writes: Promise<void>[] = [];
    for (; at < to && writes.length < WRITES_AT_ONCE; at += filler.length) {
      writes.push(file.write(filler, 0, Math.min(filler.length, to - at), at));
    }
    await allOrThrow(writes);
  }
}
