// `sidelog group retry-dead` and `discard-dead`, which act on all waiting dead letters of a group.
import type { Client, GroupDescription } from '../../client/client.ts';
import { U32_MAX } from '../../wire/limits.ts';
import type { Command, CommandInput, OptionSpecs } from '../command.ts';
import { numberOption } from '../connection.ts';
import { confirm } from '../log/log.ts';
import { counted, printResult } from '../output/output.ts';
import { writeStderr } from '../output/stdout.ts';
import { COMMON_OPTIONS, OF_ONE_GROUP, withGroup, YES_OPTION } from './arguments.ts';
import { number } from './describe.ts';

const LIMIT_OPTION: OptionSpecs = { limit: { type: 'string', hint: 'N', help: 'only the oldest N' } };

export const deadLetterCommands: readonly Command[] = [
  {
    name: 'group retry-dead',
    ...OF_ONE_GROUP,
    summary: 'retry the dead jobs of a group',
    options: { ...LIMIT_OPTION, ...COMMON_OPTIONS },
    details: `Each dead job gets a new set of attempts. Nothing is appended to LOG, so its other readers see no duplicate.
For an individual job, use job retry.`,
    run: retryDead,
  },
  {
    name: 'group discard-dead',
    ...OF_ONE_GROUP,
    summary: 'discard the dead jobs of a group; their dead letters stay in the log',
    options: { ...LIMIT_OPTION, ...YES_OPTION, ...COMMON_OPTIONS },
    details: 'For an individual job, use job discard.',
    run: discardDead,
  },
];

function discardDead(input: CommandInput): Promise<number> {
  const { values } = input;
  const limit = numberOption(values, 'limit', 1, U32_MAX) ?? U32_MAX;
  return withGroup(input, async (client, log, group) => {
    const { deadWaiting, dead, lost } = await client.groups.describe(log, group);
    const count = Math.min(limit, deadWaiting);
    if (count > 0)
      await confirm(values, `${counted(count, 'dead letter')} of group "${group}" can then never be retried`);
    // More jobs may die during the prompt.
    const options = { limit: count, deathsSeen: values.yes === true ? undefined : dead + lost };
    const result =
      count > 0 ? await client.groups.discardDead(log, group, options) : { discarded: 0, left: 0 };
    const sentences = [`Discarded ${counted(result.discarded, 'dead letter')}.`];
    if (result.left > 0) sentences.push(`${number(result.left)} left.`);
    printResult(values, { log, group, ...result }, ...sentences);
  });
}

function retryDead(input: CommandInput): Promise<number> {
  const { values } = input;
  const limit = numberOption(values, 'limit', 1, U32_MAX);
  return withGroup(input, async (client, log, group) => {
    const before = await client.groups.describe(log, group);
    const result = await client.groups.retryDead(log, group, { limit });
    const { retried, skipped, left } = result;
    const sentences = [`Retried ${counted(retried, 'dead letter')}.`];
    if (skipped > 0) sentences.push(`Skipped ${number(skipped)} whose record was lost.`);
    if (left > 0) sentences.push(`${number(left)} left: run this again when the workers have caught up.`);
    printResult(values, { log, group, ...result }, ...sentences);
    const why = retried + skipped + left === 0 ? await whyNoneCameBack(client, before) : null;
    if (why !== null) writeStderr(`sidelog: ${why}\n`);
  });
}

/** Explains why no dead letter was retried. Returns null if there were none to retry. */
async function whyNoneCameBack(client: Client, group: GroupDescription): Promise<string | null> {
  const { dead, deadWaiting, lost, deadLog } = group;
  if (deadWaiting > 0) {
    const letters = counted(deadWaiting, 'dead letter');
    return `${letters} of this group cannot be retried: trimmed or deleted from ${deadLog}`;
  }
  if (dead + lost > 0) return null;
  // The dead-letter log may have been deleted, or this user may lack permission for it.
  const letters = await client.logs.describe(deadLog).catch(() => null);
  if (letters === null || letters.committedEnd === letters.logStart) return null;
  const rule = 'those of a deleted group cannot be retried, even under the same name';
  return `the dead letters in ${deadLog} are not this group's; ${rule}`;
}
