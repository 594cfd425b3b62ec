// Ctrl-C and SIGTERM: every command but the server ends within a second with exit code 130, whatever it waits
// for. A command that has something to finish (report what was acked, store a position) makes an Interrupt
// and gets most of that second.
import { existsSync, readFileSync } from 'node:fs';
import { Exit } from './command.ts';
import type { ExitCode } from './command.ts';

const SIGNALS = ['SIGINT', 'SIGTERM'] as const;
/** After a signal: how long work that has begun may take, and how long the whole command. */
const FINISH_MS = 400;
const END_MS = 600;
/** Time for a read of a file to end; a longer one hangs. */
const READ_MS = 50;
const SIGNAL_NUMBER = { SIGINT: 2, SIGKILL: 9, SIGTERM: 15 } as const;
/** A shell reports this number plus the signal's for a process that a signal ended. */
const SIGNAL_EXIT_BASE = 128;
const STATUS_FILE = '/proc/self/status';

let claimed: Interrupt | null = null;
let onSignal: () => void = () => undefined;

/** Resolves when a signal has ended the command. Call it once, before the command runs. */
export function interrupted(): Promise<ExitCode> {
  return new Promise((resolve) => {
    const end = (): void => resolve(Exit.interrupted);
    onSignal = () => {
      if (claimed === null) return end();
      // npm passes Ctrl-C on, so it comes twice. After the first the command ends soon anyway.
      if (claimed.raised) return;
      setTimeout(end, END_MS);
      claimed.raise();
    };
    if (hasMissedTermination()) endAtOnce('SIGTERM');
    for (const signal of SIGNALS) process.on(signal, onSignal);
  });
}

/**
 * The first process of a container survives a SIGTERM that arrives while Node.js loads the program. Node's own handler
 * uninstalls itself when it runs, so the process then still catches SIGINT, but no longer SIGTERM.
 */
function hasMissedTermination(): boolean {
  if (process.pid !== 1 || !existsSync(STATUS_FILE)) return false;
  const mask = Number.parseInt(/^SigCgt:.*(\w{4})$/m.exec(readFileSync(STATUS_FILE, 'utf8'))?.[1] ?? '0', 16);
  const catches = (signal: number): boolean => (mask & (1 << (signal - 1))) !== 0;
  return catches(SIGNAL_NUMBER.SIGINT) && !catches(SIGNAL_NUMBER.SIGTERM);
}

/** For the server, which stops in its own way. Until it listens to signals, they end the process as usual. */
export function leaveSignals(): void {
  for (const signal of SIGNALS) process.removeListener(signal, onSignal);
}

/** For a command that has something to finish when a signal comes. */
export class Interrupt {
  /** A signal came. */
  raised = false;
  readonly #listeners: Array<() => void> = [];
  readonly #isOver: Promise<'over'>;
  #endPatience: () => void = () => undefined;

  constructor() {
    this.#isOver = new Promise((resolve) => (this.#endPatience = () => resolve('over')));
    claimed = this;
  }

  raise(): void {
    this.raised = true;
    setTimeout(this.#endPatience, FINISH_MS);
    for (const listener of this.#listeners) listener();
  }

  /** Calls `listener` when a signal comes. */
  whenRaised(listener: () => void): void {
    this.#listeners.push(listener);
  }

  /** Waits for `work`. False when a signal came and the time to finish is over. Rejects as `work` does. */
  async finish(work: Promise<unknown>): Promise<boolean> {
    return (await Promise.race([work, this.#isOver])) !== 'over';
  }

  /** Nothing is left to finish: a signal ends the command at once, also one that has come already. Returns the exit code. */
  done(): ExitCode {
    claimed = null;
    if (!this.raised) return Exit.ok;
    onSignal();
    return Exit.interrupted;
  }
}

/** Ends this process with the exit code of its command. */
export function endProcess(code: ExitCode): void {
  // process.exit waits for reads of files. One that never returns, as of /dev/kmsg, would prevent the end after Ctrl-C.
  if (code !== Exit.interrupted || !isReading()) process.exit(code);
  setTimeout(() => (isReading() ? endAtOnce('SIGINT') : process.exit(code)), READ_MS);
}

function isReading(): boolean {
  return process.getActiveResourcesInfo().some((name) => name.startsWith('FSReq'));
}

/**
 * Ends this process whatever it does: by a signal, because process.exit waits for the thread pool, and so for a
 * disk that hangs. The first process of a container ignores the signal, so process.exit follows.
 */
export function endAtOnce(signal: keyof typeof SIGNAL_NUMBER): never {
  process.removeAllListeners(signal);
  process.kill(process.pid, signal);
  process.exit(SIGNAL_EXIT_BASE + SIGNAL_NUMBER[signal]);
}
