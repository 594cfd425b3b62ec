// Runs the command of `sidelog work` once, without a shell.
//
// The command runs in its own process group. Ctrl-C therefore reaches only the worker, which lets the command
// finish. When the command is terminated, its child processes are terminated with it.
import { spawn } from 'node:child_process';
import type { ChildProcess } from 'node:child_process';
import { accessSync, constants, existsSync, statSync } from 'node:fs';
import { constants as system } from 'node:os';
import { delimiter, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { tryOr } from '../../wire/errors.ts';
import { CliError, Exit } from '../command.ts';
import type { Watchdog } from '../run/watchdog.ts';

const HAS_PROCESS_GROUPS = process.platform !== 'win32';
/** Delay between SIGTERM and SIGKILL. */
const KILL_AFTER_MS = 5_000;
/**
 * How long to wait for stderr to close after the exit. It never closes if a background process keeps it open.
 */
const STDERR_WAIT_MS = 100;
const STDERR_KEPT_SIZE = 16 * 1024;
/**
 * Bytes of stderr read without backpressure after the exit. This exceeds a pipe's capacity, so the last line
 * is reached.
 */
const STDERR_REST_SIZE = 512 * 1024;
const GROUP_POLL_MS = 20;
/**
 * When a signal terminates a shell's last command, the shell exits with this value plus the signal number.
 */
const SIGNAL_EXIT_BASE = 128;

export interface Run {
  readonly input: Buffer | string;
  readonly env: NodeJS.ProcessEnv;
  readonly watchdog: Watchdog;
}

export interface Ending {
  /** Null if a signal terminated the command. */
  readonly code: number | null;
  readonly signal: string | null;
  /** The tail of the command's stderr. */
  readonly stderr: string;
  /** True if the command appears to have failed by writing to a pipe without a reader. */
  readonly hasBrokenPipe: boolean;
}

/** Checks that the program is executable, before any record is claimed. Throws CliError (usage). */
export function checkProgram(name: string): void {
  // Windows has its own rules for finding a program, so there a problem shows at the first run.
  if (!HAS_PROCESS_GROUPS) return;
  const folders = (process.env['PATH'] ?? '/usr/bin:/bin').split(delimiter);
  const paths = name.includes('/') ? [name] : folders.map((folder) => join(folder, name));
  if (paths.some((path) => isFileWith(path, constants.X_OK))) return;
  throw new CliError(`cannot run "${name}": ${whyNotRunnable(name, paths)}`, Exit.usage);
}

function whyNotRunnable(name: string, paths: readonly string[]): string {
  const found = paths.find((path) => isFileWith(path, constants.F_OK));
  if (found !== undefined) return `it is not executable; run: chmod +x ${found}`;
  if (name.includes('/') && isDirectory(name)) return 'it is a directory';
  if (/\s/.test(name)) return "no shell is used; give each argument on its own, or use: -- sh -c '…'";
  if (name.includes('/')) return 'there is no such file';
  return isFileWith(name, constants.F_OK)
    ? `it is not on the PATH; write ./${name}`
    : 'it is not on the PATH';
}

function isDirectory(path: string): boolean {
  return existsSync(path) && statSync(path).isDirectory();
}

function isFileWith(path: string, mode: number): boolean {
  try {
    accessSync(path, mode);
    return statSync(path).isFile();
  } catch {
    return false;
  }
}

export class RunningProgram {
  /** Resolves when the command has exited. Rejects if it could not be started. */
  readonly ended: Promise<Ending>;
  readonly #child: ChildProcess;
  #stderrEnd: Buffer = Buffer.alloc(0);
  #killTimer: NodeJS.Timeout | undefined;
  #wasKilled = false;
  /** Bytes of stderr that may still be read without waiting for the worker's own stderr. */
  #readAhead = 0;

  /** Throws if the command cannot be started. */
  constructor([program, ...args]: readonly string[], { input, env, watchdog }: Run) {
    const child = watchdog.watch((variables) =>
      spawn(program!, args, {
        env: { ...env, ...variables },
        stdio: ['pipe', 'inherit', 'pipe'],
        detached: HAS_PROCESS_GROUPS,
      }),
    );
    this.#child = child;
    this.ended = new Promise<Ending>((resolve, reject) => {
      child.on('error', reject);
      child.once('exit', (code, signal) => resolve(this.#endingOf(code, signal)));
    }).finally(() => watchdog.release(child));
    // A command may succeed without reading its input.
    child.stdin?.on('error', () => undefined).end(input);
    child.stderr?.on('data', (chunk: Buffer) => {
      this.#readAhead -= chunk.length;
      if (this.#readAhead < 0) child.stderr!.pause();
      process.stderr.write(chunk, () => child.stderr!.resume());
      this.#stderrEnd = Buffer.concat([this.#stderrEnd, chunk]).subarray(-STDERR_KEPT_SIZE);
    });
  }

  /** Sends SIGTERM, and SIGKILL if the command has not exited after KILL_AFTER_MS. */
  terminate(): void {
    if (this.#killTimer !== undefined) return;
    this.signal('SIGTERM');
    this.#killTimer = setTimeout(() => this.signal('SIGKILL'), KILL_AFTER_MS);
  }

  /** Signals the command's processes. Returns false if none is left. Signal 0 only tests for that. */
  signal(signal: NodeJS.Signals | 0): boolean {
    const { pid } = this.#child;
    this.#wasKilled ||= signal === 'SIGKILL';
    return tryOr(() => pid !== undefined && process.kill(HAS_PROCESS_GROUPS ? -pid : pid, signal), false);
  }

  async #endingOf(code: number | null, signal: string | null): Promise<Ending> {
    const { stderr } = this.#child;
    this.#readAhead = STDERR_REST_SIZE;
    stderr?.resume();
    if (code !== 0 && stderr?.closed === false) {
      await new Promise((resolve) => {
        stderr.once('close', resolve);
        // After a stall, timers fire before pipes are read, so wait one more event loop turn.
        setTimeout(() => setImmediate(resolve), STDERR_WAIT_MS);
      });
    }
    // Child processes of a failed command must not keep running alongside the next attempt.
    if (code !== 0) this.terminate();
    if (this.#killTimer !== undefined) {
      while (!this.#wasKilled && this.signal(0)) await sleep(GROUP_POLL_MS);
      clearTimeout(this.#killTimer);
    }
    const said = this.#stderrEnd.toString().trim();
    const hasBrokenPipe =
      wasEndedBy({ code, signal }, 'SIGPIPE') || (code !== 0 && /broken ?pipe|EPIPE/i.test(said));
    return { code, signal, stderr: said, hasBrokenPipe };
  }
}

/**
 * True if the signal `name` terminated the command, including when a shell or runtime reports the signal in
 * its exit code.
 */
export function wasEndedBy({ code, signal }: Pick<Ending, 'code' | 'signal'>, name: NodeJS.Signals): boolean {
  return signal === name || code === SIGNAL_EXIT_BASE + system.signals[name];
}
