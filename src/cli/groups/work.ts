// `sidelog work`: runs a command for each record that a group hands to this worker.
import { JobError } from '../../client/client.ts';
import type { Job, LogRecord } from '../../client/client.ts';
import { printable } from '../../text/printable.ts';
import { exactDuration } from '../../text/units.ts';
import { DELAY_MS_MAX } from '../../wire/groups.ts';
import { CliError, Exit } from '../command.ts';
import type { Command, CommandInput, ExitCode } from '../command.ts';
import { CONNECTION_OPTIONS, choiceOption, numberOption } from '../connection.ts';
import { endAtOnce, leaveSignals } from '../interrupt.ts';
import { counted } from '../output.ts';
import { formatJsonRecord } from '../record-json.ts';
import { durationWithin, leaseOption, withGroup } from './arguments.ts';
import { jobEnvironment, workerEnvironment } from './environment.ts';
import { checkProgram, RunningProgram } from './program.ts';
import type { Ending } from './program.ts';
import { isStdoutClosed, roomInStderr } from './shared-output.ts';

const PARALLEL_MAX = 1_000;
/** npm passes Ctrl-C on, so one key press comes twice. */
const SAME_SIGNAL_MS = 500;

export const workCommand: Command = {
  name: 'work',
  operands: 'LOG GROUP -- COMMAND [ARG…]',
  summary: 'be a worker of a group: run a command for each record',
  arity: [3, Number.POSITIVE_INFINITY],
  options: {
    parallel: { type: 'string', hint: 'N', help: 'commands that run at once (default 1)' },
    format: {
      type: 'string',
      hint: 'FORMAT',
      choices: ['value', 'json'],
      help: 'what stdin gets. value (default): its bytes; json: the whole record as one line',
    },
    timeout: { type: 'string', hint: 'TIME', help: 'end a command that runs longer; the attempt has failed' },
    'dead-on-exit': {
      type: 'string',
      hint: 'CODE',
      help: 'this exit code makes the record a dead letter at once',
    },
    lease: { type: 'string', hint: 'TIME', help: "in place of the group's lease" },
    'until-empty': { type: 'boolean', help: 'exit when every record is done or dead' },
    ...CONNECTION_OPTIONS,
  },
  details: `Each record is delivered at least once. Exit code 0 means done. After any other the record comes
again, and after its last attempt it becomes a dead letter, with the last line of stderr.

COMMAND runs without a shell. It gets the value on stdin, and in its environment SIDELOG_JOB_LOG, _GROUP,
_OFFSET, _APPEND_TIME, _ATTEMPT, _MAX_ATTEMPTS, _FENCE, _KEY and _HEADER_NAME.

The lease is extended while COMMAND runs. If it is lost, COMMAND gets SIGTERM. On SIGTERM, SIGHUP or Ctrl-C
the worker lets running commands finish, and exits with 0; a second signal ends them.
  sidelog work jobs mail --parallel 4 -- ./send.sh`,
  run: work,
};

interface Plan {
  readonly command: readonly string[];
  readonly isJson: boolean;
  readonly timeoutMs: number | undefined;
  readonly deadCode: number | undefined;
  readonly env: NodeJS.ProcessEnv;
}

async function work(input: CommandInput): Promise<ExitCode> {
  const { values } = input;
  const [log, group, ...command] = input.operands as [string, string, string];
  const options = {
    parallel: numberOption(values, 'parallel', 1, PARALLEL_MAX),
    leaseMs: leaseOption(values),
    untilEmpty: values['until-empty'] === true,
  };
  const jobs = new Jobs({
    command,
    isJson: choiceOption(values, 'format', ['value', 'json'], 'value') === 'json',
    timeoutMs: durationWithin(values, 'timeout', 1, DELAY_MS_MAX),
    deadCode: numberOption(values, 'dead-on-exit', 1, 255),
    env: workerEnvironment(log, group),
  });
  checkProgram(command[0]);
  await withGroup(input, (client) => {
    jobs.listenToSignals();
    const onError = (error: unknown, record?: LogRecord, job?: Job): void => jobs.report(error, record, job);
    return client.work(log, group, (record, job) => jobs.run(record, job), {
      ...options,
      signal: jobs.stopped,
      onError,
    });
  });
  if (jobs.failure !== null) throw jobs.failure;
  return jobs.wasInterrupted ? Exit.interrupted : Exit.ok;
}

class Jobs {
  /** The command could not be started, or has nowhere to write. */
  failure: CliError | null = null;
  /** A second signal has ended the commands. */
  wasInterrupted = false;
  readonly #plan: Plan;
  readonly #stop = new AbortController();
  readonly #running = new Set<RunningProgram>();
  #signalMs = Number.NEGATIVE_INFINITY;

  constructor(plan: Plan) {
    this.#plan = plan;
  }

  get stopped(): AbortSignal {
    return this.#stop.signal;
  }

  listenToSignals(): void {
    for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, () => this.#onSignal(signal));
    process.on('SIGHUP', () => this.#onSignal('SIGTERM'));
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
      for (const program of this.#running) program.signal('SIGKILL');
      endAtOnce(signal);
    }
  }

  async run(record: LogRecord, job: Job): Promise<void> {
    const { timeoutMs, deadCode } = this.#plan;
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
    throw new JobError(describe(ending), { action: ending.code === deadCode ? 'dead' : 'again' });
  }

  async #execute(record: LogRecord, job: Job): Promise<{ ending: Ending; isLate: boolean }> {
    const { command, isJson, timeoutMs, env } = this.#plan;
    const input = isJson ? `${formatJsonRecord(record)}\n` : (record.value ?? '');
    const program = new RunningProgram(command, { input, env: jobEnvironment(env, record, job) });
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

  /** For what is no fault of the record: the next one would fare no better. */
  #giveUp(why: string): void {
    this.failure ??= new CliError(`${why}; no attempt was used up`);
    this.#stop.abort();
  }

  report(error: unknown, record?: LogRecord, job?: Job): void {
    if (error instanceof JobError && error.action === 'release') return;
    const { message } = error as Error;
    if (record === undefined || job === undefined) say(`${message}; still trying`);
    else
      say(
        `offset ${record.offset}, attempt ${job.attempt} of ${job.maxAttempts}: ${message}${fateOf(error, job)}`,
      );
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

function fateOf(error: unknown, { attempt, maxAttempts }: Job): string {
  if (!(error instanceof JobError)) return '; another worker may get the record';
  return error.action === 'dead' || attempt >= maxAttempts
    ? '; it becomes a dead letter'
    : '; it comes again';
}

function describe({ code, signal, lastWords }: Ending): string {
  const how = code === null ? `the command was ended by ${signal}` : `the command exited with ${code}`;
  return lastWords === '' ? how : `${how}: ${lastWords}`;
}

function say(line: string): void {
  process.stderr.write(`sidelog: ${printable(line)}\n`);
}
