// The leases on the positions of one log, in the memory of its leader and for one term. A lease decides which member
// of a Kafka consumer group reads the log.
//
// Invariants: a lease that has expired or was released is never renewed. A lease from an earlier term is renewed only
// if the position has not moved since its holder last saw it.
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import { POSITIONS_MAX, TIMEOUT_MS_DEFAULT } from '../../wire/limits.ts';
import type { LeaseHolder } from '../../wire/operations/consumers.ts';
import type { LeaseClaim } from '../../wire/operations/kafka-offsets.ts';

/** An ended lease is remembered until no request of its holder can arrive. */
const REMEMBER_MS = 2 * TIMEOUT_MS_DEFAULT;
/** The token of a released lease. No claim has it. */
const RELEASED = -1;

interface Lease extends LeaseHolder {
  readonly token: number;
  serial: number;
  untilMs: number;
}

export class LeaseTable {
  readonly term: number;
  /** Set once groups have a coordinator. The existing leases can still be renewed, but there are no new ones. */
  isClosed = false;
  readonly #sinceMs: number;
  readonly #leases = new Map<string, Lease>();
  #sweptMs: number;

  constructor(term: number, nowMs: number) {
    this.term = term;
    this.#sinceMs = nowMs;
    this.#sweptMs = nowMs;
  }

  /** A member may replace its own lease, so that it can continue on another node without waiting. */
  acquire(claim: LeaseClaim, hasSeenHolder: boolean, nowMs: number): boolean {
    if (this.isClosed) return false;
    const lease = this.#leases.get(claim.group);
    // A new leader knows no leases, so waiting members leave the holder one session timeout to renew.
    const isTaken =
      lease === undefined
        ? hasSeenHolder && nowMs < this.#sinceMs + claim.leaseMs
        : nowMs < lease.untilMs && lease.memberId !== claim.memberId;
    if (!isTaken) this.#store(claim, nowMs + claim.leaseMs, nowMs);
    return !isTaken;
  }

  /** `position` is the group's current position, including uncommitted changes. */
  renew(claim: LeaseClaim, position: number, nowMs: number): boolean {
    const lease = this.#leases.get(claim.group);
    if (lease === undefined) {
      if (this.isClosed) return false;
      const isUnmoved = position === claim.seenOffset || position === claim.sentOffset;
      if (isUnmoved) this.#store(claim, nowMs + claim.leaseMs, nowMs);
      return isUnmoved;
    }
    if (lease.token !== claim.token || nowMs >= lease.untilMs) return false;
    lease.untilMs = nowMs + claim.leaseMs;
    return true;
  }

  /** Whether the position may be stored now. A member's commit also renews its lease. */
  mayCommit(claim: LeaseClaim, position: number, nowMs: number): boolean {
    if (claim.memberId === '') return !this.isHeld(claim.group, nowMs);
    if (!this.renew(claim, position, nowMs)) return false;
    const lease = this.#leases.get(claim.group)!;
    if (claim.serial < lease.serial) return false;
    lease.serial = claim.serial;
    return true;
  }

  /**
   * Ends the lease. For `delayMs`, only the same member can acquire a new one. After an election this also tells the
   * waiting members that they need not wait any longer than that.
   */
  release(claim: LeaseClaim, nowMs: number, delayMs = 0): void {
    const lease = this.#leases.get(claim.group);
    if (lease !== undefined && lease.token !== claim.token) return;
    this.#store({ ...claim, token: RELEASED }, Math.min(nowMs + delayMs, lease?.untilMs ?? Infinity), nowMs);
  }

  isHeld(group: string, nowMs: number): boolean {
    return nowMs < (this.#leases.get(group)?.untilMs ?? -Infinity);
  }

  holders(nowMs: number): LeaseHolder[] {
    return [...this.#leases.values()].filter(({ untilMs }) => nowMs < untilMs);
  }

  #store(
    { group, memberId, clientId, clientHost, token, serial }: LeaseClaim,
    untilMs: number,
    nowMs: number,
  ): void {
    if (nowMs - this.#sweptMs >= REMEMBER_MS) this.#sweep(nowMs);
    if (this.#leases.size >= POSITIONS_MAX && !this.#leases.has(group)) {
      const message = `a log can have at most ${POSITIONS_MAX} active consumer groups`;
      throw new ProtocolError(ErrorCode.INVALID_ARGUMENT, { message });
    }
    this.#leases.set(group, { group, memberId, clientId, clientHost, token, serial, untilMs });
  }

  #sweep(nowMs: number): void {
    this.#sweptMs = nowMs;
    for (const [group, { untilMs }] of this.#leases)
      if (nowMs - untilMs >= REMEMBER_MS) this.#leases.delete(group);
  }
}
