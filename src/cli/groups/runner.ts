// Runs the jobs of `sidelog work`: starts the command for each job, interprets its exit status, and handles
// the worker's signals.
import { setTimeout as sleep } from 'node:timers/promises';
import type { Job, LogRecord } from '../../client/client.ts';
import { ErrorCode, JobError, SidelogError } from '../../client/client.ts';
import { printable } from '../../text/printable.ts';
import { exactDuration } from '../../text/units.ts';
import { CliError } from '../command.ts';
import { endAtOnce, leaveSignals } from '../interrupt.ts';
import { Watchdog } from '../run/watchdog.ts';
import { counted } from '../output/output.ts';
import { formatJsonRecord } from '../record-json.ts';
import { jobEnvironment } from './environment.ts';
import type { Ending } from './program.ts';
import { RunningProgram, wasEndedBy } from './program.ts';
import { isStdoutClosed, roomInStderr } from './shared-output.ts';
import { stderrSummary } from './stderr-summary.ts';

/** Signals within this interval count as one. npm forwards Ctrl-C, so one key press arrives twice. */
const SAME_SIGNAL_MS = 500;
/** By default, each of these signals would terminate the worker and leave its commands running. */
const STOP_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT', 'SIGUSR2', 'SIGALRM'] as const;
/**
 * When a platform signals every process of a service, a command may get the signal up to this long before the
 * worker does.
 */
const SIGNAL_LAG_MS = 500;
/** The time from SIGTERM to SIGKILL after the worker has died. The server keeps its leases for at most 5 s. */
const ORPHAN_GRACE_MS = 1_000;

export interface Plan {
  readonly command: readonly string[];
  readonly isJson: boolean;
  readonly timeoutMs: number | undefined;
  readonly deadCode: number | undefined;
  readonly snoozeCode: number | undefined;
  readonly snoozeMs: number | undefined;
  readonly env: NodeJS.ProcessEnv;
  /** Messages do not name this log. It is null if the worker was given several. */
  readonly onlyLog: string | null;
}

export class Runner {
  /** Set if the command could not be started or its stdout is closed. */
  failure: CliError | null = null;
  /** True after a second signal has terminated the running commands. */
  wasInterrupted = false;
  readonly #plan: Plan;
  readonly #stop = new AbortController();
  readonly #running = new Set<RunningProgram>();
  readonly #watchdog = new Watchdog(ORPHAN_GRACE_MS);
  #signalMs = Number.NEGATIVE_INFINITY;

  constructor(plan: Plan) {
    this.#plan = plan;
  }

  get stopped(): AbortSignal {
    return this.#stop.signal;
  }

