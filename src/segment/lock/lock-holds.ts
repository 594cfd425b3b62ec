// The parts of a directory lock: asking who listens on a lock socket, taking flock, and the errors for operators.
// Only a living process answers a connect. How the parts make a lock is in lock.ts.
import { spawn } from 'node:child_process';
import * as fs from 'node:fs';
import { createConnection } from 'node:net';
import { tryOr } from '../../wire/errors.ts';
import { loadMmap } from '../disk/node-disk-map.ts';

/** Time for a holder to answer. A stopped or busy one still holds the lock, but is not named. */
const HOLDER_ANSWER_MS = 500;
const ANSWER_SIZE_MAX = 4096;

/** What a holder tells processes that want the lock too. */
export interface LockHolder {
  pid: number;
  host: string;
  /** Label and address of the node, once known. */
  name?: string;
  address?: string;
}

/** A process listens on the lock, or may: the socket of another user cannot be asked. */
export interface Asked {
  readonly holder: LockHolder | null;
  readonly ofAnotherUser?: boolean;
}

/**
 * Asks who listens at `path`; `connectPath` is the same name, short enough for a socket. `dead`: nobody listens there,
 * whatever it is (a link to nowhere, a pipe, any other file).
 */
export function askSocket(path: string, connectPath: string): Promise<'dead' | 'gone' | Asked> {
  if (fs.lstatSync(path, { throwIfNoEntry: false }) === undefined) return Promise.resolve('gone');
  if (!leadsToSocket(path)) return Promise.resolve('dead');
  return new Promise((resolve) => {
    const socket = createConnection({ path: connectPath });
    let answer = '';
    let connected = false;
    const end = (result: 'dead' | 'gone' | Asked): void => {
      clearTimeout(timer);
      socket.destroy();
      resolve(result);
    };
    const timer = setTimeout(() => end({ holder: null }), HOLDER_ANSWER_MS);
    socket.on('connect', () => (connected = true));
    socket.on('data', (chunk) => (answer += chunk.toString('utf8')).length > ANSWER_SIZE_MAX && end({ holder: null }));
    socket.on('end', () => end({ holder: parseHolder(answer) }));
    socket.on('error', (error: NodeJS.ErrnoException) => {
      if (!connected && (error.code === 'ECONNREFUSED' || error.code === 'ENOTSOCK')) end('dead');
      else if (!connected && error.code === 'ENOENT') end('gone');
      else if (error.code === 'EACCES') end({ holder: null, ofAnotherUser: true });
      else end({ holder: null }); // EAGAIN: its queue is full
    });
  });
}

/** Also false for a link to nowhere or to itself. */
function leadsToSocket(path: string): boolean {
  return tryOr(() => fs.statSync(path, { throwIfNoEntry: false })?.isSocket() ?? false, false);
}

function parseHolder(answer: string): LockHolder | null {
  try {
    const { pid, host, name, address } = JSON.parse(answer) as LockHolder;
    if (typeof pid !== 'number' || typeof host !== 'string') return null;
    return { pid, host, ...(typeof name === 'string' && { name }), ...(typeof address === 'string' && { address }) };
  } catch {
    return null;
  }
}

/** Another process has the data directory. */
export class DirectoryInUseError extends Error {
  override name = 'DirectoryInUseError';
  readonly code = 'DIRECTORY_IN_USE';
  readonly holder: LockHolder | null;

  constructor(directory: string, { holder, ofAnotherUser }: Asked) {
    const called = holder?.name === undefined ? '' : ` ("${holder.name}"${holder.address === undefined ? '' : `, ${holder.address}`})`;
    const who = holder === null ? 'another process' : `process ${holder.pid} on ${holder.host}${called}`;
    const way = ofAnotherUser === true
      ? 'its lock belongs to another user: stop the server there, or, if none runs, give that directory to the user that runs sidelog (chown -R)'
      : 'stop it, or use another directory';
    super(`data directory ${directory} is in use by ${who}; ${way}`);
    this.holder = holder;
  }
}

/** No lock can be made in the data directory; `cause` says why. */
export class CannotLockError extends Error {
  override name = 'CannotLockError';
  readonly code = 'CANNOT_LOCK';

  constructor(directory: string, why: string, options?: ErrorOptions) {
    super(`cannot lock data directory ${directory}: ${why}`, options);
  }
}

export const FlockResult = { LOCKED: 'locked', HELD: 'held by another', NONE: 'not to be had here' } as const;
export type FlockResult = (typeof FlockResult)[keyof typeof FlockResult];

/**
 * Takes flock on the open directory `fd`, as long as it stays open. The kernel drops it when its holder ends, and removing
 * a file cannot drop it. It is called through node:ffi if there is one, else by the program flock(1): the lock belongs to
 * the open file, which the child process shares with this one. Never rejects.
 */
export async function tryFlock(fd: number): Promise<FlockResult> {
  const libc = loadMmap();
  if (libc === null) return flockByProgram(fd);
  const code = libc.tryLock(fd);
  if (code === '') return FlockResult.LOCKED;
  return code === 'EAGAIN' || code === 'EWOULDBLOCK' ? FlockResult.HELD : FlockResult.NONE;
}

function flockByProgram(fd: number): Promise<FlockResult> {
  return new Promise((resolve) => {
    const child = spawn('flock', ['-n', '3'], { stdio: ['ignore', 'ignore', 'pipe', fd] });
    let said = '';
    child.stderr!.on('data', (chunk: Buffer) => (said += chunk.toString('latin1')));
    child.on('error', () => resolve(FlockResult.NONE));
    // Code 1 without a message means that another process has it. Other failures come with a message.
    child.on('close', (code) => resolve(code === 0 ? FlockResult.LOCKED : code === 1 && said === '' ? FlockResult.HELD : FlockResult.NONE));
  });
}
