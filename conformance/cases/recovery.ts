// Runs one scenario across a crash of a single server, or across the loss of a cluster's leader.
import type { Context } from '../engine/context.ts';
import type { Client } from '../net/client.ts';
import { RETRIABLE } from '../wire/errors.ts';
import { featured } from './featured.ts';
import type { Nodes } from './nodes.ts';

const RECOVERY_MS = 30_000;
const RETRY_MS = 50;

export const KILL_HOOKS = ['hook:kill', 'hook:start'] as const;

export interface Scenario {
  readonly client: Client;
  readonly log: string;
  /** Kills the log's leader, and returns a new connection. A single server stays down for `downMs`. */
  crash(downMs?: number): Promise<Client>;
}

type Run = (t: Context, scenario: Scenario) => Promise<void>;

/** A clean restart follows the crash, because a server may load its state differently after each. */
export function acrossRestart(run: Run): (t: Context) => Promise<void> {
  return async (t) => {
    const client = await featured(t);
    const crash = async (downMs = 0): Promise<Client> => {
      t.disruptive = true;
      await t.hook('kill');
      await t.pause(downMs);
      await t.start();
      if (t.target.hooks.has('stop')) await t.restart('stop');
      return withRetries(t, await featured(t));
    };
    await run(t, { client, log: await t.log(client), crash });
  };
}

/** The scenario uses one follower before the crash, and another node after it. */
export function acrossFailover(run: Run): (t: Context, nodes: Nodes) => Promise<void> {
  return async (t, nodes) => {
    const { log, leader, others } = await nodes.log();
    const crash = async (): Promise<Client> => {
      await nodes.end(leader, 'kill');
      await nodes.led(log);
      return withRetries(t, await featured(t, { endpoint: others.at(-1)! }));
    };
    await run(t, { client: withRetries(t, await featured(t, { endpoint: others[0]! })), log, crash });
  };
}

/** Makes `ok` retry temporary errors. A dead-letter log, for example, elects its leader separately. */
function withRetries(t: Context, client: Client): Client {
  client.ok = async (op, input, options) => {
    const deadlineMs = performance.now() + t.ms(RECOVERY_MS);
    for (;;) {
      const { error, status, fields } = await client.answer(
        op,
        client.request(op, input, options),
        t.ms(RECOVERY_MS),
      );
      if (error === null) return fields;
      if ((error.class & RETRIABLE) === 0 || performance.now() > deadlineMs) {
        t.fail(`the response to ${op}`, 'OK', `${status}: ${error.message}`);
      }
      await t.pause(RETRY_MS);
    }
  };
  return client;
}
