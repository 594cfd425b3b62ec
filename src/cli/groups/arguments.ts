// Arguments shared by `sidelog work`, `group` and `job`: the LOG and GROUP operands, and duration options.
import type { Client } from '../../client/client.ts';
import { ErrorCode, SidelogError } from '../../client/client.ts';
import { partitionsOf } from '../../client/partitions.ts';
import { exactDuration, parseDuration } from '../../text/units.ts';
import { LEASE_MS_MAX, LEASE_MS_MIN } from '../../wire/groups/groups.ts';
import { CliError, Exit } from '../command.ts';
import type { CommandInput, ExitCode, OptionSpecs, OptionValues } from '../command.ts';
import { CONNECTION_OPTIONS, parsedOption, withClient } from '../connection.ts';
import { nearest } from '../../text/nearest.ts';
import { checkName } from '../operands.ts';
import { JSON_OPTION } from '../output/output.ts';

export const COMMON_OPTIONS: OptionSpecs = { ...JSON_OPTION, ...CONNECTION_OPTIONS };
export const YES_OPTION: OptionSpecs = { yes: { type: 'boolean', help: 'do not ask' } };
export const OF_ONE_GROUP = { operands: 'LOG GROUP', arity: [2, 2] } as const;

/** Runs `use` on the group that the first two operands name. Rejects with CliError. */
export function withGroup(
  { values, operands }: CommandInput,
  use: (client: Client, log: string, group: string) => Promise<void>,
): Promise<ExitCode> {
  const [log, group] = operands as [string, string];
  return withGroupOf(values, [log], group, (client) => use(client, log, group));
}

/** Like `withGroup`, but for a topic it runs `use` on each partition that has the group. */
export function withEachPartition(
  input: CommandInput,
  use: (client: Client, log: string, group: string) => Promise<void>,
): Promise<ExitCode> {
  return withGroup(input, async (client, name, group) => {
    const logs = await partitionsOf(client.logs, name);
    let missing = 0;
    for (const log of logs) {
      await use(client, log, group).catch((error: unknown) => {
        if (!isMissingGroup(error) || ++missing === logs.length) throw error;
      });
    }
  });
}

function isMissingGroup(error: unknown): boolean {
  return error instanceof SidelogError && error.code === ErrorCode.GROUP_NOT_FOUND;
}

/** Like `withGroup`, for a group name that exists on each of several logs. */
export async function withGroupOf(
  values: OptionValues,
  logs: readonly string[],
  group: string,
  use: (client: Client) => Promise<void>,
): Promise<ExitCode> {
  checkName('GROUP', group);
  await withClient(values, (client) =>
    use(client).catch(async (error: unknown) => {
      for (const log of isMissingGroup(error) ? logs : []) await demandGroup(client, values, log, group);
      throw error;
    }),
  );
  return Exit.ok;
}

async function demandGroup(client: Client, values: OptionValues, log: string, group: string): Promise<void> {
  const [first = log] = await partitionsOf(client.logs, log).catch(() => []);
  const others = await client.groups.list(first).catch(() => []);
  if (others.some((other) => other.group === group)) return;
  const names = others.map((other) => other.group);
  const meant = nearest(group, names);
  const existing = meant === null && names.length > 0 ? ` (it has ${names.join(', ')})` : '';
  const otherwise =
    meant === null ? `create it with: sidelog group create ${log} ${group}` : `did you mean ${meant}?`;
  const commands = `sidelog log describe ${log}, or sidelog position list ${log} ${group}`;
  const advice = (await isConsumerGroup(client, values, log, first, group))
    ? `that name belongs to a position or a Kafka consumer group; see: ${commands}`
    : otherwise;
  throw new CliError(`GROUP_NOT_FOUND: log "${log}" has no group "${group}"${existing}; ${advice}`);
}

/** A Kafka consumer group is not a job group. It may have members but no position, or positions in only some partitions. */
async function isConsumerGroup(
  client: Client,
  values: OptionValues,
  log: string,
  first: string,
  group: string,
): Promise<boolean> {
  if ((await client.positions.get(first, group).catch(() => null)) !== null) return true;
  const { tryListConsumerGroups } = await import('../topics/consumers.ts');
  return (await tryListConsumerGroups(values, log))?.some((one) => one.group === group) === true;
}

/**
 * Parses a duration option with a unit into milliseconds. Returns undefined if the option is not given.
 * Throws CliError.
 */
export function durationWithin(
  values: OptionValues,
  name: string,
  minMs: number,
  maxMs: number,
): number | undefined {
  return parsedOption(values, name, (text) => {
    const ms = parseDuration(text);
    if (ms >= minMs && ms <= maxMs) return ms;
    throw new RangeError(`${exactDuration(minMs)} to ${exactDuration(maxMs)}`);
  });
}

export function leaseOption(values: OptionValues): number | undefined {
  return durationWithin(values, 'lease', LEASE_MS_MIN, LEASE_MS_MAX);
}
