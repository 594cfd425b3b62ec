// Finds the consumer groups of a topic, and shows them in `sidelog log describe`.
import type { ConsumerGroup } from '../../http/logs/consumer-groups.ts';
import { CliError, type OptionValues } from '../command.ts';
import { connectOptions } from '../connection.ts';
import { writeWarning } from '../output/stdout.ts';
import { formatTable } from '../output/terminal.ts';
import { fetchPage, hasStatus } from '../page.ts';

export type { ConsumerGroup };

/** The client lacks the permission, or the log's name is invalid or unknown. */
const LASTING_STATUSES = [400, 401, 403, 404];

const UNREAD_NOTE =
  'UNREAD counts the records in partitions in which the group has not committed, and is not part of LAG.\n';
const BOUND_NOTE =
  '"up to" includes the records that a consumer skips if it begins at the end, or reads only some partitions.\n';

/** Returns no groups if the server never lists them for this client. Rejects with CliError if it cannot do so now. */
export async function listConsumerGroups(values: OptionValues, log: string): Promise<ConsumerGroup[]> {
  try {
    const path = `/v1/logs/${log}/consumers`;
    return (await fetchPage<{ groups: ConsumerGroup[] }>(connectOptions(values), path, 'groups')).groups;
  } catch (error) {
    if (hasStatus(error, ...LASTING_STATUSES)) return [];
    throw error;
  }
}

/** Like `listConsumerGroups`, but prints a warning and returns null instead of rejecting. */
export async function tryListConsumerGroups(
  values: OptionValues,
  log: string,
): Promise<ConsumerGroup[] | null> {
  try {
    return await listConsumerGroups(values, log);
  } catch (error) {
    if (!(error instanceof CliError)) throw error;
    writeWarning(`the consumer groups of "${log}" cannot be listed: ${error.message}`);
    return null;
  }
}

/** The positions of a plain log have their own command, so they are left out unless they have members. */
export async function findConsumerGroups(
  values: OptionValues,
  log: string,
  isPartitioned: boolean,
): Promise<ConsumerGroup[]> {
  const groups = (await tryListConsumerGroups(values, log)) ?? [];
  return groups.filter(({ members }) => isPartitioned || members.length > 0);
}

function isUpperBound({ unreadPartitions }: ConsumerGroup): boolean {
  return unreadPartitions.some(({ startOffset, unread }) => startOffset === null && unread > 0);
}

/** Has one row for each member, and names the group in its first row. */
export function consumerTable(groups: readonly ConsumerGroup[]): string {
  const rows = groups.flatMap((one) => {
    const { group, state, lag, unread, members } = one;
    const cells = members.map(({ clientId, clientHost, partitions }) => [
      clientId || '-',
      clientHost || '-',
      partitions.join(',') || '-',
    ]);
    const [first = ['-', '-', '-'], ...others] = cells;
    const totals = [group, state, `${lag}`, isUpperBound(one) ? `up to ${unread}` : `${unread}`];
    return [[...totals, ...first], ...others.map((member) => [...totals.map(() => ''), ...member])];
  });
  const heads = ['CONSUMER GROUP', 'STATE', 'LAG', 'UNREAD', 'MEMBER', 'HOST', 'PARTITIONS'];
  const note = groups.some(({ unread }) => unread) ? `\n${UNREAD_NOTE}` : '';
  return formatTable([heads, ...rows]) + note + (groups.some(isUpperBound) ? BOUND_NOTE : '');
}
