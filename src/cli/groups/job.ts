// `sidelog job …`: find the jobs of a group, and show, run, cancel, retry or discard them.
import { ErrorCode, SidelogError } from '../../client/client.ts';
import { DELAY_MS_MAX } from '../../wire/groups/groups.ts';
import type { Command, CommandInput, ExitCode } from '../command.ts';
import { CliError, Exit } from '../command.ts';
import { printResult, wantsJson } from '../output/output.ts';
import { writeStderr, writeStdout } from '../output/stdout.ts';
import { COMMON_OPTIONS, durationWithin, withGroup, YES_OPTION } from './arguments.ts';
import { describeJob } from './describe.ts';
import { readDetails } from './job-details.ts';
import { changeByIds, showByIds } from './job-ids/commands.ts';
import { idOperandsOf } from './job-ids/operands.ts';
import { jobJson } from './job-json.ts';
import { changeMatching, filterOptionsOf } from './search/change.ts';
import { FILTER_OPTIONS } from './search/filter.ts';
import { listCommands } from './search/list.ts';

const REFUSALS_OF_ONE_JOB = new Set<unknown>([ErrorCode.WRONG_STATE, ErrorCode.OFFSET_OUT_OF_RANGE]);

const ID_HELP = 'ID is the job id that enqueueing a task returned. It needs no LOG or GROUP.';

const CHANGES = [
  {
    verb: 'run',
    method: 'runJob',
    done: 'is due now',
    summary: 'run delayed jobs now',
  },
  { verb: 'cancel', method: 'cancelJob', done: 'is canceled', summary: 'cancel jobs' },
  {
    verb: 'retry',
    method: 'retryJob',
    done: 'gets new attempts',
    summary: 'retry dead jobs',
  },
  { verb: 'discard', method: 'discardJob', done: 'is discarded', summary: 'discard dead jobs' },
] as const;

export const jobCommands: readonly Command[] = [
  ...listCommands,
  {
    name: 'job show',
    operands: 'LOG GROUP OFFSET | ID',
    arity: [1, 3],
    summary: 'show the task, key, state, steps, output, result and last error of one job',
    options: {
      wait: {
        type: 'string',
        hint: 'TIME',
        help: 'wait for the outcome; the exit code is 1 unless it is done',
      },
      ...COMMON_OPTIONS,
    },
    details: ID_HELP,
    run: show,
  },
  ...CHANGES.map(
    (change): Command => ({
      name: `job ${change.verb}`,
      operands: 'LOG GROUP [OFFSET…] | ID…',
      arity: [1, Number.POSITIVE_INFINITY],
      summary: `${change.summary}, by id, offset or filter`,
      options: { ...filterOptionsOf(change.verb), ...YES_OPTION, ...COMMON_OPTIONS },
      details: `With a filter, the command counts the matching jobs, asks for confirmation, and changes only those jobs.
With offsets, it names on stderr each job whose state does not allow the change, changes the others, and exits with 1.
  sidelog job ${change.verb} jobs mail --key acme --task invoice
${ID_HELP}`,
      run: (input) => changeSelected(input, change),
    }),
  ),
];

async function show(input: CommandInput): Promise<ExitCode> {
  const maxWaitMs = durationWithin(input.values, 'wait', 1, DELAY_MS_MAX);
  const ids = idOperandsOf(input);
  if (ids !== null) return showByIds(input.values, ids, maxWaitMs);
  if (input.operands.length < 3) throw missingOperands('show');
  const [offset] = offsetsOf(input);
  let code: ExitCode = Exit.ok;
  await withGroup(input, async (client, log, group) => {
    const job = await client.groups.waitForJob(log, group, offset!, { maxWaitMs: maxWaitMs ?? 0 });
    Object.assign(job, await readDetails(client, log, group, job));
    if (wantsJson(input.values)) void writeStdout(`${jobJson(job)}\n`);
    else void writeStdout(describeJob(log, group, job));
    if (maxWaitMs !== undefined && job.outcome !== 'done') code = Exit.failed;
  });
  return code;
}

function changeSelected(input: CommandInput, change: (typeof CHANGES)[number]): Promise<ExitCode> {
  const ids = idOperandsOf(input);
  if (ids !== null) return changeByIds(input.values, ids, change);
  if (input.operands.length < 2) throw missingOperands(change.verb);
  return input.operands.length > 2 ? changeEach(input, change) : changeMatching(input, change.verb);
}

function missingOperands(verb: string): CliError {
  return new CliError(
    `job ${verb} needs LOG GROUP OFFSET, or a job id, which begins with "job_"`,
    Exit.usage,
  );
}

async function changeEach(
  input: CommandInput,
  { verb, method, done }: (typeof CHANGES)[number],
): Promise<ExitCode> {
  const offsets = offsetsOf(input);
  const option = Object.keys(FILTER_OPTIONS).find((name) => input.values[name] !== undefined);
  if (option !== undefined) throw new CliError(`give either offsets or --${option}, not both`, Exit.usage);
  let code: ExitCode = Exit.ok;
  await withGroup(input, async (client, log, group) => {
    for (const offset of offsets) {
      try {
        await client.groups[method](log, group, offset);
        printResult(input.values, { log, group, offset, action: verb }, `Job ${offset} ${done}.`);
      } catch (error) {
        if (!(error instanceof SidelogError) || !REFUSALS_OF_ONE_JOB.has(error.code)) throw error;
        writeStderr(`sidelog: ${error.code}: ${error.message}\n`);
        code = Exit.failed;
      }
    }
  });
  return code;
}

/** Throws CliError (usage). */
function offsetsOf({ operands }: CommandInput): number[] {
  return operands.slice(2).map((text) => {
    if (/^\d{1,15}$/.test(text)) return Number(text);
    throw new CliError(
      `OFFSET: "${text}" is not accepted; expected the offset of a record, as job list shows it`,
      Exit.usage,
    );
  });
}
