// One member's subscription to one log, and the lease that lets the member read it (leader/leases.ts).
//
// Invariant: this node regards a lease as expired no later than the leader does, because it measures the lease from
// the moment before each request.
import { unpooled } from '../../wire/bytes.ts';
import type { NodeService } from '../../serve/service.ts';
import { ErrorCode, hasCode, ignoreError, ProtocolError } from '../../wire/errors.ts';
import type { Logs } from '../../wire/session/logs.ts';
import { KAFKA_COMMIT, type LeaseClaim, NO_LEASE } from '../../wire/operations/kafka-offsets.ts';
import { KAFKA_LEASE, LeaseAction } from '../leader/operations.ts';
import { KafkaCode, KafkaError } from '../protocol/errors.ts';
import { randomId } from '../random-id.ts';

export type Claimant = Pick<LeaseClaim, 'group' | 'memberId' | 'clientId' | 'clientHost' | 'leaseMs'>;

interface HeldLease {
  readonly token: number;
  readonly logUid: Buffer;
  untilMs: number;
  serial: number;
  seenOffset: number;
  sentOffset: number;
}

export class LogSubscription {
  readonly log: string;
  /** The lease under which the member's current assignment has this log, or null. */
  assigned: HeldLease | null = null;
  /** The value of `assigned` in the latest generation that the client has used. */
  accepted: HeldLease | null = null;
  /** The error of the latest attempt to acquire or renew the lease, if retrying cannot resolve it. */
  refusal: ProtocolError | null = null;
  readonly #service: NodeService;
  readonly #claimant: Claimant;
  #lease: HeldLease | null = null;
  #hasSeenHolder = false;
  /**
   * Since this time, no leader has known that holder. The wait for it is also limited here, because each election or
   * reopening of the log restarts the leader's own limit.
   */
  #holderMissingSinceMs = Infinity;
  #refreshing: Promise<void> | null = null;
  #isCanceled = false;

  constructor(service: NodeService, claimant: Claimant, log: string) {
    this.#service = service;
    this.#claimant = claimant;
    this.log = log;
  }

  get lease(): HeldLease | null {
    if (this.#lease !== null && this.#service.clockMs >= this.#lease.untilMs) this.#lease = null;
    return this.#lease;
  }

  /** Renews the lease, or tries to acquire it. Concurrent calls share one request. */
  refresh(logs: Logs): Promise<void> {
    this.#refreshing ??= this.#refresh(logs).finally(() => {
      this.#refreshing = null;
    });
    return this.#refreshing;
  }

  /** Stores the group's position. Rejects with KafkaError unless the member was assigned the log under its lease. */
  async commit(logs: Logs, offset: number): Promise<void> {
    const { lease } = this;
    if (lease === null || lease !== this.assigned) throw new KafkaError(KafkaCode.ILLEGAL_GENERATION);
    const sentMs = this.#service.clockMs;
    const serial = ++lease.serial;
    const committing = logs.invoke(KAFKA_COMMIT, { ...this.#claim(lease), offset });
    lease.sentOffset = offset;
    try {
      await committing;
    } catch (error) {
      if (!hasCode(error, ErrorCode.FENCED) && !hasCode(error, ErrorCode.LOG_CHANGED)) throw error;
      // If the client has sent a later commit, the leader has refused only this one.
      if (serial === lease.serial) this.#lose(lease, hasCode(error, ErrorCode.FENCED));
      throw new KafkaError(KafkaCode.ILLEGAL_GENERATION);
    }
    if (serial === lease.serial) lease.seenOffset = offset;
    this.#extend(lease, sentMs);
  }

  /** Releases the lease, which other members can acquire after `delayMs`. If that fails, the lease expires instead. */
  async cancel(logs: Logs, delayMs = 0): Promise<void> {
    const { lease } = this;
    this.#isCanceled = true;
    this.#lease = null;
    if (lease === null) return;
    const request = { ...this.#claim(lease), action: LeaseAction.RELEASE, leaseMs: delayMs };
    await logs.invoke(KAFKA_LEASE, request).catch(ignoreError(ProtocolError));
  }

  async #refresh(logs: Logs): Promise<void> {
    const { lease } = this;
    try {
      await (lease === null ? this.#acquire(logs) : this.#renew(logs, lease));
      this.refusal = null;
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      // While the log has no leader, no other member can acquire the lease either.
      if (error.retriable || hasCode(error, ErrorCode.CANCELED)) return;
      this.refusal = error;
      if (this.#lease === lease) this.#lease = null;
    }
  }

  async #acquire(logs: Logs): Promise<void> {
    const { log } = this;
    const token = randomId(this.#service);
    const { leaseMs } = this.#claimant;
    const sentMs = this.#service.clockMs;
    const awaitsHolder = this.#hasSeenHolder && sentMs < this.#holderMissingSinceMs + leaseMs;
    const action = awaitsHolder ? LeaseAction.ACQUIRE_AFTER_HOLDER : LeaseAction.ACQUIRE;
    const request = { ...this.#claimant, ...NO_LEASE, log, token, action };
    const { isGranted, isHeld, logUid, position } = await logs.invoke(KAFKA_LEASE, request);
    this.#hasSeenHolder = isGranted === 0;
    this.#holderMissingSinceMs =
      isHeld === 1 ? Infinity : Math.min(this.#holderMissingSinceMs, this.#service.clockMs);
    if (isGranted === 0) return;
    this.#lease = {
      token,
      logUid: unpooled(logUid),
      untilMs: sentMs + leaseMs,
      serial: 0,
      seenOffset: position,
      sentOffset: position,
    };
    if (this.#isCanceled) await this.cancel(logs);
  }

  async #renew(logs: Logs, lease: HeldLease): Promise<void> {
    const sentMs = this.#service.clockMs;
    const { isGranted } = await logs.invoke(KAFKA_LEASE, {
      ...this.#claim(lease),
      action: LeaseAction.RENEW,
    });
    if (isGranted === 0) this.#lose(lease, true);
    else this.#extend(lease, sentMs);
  }

  #extend(lease: HeldLease, sentMs: number): void {
    lease.untilMs = Math.max(lease.untilMs, sentMs + this.#claimant.leaseMs);
  }

  /** A recreated log has no other holder to wait for. */
  #lose(lease: HeldLease, hasOtherHolder: boolean): void {
    if (this.#lease !== lease) return;
    this.#lease = null;
    this.#hasSeenHolder = hasOtherHolder;
  }

  #claim({ token, logUid, serial, seenOffset, sentOffset }: HeldLease): LeaseClaim & { logUid: Buffer } {
    return { ...this.#claimant, log: this.log, logUid, token, serial, seenOffset, sentOffset };
  }
}
