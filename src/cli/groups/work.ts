// `sidelog work`: runs a command for each record that a group hands to this worker.
import type { Job, LogRecord } from '../../client/client.ts';
import { LOGS_PER_WORKER_MAX } from '../../client/groups/options.ts';
import { DELAY_MS_MAX, WORKER_NAME_SIZE_MAX } from '../../wire/groups/groups.ts';
import type { Command, CommandInput, ExitCode, OptionValues } from '../command.ts';
import { CliError, Exit } from '../command.ts';
import { CONNECTION_OPTIONS, choiceOption, numberOption, parsedOption } from '../connection.ts';
import { checkName } from '../operands.ts';
import { durationWithin, leaseOption, withGroupOf } from './arguments.ts';
import { workerEnvironment } from './environment.ts';
import { checkProgram } from './program.ts';
import type { Plan } from './runner.ts';
import { Runner } from './runner.ts';

const PARALLEL_MAX = 1_000;

export const workCommand: Command = {
  name: 'work',
  operands: 'LOG GROUP -- COMMAND [ARG…]',
  summary: 'run a command for each job of a group',
  arity: [3, Number.POSITIVE_INFINITY],
  options: {
    parallel: { type: 'string', hint: 'N', help: 'concurrency: commands that run at once (default 1)' },
    'then-log': {
      type: 'string',
      multiple: true,
      hint: 'LOG',
      help: 'also take jobs from this log, at a lower priority; it must have GROUP too',
    },
    format: {
      type: 'string',
      hint: 'FORMAT',
      choices: ['value', 'json'],
      help: 'what stdin gets. value (default): its bytes; json: the whole record as one line',
    },
    timeout: { type: 'string', hint: 'TIME', help: 'stop a command that runs longer, and fail the attempt' },
    'dead-on-exit': {
      type: 'string',
      hint: 'CODE',
      help: 'this exit code makes the record a dead letter immediately',
    },
    'snooze-on-exit': {
      type: 'string',
      hint: 'CODE',
      help: 'this exit code postpones the job without using an attempt',
    },
    snooze: { type: 'string', hint: 'TIME', help: "how long to postpone it (default: the group's delay)" },
    name: { type: 'string', hint: 'TEXT', help: "the worker's name in the group's list (default HOST:PID)" },
    lease: { type: 'string', hint: 'TIME', help: "override the group's lease" },
    'until-empty': { type: 'boolean', help: 'exit when every record is done or dead' },
    ...CONNECTION_OPTIONS,
  },
  details: `Each record is delivered at least once. Exit code 0 means done. After any other code the job is
retried. After its last attempt it becomes a dead letter, which includes an excerpt of stderr.

COMMAND runs without a shell. It gets the value on stdin, and in its environment SIDELOG_JOB_LOG, _GROUP,
_OFFSET, _APPEND_TIME, _ATTEMPT, _MAX_ATTEMPTS, _FENCE, _KEY and _HEADER_NAME.

If LOG is a topic, its partitions take turns, including those that are added later.

The lease is extended while COMMAND runs. If it is lost, COMMAND gets SIGTERM. On SIGTERM, SIGHUP or Ctrl-C
the worker lets running commands finish, and exits with 0; a second signal ends them.
  sidelog work jobs mail --parallel 4 -- ./send.sh`,
  run: work,
};

async function work(input: CommandInput): Promise<ExitCode> {
  const { values } = input;
  const [log, group, ...command] = input.operands as [string, string, string];
  const logs = logsOf(log, (values['then-log'] ?? []) as string[]);
  const options = {
    parallel: numberOption(values, 'parallel', 1, PARALLEL_MAX),
    leaseMs: leaseOption(values),
    name: parsedOption(values, 'name', parseName),
    untilEmpty: values['until-empty'] === true,
  };
  const runner = new Runner({
    command,
    isJson: choiceOption(values, 'format', ['value', 'json'], 'value') === 'json',
    timeoutMs: durationWithin(values, 'timeout', 1, DELAY_MS_MAX),
    ...exitCodesOf(values),
    env: workerEnvironment(group),
    onlyLog: logs.length > 1 ? null : log,
  });
  checkProgram(command[0]);
  await withGroupOf(values, logs, group, (client) => {
    runner.listenToSignals();
    const onError = (error: unknown, record?: LogRecord, job?: Job): void =>
      runner.report(error, record, job);
    return client.work(logs, group, (record, job) => runner.run(record, job), {
      ...options,
      signal: runner.stopped,
      onError,
    });
  });
  if (runner.failure !== null) throw runner.failure;
  return runner.wasInterrupted ? Exit.interrupted : Exit.ok;
}

function parseName(text: string): string {
  if (Buffer.byteLength(text) > WORKER_NAME_SIZE_MAX)
    throw new RangeError(`at most ${WORKER_NAME_SIZE_MAX} bytes`);
  return text;
}

/** Throws CliError (usage). */
function exitCodesOf(values: OptionValues): Pick<Plan, 'deadCode' | 'snoozeCode' | 'snoozeMs'> {
  const deadCode = numberOption(values, 'dead-on-exit', 1, 255);
  const snoozeCode = numberOption(values, 'snooze-on-exit', 1, 255);
  const snoozeMs = durationWithin(values, 'snooze', 0, DELAY_MS_MAX);
  if (snoozeCode === undefined && snoozeMs !== undefined) {
    throw new CliError('--snooze needs --snooze-on-exit CODE', Exit.usage);
  }
  if (snoozeCode !== undefined && snoozeCode === deadCode) {
    throw new CliError('--snooze-on-exit and --dead-on-exit need different codes', Exit.usage);
  }
  return { deadCode, snoozeCode, snoozeMs };
}

/** Throws CliError (usage). */
function logsOf(first: string, others: readonly string[]): string[] {
  for (const log of others) checkName('--then-log', log);
  const logs = [first, ...others];
  if (logs.length <= LOGS_PER_WORKER_MAX && new Set(logs).size === logs.length) return logs;
  throw new CliError(`--then-log: name each log once, and at most ${LOGS_PER_WORKER_MAX}`, Exit.usage);
}
