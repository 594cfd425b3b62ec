// A view of a data directory in which each segment reads as it would after a replay of the write journal. Commands
// that must not change the directory use it. They cannot tell a running server from one that has lost its power.
//
// Invariant: a segment's head is read first, then the journal, then the batches. A group that was acknowledged before
// the head was read is therefore found, even if a checkpoint runs meanwhile.
import { baseName, type Disk, type DiskFile, type DiskSpace, type Mapping } from '../../index/disk.ts';
import { needsJournal, segmentFirstIndex } from '../head.ts';
import { endOf, type Patch } from '../unreadable.ts';
import { type JournalContents, readWriteJournal } from './contents.ts';
import { planReplay, readSegmentStart } from './replay.ts';

export class JournalOverlay implements Disk {
  readonly mapBackend: 'mmap' | 'heap';
  readonly #disk: Disk;
  readonly #root: Disk;
  /** An earlier reading stays valid for its journal: what was written later is in a running server's page cache. */
  #contents: JournalContents | null = null;

  /** `root` is the data directory, if `disk` is only a folder in it. */
  constructor(disk: Disk, root: Disk = disk) {
    this.mapBackend = disk.mapBackend;
    this.#disk = disk;
    this.#root = root;
  }

  get crowded(): boolean {
    return this.#disk.crowded;
  }

  async open(path: string, mode: 'read' | 'write' | 'create'): Promise<DiskFile> {
    const file = await this.#disk.open(path, mode);
    if (mode !== 'read' || segmentFirstIndex(baseName(path)) < 0) return file;
    try {
      return new PatchedFile(file, await this.#patchesFor(file));
    } catch (error) {
      await file.close();
      throw error;
    }
  }

  /** The first patch keeps the head as it is now, because the log may join the journal while it is being read. */
  async #patchesFor(file: DiskFile): Promise<Patch[]> {
    const start = await readSegmentStart(file);
    const head = { position: 0, bytes: start.bytes };
    if (!needsJournal(start.mark)) return [head];
    const isCurrent = this.#contents?.journalId === start.mark!.tag.journalId && this.#contents.damage === '';
    if (!isCurrent) this.#contents = await readWriteJournal(this.#root);
    const plan = this.#contents && planReplay(start, this.#contents);
    return plan === null ? [head] : [head, ...plan.batches, ...(plan.marks === null ? [] : [plan.marks])];
  }

  list(path: string): Promise<string[]> {
    return this.#disk.list(path);
  }

  exists(path: string): Promise<boolean> {
    return this.#disk.exists(path);
  }

  makeDirectory(path: string): Promise<void> {
    return this.#disk.makeDirectory(path);
  }

  rename(from: string, to: string): Promise<void> {
    return this.#disk.rename(from, to);
  }

  unlink(path: string): Promise<void> {
    return this.#disk.unlink(path);
  }

  removeTree(path: string): Promise<void> {
    return this.#disk.removeTree(path);
  }

  syncDirectory(path: string): Promise<void> {
    return this.#disk.syncDirectory(path);
  }

  space(): Promise<DiskSpace> {
    return this.#disk.space();
  }
}

/** A file that is open for reading. Later patches cover earlier ones. */
class PatchedFile implements DiskFile {
  readonly path: string;
  readonly #file: DiskFile;
  readonly #patches: readonly Patch[];
  readonly #patchedEnd: number;

  constructor(file: DiskFile, patches: readonly Patch[]) {
    this.path = file.path;
    this.#file = file;
    this.#patches = patches;
    this.#patchedEnd = patches.reduce((end, patch) => Math.max(end, endOf(patch)), 0);
  }

  async read(target: Buffer, offset: number, length: number, position: number): Promise<number> {
    const storedCount = await this.#file.read(target, offset, length, position);
    const count = Math.max(storedCount, Math.min(length, this.#patchedEnd - position));
    target.fill(0, offset + storedCount, offset + count);
    for (const patch of this.#patches) {
      const from = Math.max(position, patch.position);
      const to = Math.min(position + count, endOf(patch));
      if (from < to)
        patch.bytes.copy(target, offset + from - position, from - patch.position, to - patch.position);
    }
    return count;
  }

  async size(): Promise<number> {
    return Math.max(await this.#file.size(), this.#patchedEnd);
  }

  write(source: Buffer, offset: number, length: number, position: number): Promise<void> {
    return this.#file.write(source, offset, length, position);
  }

  writeNow(source: Buffer, offset: number, length: number, position: number): void {
    this.#file.writeNow(source, offset, length, position);
  }

  sync(): Promise<void> {
    return this.#file.sync();
  }

  truncate(size: number): Promise<void> {
    return this.#file.truncate(size);
  }

  map(position: number, length: number): Mapping {
    return this.#file.map(position, length);
  }

  close(): Promise<void> {
    return this.#file.close();
  }
}
