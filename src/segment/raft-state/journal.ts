// The raft-state journal: term, vote and state of every replica of this node, in one append-only file with two
// copies (raft-state.a, .b), so that one bad sector never makes a replica vote twice. All groups share it: records
// put during a write go into the next one. It knows no Raft rules: it keeps what it gets, and refuses only what
// would break I2 or I3.
//
// Invariants: a put resolves only when both copies are synced; .a is synced before .b is written (mergeCopies
// relies on it); `get` returns no state that is not stored yet or that damage
// has made uncertain.
import { unpooled } from '../../wire/bytes.ts';
import { DiskError, isIoError, isShortage, replaceFile } from '../../index/disk.ts';
import type { Disk, DiskFile } from '../../index/disk.ts';
import { assert } from '../../wire/assert.ts';
import { isBadBlock } from '../unreadable.ts';
import { mergeCopies, RECORD_SIZE, replicaKey, writeRecord } from './journal-format.ts';
import type { RaftStateRecord } from './journal-format.ts';

export const JOURNAL_PATHS = ['raft-state.a', 'raft-state.b'] as const;

/** Least number of records that a copy has room for: 64 KiB, so that rewrites are rare. */
const CAPACITY_MIN = 1024;
/** A rewritten copy has room for this many times its records, so that rewrites are rare. */
const CAPACITY_FACTOR = 4;
/** Far more than 100,000 replicas need, so a larger file is not a journal. */
const FILE_SIZE_MAX = 64 * 1024 * 1024;
const SECTOR_SIZE = 512;

interface Waiting {
  /** Null = write a head that says that no replica is missing. */
  readonly record: RaftStateRecord | null;
  readonly resolve: () => void;
  readonly reject: (error: unknown) => void;
}

export class RaftStateJournal {
  readonly #disk: Disk;
  /** The content of both copies, synced. */
  readonly #entries: Map<string, RaftStateRecord>;
  #incomplete: boolean;
  #nextSequence: number;
  readonly #capacityMin: number;
  #files: DiskFile[] = [];
  /** Both copies must be rewritten before a record can be added. */
  #mustRewrite = true;
  /** The records read at the start are certainly on disk. */
  #hasStored = false;
  #first = 0;
  #usedSize = 0;
  #capacity = 0;
  #queue: Waiting[] = [];
  #draining: Promise<void> | null = null;
  #failure: DiskError | null = null;
  #closed = false;

  private constructor(
    disk: Disk,
    capacityMin: number,
    entries: Map<string, RaftStateRecord>,
    incomplete: boolean,
    nextSequence: number,
  ) {
    this.#disk = disk;
    this.#capacityMin = capacityMin;
    this.#entries = entries;
    this.#incomplete = incomplete;
    this.#nextSequence = nextSequence;
  }

  /**
   * Reads and merges both copies, and repairs them. On a full disk it opens too, but `inDoubt`, and puts fail until
   * there is room. An unreadable sector that matters is an error, because the next start may read it; with `givesUp`
   * its replicas are lost. `capacityMin` is in records, for tests. Throws DiskError, JournalVersionError.
   */
  static async open(disk: Disk, capacityMin = CAPACITY_MIN, givesUp = false): Promise<RaftStateJournal> {
    const copies = [await readCopy(disk, JOURNAL_PATHS[0]), await readCopy(disk, JOURNAL_PATHS[1])] as const;
    const [a, b] = [copies[0].bytes, copies[1].bytes];
    const merged = mergeCopies(a, b);
    // It is made before any log, so with logs somebody has removed it.
    const incomplete = merged.incomplete || (a === null && b === null && (await disk.exists('logs')) && (await disk.list('logs')).length > 0);
    const unreadable = copies[0].unreadable ?? copies[1].unreadable;
    if (merged.damaged && unreadable !== null && !givesUp) throw unreadable;
    const journal = new RaftStateJournal(disk, capacityMin, merged.entries, incomplete, merged.nextSequence);
    if (merged.cleanEnd === null) {
      try {
        await journal.#rewrite([], incomplete);
      } catch (error) {
        if (!isShortage(error)) throw error;
      }
      return journal;
    }
    journal.#usedSize = merged.cleanEnd;
    journal.#capacity = (a as Buffer).length;
    journal.#first = merged.nextSequence - merged.cleanEnd / RECORD_SIZE;
    await journal.#storeAgain(a as Buffer);
    return journal;
  }

