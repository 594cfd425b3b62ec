// `sidelog group …`: create, change, list, show, purge and delete groups.
import type { Client, CreateGroupResult, GroupOptions, GroupSummary } from '../../client/client.ts';
import { nullIf } from '../../wire/errors.ts';
import { ErrorCode } from '../../client/client.ts';
import { partitionsOf } from '../../client/partitions.ts';
import type { Command, CommandInput } from '../command.ts';
import { CliError, Exit } from '../command.ts';
import { withClient } from '../connection.ts';
import { confirm } from '../log/log.ts';
import { counted, printResult, printRows, wantsJson } from '../output/output.ts';
import { printJson, writeStderr, writeStdout } from '../output/stdout.ts';
import { COMMON_OPTIONS, OF_ONE_GROUP, withEachPartition, withGroup, YES_OPTION } from './arguments.ts';
import { deadLetterCommands } from './dead-letters.ts';
import { notesAfterDeletion } from './deletion-notes.ts';
import { describeGroup, GROUP_COLUMNS } from './describe.ts';
import { jobCommands } from './job.ts';
import { CHANGE_OPTIONS, CREATE_OPTIONS, changesOf, settingsOf } from './settings.ts';
import { COPIED_LABEL } from '../../wire/groups/group-settings.ts';

/** Number of logs that `group list` queries concurrently. */
const LOGS_AT_ONCE = 32;

export const groupCommands: readonly Command[] = [
  {
    name: 'group create',
    ...OF_ONE_GROUP,
    summary: 'create a job group, in which workers share the records of a log as a queue',
    options: { ...CREATE_OPTIONS, ...COMMON_OPTIONS },
    details: `Each record is delivered at least once. Creating a group again with its original or current
settings does nothing; to change them, use group alter. If LOG is a topic, each partition gets the group.
Without --from, the group starts at the oldest unfinished job of a deleted group of this name, or at
the earliest record.
  sidelog group create jobs mail --by-key --attempts 5
  sidelog group create jobs import --fair --max-held-per-key 5`,
    run: create,
  },
  {
    name: 'group alter',
    ...OF_ONE_GROUP,
    summary: 'change the settings of a group',
    options: { ...CHANGE_OPTIONS, ...COMMON_OPTIONS },
    details: `Other settings are unchanged. Finished jobs stay finished, and the rest keep their attempts. The value
none removes a timeout, limit or rate.
  sidelog group alter jobs mail --attempts 20 --rate 10/s`,
    run: alter,
  },
  {
    name: 'group pause',
    ...OF_ONE_GROUP,
    summary: 'stop delivering jobs; running jobs continue',
    options: COMMON_OPTIONS,
    run: (input) => setPaused(input, true),
  },
  {
    name: 'group resume',
    ...OF_ONE_GROUP,
    summary: 'resume delivering jobs',
    options: COMMON_OPTIONS,
    run: (input) => setPaused(input, false),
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
    summary: "show a group's settings, progress, workers, largest keys and oldest unfinished jobs",
    options: COMMON_OPTIONS,
    run: (input) =>
      withEachPartition(input, async (client, log, group) => {
        const description = await client.groups.describe(log, group);
        if (wantsJson(input.values)) printJson(description);
        else void writeStdout(describeGroup(description));
      }),
  },
  {
    name: 'group purge',
    ...OF_ONE_GROUP,
    summary: 'cancel all unfinished jobs; the log and the dead letters are kept',
    options: { ...YES_OPTION, ...COMMON_OPTIONS },
    run: purge,
  },
  {
    name: 'group delete',
    ...OF_ONE_GROUP,
    summary: 'delete a group; the log and the dead letters are kept',
    options: { ...YES_OPTION, ...COMMON_OPTIONS },
    run: remove,
  },
  ...deadLetterCommands,
  ...jobCommands,
];

function create(input: CommandInput): Promise<number> {
  const { values } = input;
  const settings = settingsOf(values);
  return withGroup(input, async (client, log, group) => {
    const logs = await partitionsOf(client.logs, log);
    const result = await (logs[0] === log
      ? client.groups.create(log, group, settings)
      : createOnPartitions(client, logs, group, withSharedDeadLog(settings)));
    const sentences = [
      result.created ? `Created group ${group} of log ${log}.` : `Log ${log} has this group already.`,
      `Start a worker with: sidelog work ${log} ${group} -- COMMAND`,
    ];
    printResult(values, { log, group, ...result }, ...sentences);
    if (!result.backlog || settings.from !== undefined) return;
    const past = `${counted(result.backlog, 'record')} already in the log`;
    writeStderr(`sidelog: the group begins with ${past}; --from next skips existing records\n`);
  });
}

async function createOnPartitions(
  { groups }: Client,
  logs: readonly string[],
  group: string,
  settings: GroupOptions,
): Promise<CreateGroupResult> {
  if (typeof settings.from === 'object' && 'offset' in settings.from)
    throw new CliError('--from must be earliest, next or a time for a topic, not an offset', Exit.usage);
  const total = { created: false, backlog: 0 };
  for (const log of logs) {
    // An added partition has the group's current settings, which a repeated command must not replace.
    if (log !== logs[0] && !total.created) {
      const existing = await groups.describe(log, group).catch(nullIf('GROUP_NOT_FOUND'));
      if (existing?.labels[COPIED_LABEL]) continue;
    }
    const result = await groups.create(log, group, settings);
    total.created ||= result.created;
    total.backlog += result.backlog ?? 0;
  }
  return total;
}

