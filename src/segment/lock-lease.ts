// One holder of a data directory across hosts. flock and Unix sockets reach only as far as one mount of one
// kernel: from another host of a shared file system a living holder looks dead. Regular files are all that
// both see, so the holder also has its name in the file `lock.owner`, and reads it again and again.
//
// A starter that finds the name of somebody out of its reach knocks, by making the file one byte longer. A
// living holder cuts that byte off, and the starter is refused. If nobody answers, the starter writes its own
// name, and waits until the old holder's lease is over.
//
// Invariant: a holder changes the directory only within LEASE_MS of a read that found its own name. Only
// starters write a name, so a holder that was paused cannot take the directory back. Clocks are never
// compared between hosts.
import { randomBytes } from 'node:crypto';
import * as fs from 'node:fs';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { LockHolder } from './lock-holds.ts';
import { CannotLockError, DirectoryInUseError } from './lock-holds.ts';

const FILE_NAME = 'lock.owner';
/** The record is padded to this size, so that it is rewritten in place, also on a full disk. */
const RECORD_SIZE = 512;

const LEASE_MS = 1000;
/** The lease, and time for a write that began within it. */
const TAKE_OVER_MS = 1500;
/** An idle holder looks once a second. */
const KNOCK_MS = 3000;
const KNOCK_STEP_MS = 100;

/** File systems that only one kernel has mounted at a time, by their statfs type. */
const LOCAL_TYPES: ReadonlySet<number> = new Set([
  0xef53, // ext2, ext3, ext4
  0x58465342, // XFS
  0x9123683e, // Btrfs
  0x2fc12fc1, // ZFS
  0xf2f52010, // F2FS
  0xca451a4e, // bcachefs
  0x01021994, // tmpfs
  0x794c7630, // overlayfs
]);
const LOCAL = 'local';

interface Owner extends LockHolder {
  /** Random, of one holder; '' when it has given the directory up. */
  readonly token: string;
  /** Processes with the same mount see each other's flock and socket. */
  readonly mount: string;
  /** A holder was displaced once. It may only be paused, so the file stays and tells it. */
  readonly hasDisplaced: boolean;
}

/** Stands for a file that is being written, or damaged. */
const UNKNOWN: Owner = { pid: 0, host: '', token: '?', mount: '?', hasDisplaced: true };

interface Found {
  readonly owner: Owner;
  readonly isKnocked: boolean;
}

export class DirectoryLease {
  readonly #directory: string;
  readonly #path: string;
  #own: Owner;
  /** False where the file cannot be made, on a local file system. */
  #isWritten = false;
  /** When the last read of the own name began, by both clocks: the monotonic one stops in a suspend. */
  #readAt = { monotonicMs: -Infinity, wallMs: -Infinity };

  /** `stablePath` leads to `directory`, whose name is for messages. `mount` is given by tests only. */
  constructor(directory: string, stablePath: string, mount = mountOf(stablePath)) {
    this.#directory = directory;
    this.#path = join(stablePath, FILE_NAME);
    const token = randomBytes(8).toString('hex');
    this.#own = { pid: process.pid, host: hostname(), token, mount, hasDisplaced: false };
  }

  get isShared(): boolean {
    return this.#own.mount !== LOCAL;
  }