  /**
   * Writes both copies again as they are. After a crash of the process, records may be in the page cache only. A sync
   * alone would not store them if an earlier one failed, because the kernel may then treat their pages as clean.
   */
  async #storeAgain(bytes: Buffer): Promise<void> {
    for (const path of JOURNAL_PATHS) this.#files.push(await this.#disk.open(path, 'write'));
    try {
      for (const file of this.#files) {
        await file.write(bytes, 0, this.#usedSize, 0);
        await file.sync();
      }
      // If nothing was added since a rewrite, that rewrite may have been killed before its last rename was synced.
      if (this.#usedSize === (1 + this.#entries.size) * RECORD_SIZE) await this.#disk.syncDirectory('');
    } catch (error) {
      // Some file systems need free space even to overwrite. Then the next put rewrites both copies.
      if (!isShortage(error)) throw error;
      return;
    }
    this.#mustRewrite = false;
    this.#hasStored = true;
  }

  /**
   * The disk was too full at the start to store the records again, which may be in the page cache only. Until the next
   * put succeeds, a power cut may undo what `get` returns.
   */
  get inDoubt(): boolean {
    return !this.#hasStored;
  }

  /** The state of a replica, durable unless `inDoubt`; null when it was never put. */
  get(logUid: Buffer, replicaId: number): RaftStateRecord | null {
    return this.#entries.get(replicaKey(logUid, replicaId)) ?? null;
  }

  /** All replicas that were put and not forgotten. */
  list(): RaftStateRecord[] {
    return [...this.#entries.values()];
  }

  /** Replicas whose newest state is damaged: they never vote again under their replica_id. */
  get lost(): RaftStateRecord[] {
    return this.list().filter((entry) => entry.state === 'lost');
  }

  /**
   * True when damage may have removed whole replicas. Then a log directory without an entry is a lost replica, not a
   * new one. It stays true until `acceptIncomplete`.
   */
  get mayMissReplicas(): boolean {
    return this.#incomplete;
  }

  /** The error that ended the journal for good, or null. */
  get failed(): DiskError | null {
    return this.#failure;
  }

  /**
   * Stores a replica's whole state; resolves when both copies are synced. Terms never fall, and a vote never changes
   * within a term (I2). Rejects with DiskError: after ENOSPC or EDQUOT the same put may be tried again, after any other
   * code every put is rejected.
   */
  put(record: RaftStateRecord): Promise<void> {
    const known = this.get(record.logUid, record.replicaId);
    if (known !== null) {
      assert(record.term >= known.term, 'I2: a term never goes down');
      assert(record.term > known.term || known.vote === 0 || record.vote === known.vote, 'I2: one vote per term');
      // A removed replica may become lost: its folder was given up and has come back, but its votes are unknown.
      assert(known.state !== 'removed' || record.state !== 'active', 'a removed replica_id is never used again');
    }
    assert(record.logUid.length === 16, 'log_uid has 16 bytes');
    return this.#enqueue({ ...record, logUid: unpooled(record.logUid) });
  }

  /** Forgets a removed replica whose directory is gone. The next rewrite leaves it out. */
  forget(logUid: Buffer, replicaId: number): void {
    const key = replicaKey(logUid, replicaId);
    assert(this.#entries.get(key)?.state === 'removed', 'only a removed replica is forgotten');
    this.#entries.delete(key);
  }

  /** Every directory without an entry has been put as lost, so no replica is missing any more. */
  acceptIncomplete(): Promise<void> {
    return this.#enqueue(null);
  }

  /** Before a log is made: a full disk may not have taken a new journal, and logs without one count as lost. Rejects with DiskError. */
  async ensureStored(): Promise<void> {
    if (this.inDoubt && !this.#incomplete) await this.#enqueue(null);
  }

  /** Waits for all puts, and closes both copies. */
  async close(): Promise<void> {
    this.#closed = true;
    while (this.#draining !== null) await this.#draining;
    for (const file of this.#files.splice(0)) await file.close();
  }

  #enqueue(record: RaftStateRecord | null): Promise<void> {
    assert(!this.#closed, 'put after close');
    if (this.#failure !== null) return Promise.reject(this.#failure);
    return new Promise((resolve, reject) => {
      this.#queue.push({ record, resolve, reject });
      // The puts of all groups in one turn are written together.
      this.#draining ??= Promise.resolve().then(() => this.#drain());
    });
  }

  async #drain(): Promise<void> {
    while (this.#queue.length > 0) {
      const group = this.#queue;
      this.#queue = [];
      try {
        if (this.#failure !== null) throw this.#failure;
        const records = group.flatMap(({ record }) => (record === null ? [] : [record]));
        await this.#store(records, this.#incomplete && records.length === group.length);
      } catch (error) {
        // A lack of space can pass; any other failure is final.
        if (!isShortage(error)) this.#failure ??= toDiskError(error);
        for (const waiting of group) waiting.reject(error);
        continue;
      }
      for (const waiting of group) waiting.resolve();
    }
    this.#draining = null;
  }

  async #store(records: readonly RaftStateRecord[], incomplete: boolean): Promise<void> {
    const size = records.length * RECORD_SIZE;
    if (this.#mustRewrite || this.#usedSize + size > this.#capacity || incomplete !== this.#incomplete) {
      await this.#rewrite(records, incomplete);
      this.#incomplete = incomplete;
    } else {
      await this.#append(records, size).catch(async (error: unknown) => {
        if (!(await this.#hitBadBlock(error, size))) throw error;
        await this.#rewrite(records, incomplete);
      });
    }
    for (const record of records) this.#entries.set(replicaKey(record.logUid, record.replicaId), record);
  }

  /** A bad block refuses a partial write, but new files avoid it. */
  async #hitBadBlock(error: unknown, size: number): Promise<boolean> {
    const file = this.#files.find(({ path }) => isIoError(error) && error.call === 'write' && error.path === path);
    return file !== undefined && ((await isBadBlock(file, this.#usedSize)) || isBadBlock(file, this.#usedSize + size - 1));
  }

  async #append(records: readonly RaftStateRecord[], size: number): Promise<void> {
    const bytes = Buffer.alloc(size);
    records.forEach((entry, i) => {
      writeRecord(bytes, i * RECORD_SIZE, { kind: 'state', sequence: this.#nextSequence++, first: this.#first, entry });
    });
    try {
      for (const file of this.#files) {
        await file.write(bytes, 0, size, this.#usedSize);
        await file.sync();
      }
    } catch (error) {
      this.#mustRewrite = true; // a part may be written, and no valid record may follow it
      throw error;
    }
    this.#usedSize += size;
  }

  /** Rewrites both copies, one after the other, with all known records and `added`. */
  async #rewrite(added: readonly RaftStateRecord[], incomplete: boolean): Promise<void> {
    this.#mustRewrite = true;
    for (const file of this.#files.splice(0)) await file.close();
    const stated = new Map(this.#entries);
    for (const record of added) stated.set(replicaKey(record.logUid, record.replicaId), record);
    const first = this.#nextSequence;
    this.#nextSequence += 1 + stated.size;
    const bytes = Buffer.alloc(this.#capacityFor(stated.size + 1) * RECORD_SIZE);
    writeRecord(bytes, 0, { kind: 'head', sequence: first, first, baseCount: stated.size, incomplete });
    let sequence = first;
    for (const entry of stated.values()) {
      sequence++;
      writeRecord(bytes, (sequence - first) * RECORD_SIZE, { kind: 'state', sequence, first, entry });
    }
    for (const path of JOURNAL_PATHS) await replaceFile(this.#disk, path, bytes);
    for (const path of JOURNAL_PATHS) this.#files.push(await this.#disk.open(path, 'write'));
    this.#first = first;
    this.#usedSize = (1 + stated.size) * RECORD_SIZE;
    this.#capacity = bytes.length;
    this.#mustRewrite = false;
    this.#hasStored = true;
  }

  /** The number of records that a new copy has room for. The room is real zeros, so that adding records needs no space. */
  #capacityFor(recordCount: number): number {
    return Math.ceil((recordCount * CAPACITY_FACTOR) / this.#capacityMin) * this.#capacityMin;
  }
}

function toDiskError(error: unknown): DiskError {
  return error instanceof DiskError ? error : new DiskError('EIO', 'store', JOURNAL_PATHS[0], { cause: error });
}

interface ReadCopy {
  /** Null when there is no such file. */
  readonly bytes: Buffer | null;
  /** The error of an unreadable part, which is filled with FF. */
  readonly unreadable: DiskError | null;
}

/** Reads a copy. An unreadable sector is filled with FF, so that its records are bad and the others count. */
export async function readCopy(disk: Disk, path: string): Promise<ReadCopy> {
  let file: DiskFile;
  try {
    file = await disk.open(path, 'read');
  } catch (error) {
    if (error instanceof DiskError && error.code === 'ENOENT') return { bytes: null, unreadable: null };
    throw error;
  }
  try {
    const size = await file.size();
    if (size > FILE_SIZE_MAX) throw new DiskError('EFBIG', 'read', path);
    const bytes = Buffer.alloc(size);
    try {
      await file.read(bytes, 0, size, 0);
    } catch (error) {
      if (!(error instanceof DiskError) || error.code !== 'EIO') throw error;
      return { bytes, unreadable: await readSectors(file, bytes) };
    }
    return { bytes, unreadable: null };
  } finally {
    await file.close();
  }
}

/** Reads the file sector by sector; null when all could be read this time. */
async function readSectors(file: DiskFile, bytes: Buffer): Promise<DiskError | null> {
  let unreadable: DiskError | null = null;
  for (let at = 0; at < bytes.length; at += SECTOR_SIZE) {
    const length = Math.min(SECTOR_SIZE, bytes.length - at);
    try {
      await file.read(bytes, at, length, at);
    } catch (error) {
      if (!(error instanceof DiskError) || error.code !== 'EIO') throw error;
      unreadable = error;
      bytes.fill(0xff, at, at + length);
    }
  }
  return unreadable;
}