/** A named dead-letter log serves all partitions of a topic. */
function withSharedDeadLog(settings: GroupOptions): GroupOptions {
  return settings.deadLog === undefined ? settings : { ...settings, sharesDeadLog: true };
}

function alter(input: CommandInput): Promise<number> {
  const { values } = input;
  const changes = changesOf(values);
  if (Object.values(changes).every((value) => value === undefined)) {
    throw new CliError(
      'name a setting to change, as in --attempts 20; see: sidelog group alter --help',
      Exit.usage,
    );
  }
  return withEachPartition(input, async (client, log, group) => {
    await client.groups.alter(log, group, log === input.operands[0] ? changes : withSharedDeadLog(changes));
    const description = await client.groups.describe(log, group);
    const sentences = [`Changed group ${group} of log ${log}.`];
    if (changes.maxAttempts !== undefined && description.deadWaiting > 0) {
      sentences.push(`Dead jobs stay dead. See them with: sidelog job list ${log} ${group} --state dead`);
    }
    printResult(values, description, ...sentences);
  });
}

function setPaused(input: CommandInput, paused: boolean): Promise<number> {
  return withEachPartition(input, async (client, log, group) => {
    await client.groups.alter(log, group, { paused });
    const sentence = paused
      ? `Paused group ${group} of log ${log}. Running jobs continue.`
      : `Resumed group ${group} of log ${log}.`;
    printResult(input.values, { log, group, paused }, sentence);
  });
}

function list({ values, operands: [log] }: CommandInput): Promise<number> {
  return withClient(values, async (client) => {
    const logs =
      log === undefined
        ? (await client.logs.list()).map((one) => one.log)
        : await partitionsOf(client.logs, log);
    const groups = await groupsOfLogs(client, logs);
    const none = `There are no groups. Create one with: sidelog group create ${log ?? 'LOG'} GROUP`;
    printRows(values, groups, GROUP_COLUMNS, none);
    if (groups.length === 0 && !wantsJson(values))
      void writeStdout(`For Kafka's consumer groups, run: sidelog log describe ${log ?? 'TOPIC'}\n`);
    return Exit.ok;
  });
}

async function groupsOfLogs(client: Client, logs: readonly string[]): Promise<GroupSummary[]> {
  const groupsOf = async (log: string): Promise<GroupSummary[]> =>
    (await client.groups.list(log).catch(nullIf(ErrorCode.LOG_NOT_FOUND))) ?? [];
  const groups: GroupSummary[] = [];
  for (let at = 0; at < logs.length; at += LOGS_AT_ONCE) {
    groups.push(...(await Promise.all(logs.slice(at, at + LOGS_AT_ONCE).map(groupsOf))).flat());
  }
  return groups;
}

/** Returns the backlog of all partitions, so that the user confirms once, before any of them changes. */
async function backlogOf(client: Client, { operands: [log, group] }: CommandInput): Promise<number> {
  const groups = await groupsOfLogs(client, await partitionsOf(client.logs, log!));
  return groups.reduce((sum, one) => sum + (one.group === group ? one.backlog : 0), 0);
}

/** Resolves with the end of each partition at the time of the count, so that later jobs are kept. */
async function confirmPurge(
  client: Client,
  input: CommandInput,
  group: string,
): Promise<Map<string, number>> {
  const ends = new Map<string, number>();
  if (input.values.yes === true) return ends;
  for (const log of await partitionsOf(client.logs, input.operands[0]!)) {
    ends.set(log, (await client.logs.describe(log)).committedEnd);
  }
  const backlog = counted(await backlogOf(client, input), 'record');
  await confirm(input.values, `group "${group}" has ${backlog} left to do, and will never do them`);
  return ends;
}

function purge(input: CommandInput): Promise<number> {
  const { values } = input;
  let confirmed: Promise<Map<string, number>> | undefined;
  return withEachPartition(input, async (client, log, group) => {
    // This reports a missing group before the question.
    await client.groups.describe(log, group);
    confirmed ??= confirmPurge(client, input, group);
    const { canceled } = await client.groups.purge(log, group, { before: (await confirmed).get(log) });
    printResult(values, { log, group, canceled }, `Canceled ${counted(canceled, 'job')}.`);
  });
}

async function confirmDeletion(client: Client, input: CommandInput, group: string): Promise<void> {
  const all = await groupsOfLogs(client, await partitionsOf(client.logs, input.operands[0]!));
  const total = (figure: 'backlog' | 'deadWaiting'): number =>
    all.reduce((sum, one) => sum + (one.group === group ? one[figure] : 0), 0);
  const [backlog, dead] = [total('backlog'), total('deadWaiting')];
  const losses = [
    backlog > 0 && `${counted(backlog, 'record')} left to do, and no worker gets them once it is deleted`,
    dead > 0 && `${counted(dead, 'dead job')} that can then never be retried`,
  ].filter(Boolean);
  if (losses.length > 0) await confirm(input.values, `group "${group}" has ${losses.join('; it also has ')}`);
}

function remove(input: CommandInput): Promise<number> {
  const { values } = input;
  let confirmed: Promise<void> | undefined;
  return withEachPartition(input, async (client, log, group) => {
    confirmed ??= confirmDeletion(client, input, group);
    await confirmed;
    const description = await client.groups.describe(log, group);
    const range = await client.logs.describe(log);
    const resumeOffset = await client.groups.deleteWithResumeOffset(log, group);
    printResult(values, { log, group, deleted: true }, `Deleted group ${group} of log ${log}.`);
    for (const note of notesAfterDeletion(description, range, resumeOffset !== null))
      writeStderr(`sidelog: ${note}\n`);
  });
}
