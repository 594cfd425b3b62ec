// Makes kafkajs look up its coordinator again after a broker has failed. Kafkajs does that only when it rejoins its
// group, which it does after NOT_LEADER_OR_FOLLOWER in a Fetch. Without that error, it retries the dead coordinator,
// crashes, and restarts as a new member from its bootstrap list, which may name only the dead node.
import type { Directory } from '../../node/directory.ts';

/** The version of Fetch that kafkajs sends. The other clients that send it only refresh their metadata. */
const KAFKAJS_FETCH_VERSION = 11;
/** By default, kafkajs crashes within this time after it has lost its coordinator. */
const ANNOUNCE_MS = 20_000;
const CHECK_EVERY_MS = 250;

export class BrokerLosses {
  #living: readonly number[] = [];
  #checkedMs = -Infinity;
  #lostMs = -Infinity;
  /** The connections that have been told of the latest loss. */
  #informed = new WeakSet<object>();

  tick({ cluster }: Directory, nowMs: number): void {
    if (cluster === null || nowMs < this.#checkedMs + CHECK_EVERY_MS) return;
    const living = cluster.brokers().flatMap(({ id, isAlive }) => (isAlive ? id : []));
    if (this.#living.some((id) => !living.includes(id))) {
      this.#lostMs = nowMs;
      this.#informed = new WeakSet();
    }
    this.#living = living;
    this.#checkedMs = nowMs;
  }

  /** Whether this Fetch must get the error. That is true at most once for each connection and loss. */
  announcesTo(connection: object, fetchVersion: number, nowMs: number): boolean {
    if (fetchVersion !== KAFKAJS_FETCH_VERSION || nowMs >= this.#lostMs + ANNOUNCE_MS) return false;
    if (this.#informed.has(connection)) return false;
    this.#informed.add(connection);
    return true;
  }
}
