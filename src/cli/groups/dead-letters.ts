// `sidelog group retry-dead` and `discard-dead`: all the dead letters of a group that wait.
import type { Client, GroupDescription } from '../../client/client.ts';
import { U32_MAX } from '../../wire/limits.ts';
import type { Command, CommandInput, OptionSpecs } from '../command.ts';
import { numberOption } from '../connection.ts';
import { confirm } from '../log.ts';
import { counted, printResult } from '../output.ts';
import { writeStderr } from '../stdout.ts';
import { COMMON_OPTIONS, OF_ONE_GROUP, withGroup, YES_OPTION } from './arguments.ts';
import { number } from './describe.ts';

const LIMIT_OPTION: OptionSpecs = { limit: { type: 'string', hint: 'N', help: 'only the oldest N' } };

export const deadLetterCommands: readonly Command[] = [
  {
    name: 'group retry-dead',
    ...OF_ONE_GROUP,
    summary: 'give the dead letters of a group new attempts',
    options: { ...LIMIT_OPTION, ...COMMON_OPTIONS },
    details: `Each dead letter comes back once. Nothing is appended to LOG, so its other readers see no duplicate.
For a single one, use job retry.`,
    run: retryDead,
  },
  {
    name: 'group discard-dead',
    ...OF_ONE_GROUP,
    summary: 'give up the dead letters of a group; they stay in their log',
    options: { ...LIMIT_OPTION, ...YES_OPTION, ...COMMON_OPTIONS },
    details: 'For a single one, use job discard.',
    run: discardDead,
  },
];

function discardDead(input: CommandInput): Promise<number> {
  const { values } = input;
  const limit = numberOption(values, 'limit', 1, U32_MAX) ?? U32_MAX;
  return withGroup(input, async (client, log, group) => {
    const { deadWaiting } = await client.groups.describe(log, group);
    // No more than were asked about: others may die while the question is open.
    const count = Math.min(limit, deadWaiting);
    if (count > 0)
      await confirm(values, `${counted(count, 'dead letter')} of group "${group}" can then never be retried`);
    const result =
      count > 0 ? await client.groups.discardDead(log, group, { limit: count }) : { discarded: 0, left: 0 };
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
  const { dead, deadWaiting, lost, deadLog } = group;
  if (deadWaiting > 0) {
    const letters = counted(deadWaiting, 'dead letter');
    return `${letters} of this group cannot come back: trimmed or deleted from ${deadLog}`;
  }
  if (dead + lost > 0) return null;
  // It may be gone, or closed to this user.
  const letters = await client.logs.describe(deadLog).catch(() => null);
  if (letters === null || letters.committedEnd === letters.logStart) return null;
  const rule = 'those of a deleted group do not come back, even under the same name';
  return `the letters in ${deadLog} are not this group's; ${rule}`;
}
