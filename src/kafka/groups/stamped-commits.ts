// The offsets of groups that have a coordinator. The coordinator decides whether a client may commit, and stamps the
// commit. The node then stores it as a position, through each partition's leader (leader/stamps.ts).
import { ErrorCode, hasCode, ProtocolError } from '../../wire/errors.ts';
import type { TopicPartition } from '../../wire/partitions.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import { IGNORED_COMMIT, type Sender } from '../coordinator/messages.ts';
import { KAFKA_COMMIT, KAFKA_LEASE, LeaseAction } from '../leader/operations.ts';
import { STAMP_USE_MS } from '../leader/stamps.ts';
import { type KafkaCode, KafkaError } from '../protocol/errors.ts';
import { mapLimited } from '../requests/api.ts';
import { callCoordinator, within } from './coordinator-calls.ts';
import { NO_CLAIM } from './subscription.ts';

const TABLE_IDS_MAX = 100_000;
const WAIT_MS_MIN = 1_000;

export const NON_MEMBER: Sender = { memberId: '', instanceId: null, generation: -1 };

export interface OffsetCommit extends TopicPartition {
  readonly log: string;
  /** NONE deletes the position. */
  readonly offset: number;
}

/** Null for a commit that is stored. */
export type CommitOutcome = KafkaError | ProtocolError | null;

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
   * Resolves with the group's position, or NONE. No commit with a stamp below `stamp` changes it afterwards. Rejects
   * with a transient error while a lease from version 6 lasts.
   */
  async read({ logs }: KafkaCaller, group: string, log: string, stamp?: number): Promise<number> {
    const request = { ...NO_CLAIM, log, group, stamp, action: LeaseAction.READ };
    const { isHeld, position, tableId = 0 } = await logs.invoke(KAFKA_LEASE, request);
    if (isHeld === 1) throw new ProtocolError(ErrorCode.FENCED);
    if (this.#tableIds.size >= TABLE_IDS_MAX) this.#tableIds.clear();
    this.#tableIds.set(log, tableId);
    return position;
  }

  /** Returns the outcome of each commit. */
  async commit(
    caller: KafkaCaller,
    group: string,
    sender: Sender,
    commits: readonly OffsetCommit[],
  ): Promise<CommitOutcome[]> {
    const run: CommitRun = { caller, group, sender, dueMs: this.dueMsOf(caller), outcomes: new Map() };
    const attempts = async (): Promise<void> => {
      await this.#attempt(run, commits);
      // The partition has a new leader, or a higher stamp. The coordinator decides again.
      const fenced = commits.filter((commit) => hasCode(run.outcomes.get(commit), ErrorCode.FENCED));
      for (const commit of fenced) run.outcomes.delete(commit);
      await this.#attempt(run, fenced);
    };
    const failure = await failureOf(within(caller, run.dueMs, attempts()));
    return commits.map((commit) =>
      run.outcomes.has(commit) ? run.outcomes.get(commit)! : (failure ?? timedOut()),
    );
  }

  async #attempt(run: CommitRun, commits: readonly OffsetCommit[]): Promise<void> {
    const { caller, group, sender, outcomes } = run;
    const tableIds = await mapLimited(caller, commits, async (commit) => {
      const { log } = commit;
      const isKnown = this.#tableIds.has(log) && caller.may('consume', log);
      const failure = isKnown ? null : await failureOf(this.read(caller, group, log));
      if (failure !== null) outcomes.set(commit, failure);
      return this.#tableIds.get(log) ?? 0;
    });
    const ready = commits.flatMap((commit, i) =>
      outcomes.has(commit) ? [] : { commit, tableId: tableIds[i]! },
    );
    if (ready.length === 0) return;
    const partitions = ready.map(({ commit }) => commit);
    const { stamp, stampedAt, sessionMs, verdicts } = await callCoordinator(caller, group, 'stamp', {
      ...sender,
      partitions,
    });
    if (sessionMs > 0) this.noteMember(caller, sessionMs);
    // Clients that are not members may commit concurrently, so their commits have no order.
    const stamped = sessionMs > 0 ? { stamp, stampedAt } : { stamp };
    await mapLimited(caller, [...ready.entries()], async ([i, { commit, tableId }]) => {
      const { code, logUid } = verdicts[i]!;
      if (code !== 0) outcomes.set(commit, logUid === IGNORED_COMMIT ? null : new KafkaError(code as KafkaCode));
      if (code !== 0 || caller.front.nowMs >= run.dueMs) return;
      // A client that has given up on this connection may have committed a later offset on another one.
      if (caller.hasPeerEnded || caller.isClosed) return;
      const { log, offset } = commit;
      const request = { ...NO_CLAIM, log, group, offset, ...stamped, token: tableId };
      const uid = logUid === '' ? undefined : Buffer.from(logUid, 'hex');
      const failure = await failureOf(caller.logs.invoke(KAFKA_COMMIT, { ...request, logUid: uid }));
      if (hasCode(failure, ErrorCode.FENCED)) this.#tableIds.delete(log);
      if (failure === null) caller.front.noteCommit(group, log, offset);
      outcomes.set(commit, failure);
    });
  }
}

/** The commits of one request. */
interface CommitRun {
  readonly caller: KafkaCaller;
  readonly group: string;
  readonly sender: Sender;
  /** No commit is sent from this time on. */
  readonly dueMs: number;
  readonly outcomes: Map<OffsetCommit, CommitOutcome>;
}

const timedOut = (): ProtocolError => new ProtocolError(ErrorCode.TIMEOUT);

async function failureOf(work: Promise<unknown>): Promise<CommitOutcome> {
  try {
    await work;
    return null;
  } catch (error) {
    if (error instanceof KafkaError || error instanceof ProtocolError) return error;
    throw error;
  }
}
