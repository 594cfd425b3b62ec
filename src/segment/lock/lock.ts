// The lock of a data directory: one process at a time, also across containers (no pid is trusted), and nothing
// to clean up by hand after kill -9. It takes two locks: flock on the directory, where the file system has it, and
// always a listening Unix socket `lock`. Every process can see whether its holder lives, because a connect to a
// dead one is refused. The holder looks at `lock` now and then (ownership.ts), and makes it again if it was removed.
// Neither lock reaches another host of a shared file system; a lease does (lock-lease.ts).
//
// The socket listens under a name of its own, `lock.new.*`, and is linked to `lock`. A link never replaces a file,
// so of many starters one succeeds. A dead `lock` is first renamed to `lock.old.*` and asked once more under that
// name, because it may have been replaced between the question and the rename.
//
// Invariant: a living holder's socket is always at `lock` or at some `lock.old.*`, and nobody holds the lock while
// a living socket of another process is at either. (If starters unlinked a dead `lock` and listened again, two of
// them could both win after a crash.) Without flock, a starter that finds no `lock` in a used directory waits
// longer than a holder needs to see that it is missing.
import { randomBytes } from 'node:crypto';
import * as fs from 'node:fs';
import { createServer } from 'node:net';
import type { Server } from 'node:net';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { createAs, type Owner } from '../disk/owner.ts';
import { askSocket, CannotLockError, DirectoryInUseError, FlockResult, tryFlock } from './lock-holds.ts';
import type { Asked, LockHolder } from './lock-holds.ts';
import { DirectoryLease } from './lock-lease.ts';

const LOCK_NAME = 'lock';
const NEW_PREFIX = 'lock.new.';
const OLD_PREFIX = 'lock.old.';

/** sun_path has 108 bytes on Linux, 104 on macOS, and Node 20 silently cuts a longer path. */
const SOCKET_PATH_BYTES_MAX = 100;
/** How long a starter that took over a dead lock waits, before it checks that the lock is still its own. */
const SETTLE_MS = 50;
/** Pause between two looks while another starter puts a socket back, and the number of looks. */
const RETRY_MS = 25;
const RETRIES_MAX = 80;
/** How long a starter without flock waits for a holder whose lock was removed. The holder looks several times in it. */
const MISSING_MS = 1_000;

export interface LockOptions {
  /** The lock's files belong to this user, whose server must be able to take over after a kill. */
  owner?: Owner | null;
  /** Tests only: waits before each step, to try every order of the steps of several starters. */
  beforeStep?: (step: string) => Promise<void>;
  /** Tests only: without flock, as on a file system that has none. */
  flock?: boolean;
  settleMs?: number;
  /** Tests only: as if the directory were on a shared file system, and this were one of its mounts. */
  mount?: string;
}

/** Whether an entry of a directory belongs to its lock. */
export function isLockFile(name: string): boolean {
  return name === LOCK_NAME || name.startsWith(`${LOCK_NAME}.`);
}

/**
 * Takes the lock of an existing directory. Throws DirectoryInUseError when another has it, and
 * CannotLockError when the file system has neither flock nor Unix sockets.
 */
export async function lockDirectory(directory: string, options: LockOptions = {}): Promise<DirectoryLock> {
  const lock = new DirectoryLock(fs.realpathSync(directory), options);
  try {
    await lock.take();
    return lock;
  } catch (error) {
    await lock.abandon();
    throw error;
  }
}

/** False only if no process holds the directory. Changes nothing. */
export async function mayBeHeld(directory: string): Promise<boolean> {
  const lock = new DirectoryLock(fs.realpathSync(directory), {});
  return lock.mayHaveHolder().finally(() => lock.abandon());
}

export class DirectoryLock {
  readonly #directory: string;
  readonly #options: LockOptions;
  readonly #directoryFd: number;
  readonly #identity: string;
  /** A path to this very directory, even if another one takes its name. */
  readonly stablePath: string;
  readonly lease: DirectoryLease;
  #server: Server | null = null;
  /** Our socket's own name until the lock is settled. */
  #newName = '';
  #inode = 0n;
  #hasFlock = false;
  #holder: LockHolder = { pid: process.pid, host: hostname() };

  constructor(directory: string, options: LockOptions) {
    this.#directory = directory;
    this.#options = options;
    this.#directoryFd = fs.openSync(directory, 'r');
    this.#identity = identityOf(fs.fstatSync(this.#directoryFd, { bigint: true }));
    const byDescriptor = `/proc/self/fd/${this.#directoryFd}`;
    this.stablePath = process.platform === 'linux' && fs.existsSync(byDescriptor) ? byDescriptor : directory;
    this.lease = new DirectoryLease(directory, this.stablePath, options.mount, options.owner);
  }

