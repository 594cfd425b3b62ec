// The offsets of groups. The coordinator decides whether a client may commit, and stamps the
// commit. The node then stores it as a position, through each partition's leader (leader/stamps.ts). This file has
// what a node remembers between requests, and commit-run.ts has the steps of one request.
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import type { Sender } from '../coordinator/messages.ts';
import { KAFKA_LEASE, LeaseAction } from '../leader/operations.ts';
import { STAMP_USE_MS } from '../leader/stamps.ts';
import { NO_CLAIM } from '../../wire/operations/kafka-offsets.ts';

const TABLE_IDS_MAX = 100_000;
const WAIT_MS_MIN = 1_000;

export const NON_MEMBER: Sender = { memberId: '', instanceId: null, generation: -1 };

export interface CommittedOffset {
  /** NONE if the group has no position. */
  readonly offset: number;
  readonly metadata?: string;
}

export class StampedCommits {
  /** The latest known id of each log's StampTable. */
  readonly #tableIds = new Map<string, number>();
  readonly #sessionsMs = new WeakMap<KafkaCaller, number>();

  /** Records that a member with this session timeout uses the connection. */
  noteMember(caller: KafkaCaller, sessionMs: number): void {
    this.#sessionsMs.set(caller, sessionMs);
  }

  /**
   * A member's heartbeats wait behind its other requests on the connection. A request for an unavailable partition
   * must therefore end well before the member's session does.
   */
  dueMsOf(caller: KafkaCaller): number {
    const sessionMs = this.#sessionsMs.get(caller) ?? Infinity;
    return caller.front.nowMs + Math.min(STAMP_USE_MS, Math.max(WAIT_MS_MIN, sessionMs / 3));
  }

  /**
   * Resolves with the group's position. No commit with a stamp below `stamp` changes it afterwards. Rejects
   * with a transient error while a leader of release 0.10 still has a lease from active version 6.
   */
  async read({ logs }: KafkaCaller, group: string, log: string, stamp?: number): Promise<CommittedOffset> {
    const request = { ...NO_CLAIM, log, group, stamp, action: LeaseAction.READ };
    const { isHeld, position, tableId = 0, metadata = '' } = await logs.invoke(KAFKA_LEASE, request);
    if (isHeld === 1) throw new ProtocolError(ErrorCode.FENCED);
    if (this.#tableIds.size >= TABLE_IDS_MAX) this.#tableIds.clear();
    this.#tableIds.set(log, tableId);
    return { offset: position, metadata };
  }

  /** Resolves with the id of the log's StampTable, which may be outdated. Rejects unless the client may consume the log. */
  async tableIdOf(caller: KafkaCaller, group: string, log: string): Promise<number> {
    if (!this.#tableIds.has(log) || !caller.may('consume', log)) await this.read(caller, group, log);
    return this.#tableIds.get(log) ?? 0;
  }

  forgetTableId(log: string): void {
    this.#tableIds.delete(log);
  }
}
