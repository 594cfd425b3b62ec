// The connection to a server that the case restarts, and what that server must remember apart from its logs.
import type { Context } from '../../engine/context.ts';
import { Failure } from '../../engine/failure.ts';
import type { Client } from '../../net/client.ts';
import type { InputOf, OpName, ResponseOf } from '../../wire/layouts.ts';

export type Ending = 'stop' | 'kill' | 'powerloss';

/** Concurrent writes wait for each other on a slow disk, and these cases do not test latency. */
const RESPONSE_TIMEOUT_MS = 20_000;

export function connect(t: Context, label: string): Promise<Client> {
  return t.ready({ label, patienceMs: Math.max(RESPONSE_TIMEOUT_MS, t.ms(RESPONSE_TIMEOUT_MS)) });
}

export class RestartedServer {
  readonly t: Context;
  client: Client;
  /** Whether the case crashes the server while it may have unsynced records. */
  readonly crashes: boolean;
  /** Resolves when `client` is connected to the next process. Null unless a restart is in progress. */
  #restarted: Promise<void> | null = null;
  readonly #ids = new Set<string>();

  constructor(t: Context, client: Client, crashes: boolean) {
    this.t = t;
    this.client = client;
    this.crashes = crashes;
  }

  get isRestarting(): boolean {
    return this.#restarted !== null;
  }

  async restart(how: Ending): Promise<void> {
    const before = await this.#identity();
    this.#restarted = this.#reconnectAfter(how).finally(() => (this.#restarted = null));
    await this.#restarted;
    this.t.equal(await this.#identity(), before, 'cluster_id and node_id');
  }

  /** Requires OK. Returns null, once the server is back, if a restart has interrupted the request. */
  async attempt<K extends OpName>(op: K, input: InputOf<K>): Promise<ResponseOf<K> | null> {
    const { client } = this;
    try {
      return await client.ok(op, input);
    } catch (error) {
      if (!(error instanceof Failure) || (client === this.client && !this.isRestarting)) throw error;
      await this.#restarted;
      return null;
    }
  }

  /** Requires OK, and retries after a restart. The request must be idempotent. */
  async ok<K extends OpName>(op: K, input: InputOf<K>): Promise<ResponseOf<K>> {
    return (await this.attempt(op, input)) ?? this.client.ok(op, input);
  }

  /** A server that counts its ids may count from the beginning after a restart. */
  expectNewId(kind: 'log_uid' | 'producer_id', id: string): void {
    this.t.ok(!this.#ids.has(`${kind} ${id}`), `a ${kind} that was not issued before`, id);
    this.#ids.add(`${kind} ${id}`);
  }

  async #reconnectAfter(how: Ending): Promise<void> {
    try {
      await this.t.restart(how);
    } finally {
      this.client.conn.destroy();
    }
    this.client = await connect(this.t, `after ${how}`);
  }

  async #identity(): Promise<unknown[]> {
    const { cluster_id, node } = this.client.hello;
    const { nodes } = await this.client.ok('DESCRIBE_CLUSTER');
    return [cluster_id, nodes.find((entry) => entry.node === node)?.node_id];
  }
}