  /** Name and address for processes that want the lock too. */
  describe(name: string, address: string): void {
    this.#holder = { ...this.#holder, name, address };
  }

  /** Whether flock guards the directory too (for status). */
  get usesFlock(): boolean {
    return this.#hasFlock;
  }

  /** Whether the directory is still at its path: not removed, renamed, or covered by another one. */
  get isDirectoryThere(): boolean {
    try {
      const found = fs.statSync(this.#directory, { bigint: true, throwIfNoEntry: false });
      return found !== undefined && identityOf(found) === this.#identity;
    } catch {
      return true; // Unknown, which is no reason to stop.
    }
  }

  /** Resolves when the file system answers about the directory, whatever the answer. Never rejects. */
  whenAnswering(): Promise<void> {
    return new Promise((resolve) => fs.stat(this.#directory, () => resolve()));
  }

  /** Whether `lock` is our socket. */
  get isInPlace(): boolean {
    return this.#inodeOf(LOCK_NAME) === this.#inode;
  }

  /**
   * Makes the lock again after it was removed. Throws DirectoryInUseError when another process holds it by now. A
   * process that is still starting gives way.
   */
  async makeAgain(): Promise<void> {
    await this.#listen();
    let found: 'dead' | 'gone' | Asked = 'gone';
    for (let attempt = 0; attempt < RETRIES_MAX && !this.isInPlace; attempt++) {
      if (this.#tryLink(this.#newName) === '') break;
      found = await this.#ask(LOCK_NAME);
      if (found === 'dead') await this.#moveDeadAway();
      if (found === 'dead' || found === 'gone') continue;
      // Starters look for a living socket under such a name before they take the lock.
      if (!this.#isMovedAway()) this.#tryLink(this.#newName, OLD_PREFIX + randomBytes(4).toString('hex'));
      await sleep(RETRY_MS);
    }
    const isOurs = this.isInPlace;
    if (isOurs) unlinkIfThere(this.#at(this.#newName));
    this.#removeMovedAway();
    if (!isOurs) throw new DirectoryInUseError(this.#directory, typeof found === 'string' ? { holder: null } : found);
  }

  /** Gives the lock up. */
  async release(): Promise<void> {
    try {
      this.lease.release();
      await this.#removeOwn();
    } catch (error) {
      // The directory is gone or read-only. Whoever asks the lock will find it dead.
      if ((error as NodeJS.ErrnoException).code === undefined) throw error;
    } finally {
      await this.abandon();
    }
  }

  /** Used by mayBeHeld. The socket of a holder on another host looks dead, and a long path cannot be connected to. */
  async mayHaveHolder(): Promise<boolean> {
    if (this.lease.isShared || Buffer.byteLength(this.#at(LOCK_NAME)) > SOCKET_PATH_BYTES_MAX) return true;
    return typeof (await this.#ask(LOCK_NAME)) !== 'string';
  }

  /** Used by lockDirectory. */
  async take(): Promise<void> {
    await this.#takeFlock();
    await this.lease.take(() => this.#takeSocket());
  }

  async #takeSocket(): Promise<void> {
    try {
      await this.#listen();
    } catch (error) {
      // flock alone is enough: a process without flock would need a socket here, and cannot make one either.
      if (this.#hasFlock) return;
      const code = (error as NodeJS.ErrnoException).code ?? (error as Error).message;
      throw new CannotLockError(this.#directory, `no Unix socket can be made there (${code}), and there is no flock`, { cause: error });
    }
    // Two starting processes can yield to each other, so a process that has yielded retries.
    for (let attempt = 0; !(await this.#contend()); attempt++) {
      if (attempt === RETRIES_MAX) throw new DirectoryInUseError(this.#directory, { holder: null });
    }
    await this.#step('unlink new');
    unlinkIfThere(this.#at(this.#newName));
  }

  /** Returns true if this process has the lock, and false if it has yielded. Throws if the lock is in use. */
  async #contend(): Promise<boolean> {
    const tookOver = await this.#linkToLock();
    const mayBeMissed = !tookOver && !this.#hasFlock && this.#isUsed();
    if (tookOver || mayBeMissed) await sleep(this.#options.settleMs ?? (mayBeMissed ? MISSING_MS : SETTLE_MS));
    return this.#settle();
  }

  /** Used by lockDirectory: closes everything, but leaves a `lock` in place. */
  async abandon(): Promise<void> {
    if (this.#newName !== '') unlinkIfThere(this.#at(this.#newName));
    const server = this.#server;
    this.#server = null;
    if (server !== null) await new Promise<void>((resolve) => server.close(() => resolve()));
    fs.closeSync(this.#directoryFd); // ends the flock
  }

  async #takeFlock(): Promise<void> {
    if (this.#options.flock === false) return;
    const result = await tryFlock(this.#directoryFd);
    this.#hasFlock = result === FlockResult.LOCKED;
    if (result !== FlockResult.HELD) return;
    let found = await this.#ask(LOCK_NAME);
    // The lock was removed. Its holder makes it again in a moment, and then the error can name the holder.
    for (let attempt = 0; found === 'gone' && attempt < MISSING_MS / RETRY_MS; attempt++) {
      await sleep(RETRY_MS);
      found = await this.#ask(LOCK_NAME);
    }
    throw new DirectoryInUseError(this.#directory, found === 'dead' || found === 'gone' ? { holder: null } : found);
  }

  /** Listens under a new name, and tries again when another starter removed it as dead. */
  async #listen(): Promise<void> {
    for (let attempt = 0; ; attempt++) {
      this.#newName = NEW_PREFIX + randomBytes(4).toString('hex');
      const server = createServer((socket) => {
        socket.on('error', () => {});
        socket.end(`${JSON.stringify(this.#holder)}\n`);
      });
      await new Promise<void>((resolve, reject) => {
        server.once('error', reject);
        createAs(this.#options.owner ?? null, () => server.listen(this.#socketPath(this.#newName), resolve));
      });
      server.on('error', () => {});
      server.unref();
      this.#server?.close();
      this.#server = server;
      const inode = this.#inodeOf(this.#newName);
      if (inode !== null) {
        this.#inode = inode;
        return;
      }
      // Between bind and listen a socket looks dead, and another starter may have removed it.
      if (attempt === RETRIES_MAX) throw new Error(`${this.#newName} vanished ${RETRIES_MAX} times`);
    }
  }

  /** Links our socket to `lock`; returns whether a dead one was there before. */
  async #linkToLock(): Promise<boolean> {
    let tookOver = false;
    for (let attempt = 0; attempt < RETRIES_MAX; attempt++) {
      await this.#step('link');
      const code = this.#tryLink(this.#newName);
      if (code === '') return tookOver;
      if (code === 'ENOENT') {
        await this.#listen(); // another starter removed our socket as dead
        continue;
      }
      if (code !== 'EEXIST') {
        throw new CannotLockError(this.#directory, `link failed with ${code}`);
      }
      await this.#step('ask');
      if (this.#isDirectory(LOCK_NAME)) throw new CannotLockError(this.#directory, `a directory is at ${LOCK_NAME}: move it away`);
      const found = await this.#ask(LOCK_NAME);
      if (found === 'gone') continue;
      // Another process may have restored this process's socket while it yielded.
      if (this.isInPlace || this.#isMovedAway()) return tookOver;
      if (found !== 'dead') throw new DirectoryInUseError(this.#directory, found);
      tookOver = true;
      await this.#moveDeadAway();
    }
    throw new CannotLockError(this.#directory, `something comes back at ${LOCK_NAME} again and again: look what makes it`);
  }

  async #moveDeadAway(): Promise<void> {
    const oldName = OLD_PREFIX + randomBytes(4).toString('hex');
    await this.#step('rename');
    if (!this.#tryRename(LOCK_NAME, oldName)) return;
    await this.#step('ask again');
    const found = await this.#ask(oldName);
    if (found === 'dead') return unlinkIfThere(this.#at(oldName));
    if (found === 'gone') return;
    await this.#putBack(oldName);
    throw new DirectoryInUseError(this.#directory, found);
  }

  /** Returns true once this process has `lock` and no other listens at `lock.old.*`, or false if it yields. */
  async #settle(): Promise<boolean> {
    for (let attempt = 0; attempt < RETRIES_MAX; attempt++) {
      await this.#step('look');
      const inode = this.#inodeOf(LOCK_NAME);
      if (inode === null) {
        // Another starter moved our socket away. It puts it back, or has died before that.
        if (this.#tryLink(this.#newName) !== '') await sleep(RETRY_MS);
        continue;
      }
      if (inode === this.#inode) {
        if (await this.#giveWayToOthers()) return false;
        if (this.isInPlace) return true;
        continue;
      }
      if (!this.#isMovedAway()) {
        const found = await this.#ask(LOCK_NAME);
        if (found === 'dead') await this.#moveDeadAway();
        else if (found !== 'gone') throw new DirectoryInUseError(this.#directory, found);
        continue;
      }
      await sleep(RETRY_MS); // the other starter sees our socket at lock.old.* and gives way
    }
    throw new DirectoryInUseError(this.#directory, { holder: null });
  }

  /** Removes stale sockets. If another process listens at `lock.old.*`, restores its lock and returns true. */
  async #giveWayToOthers(): Promise<boolean> {
    await this.#step('list');
    for (const name of fs.readdirSync(this.stablePath)) {
      const isOld = name.startsWith(OLD_PREFIX);
      if (!isOld && !name.startsWith(NEW_PREFIX)) continue;
      const inode = this.#inodeOf(name);
      if (inode === this.#inode || inode === null) continue;
      const found = await this.#ask(name);
      if (found === 'dead') unlinkIfThere(this.#at(name));
      if (!isOld || found === 'dead' || found === 'gone') continue;
      await this.#step('give way');
      await this.#removeOwn();
      await this.#putBack(name);
      return true;
    }
    return false;
  }

  /** Links a living socket that was moved away to `lock` again. */
  async #putBack(oldName: string): Promise<void> {
    for (let attempt = 0; attempt < RETRIES_MAX; attempt++) {
      await this.#step('put back');
      const code = this.#tryLink(oldName);
      if (code === 'ENOENT') return; // another process did it
      if (code === '' || this.#inodeOf(LOCK_NAME) === this.#inodeOf(oldName)) return unlinkIfThere(this.#at(oldName));
      await sleep(RETRY_MS); // a new starter was faster: it will see oldName and give way
    }
  }

  /** Removes our own socket from `lock`, never that of another process. */
  async #removeOwn(): Promise<void> {
    if (this.#inodeOf(LOCK_NAME) === this.#inode) {
      const oldName = OLD_PREFIX + randomBytes(4).toString('hex');
      if (this.#tryRename(LOCK_NAME, oldName) && this.#inodeOf(oldName) !== this.#inode) await this.#putBack(oldName);
    }
    this.#removeMovedAway();
  }

  #removeMovedAway(): void {
    for (const name of this.#ownOldNames()) unlinkIfThere(this.#at(name));
  }

  #isMovedAway(): boolean {
    return this.#ownOldNames().length > 0;
  }

  #ownOldNames(): string[] {
    return fs.readdirSync(this.stablePath).filter((name) => name.startsWith(OLD_PREFIX) && this.#inodeOf(name) === this.#inode);
  }

  /** Whether the directory has more than lock files. */
  #isUsed(): boolean {
    return fs.readdirSync(this.stablePath).some((name) => !isLockFile(name));
  }

  #ask(name: string): Promise<'dead' | 'gone' | Asked> {
    return askSocket(this.#at(name), this.#socketPath(name));
  }

  #step(name: string): Promise<void> {
    return this.#options.beforeStep?.(name) ?? Promise.resolve();
  }

  #at(name: string): string {
    return join(this.stablePath, name);
  }

  #socketPath(name: string): string {
    const path = this.#at(name);
    if (Buffer.byteLength(path) <= SOCKET_PATH_BYTES_MAX) return path;
    throw new Error(`the path of data directory ${this.#directory} is too long for a Unix socket; use a shorter one`);
  }

  #inodeOf(name: string): bigint | null {
    return fs.lstatSync(this.#at(name), { bigint: true, throwIfNoEntry: false })?.ino ?? null;
  }

  #isDirectory(name: string): boolean {
    return fs.lstatSync(this.#at(name), { throwIfNoEntry: false })?.isDirectory() ?? false;
  }

  /** Links `name` to `lock`, or to another name; '' or the errno code. */
  #tryLink(name: string, to = LOCK_NAME): string {
    try {
      fs.linkSync(this.#at(name), this.#at(to));
      return '';
    } catch (error) {
      return (error as NodeJS.ErrnoException).code ?? 'EIO';
    }
  }

  #tryRename(from: string, to: string): boolean {
    try {
      fs.renameSync(this.#at(from), this.#at(to));
      return true;
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (code === 'ENOENT') return false;
      throw new CannotLockError(this.#directory, `what is at ${from} cannot be moved away (${code}): remove it`, { cause: error });
    }
  }
}

function identityOf({ dev, ino }: fs.BigIntStats): string {
  return `${dev}:${ino}`;
}

/** Removes a socket's name. If that fails, the name does no harm: its socket is dead, or will be with this process. */
function unlinkIfThere(path: string): void {
  try {
    fs.unlinkSync(path);
  } catch {
    // Gone, a directory, or not permitted.
  }
}
