// What one client may take, over all of its connections, so that no app of a host starves the others. Off unless set.
//
// The rate is a bucket that may be overdrawn: whoever has something left may send a whole batch, and then waits until it is
// paid for.
import { Op, traitsOf } from '../wire/ops.ts';
import type { Client } from './client.ts';

export interface Limits {
  /** Bytes a second that a client may append. */
  readonly rate: number;
  readonly connections: number;
  readonly subscriptions: number;
}

/** What a client is told to wait for when only the end of something else helps. */
const PAUSE_MS = 1000;

interface User {
  /** Its connections, without those that are too many. */
  readonly clients: Set<Client>;
  /** Bytes that it may append, as of `atMs`. */
  left: number;
  atMs: number;
}

export interface Excess {
  readonly retryAfterMs: number;
  readonly message: string;
}

export class Quotas {
  readonly #limits: Limits;
  readonly #users = new Map<string, User>();

  constructor(limits: Limits) {
    this.#limits = limits;
  }

  /** Why a request of `size` bytes must wait; null = it need not. */
  judge(client: Client, op: Op, size: number, nowMs: number): Excess | null {
    const { rate, connections, subscriptions } = this.#limits;
    const { name } = client.session.identity;
    let user = this.#users.get(name);
    if (user === undefined) this.#users.set(name, (user = { clients: new Set(), left: rate, atMs: nowMs }));
    if (user.clients.size < connections) user.clients.add(client);
    if (!user.clients.has(client)) return excess(PAUSE_MS, `${connections} connections`);
    if (op === Op.SUBSCRIBE) {
      let open = 0;
      for (const one of user.clients) open += one.subscriptions.size + one.tasks.size;
      return open < subscriptions ? null : excess(PAUSE_MS, `${subscriptions} subscriptions`);
    }
    // A Kafka request is charged before it is read (kafka/connection/throttle.ts).
    if (rate === Infinity || traitsOf(op).effect !== 'append' || op === Op.KAFKA_APPEND) return null;
    user.left = Math.min(rate, user.left + ((nowMs - user.atMs) * rate) / 1000);
    user.atMs = nowMs;
    if (user.left <= 0) return excess(Math.ceil((-user.left * 1000) / rate) + 1, `${rate} bytes a second`);
    user.left -= size;
    return null;
  }

  /** Charges further bytes of a request that `judge` has admitted. */
  charge(name: string, size: number): void {
    const user = this.#users.get(name);
    if (user !== undefined) user.left -= size;
  }

  left(client: Client): void {
    this.#users.get(client.session.identity.name)?.clients.delete(client);
  }
}

function excess(retryAfterMs: number, limit: string): Excess {
  return { retryAfterMs, message: `no client may have more than ${limit} here` };
}