  /** Whether the directory may be changed without another `renew`. */
  get isCurrent(): boolean {
    if (!this.#isWritten) return true;
    const { monotonicMs, wallMs } = this.#readAt;
    return performance.now() - monotonicMs < LEASE_MS && Date.now() - wallMs < LEASE_MS;
  }

  /**
   * Takes the lease. `lockMount` takes the lock among the processes of this mount. It runs when no holder
   * elsewhere has answered, so that such a holder's socket is left alone. Throws DirectoryInUseError or
   * CannotLockError.
   */
  async take(lockMount: () => Promise<void>): Promise<void> {
    const before = this.#attempt(() => this.#read());
    const mayBeAlive =
      before !== null && this.#isOutOfReach(before.owner) && (await this.#knock(before.owner));
    await lockMount();
    const found = this.#attempt(() => this.#read());
    if (found !== null && found.owner.token !== before?.owner.token && this.#isOutOfReach(found.owner)) {
      throw this.#inUse(found.owner);
    }
    this.#own = { ...this.#own, hasDisplaced: mayBeAlive || found?.owner.hasDisplaced === true };
    this.#attempt(() => this.#write(found === null));
    // Only a new file is made by one starter alone. Two may overwrite an old one at the same time.
    const mayCollide = found !== null && found.owner.mount !== this.#own.mount && this.isShared;
    if (mayBeAlive || mayCollide) await sleep(TAKE_OVER_MS);
    const other = this.#attempt(() => this.renew());
    if (other !== null) throw this.#inUse(other);
  }

  /** Reads the file and answers a knock. Returns who has the directory instead, or null. May throw. */
  renew(): LockHolder | null {
    if (!this.#isWritten) return null;
    const readAt = { monotonicMs: performance.now(), wallMs: Date.now() };
    const found = this.#read();
    if (found !== null && found.owner.token !== this.#own.token) return found.owner;
    // Whoever displaces a holder leaves the file, so a missing one was removed by a person.
    if (found === null) this.#writeAgain();
    else if (found.isKnocked) fs.truncateSync(this.#path, RECORD_SIZE);
    this.#readAt = readAt;
    return null;
  }

  /** Never throws: a name that stays costs the next starter on another host some seconds. */
  release(): void {
    try {
      if (!this.#isWritten || this.#read()?.owner.token !== this.#own.token) return;
      this.#own = { ...this.#own, token: '' };
      if (this.#own.hasDisplaced) this.#write(false);
      else fs.unlinkSync(this.#path);
    } catch {
      // The directory is gone or read-only.
    } finally {
      this.#isWritten = false;
    }
  }

  #isOutOfReach(owner: Owner): boolean {
    // On a local file system a damaged file is what a power failure has left.
    if (owner === UNKNOWN) return this.isShared;
    return owner.token !== '' && owner.mount !== this.#own.mount;
  }

  /** Resolves with false when the holder has left meanwhile, with true when it is silent. Else it throws. */
  async #knock(holder: Owner): Promise<boolean> {
    if (holder !== UNKNOWN) this.#knockOnce(holder);
    const untilMs = performance.now() + KNOCK_MS;
    while (performance.now() < untilMs) {
      await sleep(KNOCK_STEP_MS);
      const found = this.#attempt(() => this.#read());
      if (found === null || found.owner.token === '') return false;
      const isAnswered = holder !== UNKNOWN && !found.isKnocked;
      if (isAnswered || found.owner.token !== holder.token) throw this.#inUse(found.owner);
    }
    return true;
  }

  #knockOnce(holder: Owner): void {
    try {
      fs.truncateSync(this.#path, RECORD_SIZE + 1);
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (code === 'EACCES') throw new DirectoryInUseError(this.#directory, { holder, ofAnotherUser: true });
      if (code !== 'ENOENT') throw this.#cannotLock(error);
    }
  }

  /** The file is opened for each read, because NFS asks its server only then (close-to-open consistency). */
  #read(): Found | null {
    let fd: number;
    try {
      // Without O_NONBLOCK a pipe at this path would stop the process.
      fd = fs.openSync(this.#path, fs.constants.O_RDONLY | fs.constants.O_NONBLOCK);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null;
      throw error;
    }
    try {
      const bytes = Buffer.alloc(RECORD_SIZE + 1);
      const size = fs.readSync(fd, bytes, 0, bytes.length, 0);
      const owner = parseOwner(bytes.toString('utf8', 0, Math.min(size, RECORD_SIZE)));
      return { owner, isKnocked: size > RECORD_SIZE };
    } finally {
      fs.closeSync(fd);
    }
  }

  #write(isNew: boolean): void {
    const record = Buffer.alloc(RECORD_SIZE, ' ');
    record.write(`${JSON.stringify(this.#own)}\n`);
    const fd = this.#openToWrite(isNew);
    try {
      fs.writeSync(fd, record, 0, RECORD_SIZE, 0);
      fs.ftruncateSync(fd, RECORD_SIZE);
    } catch (error) {
      if (isNew) fs.unlinkSync(this.#path);
      throw error;
    } finally {
      // This is when NFS sends it.
      fs.closeSync(fd);
    }
    this.#isWritten = true;
  }

  #openToWrite(isNew: boolean): number {
    const { O_RDWR, O_NOFOLLOW } = fs.constants;
    try {
      return fs.openSync(this.#path, isNew ? 'wx' : O_RDWR | O_NOFOLLOW);
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (code === 'EEXIST') throw this.#inUse(this.#read()?.owner ?? UNKNOWN);
      if (isNew || (code !== 'EACCES' && code !== 'ELOOP')) throw error;
      // A command that root ran has left it, or it is a link.
      fs.unlinkSync(this.#path);
      return this.#openToWrite(true);
    }
  }

  #writeAgain(): void {
    try {
      this.#write(true);
    } catch (error) {
      if (this.isShared || error instanceof DirectoryInUseError) throw error;
      this.#isWritten = false;
    }
  }

  /** A local file system is locked without the file too, so there a full or read-only disk stops no start. */
  #attempt<T>(step: () => T): T | null {
    try {
      return step();
    } catch (error) {
      if ((error as NodeJS.ErrnoException).errno === undefined) throw error;
      if (this.isShared) throw this.#cannotLock(error);
      return null;
    }
  }

  #cannotLock(cause: unknown): CannotLockError {
    const why = `${FILE_NAME} cannot be used (${(cause as NodeJS.ErrnoException).code})`;
    return new CannotLockError(this.#directory, `${why}, and other hosts may see the directory`, { cause });
  }

  #inUse({ pid, host }: LockHolder): DirectoryInUseError {
    return new DirectoryInUseError(this.#directory, { holder: pid === 0 ? null : { pid, host } });
  }
}

function parseOwner(text: string): Owner {
  try {
    const { pid, host, token, mount, hasDisplaced } = JSON.parse(text) as Owner;
    const isWhole =
      typeof pid === 'number' && [host, token, mount].every((field) => typeof field === 'string');
    return isWhole ? { pid, host, token, mount, hasDisplaced: hasDisplaced === true } : UNKNOWN;
  } catch {
    return UNKNOWN;
  }
}

/** The same in all containers that share a mount, and for a local disk also after a reboot. */
function mountOf(directory: string): string {
  if (process.platform === 'linux' && LOCAL_TYPES.has(fs.statfsSync(directory).type >>> 0)) return LOCAL;
  return `${kernelId()}:${fs.statSync(directory).dev}`;
}

function kernelId(): string {
  try {
    return fs.readFileSync('/proc/sys/kernel/random/boot_id', 'latin1').trim();
  } catch {
    return hostname();
  }
}
