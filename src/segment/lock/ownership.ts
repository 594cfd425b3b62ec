// Whether the data directory still belongs to this process, and a disk that refuses writes when it does not.
// LockWatch looks at the lock again and again: it makes a removed lock again, and reports a lost directory once and
// for good. OwnedDisk then refuses every change; reading still works.
//
// Invariant: a sync resolves only if the directory was ours after all data that it covers was written. So the next
// owner finds everything that was acknowledged.
import { setTimeout as sleep } from 'node:timers/promises';
import { DiskError } from '../../index/disk.ts';
import type { Disk, DiskFile, Mapping } from '../../index/disk.ts';
import type { DirectoryLock } from './lock.ts';

export interface Ownership {
  /** Why writing is forbidden; '' while it is allowed. */
  readonly lost: string;
  /** Null when `lost` is up to date, else a promise of that. Never rejects. */
  confirm(): Promise<void> | null;
  /** Brings `lost` up to date without waiting, if this process has stood still. */
  confirmNow?(): void;
}

/** Time between two looks. While nothing is written only one of so many is taken, and the next write waits for one. */
const LOOK_MS = 200;
const IDLE_LOOKS = 5;

export class LockWatch implements Ownership {
  lost = '';
  readonly #lock: DirectoryLock;
  readonly #onLost: (reason: string) => void;
  readonly #timer: NodeJS.Timeout;
  #making: Promise<void> | null = null;
  #asking = false;
  #closed = false;
  #looksToSkip = 0;
  /** A look was skipped since the last one. */
  #isStale = false;

  /** `onLost` is called once, with the reason. */
  constructor(lock: DirectoryLock, onLost: (reason: string) => void) {
    this.#lock = lock;
    this.#onLost = onLost;
    this.#timer = setInterval(() => void this.#askAndLook(), LOOK_MS);
    this.#timer.unref();
  }

