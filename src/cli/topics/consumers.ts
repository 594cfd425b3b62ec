// Shows the consumer groups of a topic in `sidelog log describe`.
import type { ConsumerGroup } from '../../http/logs/consumer-table.ts';
import { CliError, type OptionValues } from '../command.ts';
import { connectOptions } from '../connection.ts';
import { fetchPage } from '../page.ts';
import { formatTable } from '../output/terminal.ts';

/**
 * Returns no groups if the server cannot list them. The positions of a plain log have their own command, so they are
 * left out unless they have members.
 */
export async function findConsumerGroups(
  values: OptionValues,
  log: string,
  isPartitioned: boolean,
): Promise<ConsumerGroup[]> {
  try {
    const path = `/v1/logs/${log}/consumers`;
    const { groups } = await fetchPage<{ groups: ConsumerGroup[] }>(connectOptions(values), path, 'groups');
    return groups.filter(({ members }) => isPartitioned || members.length > 0);
  } catch (error) {
    if (error instanceof CliError) return [];
    throw error;
  }
}

/** Has one row for each member, and names the group in its first row. */
export function consumerTable(groups: readonly ConsumerGroup[]): string {
  const rows = groups.flatMap(({ group, state, lag, members }) => {
    const cells = members.map(({ clientId, clientHost, partitions }) => [
      clientId || '-',
      clientHost || '-',
      partitions.join(',') || '-',
    ]);
    const [first = ['-', '-', '-'], ...others] = cells;
    return [[group, state, `${lag}`, ...first], ...others.map((member) => ['', '', '', ...member])];
  });
  return formatTable([['CONSUMER GROUP', 'STATE', 'LAG', 'MEMBER', 'HOST', 'PARTITIONS'], ...rows]);
}
