// A member of a consumer group below active version 7, on the node that it is connected to. There is no coordinator: a
// member is assigned the logs whose leases it holds, so members never wait for each other and may use different nodes.
//
// Invariant: a client keeps its own offset in a log only while it holds one lease without interruption. Under a new
// lease, it must first give up the log, and then reads the committed offset.
import type { NodeService } from '../../serve/service.ts';
import type { ProtocolError } from '../../wire/errors.ts';
import type { Logs } from '../../wire/session/logs.ts';
import { randomId } from '../random-id.ts';
import { type Claimant, LogSubscription } from '../groups/subscription.ts';

/** Generations are positive int32 values. */
const GENERATION_END = 2 ** 30;

export class GroupMember {
  readonly claimant: Claimant;
  /** The name of the client's identity. */
  readonly owner: string;
  readonly subscriptions = new Map<string, LogSubscription>();
  /** It starts at random, so that a generation from another node or an earlier process is not taken for this one. */
  generation: number;
  protocol = '';
  /** Set once groups have a coordinator. The member is assigned nothing, but may commit under its leases. */
  isRetiring = false;
  readonly #service: NodeService;
  #rebalanceTimeoutMs = 0;
  #seenMs: number;
  /** Whether the client has used the current generation. It never does if a delayed JoinGroup has caused it. */
  #isAccepted = false;
  /** The time at which the member was first told to rejoin, or null. */
  #rejoinSinceMs: number | null = null;

  constructor(service: NodeService, owner: string, claimant: Claimant) {
    this.#service = service;
    this.owner = owner;
    this.claimant = claimant;
    this.generation = randomId(service) % GENERATION_END;
    this.#seenMs = service.clockMs;
  }

  get assignment(): string[] {
    if (this.isRetiring) return [];
    return [...this.subscriptions.values()].flatMap(({ log, assigned }) => (assigned === null ? [] : log));
  }

  get refusals(): ProtocolError[] {
    return [...this.subscriptions.values()].flatMap(({ refusal }) => refusal ?? []);
  }

  /** Whether the member has missed its heartbeats, or has not rejoined in time. */
  isExpired(nowMs: number): boolean {
    const isLate = this.#rejoinSinceMs !== null && nowMs - this.#rejoinSinceMs >= this.#rebalanceTimeoutMs;
    return isLate || nowMs - this.#seenMs >= this.claimant.leaseMs;
  }

  /** Called for each request with the current generation, which also shows that the client knows that generation. */
  keepAlive(): void {
    this.#seenMs = this.#service.clockMs;
    if (this.#isAccepted) return;
    this.#isAccepted = true;
    for (const subscription of this.subscriptions.values()) subscription.accepted = subscription.assigned;
  }

  beginJoin(protocol: string, rebalanceTimeoutMs: number): void {
    this.protocol = protocol;
    this.#rebalanceTimeoutMs = rebalanceTimeoutMs;
    this.#rejoinSinceMs = null;
    this.#seenMs = this.#service.clockMs;
  }

  /** Replaces the subscriptions. Resolves when the leases of the removed ones are released. */
  subscribe(logs: Logs, wanted: ReadonlySet<string>, releaseDelayMs = 0): Promise<unknown> {
    const removed = [...this.subscriptions.values()].filter(({ log }) => !wanted.has(log));
    for (const { log } of removed) this.subscriptions.delete(log);
    for (const log of wanted) {
      if (!this.subscriptions.has(log))
        this.subscriptions.set(log, new LogSubscription(this.#service, this.claimant, log));
    }
    return Promise.all(removed.map((subscription) => subscription.cancel(logs, releaseDelayMs)));
  }

  /** Renews the leases that the member holds, and tries to acquire the others. */
  refresh(logs: Logs): Promise<unknown> {
    return Promise.all([...this.subscriptions.values()].map((subscription) => subscription.refresh(logs)));
  }

  /**
   * Begins a new generation. `owned` has the logs that a cooperative client keeps reading during the rebalance. If
   * such a log has a new lease, it is withheld for one generation, so that the client drops its offset.
   */
  assign(owned: ReadonlySet<string>): void {
    this.generation = (this.generation % GENERATION_END) + 1;
    this.#rejoinSinceMs = null;
    this.#isAccepted = false;
    for (const subscription of this.subscriptions.values()) {
      const { log, lease, accepted } = subscription;
      subscription.assigned = owned.has(log) && lease !== accepted ? null : lease;
    }
  }

  /**
   * Whether the assignment is out of date. This stays true until the member rejoins, because a response can be lost.
   */
  mustRejoin(hasCoordinator: boolean): boolean {
    if (hasCoordinator || [...this.subscriptions.values()].some(({ lease, assigned }) => lease !== assigned))
      this.#rejoinSinceMs ??= this.#service.clockMs;
    return this.#rejoinSinceMs !== null;
  }
}
