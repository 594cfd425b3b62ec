// `sidelog group …`: create, change, list, show, purge and delete groups.
import type { Client, GroupSummary } from '../../client/client.ts';
import { ErrorCode, SidelogError } from '../../client/client.ts';
import type { Command, CommandInput } from '../command.ts';
import { CliError, Exit } from '../command.ts';
import { withClient } from '../connection.ts';
import { confirm } from '../log/log.ts';
import { counted, printResult, printRows, wantsJson } from '../output/output.ts';
import { printJson, writeStderr, writeStdout } from '../output/stdout.ts';
import { COMMON_OPTIONS, OF_ONE_GROUP, withGroup, YES_OPTION } from './arguments.ts';
import { deadLetterCommands } from './dead-letters.ts';
import { notesAfterDeletion } from './deletion-notes.ts';
import { describeGroup, GROUP_COLUMNS } from './describe.ts';
import { jobCommands } from './job.ts';
import { CHANGE_OPTIONS, CREATE_OPTIONS, changesOf, settingsOf } from './settings.ts';

/** Number of logs that `group list` queries concurrently. */
const LOGS_AT_ONCE = 32;

export const groupCommands: readonly Command[] = [
  {
    name: 'group create',
    mayRaiseVersion: true,
    ...OF_ONE_GROUP,
    summary: 'create a consumer group, in which workers share the records of a log as a job queue',
    options: { ...CREATE_OPTIONS, ...COMMON_OPTIONS },
    details: `Each record is delivered at least once. Creating a group again with its original or current
settings does nothing; to change them, use group alter.
  sidelog group create jobs mail --by-key --attempts 5
  sidelog group create jobs import --fair --max-held-per-key 5`,
    run: create,
  },
  {
    name: 'group alter',
    mayRaiseVersion: true,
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
    mayRaiseVersion: true,
    ...OF_ONE_GROUP,
    summary: 'stop delivering jobs; running jobs continue',
    options: COMMON_OPTIONS,
    run: (input) => setPaused(input, true),
  },
  {
    name: 'group resume',
    mayRaiseVersion: true,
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
      withGroup(input, async (client, log, group) => {
        const description = await client.groups.describe(log, group);
        if (wantsJson(input.values)) printJson(description);
        else void writeStdout(describeGroup(description));
      }),
  },
  {
    name: 'group purge',
    mayRaiseVersion: true,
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
    const result = await client.groups.create(log, group, settings);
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

function alter(input: CommandInput): Promise<number> {
  const { values } = input;
  const changes = changesOf(values);
  if (Object.values(changes).every((value) => value === undefined)) {
    throw new CliError(
      'name a setting to change, as in --attempts 20; see: sidelog group alter --help',
      Exit.usage,
    );
  }
  return withGroup(input, async (client, log, group) => {
    await client.groups.alter(log, group, changes);
    const description = await client.groups.describe(log, group);
    const sentences = [`Changed group ${group} of log ${log}.`];
    if (changes.maxAttempts !== undefined && description.deadWaiting > 0) {
      sentences.push(`Dead jobs stay dead. See them with: sidelog job list ${log} ${group} --state dead`);
    }
    printResult(values, description, ...sentences);
  });
}

function setPaused(input: CommandInput, paused: boolean): Promise<number> {
  return withGroup(input, async (client, log, group) => {
    await client.groups.alter(log, group, { paused });
    const sentence = paused
      ? `Paused group ${group} of log ${log}. Running jobs continue.`
      : `Resumed group ${group} of log ${log}.`;
    printResult(input.values, { log, group, paused }, sentence);
  });
}

function list({ values, operands: [log] }: CommandInput): Promise<number> {
  return withClient(values, async (client) => {
    const groups = log === undefined ? await groupsOfAllLogs(client) : await client.groups.list(log);
    const none = `There are no groups. Create one with: sidelog group create ${log ?? 'LOG'} GROUP`;
    printRows(values, groups, GROUP_COLUMNS, none);
    return Exit.ok;
  });
}

async function groupsOfAllLogs(client: Client): Promise<GroupSummary[]> {
  const groupsOf = ({ log }: { log: string }): Promise<GroupSummary[]> =>
    client.groups.list(log).catch((error: unknown) => {
      const wasDeleted = error instanceof SidelogError && error.code === ErrorCode.LOG_NOT_FOUND;
      if (!wasDeleted) throw error;
      return [];
    });
  const logs = await client.logs.list();
  const groups: GroupSummary[] = [];
  for (let at = 0; at < logs.length; at += LOGS_AT_ONCE) {
    groups.push(...(await Promise.all(logs.slice(at, at + LOGS_AT_ONCE).map(groupsOf))).flat());
  }
  return groups;
}

function purge(input: CommandInput): Promise<number> {
  const { values } = input;
  return withGroup(input, async (client, log, group) => {
    const { backlog } = await client.groups.describe(log, group);
    await confirm(
      values,
      `group "${group}" has ${counted(backlog, 'record')} left to do, and will never do them`,
    );
    const { canceled } = await client.groups.purge(log, group);
    printResult(values, { log, group, canceled }, `Canceled ${counted(canceled, 'job')}.`);
  });
}

function remove(input: CommandInput): Promise<number> {
  const { values } = input;
  return withGroup(input, async (client, log, group) => {
    let description = await client.groups.describe(log, group);
    if (description.backlog > 0) {
      const undone = `group "${group}" has ${counted(description.backlog, 'record')} left to do`;
      await confirm(values, `${undone}, and deleting it forgets which they are`);
      // Workers may have finished more jobs while the user was deciding.
      description = await client.groups.describe(log, group);
    }
    const range = await client.logs.describe(log);
    await client.groups.delete(log, group);
    printResult(values, { log, group, deleted: true }, `Deleted group ${group} of log ${log}.`);
    for (const note of notesAfterDeletion(description, range)) writeStderr(`sidelog: ${note}\n`);
  });
}
