// `sidelog group …`: create, list, show and delete groups, and bring back their dead letters.
import type {
  Client,
  GroupDescription,
  GroupOptions,
  GroupSummary,
  OpenRecord,
} from '../../client/client.ts';
import { ErrorCode, SidelogError } from '../../client/client.ts';
import { exactDuration } from '../../text/units.ts';
import { ATTEMPTS_MAX, DELAY_MS_MAX } from '../../wire/groups.ts';
import { U32_MAX } from '../../wire/limits.ts';
import { Exit } from '../command.ts';
import type { Command, CommandInput, OptionValues } from '../command.ts';
import { CONNECTION_OPTIONS, numberOption, parsedOption, withClient } from '../connection.ts';
import { confirm } from '../log.ts';
import { checkName, parseWhere } from '../operands.ts';
import { counted, formatAge, JSON_OPTION, printResult, printRows, tableOf, wantsJson } from '../output.ts';
import type { Columns } from '../output.ts';
import { printJson, writeStderr, writeStdout } from '../stdout.ts';
import { formatTable } from '../terminal.ts';
import { durationWithin, leaseOption, withGroup } from './arguments.ts';

const COMMON_OPTIONS = { ...JSON_OPTION, ...CONNECTION_OPTIONS };
const OF_ONE_GROUP = { operands: 'LOG GROUP', arity: [2, 2] } as const;

export const groupCommands: readonly Command[] = [
  {
    name: 'group create',
    ...OF_ONE_GROUP,
    summary: 'create a group, in which workers share the records of a log',
    options: {
      'by-key': { type: 'boolean', help: 'work records with the same key one at a time, in order' },
      lease: {
        type: 'string',
        hint: 'TIME',
        help: 'how long a worker holds a record without extending its lease (default 30s)',
      },
      attempts: {
        type: 'string',
        hint: 'N',
        help: 'after so many a record becomes a dead letter (default 10)',
      },
      delay: {
        type: 'string',
        hint: 'TIME',
        help: 'wait before the second attempt; it doubles (default 1s)',
      },
      'max-delay': { type: 'string', hint: 'TIME', help: 'longest wait between attempts (default 5m)' },
      'dead-log': { type: 'string', hint: 'LOG', help: 'the log for dead letters (default LOG.GROUP.dead)' },
      from: { type: 'string', hint: 'WHERE', help: 'an offset, earliest (default), next or time:ISO' },
      ...COMMON_OPTIONS,
    },
    details: `Each record is delivered at least once. Creating a group again with the same settings does nothing.
  sidelog group create jobs mail --by-key --attempts 5`,
    run: create,
  },
  {
    name: 'group list',
    operands: '[LOG]',
    arity: [0, 1],
    summary: 'list the groups of a log, or of all logs, with their backlog',
    options: COMMON_OPTIONS,
    run: list,
  },
  {
    name: 'group show',
    ...OF_ONE_GROUP,
    summary: "show a group's settings, its progress, and its oldest open records",
    options: COMMON_OPTIONS,
    run: (input) =>
      withGroup(input, async (client, log, group) => {
        const description = await client.groups.describe(log, group);
        if (wantsJson(input.values)) printJson(description);
        else void writeStdout(describe(description));
      }),
  },
  {
    name: 'group delete',
    ...OF_ONE_GROUP,
    summary: 'delete a group; the log and its dead letters stay',
    options: { yes: { type: 'boolean', help: 'do not ask, even if it has a backlog' }, ...COMMON_OPTIONS },
    run: remove,
  },
  {
    name: 'group retry-dead',
    ...OF_ONE_GROUP,
    summary: 'give the dead letters of a group new attempts',
    options: { limit: { type: 'string', hint: 'N', help: 'only the oldest N' }, ...COMMON_OPTIONS },
    details:
      'Each dead letter comes back once. Nothing is appended to LOG, so its other readers see no duplicate.',
    run: retryDead,
  },
];

function create(input: CommandInput): Promise<number> {
  const { values } = input;
  const settings = settingsOf(values);
  return withGroup(input, async (client, log, group) => {
    const { created } = await client.groups.create(log, group, settings);
    const sentences = [
      created ? `Created group ${group} of log ${log}.` : `Log ${log} has this group already.`,
      `Start a worker with: sidelog work ${log} ${group} -- COMMAND`,
    ];
    printResult(values, { log, group, created }, ...sentences);
  });
}

function settingsOf(values: OptionValues): GroupOptions {
  const deadLog = values['dead-log'] as string | undefined;
  if (deadLog !== undefined) checkName('--dead-log', deadLog);
  return {
    byKey: values['by-key'] === true,
    leaseMs: leaseOption(values),
    maxAttempts: numberOption(values, 'attempts', 1, ATTEMPTS_MAX),
    delayMs: durationWithin(values, 'delay', 1, DELAY_MS_MAX),
    maxDelayMs: durationWithin(values, 'max-delay', 1, DELAY_MS_MAX),
    deadLog,
    from: parsedOption(values, 'from', parseStart),
  };
}

function parseStart(text: string): GroupOptions['from'] {
  if (/^(\d{1,15}|earliest|next|time:.*)$/.test(text)) return parseWhere(text) as GroupOptions['from'];
  throw new RangeError('an offset, earliest, next or time:ISO');
}

const number = (count: number): string => count.toLocaleString('en');

