// The commits of one request, for a group that has a coordinator. Each partition proceeds independently, so an
// unavailable one delays no other. Partitions that are ready together share one call to the coordinator.
import { ErrorCode, hasCode, ProtocolError } from '../../wire/errors.ts';
import type { TopicPartition } from '../../wire/partitions.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import { type CallResponse, OTHERS_PARTITION, type Sender } from '../coordinator/messages.ts';
import { KAFKA_COMMIT, NO_CLAIM } from '../../wire/operations/kafka-offsets.ts';
import { type KafkaCode, KafkaError } from '../../kafka-wire/errors.ts';
import { callCoordinator } from './coordinator-calls.ts';
import { NONE } from '../../wire/limits.ts';

export interface OffsetCommit extends TopicPartition {
  readonly log: string;
  /** NONE deletes the position. */
  readonly offset: number;
  readonly metadata?: string | undefined;
}

interface StampCall {
  readonly partitions: TopicPartition[];
  readonly response: Promise<CallResponse<'stamp'>>;
}

export class CommitRun {
  /** No commit is sent from this time on. */
  readonly dueMs: number;
  readonly #caller: KafkaCaller;
  readonly #group: string;
  readonly #sender: Sender;
  /** The call to the coordinator that is in progress, and the one that has not begun yet. */
  #currentCall: Promise<unknown> = Promise.resolve();
  #nextCall: StampCall | null = null;

  constructor(caller: KafkaCaller, group: string, sender: Sender) {
    this.dueMs = caller.front.commits.dueMsOf(caller);
    this.#caller = caller;
    this.#group = group;
    this.#sender = sender;
  }

  /** Rejects with KafkaError or ProtocolError. */
  async commit(commit: OffsetCommit): Promise<void> {
    try {
      await this.#attempt(commit);
    } catch (error) {
      if (!hasCode(error, ErrorCode.FENCED)) throw error;
      // The partition has a new leader, or a higher stamp. The coordinator decides again.
      this.#caller.front.commits.forgetTableId(commit.log);
      await this.#attempt(commit);
    }
  }

  async #attempt(commit: OffsetCommit): Promise<void> {
    const caller = this.#caller;
    const group = this.#group;
    const { commits } = caller.front;
    const { log, offset, metadata } = commit;
    this.#requireAwaited();
    // The table's id must be known before the stamp is requested (leader/stamps.ts).
    const token = await commits.tableIdOf(caller, group, log);
    this.#nextCall ??= this.#queueCall();
    const index = this.#nextCall.partitions.push(commit) - 1;
    const { stamp, stampedAt, sessionMs, verdicts } = await this.#nextCall.response;
    if (sessionMs > 0) commits.noteMember(caller, sessionMs);
    const { code, logUid } = verdicts[index]!;
    // Many applications keep committing the offsets of partitions that they have lost, and Java throws at an error.
    if (
      logUid === OTHERS_PARTITION &&
      offset !== NONE &&
      offset <= (await commits.read(caller, group, log)).offset
    )
      return;
    if (code !== 0) throw new KafkaError(code as KafkaCode);
    this.#requireAwaited();
    await caller.logs.invoke(KAFKA_COMMIT, {
      ...NO_CLAIM,
      log,
      logUid: logUid === '' ? undefined : Buffer.from(logUid, 'hex'),
      group,
      offset,
      metadata,
      token,
      stamp,
      // Clients that are not members may commit concurrently, so their commits have no order.
      stampedAt: sessionMs > 0 ? stampedAt : undefined,
    });
    caller.front.noteCommit(group, log, offset);
  }

  #queueCall(): StampCall {
    const partitions: TopicPartition[] = [];
    const response = this.#currentCall.then(() => {
      this.#nextCall = null;
      this.#requireAwaited();
      return callCoordinator(this.#caller, this.#group, 'stamp', { ...this.#sender, partitions });
    });
    this.#currentCall = Promise.allSettled([response]);
    return { partitions, response };
  }

  /** A client that has given up on this request or connection may have committed a later offset since. */
  #requireAwaited(): void {
    const { front, hasPeerEnded, isClosed } = this.#caller;
    if (front.nowMs >= this.dueMs || hasPeerEnded || isClosed) throw new ProtocolError(ErrorCode.TIMEOUT);
  }
}
