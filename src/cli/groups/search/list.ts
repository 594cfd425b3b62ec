// `sidelog job list` and `job errors`.
import type {
  CauseCount,
  Client,
  JobDescription,
  JobQuery,
  JobSearch,
  SearchedState,
} from '../../../client/client.ts';
import { ErrorCode, SidelogError } from '../../../client/client.ts';
import { JOBS_LISTED_DEFAULT, JOBS_LISTED_MAX } from '../../../wire/groups/jobs.ts';
import type { Command, CommandInput, ExitCode } from '../../command.ts';
import { numberOption } from '../../connection.ts';
import { type Columns, counted, printRows } from '../../output/output.ts';
import { writeStderr } from '../../output/stdout.ts';
import { COMMON_OPTIONS, OF_ONE_GROUP, withGroup } from '../arguments.ts';
import { JOB_COLUMNS, number, stateWord } from '../describe.ts';
import { conditionsOf, FILTER_OPTIONS, stateOption } from './filter.ts';

const STATES = ['held', 'delayed', 'waiting', 'dying', 'dead'] as const;
/** Upper bound of --limit, because the rows are held in memory until they are printed. */
const LIMIT_MAX = 100_000;
const SEARCH_UNAVAILABLE = new Set<unknown>([
  ErrorCode.FORBIDDEN,
  ErrorCode.UNSUPPORTED_FEATURE,
  ErrorCode.UNKNOWN_OP,
  ErrorCode.UNSUPPORTED_COMPRESSION,
]);

const CAUSE_COLUMNS: Columns<CauseCount> = {
  JOBS: ({ count }) => number(count),
  CAUSE: ({ cause }) => cause,
};

interface Listing {
  readonly client: Client;
  readonly log: string;
  readonly group: string;
  readonly count: number;
}

export const listCommands: readonly Command[] = [
  {
    name: 'job list',
    ...OF_ONE_GROUP,
    summary: 'list or find the unfinished and dead jobs of a group, with their keys and errors',
    options: {
      ...FILTER_OPTIONS,
      newest: { type: 'boolean', help: 'list the newest dead jobs first' },
      limit: { type: 'string', hint: 'N', help: `maximum jobs per state (default ${JOBS_LISTED_DEFAULT})` },
      ...COMMON_OPTIONS,
    },
    details: `Waiting jobs that the group has not read yet are listed only with --state, --key or --task.
  sidelog job list jobs mail --state dead --newest
  sidelog job list jobs mail --key acme`,
    run: list,
  },
  {
    name: 'job errors',
    ...OF_ONE_GROUP,
    summary: 'count the dead jobs of a group by error',
    options: { ...FILTER_OPTIONS, ...COMMON_OPTIONS },
    details: `Errors that differ only in numbers, ids or stack frames have the same cause.
Use --state retrying for the jobs that still have attempts left.`,
    run: errors,
  },
];

function list(input: CommandInput): Promise<ExitCode> {
  const { values } = input;
  const only = /^all$/i.test(String(values['state'])) ? null : stateOption(values);
  const conditions = conditionsOf(values);
  const limit = numberOption(values, 'limit', 1, LIMIT_MAX) ?? JOBS_LISTED_DEFAULT;
  return withGroup(input, async (client, log, group) => {
    const listing = { client, log, group, count: limit + 1 };
    const states: readonly SearchedState[] = only === null ? STATES : [only];
    const lists = await Promise.all(
      states.map((state) => {
        const order = state === 'dead' && values['newest'] === true ? 'newest' : 'oldest';
        const isPlain = conditions === null && order === 'oldest' && state !== 'not-reached';
        return isPlain
          ? plainList(listing, state, only !== null)
          : search(listing, { ...conditions, state, order });
      }),
    );
    const rows = lists.flatMap((jobs) => jobs.slice(0, limit));
    const waiting = conditions === null ? lists[states.indexOf('waiting')] : undefined;
    const unlisted = waiting === undefined ? 0 : await countUnlisted(listing, waiting);
    const none =
      unlisted > 0
        ? 'not read its waiting jobs yet'
        : `no ${only ?? 'open or dead'} jobs${conditions === null ? '' : ' that match the filter'}`;
    const advice = conditions?.error?.includes('#') ? ' For a line of job errors, use --cause.' : '';
    printRows(values, rows, JOB_COLUMNS, `Group ${group} has ${none}.${advice}`);
    if (unlisted > 0) {
      const hint = only === null ? '; see: --state waiting' : '';
      writeStderr(`sidelog: the list omits ${counted(unlisted, 'waiting job')}${hint}\n`);
    }
    const cut = states
      .filter((_, i) => lists[i]!.length > limit)
      .map(stateWord)
      .join(' and ');
    if (cut !== '')
      writeStderr(`sidelog: more than ${number(limit)} jobs are ${cut}; raise --limit to see them\n`);
  });
}

/** Counts the waiting jobs that are missing from the list because the group has not read them. */
async function countUnlisted(
  { client, log, group, count }: Listing,
  listed: readonly JobDescription[],
): Promise<number> {
  if (listed.length >= count) return 0;
  const { backlog, held, delayed, dying } = await client.groups.describe(log, group);
  return Math.max(0, backlog - held - delayed - dying - listed.length);
}

/** Omits keys, tasks and unread jobs if the server cannot search, or if the user may not read the records. */
async function plainList(
  listing: Listing,
  state: JobQuery['state'],
  withUnread: boolean,
): Promise<JobDescription[]> {
  try {
    return (await search(listing, { state })).filter((job) => withUnread || job.state !== 'not-reached');
  } catch (error) {
    if (!(error instanceof SidelogError) || !SEARCH_UNAVAILABLE.has(error.code)) throw error;
  }
  const { client, log, group, count } = listing;
  const jobs: JobDescription[] = [];
  for (let from: number | null = 0; from !== null && jobs.length < count;) {
    const limit = Math.min(count - jobs.length, JOBS_LISTED_MAX);
    const page = await client.groups.listJobs(log, group, { state, from, limit });
    jobs.push(...page.jobs);
    from = page.next;
  }
  return jobs;
}

async function search({ client, log, group, count }: Listing, query: JobSearch): Promise<JobDescription[]> {
  const jobs: JobDescription[] = [];
  for (let cursor: string | null | undefined; cursor !== null && jobs.length < count;) {
    const limit = Math.min(count - jobs.length, JOBS_LISTED_MAX);
    const page = await client.groups.findJobs(log, group, { ...query, cursor, limit });
    jobs.push(...page.jobs);
    cursor = page.next;
  }
  return jobs;
}

function errors(input: CommandInput): Promise<ExitCode> {
  const { values } = input;
  const state = stateOption(values) ?? 'dead';
  const conditions = conditionsOf(values);
  return withGroup(input, async (client, log, group) => {
    const { causes } = await client.groups.summarizeJobs(log, group, { ...conditions, state });
    printRows(values, causes, CAUSE_COLUMNS, `Group ${group} has no matching ${state} jobs with an error.`);
  });
}