const GROUP_COLUMNS: Columns<GroupSummary> = {
  LOG: ({ log }) => log,
  GROUP: ({ group }) => group,
  BACKLOG: ({ backlog }) => number(backlog),
  'IN WORK': ({ held }) => number(held),
  DELAYED: ({ delayed }) => number(delayed),
  OLDEST: ({ backlog, oldestAgeMs }) => formatAge(backlog === 0 ? null : oldestAgeMs),
  DONE: ({ done }) => number(done),
  DEAD: ({ dead }) => number(dead),
  LOST: ({ lost }) => number(lost),
  BLOCKED: ({ blocked }) => (blocked === null ? 'no' : 'yes'),
};

function list({ values, operands: [log] }: CommandInput): Promise<number> {
  return withClient(values, async (client) => {
    const groups = log === undefined ? await groupsOfAllLogs(client) : await client.groups.list(log);
    const none = `There are no groups. Create one with: sidelog group create ${log ?? 'LOG'} GROUP`;
    printRows(values, groups, GROUP_COLUMNS, none);
    return Exit.ok;
  });
}

async function groupsOfAllLogs(client: Client): Promise<GroupSummary[]> {
  const groups: GroupSummary[] = [];
  for (const { log } of await client.logs.list()) {
    try {
      groups.push(...(await client.groups.list(log)));
    } catch (error) {
      const wasDeleted = error instanceof SidelogError && error.code === ErrorCode.LOG_NOT_FOUND;
      if (!wasDeleted) throw error;
    }
  }
  return groups;
}

const OPEN_COLUMNS: Columns<OpenRecord> = {
  OFFSET: ({ offset }) => offset,
  STATE: ({ state }) => (state === 'held' ? 'in work' : state),
  ATTEMPTS: ({ attempts }) => attempts,
  'TIME LEFT': ({ state, leftMs }) => formatAge(state === 'held' || state === 'delayed' ? leftMs : null),
  BLOCKS: ({ blocks }) => number(blocks),
  'LAST ERROR': ({ error }) => error,
};

function describe(group: GroupDescription): string {
  const { backlog, held, delayed, dead, retried, blocked, open } = group;
  const delays = `${exactDuration(group.delayMs)} to ${exactDuration(group.maxDelayMs)}`;
  const oldest = backlog === 0 ? '' : `, the oldest appended ${formatAge(group.oldestAgeMs)} ago`;
  const repeats = `${number(group.redeliveries)} repeated, ${counted(group.expiredLeases, 'expired lease')}`;
  const facts = formatTable([
    ['group', `${group.group} of log ${group.log}`],
    ['order', group.byKey ? 'by key' : 'none'],
    ['lease', exactDuration(group.leaseMs)],
    ['retries', `${counted(group.maxAttempts, 'attempt')} at most, ${delays} apart`],
    ['backlog', `${counted(backlog, 'record')}${oldest}`],
    ['in work', number(held)],
    ['delayed', number(delayed)],
    ['waiting claims', number(group.waitingClaims)],
    ['attempts', `${number(group.attempts)}, ${repeats}`],
    ['done', number(group.done)],
    ['dead letters', `${number(dead)} in log ${group.deadLog}, ${number(retried)} retried`],
    ['lost', number(group.lost)],
    ...(blocked === null ? [] : [['blocked', blocked]]),
  ]);
  return open.length === 0 ? facts : `${facts}\n${tableOf(open, OPEN_COLUMNS)}`;
}

function remove(input: CommandInput): Promise<number> {
  const { values } = input;
  return withGroup(input, async (client, log, group) => {
    const { backlog } = await client.groups.describe(log, group);
    const undone = `group "${group}" has ${counted(backlog, 'record')} left to do`;
    if (backlog > 0) await confirm(values, `${undone}, and deleting it forgets which they are`);
    await client.groups.delete(log, group);
    printResult(values, { log, group, deleted: true }, `Deleted group ${group} of log ${log}.`);
  });
}

function retryDead(input: CommandInput): Promise<number> {
  const { values } = input;
  const limit = numberOption(values, 'limit', 1, U32_MAX);
  return withGroup(input, async (client, log, group) => {
    const before = await client.groups.describe(log, group);
    const result = await client.groups.retryDead(log, group, { limit });
    const { retried, skipped, left } = result;
    const sentences = [`Brought back ${counted(retried, 'dead letter')}.`];
    if (skipped > 0) sentences.push(`Skipped ${number(skipped)} whose record was lost.`);
    if (left > 0) sentences.push(`${number(left)} left: run this again when the workers have caught up.`);
    printResult(values, { log, group, ...result }, ...sentences);
    const why = retried + skipped + left === 0 ? await whyNoneCameBack(client, before) : null;
    if (why !== null) writeStderr(`sidelog: ${why}\n`);
  });
}

/** Null if there simply were none. */
async function whyNoneCameBack(client: Client, group: GroupDescription): Promise<string | null> {
  const { dead, lost, retried, deadLog } = group;
  if (dead > retried) {
    const letters = counted(dead - retried, 'dead letter');
    return `${letters} of this group cannot come back: trimmed or deleted from ${deadLog}`;
  }
  if (dead + lost > 0) return null;
  // It may be gone, or closed to this user.
  const letters = await client.logs.describe(deadLog).catch(() => null);
  if (letters === null || letters.committedEnd === letters.logStart) return null;
  const rule = 'those of a deleted group do not come back, even under the same name';
  return `the letters in ${deadLog} are not this group's; ${rule}`;
}
