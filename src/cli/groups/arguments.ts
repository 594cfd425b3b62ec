// What `sidelog work` and `sidelog group …` share: the operands LOG and GROUP, and options that are times.
import type { Client } from '../../client/client.ts';
import { ErrorCode, SidelogError } from '../../client/client.ts';
import { exactDuration, parseDuration } from '../../text/units.ts';
import { LEASE_MS_MAX, LEASE_MS_MIN } from '../../wire/groups.ts';
import { CliError, Exit } from '../command.ts';
import type { CommandInput, ExitCode, OptionValues } from '../command.ts';
import { parsedOption, withClient } from '../connection.ts';
import { nearest } from '../../text/nearest.ts';
import { checkName } from '../operands.ts';

/** Runs `use` on the group that the first two operands name. Rejects with CliError. */
export async function withGroup(
  { values, operands }: CommandInput,
  use: (client: Client, log: string, group: string) => Promise<void>,
): Promise<ExitCode> {
  const [log, group] = operands as [string, string];
  checkName('GROUP', group);
  await withClient(values, (client) =>
    use(client, log, group).catch(async (error: unknown) => {
      const isMissing = error instanceof SidelogError && error.code === ErrorCode.GROUP_NOT_FOUND;
      throw isMissing ? await noSuchGroup(client, log, group) : error;
    }),
  );
  return Exit.ok;
}

async function noSuchGroup(client: Client, log: string, group: string): Promise<CliError> {
  const others = await client.groups.list(log).catch(() => []);
  const meant = nearest(
    group,
    others.map((other) => other.group),
  );
  const advice =
    meant === null ? `create it with: sidelog group create ${log} ${group}` : `did you mean ${meant}?`;
  return new CliError(`GROUP_NOT_FOUND: log "${log}" has no group "${group}"; ${advice}`);
}

/** Milliseconds of a time with its unit; undefined when the option is not given. Throws CliError. */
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
