// Describes the unfinished work in a log or a topic's partitions, for a command that is about to delete them.
import { setTimeout as sleep } from 'node:timers/promises';
import type { OptionValues } from '../command.ts';
import { withClient } from '../connection.ts';
import { counted } from '../output/output.ts';

const RESPONSE_TIMEOUT_MS = 2000;

/**
 * Describes the records that forwards and groups have not finished. Returns '' if there are none or the
 * server does not respond, because a log whose nodes are gone must still be deletable. Uses its own
 * connection, so that it can abandon its requests.
 */
export function backlogOf(values: OptionValues, logs: readonly string[]): Promise<string> {
  return withClient(values, async (client) => {
    const late = sleep(RESPONSE_TIMEOUT_MS, [], { ref: false });
    const orNone = <T>(asking: Promise<T[]>): Promise<T[]> => Promise.race([asking.catch(() => []), late]);
    const [forwards, groups] = await Promise.all([
      orNone(client.forwards.list()),
      Promise.all(logs.map((log) => orNone(client.groups.list(log)))),
    ]);
    await client.close({ timeoutMs: 0 }).catch(() => undefined);
    const unsent = forwards
      .filter((forward) => logs.includes(forward.log) && forward.behind > 0)
      .map(({ name, behind }) => `${counted(behind, 'record')} that forward ${name} has not sent`);
    const undone = groups
      .flat()
      .filter(({ backlog }) => backlog > 0)
      .map(({ group, backlog }) => `${counted(backlog, 'record')} that group ${group} has not finished`);
    return [...unsent, ...undone].join(', and ');
  }).catch(() => '');
}
