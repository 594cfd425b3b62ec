// The files that key indexes keep open for reading: runs, and segments that their log has closed.
//
// Invariant: a file is closed only when no read uses it. Files are identified by their owner and not by their
// path, because a truncation can replace a segment with another of the same name.
import { type Disk, DiskError, type DiskFile } from '../../index/disk.ts';

/** Open files per node, normally and while descriptors are scarce. */
const OPEN_FILES_MAX = 64;
const OPEN_FILES_CROWDED = 4;

interface FileOwner {
  readonly path: string;
}

interface OpenFile {
  readonly file: Promise<DiskFile>;
  /** Removes the file from the map of its log. */
  readonly forget: () => void;
  readonly reads: Set<Promise<number>>;
  wasUsed: boolean;
}

/** The open files of all indexes of a node, least recently used first. */
export type OpenFiles = Set<OpenFile>;

export class IndexFiles {
  readonly #disk: Disk;
  readonly #all: OpenFiles;
  readonly #own = new Map<FileOwner, OpenFile>();
  readonly #closing = new Set<Promise<void>>();
  #isClosed = false;

  constructor(disk: Disk, all: OpenFiles) {
    this.#disk = disk;
    this.#all = all;
  }

  /** Fills `target`, or less of it at the end of the file. Rejects with DiskError. */
  async read(owner: FileOwner, target: Buffer, position: number): Promise<number> {
    if (this.#isClosed) throw new DiskError('EBADF', 'read', owner.path);
    const open = this.#own.get(owner) ?? this.#open(owner);
    this.#all.delete(open);
    this.#all.add(open);
    open.wasUsed = true;
    const reading = open.file.then((file) => file.read(target, 0, target.length, position));
    open.reads.add(reading);
    try {
      return await reading;
    } catch (error) {
      this.#close(open);
      throw error;
    } finally {
      open.reads.delete(reading);
    }
  }

  drop(owner: FileOwner): void {
    const open = this.#own.get(owner);
    if (open !== undefined) this.#close(open);
  }

  /** Closes the files that were not read since the last call, so that deleted ones release their disk space. */
  closeUnused(): void {
    for (const open of this.#own.values()) {
      if (!open.wasUsed) this.#close(open);
      open.wasUsed = false;
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    for (const open of this.#own.values()) this.#close(open);
    await Promise.all(this.#closing);
  }

  #open(owner: FileOwner): OpenFile {
    const limit = this.#disk.crowded ? OPEN_FILES_CROWDED : OPEN_FILES_MAX;
    for (const oldest of this.#all) {
      if (this.#all.size < limit) break;
      this.#close(oldest);
    }
    const forget = (): void => void this.#own.delete(owner);
    const open: OpenFile = {
      file: this.#disk.open(owner.path, 'read'),
      forget,
      reads: new Set(),
      wasUsed: true,
    };
    this.#own.set(owner, open);
    return open;
  }

  #close(open: OpenFile): void {
    if (!this.#all.delete(open)) return;
    open.forget();
    const closing = Promise.allSettled(open.reads)
      .then(async () => (await open.file).close())
      // The file was only read, so a failure to open or close it loses nothing.
      .catch(() => {})
      .finally(() => this.#closing.delete(closing));
    this.#closing.add(closing);
  }
}
