// `sidelog job …`: list the jobs of a group, and show, run, cancel, retry or discard individual jobs.
import type { Client, JobDescription, JobQuery } from '../../client/client.ts';
import { ErrorCode, SidelogError } from '../../client/client.ts';
import { DELAY_MS_MAX } from '../../wire/groups.ts';
import { JOBS_LISTED_DEFAULT, JOBS_LISTED_MAX } from '../../wire/jobs.ts';
import type { Command, CommandInput, ExitCode } from '../command.ts';
import { CliError, Exit } from '../command.ts';
import { choiceOption, numberOption } from '../connection.ts';
import { printResult, printRows, wantsJson } from '../output.ts';
import { writeStderr, writeStdout } from '../stdout.ts';
import { COMMON_OPTIONS, durationWithin, OF_ONE_GROUP, withGroup } from './arguments.ts';
import { describeJob, JOB_COLUMNS, number } from './describe.ts';
import { jobJson } from './job-json.ts';

type State = JobQuery['state'];

const STATES: readonly State[] = ['held', 'delayed', 'waiting', 'dying', 'dead'];
/** Upper bound of --limit, because the rows are held in memory until they are printed. */
const LIMIT_MAX = 100_000;
const REFUSALS_OF_ONE_JOB = new Set<unknown>([ErrorCode.WRONG_STATE, ErrorCode.OFFSET_OUT_OF_RANGE]);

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
    summary: 'retry individual dead jobs',
  },
  { verb: 'discard', method: 'discardJob', done: 'is discarded', summary: 'discard individual dead jobs' },
] as const;

export const jobCommands: readonly Command[] = [
  {
    name: 'job list',
    ...OF_ONE_GROUP,
    summary: 'list the unfinished and dead jobs of a group, with their errors',
    options: {
      state: { type: 'string', hint: 'STATE', choices: STATES, help: `only one of: ${STATES.join(', ')}` },
      limit: { type: 'string', hint: 'N', help: `of each state (default ${JOBS_LISTED_DEFAULT})` },
      ...COMMON_OPTIONS,
    },
    details: `held means running. Records that the group has not reached yet are in its backlog, and not listed.
  sidelog job list jobs mail --state dead`,
    run: list,
  },
  {
    name: 'job show',
    operands: 'LOG GROUP OFFSET',
    arity: [3, 3],
    summary: 'show the state, outcome, result and last error of one job',
    options: {
      wait: {
        type: 'string',
        hint: 'TIME',
        help: 'wait for the outcome; the exit code is 1 unless it is done',
      },
      ...COMMON_OPTIONS,
    },
    run: show,
  },
  ...CHANGES.map(
    (change): Command => ({
      name: `job ${change.verb}`,
      mayRaiseVersion: true,
      operands: 'LOG GROUP OFFSET…',
      arity: [3, Number.POSITIVE_INFINITY],
      summary: change.summary,
      options: COMMON_OPTIONS,
      details:
        "If a job's state does not allow the change, the command names it on stderr, changes the others, and exits with 1.",
      run: (input) => changeEach(input, change),
    }),
  ),
];

function list(input: CommandInput): Promise<ExitCode> {
  const { values } = input;
  const only = values['state'] === undefined ? null : choiceOption(values, 'state', STATES, 'dead');
  const limit = numberOption(values, 'limit', 1, LIMIT_MAX) ?? JOBS_LISTED_DEFAULT;
  return withGroup(input, async (client, log, group) => {
    const states = only === null ? STATES : [only];
    const lists = await Promise.all(states.map((state) => jobsIn(client, log, group, state, limit + 1)));
    const rows = lists.flatMap((jobs) => jobs.slice(0, limit));
    printRows(values, rows, JOB_COLUMNS, `Group ${group} has no ${only ?? 'open or dead'} jobs.`);
    const cut = states.filter((_, i) => lists[i]!.length > limit).join(' and ');
    if (cut !== '')
      writeStderr(`sidelog: more than ${number(limit)} jobs are ${cut}; raise --limit to see them\n`);
  });
}

async function jobsIn(
  client: Client,
  log: string,
  group: string,
  state: State,
  count: number,
): Promise<JobDescription[]> {
  const jobs: JobDescription[] = [];
  for (let from: number | null = 0; from !== null && jobs.length < count; ) {
    const limit = Math.min(count - jobs.length, JOBS_LISTED_MAX);
    const page = await client.groups.listJobs(log, group, { state, from, limit });
    jobs.push(...page.jobs);
    from = page.next;
  }
  return jobs;
}

async function show(input: CommandInput): Promise<ExitCode> {
  const [offset] = offsetsOf(input);
  const maxWaitMs = durationWithin(input.values, 'wait', 1, DELAY_MS_MAX);
  let code: ExitCode = Exit.ok;
  await withGroup(input, async (client, log, group) => {
    const job = await client.groups.waitForJob(log, group, offset!, { maxWaitMs: maxWaitMs ?? 0 });
    if (wantsJson(input.values)) void writeStdout(`${jobJson(job)}\n`);
    else void writeStdout(describeJob(log, group, job));
    if (maxWaitMs !== undefined && job.outcome !== 'done') code = Exit.failed;
  });
  return code;
}

async function changeEach(
  input: CommandInput,
  { verb, method, done }: (typeof CHANGES)[number],
): Promise<ExitCode> {
  const offsets = offsetsOf(input);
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
