// Says which groups and forwards have dead letters or results in a log that `sidelog cluster recover` is about to change.
// The log's own replicas cannot tell, because they may be empty or gone.
import { setTimeout as sleep } from 'node:timers/promises';
import type { Client } from '../../client/client.ts';
import { resultsLogsOf } from '../../wire/groups/job-outcomes.ts';
import { isHiddenLog } from '../../wire/hidden-logs.ts';
import type { OptionValues } from '../command.ts';
import { withClient } from '../connection.ts';
import { counted } from '../output/output.ts';

/** The list of logs takes three of these seconds, because the server waits that long for the lost log's leader. */
const RESPONSE_TIMEOUT_MS = 10_000;
const LOGS_AT_ONCE = 16;
const IF_MISSING = 'those that no remaining replica has are lost';
const UNCHECKED =
  'dead letters and results: not every group and forward could be asked whether it keeps some in this log';

/** `leaderless` are the other logs that cannot respond. It uses its own connection, so that it can abandon its requests. */
export async function lossesOfDependents(
  name: string,
  leaderless: readonly string[],
  values: OptionValues,
): Promise<string[]> {
  if (name.startsWith('$')) return [];
  return withClient(values, async (client) => {
    const losses: string[] = [];
    const searches = [
      addForwardLosses(client, name, losses),
      addGroupLosses(client, name, leaderless, losses),
    ];
    const hasFinished = await Promise.race([
      Promise.allSettled(searches).then((results) => results.every(({ status }) => status === 'fulfilled')),
      sleep(RESPONSE_TIMEOUT_MS, false, { ref: false }),
    ]);
    const found = losses.toSorted();
    await client.close({ timeoutMs: 0 }).catch(() => undefined);
    return hasFinished && leaderless.every(isHiddenLog) ? found : [...found, UNCHECKED];
  });
}

async function addForwardLosses(client: Client, name: string, losses: string[]): Promise<void> {
  for (const { name: forward, deadLetterLog, deadWaiting } of await client.forwards.list()) {
    if (deadLetterLog !== name || deadWaiting === 0) continue;
    losses.push(
      `dead letters: forward ${forward} has ${counted(deadWaiting, 'dead letter')} in this log; ${IF_MISSING}`,
    );
  }
}

async function addGroupLosses(
  client: Client,
  name: string,
  leaderless: readonly string[],
  losses: string[],
): Promise<void> {
  const skipped = new Set([name, ...leaderless]);
  const others = (await client.logs.list()).map(({ log }) => log).filter((log) => !skipped.has(log));
  // The default names begin with the name of the group's log, so such logs are asked first.
  const logs = others.sort((a, b) => Number(name.startsWith(`${b}.`)) - Number(name.startsWith(`${a}.`)));
  const addLossesIn = async (log: string): Promise<void> => {
    for (const { group, deadLog, deadWaiting } of await client.groups.list(log)) {
      const owner = `group ${group} of ${log}`;
      if (resultsLogsOf(log, group).includes(name)) {
        losses.push(`results: ${owner} has the results of its finished jobs in this log; ${IF_MISSING}`);
      }
      if (deadLog === name && deadWaiting > 0) {
        losses.push(
          `dead letters: ${owner} has ${counted(deadWaiting, 'dead job')} in this log; ${IF_MISSING}`,
        );
      }
    }
  };
  for (let at = 0; at < logs.length; at += LOGS_AT_ONCE) {
    await Promise.all(logs.slice(at, at + LOGS_AT_ONCE).map(addLossesIn));
  }
}