  /** Asks in the thread pool first, so that a file system that hangs does not block the process. */
  async #askAndLook(): Promise<void> {
    if (this.#asking) return;
    if (this.#looksToSkip-- > 0) {
      this.#isStale = true;
      return;
    }
    // Without flock a starter counts on several looks while it waits (lock.ts).
    this.#looksToSkip = this.#lock.usesFlock && !this.#lock.lease.isShared ? IDLE_LOOKS - 1 : 0;
    this.#asking = true;
    await this.#lock.whenAnswering();
    this.#asking = false;
    if (!this.#closed) await this.look();
  }

  /** Looks at the lock. Null when it is in its place, else a promise for its repair, which never rejects. */
  look(): Promise<void> | null {
    const lock = this.#lock;
    this.#isStale = false;
    if (this.lost !== '' || this.#making !== null) return this.#making;
    try {
      if (!lock.isDirectoryThere) {
        this.#lose('it was removed, renamed or replaced while the server ran');
        return null;
      }
      if (!this.#renewLease() || lock.isInPlace) return null;
    } catch (error) {
      this.#cannotLook(error as NodeJS.ErrnoException);
      return null;
    }
    this.#making = this.#makeAgain();
    return this.#making;
  }

  /** False when another process has the directory. */
  #renewLease(): boolean {
    const { lease } = this.#lock;
    try {
      const other = lease.renew();
      if (other === null) return true;
      const who = other.pid === 0 ? 'another process' : `process ${other.pid} on ${other.host}`;
      this.#lose(`it is in use by ${who}, which has taken it over because this one did not answer`);
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException;
      // A lack of descriptors or an I/O error may pass. Until then `#isConfirmed` is false.
      if (code !== 'DIRECTORY_IN_USE') return true;
      this.#lose(message);
    }
    return false;
  }

  /** Without the right to look, the directory is lost to another user. After other errors it still belongs to a holder of flock. */
  #cannotLook({ code, message }: NodeJS.ErrnoException): void {
    if (code === 'EACCES' || code === 'EPERM') this.#lose('the user that runs sidelog has no right to it any more');
    else if (!this.#lock.usesFlock) this.#lose(message);
  }

  confirm(): Promise<void> | null {
    this.#looksToSkip = 0;
    const { usesFlock, lease } = this.#lock;
    // With flock no other process of this mount can have the directory, whatever happened to the socket.
    if (usesFlock && !this.#isStale && lease.isCurrent) return null;
    const making = this.look();
    return this.#isConfirmed && making === null ? null : this.#untilConfirmed(making);
  }

  confirmNow(): void {
    if (!this.#lock.lease.isCurrent) void this.look();
  }

  /** A local directory is locked without the lease too. */
  get #isConfirmed(): boolean {
    const { lease } = this.#lock;
    return this.lost !== '' || !lease.isShared || lease.isCurrent;
  }

  /** Changes wait while the lease cannot be read, as they would for a disk that does not answer. */
  async #untilConfirmed(making: Promise<void> | null): Promise<void> {
    await making;
    while (!this.#isConfirmed) {
      if (this.#closed) return this.#lose('its lock could not be read any more');
      await sleep(LOOK_MS);
      await this.look();
    }
  }

  /** Stops looking; resolves when no repair is in progress. */
  async close(): Promise<void> {
    this.#closed = true;
    clearInterval(this.#timer);
    await this.#making;
  }

  async #makeAgain(): Promise<void> {
    try {
      await this.#lock.makeAgain();
    } catch (error) {
      // With flock no other process can have the directory, so the next look tries again.
      if (!this.#lock.usesFlock) this.#lose((error as Error).message);
    } finally {
      this.#making = null;
    }
  }

  #lose(reason: string): void {
    this.lost = reason;
    clearInterval(this.#timer);
    this.#onLost(reason);
  }
}

/** The code of a DiskError for a change that was refused because the directory is lost. */
export const DIRECTORY_LOST = 'DIRECTORY_LOST';

function check(owner: Ownership, call: string, path: string): void {
  if (owner.lost !== '') throw new DiskError(DIRECTORY_LOST, call, path);
}

/** The same, after another look at the lock if needed. */
async function confirm(owner: Ownership, call: string, path: string): Promise<void> {
  const confirmed = owner.confirm();
  if (confirmed !== null) await confirmed;
  check(owner, call, path);
}

export class OwnedDisk implements Disk {
  readonly mapBackend: 'mmap' | 'heap';
  readonly #disk: Disk;
  readonly #owner: Ownership;

  constructor(disk: Disk, owner: Ownership) {
    this.mapBackend = disk.mapBackend;
    this.#disk = disk;
    this.#owner = owner;
  }

  get crowded(): boolean {
    return this.#disk.crowded;
  }

  async open(path: string, mode: 'read' | 'write' | 'create'): Promise<DiskFile> {
    if (mode === 'create') await confirm(this.#owner, 'open', path);
    return new OwnedFile(await this.#disk.open(path, mode), this.#owner);
  }

  list(path: string): Promise<string[]> {
    return this.#disk.list(path);
  }

  exists(path: string): Promise<boolean> {
    return this.#disk.exists(path);
  }

  async makeDirectory(path: string): Promise<void> {
    await confirm(this.#owner, 'makeDirectory', path);
    await this.#disk.makeDirectory(path);
  }

  async rename(from: string, to: string): Promise<void> {
    await confirm(this.#owner, 'rename', from);
    await this.#disk.rename(from, to);
  }

  async unlink(path: string): Promise<void> {
    await confirm(this.#owner, 'unlink', path);
    await this.#disk.unlink(path);
  }

  async removeTree(path: string): Promise<void> {
    await confirm(this.#owner, 'removeTree', path);
    await this.#disk.removeTree(path);
  }

  async syncDirectory(path: string): Promise<void> {
    await this.#disk.syncDirectory(path);
    await confirm(this.#owner, 'syncDirectory', path);
  }

  space(): ReturnType<Disk['space']> {
    return this.#disk.space();
  }
}

class OwnedFile implements DiskFile {
  readonly path: string;
  readonly #file: DiskFile;
  readonly #owner: Ownership;

  constructor(file: DiskFile, owner: Ownership) {
    this.path = file.path;
    this.#file = file;
    this.#owner = owner;
  }

  read(target: Buffer, offset: number, length: number, position: number): Promise<number> {
    return this.#file.read(target, offset, length, position);
  }

  async write(source: Buffer, offset: number, length: number, position: number): Promise<void> {
    await confirm(this.#owner, 'write', this.path);
    await this.#file.write(source, offset, length, position);
  }

  writeNow(source: Buffer, offset: number, length: number, position: number): void {
    this.#owner.confirmNow?.();
    check(this.#owner, 'write', this.path);
    this.#file.writeNow(source, offset, length, position);
  }

  async sync(): Promise<void> {
    await this.#file.sync();
    await confirm(this.#owner, 'sync', this.path);
  }

  async truncate(size: number): Promise<void> {
    await confirm(this.#owner, 'truncate', this.path);
    await this.#file.truncate(size);
  }

  size(): Promise<number> {
    return this.#file.size();
  }

  map(position: number, length: number): Mapping {
    return this.#file.map(position, length);
  }

  close(): Promise<void> {
    return this.#file.close();
  }
}
