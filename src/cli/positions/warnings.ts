// The warnings of the commands that change a position. They go to stderr, and change no exit code.
import type { Client } from '../../client/client.ts';
import { SidelogError } from '../../client/client.ts';
import { didYouMean } from '../../text/nearest.ts';
import type { OptionValues } from '../command.ts';
import { counted } from '../output/output.ts';
import { type ConsumerGroup, tryListConsumerGroups } from '../topics/consumers.ts';

/** Returns null for a group without members. */
export function describeRunning(group: ConsumerGroup | undefined): string | null {
  const [first] = group?.members ?? [];
  if (group === undefined || first === undefined) return null;
  const where = first.clientHost && ` at ${first.clientHost}`;
  const { length } = group.members;
  const members = `${counted(length, 'running member')} (${length > 1 ? 'one is ' : ''}"${first.clientId}"${where})`;
  const effect = 'A member does not notice a changed position, and its next commit overwrites it';
  return `the Kafka group "${group.group}" has ${members}. ${effect}, so stop the group first`;
}

export function describeNewName(log: string, name: string, others: readonly string[]): string {
  return `"${name}" is a new position in "${log}", which no consumer has stored${didYouMean(name, others)}`;
}

/** Returns the warnings for a `position put` that has not been made yet. A refusal is left for the put to report. */
export async function warningsOfPut(
  client: Client,
  values: OptionValues,
  log: string,
  name: string,
  mayCreate: boolean,
): Promise<string[]> {
  const positions = await client.positions.list(log).catch((error: unknown) => {
    if (error instanceof SidelogError && !error.retriable) return null;
    throw error;
  });
  if (positions === null) return [];
  const groups = (await tryListConsumerGroups(values, log)) ?? [];
  const running = describeRunning(groups.find(({ group }) => group === name));
  if (running !== null) return [running];
  if (!mayCreate || positions.some((position) => position.name === name)) return [];
  const names = [...positions.map((position) => position.name), ...groups.map(({ group }) => group)];
  return [describeNewName(log, name, names)];
}
