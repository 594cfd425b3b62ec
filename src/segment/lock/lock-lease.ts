// Ensures that a data directory has only one holder across hosts. flock and Unix sockets work only within one
// mount on one kernel, so from another host on a shared file system a live holder looks dead. Only regular
// files are visible to both, so the holder also writes its identity to `lock.owner` and rereads that file
// periodically.
//
// A starting process that finds a holder on another mount "knocks" by making the file one byte longer. A live
// holder truncates that byte, and the new process is refused. If the holder does not respond, the new process
// writes its own identity and waits for the old holder's lease to expire.
//
// Invariant: a holder modifies the directory only within LEASE_MS of a read that found its own identity. Only
// starting processes write an identity, so a holder that was paused cannot take the directory back. Clocks
// are never compared between hosts.
import { randomBytes } from 'node:crypto';
import * as fs from 'node:fs';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { tryOr } from '../../wire/errors.ts';
import { createAs, type Owner as FileOwner } from '../disk/owner.ts';
import type { LockHolder } from './lock-holds.ts';
import { CannotLockError, DirectoryInUseError } from './lock-holds.ts';

const FILE_NAME = 'lock.owner';
/** The record is padded to this size so that it can be rewritten in place, even on a full disk. */
const RECORD_SIZE = 512;

const LEASE_MS = 1000;
/** How long a takeover waits: the lease, plus time to finish a write that began within the lease. */
const TAKE_OVER_MS = 1500;
/** How long to wait for the lock's holder to show that it is alive. It checks the file once a second. */
const KNOCK_MS = 3000;
const KNOCK_STEP_MS = 100;

/** The statfs types of file systems that only one kernel can mount at a time. */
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
  /** A random value that identifies one holder, or '' after the holder has released the directory. */
  readonly token: string;
  /** Processes with the same mount see each other's flock and socket. */
  readonly mount: string;
  /**
   * True if the lock was ever taken from an unresponsive process. That process may only be paused, so the
   * lock file is kept to tell it that it has lost the lock.
   */
  readonly hasDisplaced: boolean;
}

/** The placeholder owner for a file that is partly written or damaged. */
const UNKNOWN: Owner = { pid: 0, host: '', token: '?', mount: '?', hasDisplaced: true };

interface Found {
  readonly owner: Owner;
  readonly isKnocked: boolean;
}

export class DirectoryLease {
  readonly #directory: string;
  readonly #path: string;
  readonly #fileOwner: FileOwner | null;
  #own: Owner;
  /**
   * True while this process has its record in the file. It stays false on a local file system where the file
   * cannot be created.
   */
  #isWritten = false;
  /**
   * The start time of the last read that found this process's token. Both clocks are used, because the
   * monotonic clock stops during system suspend.
   */
  #readAt = { monotonicMs: -Infinity, wallMs: -Infinity };

  /**
   * `stablePath` is the path used to access `directory`, which appears only in messages. Only tests pass
   * `mount`.
   */
  constructor(
    directory: string,
    stablePath: string,
    mount = mountOf(stablePath),
    fileOwner: FileOwner | null = null,
  ) {
    this.#fileOwner = fileOwner;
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
   * Acquires the lease. `lockMount` acquires the lock among the processes on this mount. It runs only if no
   * holder on another mount has responded, so that such a holder's socket is left alone. Throws
   * DirectoryInUseError or CannotLockError.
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
    // Only the creation of a new file is exclusive. Two starting processes may overwrite an existing file at
    // the same time.
    const mayCollide = found !== null && found.owner.mount !== this.#own.mount && this.isShared;
    if (mayBeAlive || mayCollide) await sleep(TAKE_OVER_MS);
    const other = this.#attempt(() => this.renew());
    if (other !== null) throw this.#inUse(other);
  }

  /**
   * Rereads the file and responds to a knock. Returns the new holder if this process has lost the directory,
   * and null otherwise. May throw.
   */
  renew(): LockHolder | null {
    if (!this.#isWritten) return null;
    const readAt = { monotonicMs: performance.now(), wallMs: Date.now() };
    const found = this.#read();
    if (found !== null && found.owner.token !== this.#own.token) return found.owner;
    // A process that displaces a holder never deletes the file, so a missing file was removed by hand.
    if (found === null) this.#writeAgain();
    else if (found.isKnocked) fs.truncateSync(this.#path, RECORD_SIZE);
    this.#readAt = readAt;
    return null;
  }

  /**
   * Releases the lease and never throws. A leftover record only delays the next startup on another host by a
   * few seconds.
   */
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
    // On a local file system, a damaged file is the result of a power failure.
    if (owner === UNKNOWN) return this.isShared;
    return owner.token !== '' && owner.mount !== this.#own.mount;
  }

  /**
   * Resolves with false if the holder releases the directory in the meantime, and with true if it does not
   * respond. Throws if the directory is in use.
   */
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

  /**
   * Opens the file for each read, because NFS revalidates with its server only on open (close-to-open
   * consistency).
   */
  #read(): Found | null {
    let fd: number;
    try {
      // Without O_NONBLOCK, a named pipe at this path would block the process.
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
      // NFS sends the write to its server on close.
      fs.closeSync(fd);
    }
    this.#isWritten = true;
  }

  #openToWrite(isNew: boolean): number {
    const { O_RDWR, O_NOFOLLOW } = fs.constants;
    try {
      return createAs(this.#fileOwner, () => fs.openSync(this.#path, isNew ? 'wx' : O_RDWR | O_NOFOLLOW));
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (code === 'EEXIST') throw this.#inUse(this.#read()?.owner ?? UNKNOWN);
      if (isNew || (code !== 'EACCES' && code !== 'ELOOP')) throw error;
      // Replace a lock file that cannot be opened because root created it or because it is a symbolic link.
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

  /**
   * Runs a file operation. A local file system is locked even without the file, so there errors are ignored,
   * and a full or read-only disk does not prevent startup.
   */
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
    const isIntact =
      typeof pid === 'number' && [host, token, mount].every((field) => typeof field === 'string');
    return isIntact ? { pid, host, token, mount, hasDisplaced: hasDisplaced === true } : UNKNOWN;
  } catch {
    return UNKNOWN;
  }
}

/**
 * Returns an id for the directory's mount. It is the same in all containers that share the mount, and for a
 * local disk it also survives a reboot.
 */
function mountOf(directory: string): string {
  if (process.platform === 'linux' && LOCAL_TYPES.has(fs.statfsSync(directory).type >>> 0)) return LOCAL;
  return `${kernelId()}:${fs.statSync(directory).dev}`;
}

function kernelId(): string {
  return tryOr(() => fs.readFileSync('/proc/sys/kernel/random/boot_id', 'latin1').trim(), null) ?? hostname();
}
