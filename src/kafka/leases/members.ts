// The group members that are connected to this node. A member outlives its connection, because clients reconnect.
import type { NodeService } from '../../serve/service.ts';
import { KafkaCode, KafkaError, KafkaRefusal } from '../protocol/errors.ts';
import { GroupMember } from './member.ts';
import type { Claimant } from '../groups/subscription.ts';

const SWEEP_EVERY_MS = 1_000;
/** After a shutdown, a member has a third of its session timeout to reconnect, but at most this long. */
const RECONNECT_MS_MAX = 10_000;
const NO_LOGS: ReadonlySet<string> = new Set();

/** The limits count subscriptions. A member without any counts as one. */
export interface SubscriptionLimits {
  readonly total: number;
  readonly perClient: number;
}

/** Group names and the names of identities have no line feeds. */
const keyOf = (owner: string, group: string, memberId: string): string => `${owner}\n${group}\n${memberId}`;

export class Members {
  readonly #service: NodeService;
  readonly #limits: SubscriptionLimits;
  readonly #members = new Map<string, GroupMember>();
  #sweptMs = 0;
  #isStopped = false;

  constructor(service: NodeService, limits: SubscriptionLimits) {
    this.#service = service;
    this.#limits = limits;
  }

  get size(): number {
    return this.#members.size;
  }

  all(): GroupMember[] {
    return [...this.#members.values()];
  }

  /** Returns null if the member is unknown or has expired. @throws KafkaError during the shutdown */
  find(owner: string, group: string, memberId: string): GroupMember | null {
    if (this.#isStopped) throw new KafkaError(KafkaCode.COORDINATOR_NOT_AVAILABLE);
    const member = this.#members.get(keyOf(owner, group, memberId));
    return member === undefined || member.isExpired(this.#service.clockMs) ? null : member;
  }

  /**
   * Returns the member that is about to subscribe to `logCount` logs. An unknown member id is accepted, because the
   * client may come from a node that has failed.
   * @throws KafkaError if there is no room
   */
  join(owner: string, claimant: Claimant, logCount: number): GroupMember {
    const key = keyOf(owner, claimant.group, claimant.memberId);
    const known = this.find(owner, claimant.group, claimant.memberId);
    if (known === null) this.#members.delete(key);
    if (known === null || logCount > known.subscriptions.size) this.#requireRoom(owner, known, logCount);
    const member = known ?? new GroupMember(this.#service, owner, claimant);
    this.#members.set(key, member);
    return member;
  }

  /** Resolves when the member's leases are released. The server does that, because the client may be gone by then. */
  async remove(member: GroupMember, releaseDelayMs = 0): Promise<void> {
    const key = keyOf(member.owner, member.claimant.group, member.claimant.memberId);
    if (this.#members.get(key) === member) this.#members.delete(key);
    await this.#service.asServer((logs) => member.subscribe(logs, NO_LOGS, releaseDelayMs));
  }

  tick(nowMs: number): void {
    if (nowMs - this.#sweptMs < SWEEP_EVERY_MS) return;
    this.#sweptMs = nowMs;
    for (const member of this.#members.values()) if (member.isExpired(nowMs)) void this.remove(member);
  }

  /**
   * Shortens the leases, or a member that returns under a new id would wait for its own. They do not end at once,
   * because a member keeps its assignment while it reconnects, and would read beside its successor.
   */
  async stop(): Promise<void> {
    this.#isStopped = true;
    const delayOf = ({ claimant }: GroupMember): number =>
      Math.min(RECONNECT_MS_MAX, Math.floor(claimant.leaseMs / 3));
    await Promise.all(this.all().map((member) => this.remove(member, delayOf(member))));
  }

  #requireRoom(owner: string, joining: GroupMember | null, logCount: number): void {
    let total = Math.max(1, logCount);
    let owned = total;
    for (const member of this.#members.values()) {
      if (member === joining) continue;
      const count = Math.max(1, member.subscriptions.size);
      total += count;
      if (member.owner === owner) owned += count;
    }
    if (total <= this.#limits.total && owned <= this.#limits.perClient) return;
    const setting = total > this.#limits.total ? '--max-waiting-reads' : '--client-subscriptions';
    throw new KafkaRefusal(
      KafkaCode.GROUP_MAX_SIZE_REACHED,
      `group members subscribe to more topics than ${setting} allows`,
    );
  }
}