  listenToSignals(): void {
    for (const signal of STOP_SIGNALS) {
      process.on(signal, () => this.#onSignal(signal === 'SIGINT' ? signal : 'SIGTERM'));
    }
    // Kill the commands however the worker exits, because nothing extends their leases afterwards.
    process.on('exit', () => this.#killAll());
    leaveSignals();
  }

  #onSignal(signal: 'SIGINT' | 'SIGTERM'): void {
    const nowMs = performance.now();
    if (nowMs - this.#signalMs < SAME_SIGNAL_MS) return;
    this.#signalMs = nowMs;
    const { size } = this.#running;
    if (!this.stopped.aborted) {
      this.#stop.abort();
      if (size > 0) say(`waiting for ${counted(size, 'running command')}; a second signal ends them`);
    } else if (!this.wasInterrupted && size > 0) {
      this.wasInterrupted = true;
      for (const program of this.#running) program.terminate();
    } else {
      this.#killAll();
      endAtOnce(signal);
    }
  }

  #killAll(): void {
    for (const program of this.#running) program.signal('SIGKILL');
  }

  async run(record: LogRecord, job: Job): Promise<void> {
    const { timeoutMs, deadCode, snoozeCode, snoozeMs } = this.#plan;
    const room = roomInStderr(this.stopped);
    if (room !== null) {
      await room;
      if (this.stopped.aborted || job.signal.aborted) throw new JobError('not begun', { action: 'release' });
    }
    const { ending, isLate } = await this.#execute(record, job).catch((error: NodeJS.ErrnoException) => {
      this.#cannotStart(error);
      throw new JobError(error.message, { action: 'release' });
    });
    // A command that was told to end may exit with 0 before it has done its work.
    if (isLate) throw new JobError(`the command did not finish in ${exactDuration(timeoutMs!)}`);
    if (this.wasInterrupted) throw new JobError('the worker was interrupted', { delayMs: 0 });
    if (job.signal.aborted) throw new JobError('the lease was lost', { delayMs: 0 });
    if (ending.code === 0) return;
    if (ending.hasBrokenPipe && (await isStdoutClosed())) {
      this.#giveUp('stdout is closed, so the command cannot write');
      throw new JobError('stdout is closed', { action: 'release' });
    }
    if (ending.code === snoozeCode) throw new JobError('not now', { action: 'snooze', delayMs: snoozeMs });
    if (ending.code === deadCode) throw new CommandFailure(ending, 'dead');
    if (await this.#wasStoppedWithWorker(ending)) throw new JobError('it was stopped', { action: 'release' });
    throw new CommandFailure(ending, 'again');
  }

  /**
   * True if the command was stopped together with the worker, which is not the record's fault. systemd and
   * Heroku signal every process of a service.
   */
  async #wasStoppedWithWorker(ending: Ending): Promise<boolean> {
    if (!STOP_SIGNALS.some((signal) => wasEndedBy(ending, signal))) return false;
    if (!this.stopped.aborted) await sleep(SIGNAL_LAG_MS);
    return this.#signalMs !== Number.NEGATIVE_INFINITY;
  }

  async #execute(record: LogRecord, job: Job): Promise<{ ending: Ending; isLate: boolean }> {
    const { command, isJson, timeoutMs, env } = this.#plan;
    const input = isJson ? `${formatJsonRecord(record)}\n` : (record.value ?? '');
    const run = { input, env: jobEnvironment(env, record, job), watchdog: this.#watchdog };
    const program = new RunningProgram(command, run);
    let isLate = false;
    const expire = (): void => {
      isLate = true;
      program.terminate();
    };
    const timer = timeoutMs === undefined ? undefined : setTimeout(expire, timeoutMs);
    const terminate = (): void => program.terminate();
    job.signal.addEventListener('abort', terminate);
    this.#running.add(program);
    try {
      const ending = await program.ended;
      return { ending, isLate };
    } finally {
      clearTimeout(timer);
      job.signal.removeEventListener('abort', terminate);
      this.#running.delete(program);
    }
  }

  #cannotStart({ code, message }: NodeJS.ErrnoException): void {
    const why = START_FAILURES[code ?? ''] ?? message;
    this.#giveUp(`cannot run "${this.#plan.command[0]}": ${why}`);
  }

  /**
   * Stops the worker after a failure that is not the record's fault, since the next record would fail in the
   * same way.
   */
  #giveUp(why: string): void {
    this.failure ??= new CliError(`${why}; no attempt was used up`);
    this.#stop.abort();
  }

  report(error: unknown, record?: LogRecord, job?: Job): void {
    if (error instanceof JobError && error.action === 'release') return;
    const message = error instanceof CommandFailure ? error.how : (error as Error).message;
    if (record === undefined || job === undefined) {
      const isSnooze = hasCode(error, ErrorCode.UNSUPPORTED_FEATURE);
      say(`${message}; ${isSnooze ? 'until then a snooze counts as a failed attempt' : 'still trying'}`);
      return;
    }
    const which = `${job.log !== this.#plan.onlyLog ? `log ${job.log}, ` : ''}offset ${record.offset}`;
    say(`${which}, attempt ${job.attempt} of ${job.maxAttempts}: ${message}${fateOf(error, job)}`);
  }
}

const TOO_MANY = 'the system has too few processes or files left: lower --parallel';
const START_FAILURES: Readonly<Record<string, string>> = {
  ENOENT: 'it does not exist, or the interpreter in its first line does not',
  EACCES: 'it is not executable',
  EAGAIN: TOO_MANY,
  EMFILE: TOO_MANY,
  ENFILE: TOO_MANY,
};

function hasCode(error: unknown, code: ErrorCode): boolean {
  return error instanceof SidelogError && error.code === code;
}

function fateOf(error: unknown, { attempt, maxAttempts }: Job): string {
  if (hasCode(error, ErrorCode.LEASE_LOST)) return '';
  return (error instanceof JobError && error.action === 'dead') || attempt >= maxAttempts
    ? '; it becomes a dead letter'
    : '; it will be retried';
}

class CommandFailure extends JobError {
  /** The message without the command's stderr, which the worker has already printed. */
  readonly how: string;

  constructor({ code, signal, stderr }: Ending, action: 'again' | 'dead') {
    const how = code === null ? `the command was ended by ${signal}` : `the command exited with ${code}`;
    super(stderr === '' ? how : `${how}: ${stderrSummary(stderr)}`, { action });
    this.how = how;
  }
}

function say(line: string): void {
  process.stderr.write(`sidelog: ${printable(line)}\n`);
}
