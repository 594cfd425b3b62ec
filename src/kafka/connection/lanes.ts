// Keeps the order of one connection's batches on their way to a log's leader.
//
// While this node leads the log, batches reach it at once and overlap. Otherwise one request is in flight, and the
// batches that arrive meanwhile form the next request, so that they still share a round trip and a sync.
//
// Invariants: a batch is sent only when no earlier batch can be stored after it. After a transient failure, the
// batches that are still queued fail too, so that they do not overtake the client's retry.
//
// A lane belongs to a partition and not to a log, because this node may learn between two batches which log that is.
import { NONE } from '../../wire/limits.ts';
import type { TopicPartition } from '../../wire/partitions.ts';
import { type AppendResponse, type ConvertedBatch, KAFKA_APPEND } from '../leader/operations.ts';
import { KafkaCode, KafkaError, KafkaRefusal, toProduceError } from '../../kafka-wire/errors.ts';
import { findLogOfPartition, logOfPartition } from '../topics/partitions.ts';
import type { KafkaCaller } from './caller.ts';
import { FailedBatches, type SequencePlace } from './failures.ts';

/** A request to the leader takes no further batch once it has this size, or this many batches. */
const BUNDLE_SIZE = 1024 * 1024;
const BUNDLE_BATCHES_MAX = 1024;

const TRANSIENT_CODES: ReadonlySet<number> = new Set([
  KafkaCode.UNKNOWN_TOPIC_OR_PARTITION,
  KafkaCode.NOT_LEADER_OR_FOLLOWER,
  KafkaCode.REQUEST_TIMED_OUT,
  KafkaCode.KAFKA_STORAGE_ERROR,
]);
const GAP_CODES: ReadonlySet<number> = new Set([
  KafkaCode.OUT_OF_ORDER_SEQUENCE_NUMBER,
  KafkaCode.UNKNOWN_PRODUCER_ID,
]);

export interface AppendOutcome {
  readonly error: KafkaError | null;
  /** NONE after an error, or if the records do not have consecutive offsets. */
  readonly offset: number;
  /** NONE if the leader did not respond. */
  readonly logStart: number;
}

interface Queued {
  readonly batch: ConvertedBatch;
  /** The batch is not sent after this time, because its request has timed out. */
  readonly deadlineMs: number;
  resolve(outcome: AppendOutcome): void;
}

interface AppendLane extends TopicPartition {
  readonly key: string;
  readonly queue: Queued[];
  inFlight: number;
  /** The bundle in flight, if it went through the handlers, where a later one could overtake it. */
  exclusive: readonly Queued[] | null;
}

export function failedOutcome(error: KafkaError): AppendOutcome {
  return { error, offset: NONE, logStart: NONE };
}

const behindFailure = (): KafkaError =>
  new KafkaError(
    KafkaCode.NOT_LEADER_OR_FOLLOWER,
    'an earlier batch has failed, and must be sent again first',
  );

export class AppendLanes {
  readonly #caller: KafkaCaller;
  readonly #lanes = new Map<string, AppendLane>();
  /** The failures that the client retries, and all failures. */
  readonly #transientFailures = new FailedBatches();
  readonly #failures = new FailedBatches();

  constructor(caller: KafkaCaller) {
    this.#caller = caller;
  }

  get isEmpty(): boolean {
    return this.#lanes.size === 0;
  }

  /** Whether a batch of an idempotent producer may not have reached its leader yet. */
  get hasUndeliveredSequences(): boolean {
    return [...this.#lanes.values()].some(({ queue, exclusive }) =>
      [...queue, ...(exclusive ?? [])].some(({ batch }) => batch.producerId !== NONE),
    );
  }

  append(partition: TopicPartition, batch: ConvertedBatch, deadlineMs: number): Promise<AppendOutcome> {
    const key = keyOf(partition);
    const { topic, index } = partition;
    const lane = this.#lanes.get(key) ?? { key, topic, index, queue: [], inFlight: 0, exclusive: null };
    this.#lanes.set(key, lane);
    return new Promise((resolve) => {
      // Sending waits for the other requests of the same chunk of input.
      if (lane.queue.push({ batch, deadlineMs, resolve }) === 1) queueMicrotask(() => this.#advance(lane));
    });
  }

  /** Called for a batch that was refused before it reached a lane. */
  noteRefusal(partition: TopicPartition, batch: SequencePlace, code: KafkaCode): void {
    this.#failures.add(keyOf(partition), batch);
    if (TRANSIENT_CODES.has(code)) this.#transientFailures.add(keyOf(partition), batch);
  }

  #advance(lane: AppendLane): void {
    const { front } = this.#caller;
    while (lane.queue.length > 0 && lane.exclusive === null) {
      const isDirect = this.#isLedHere(lane);
      if (!isDirect && lane.inFlight > 0) return;
      if (front.nowMs >= lane.queue[0]!.deadlineMs) {
        this.#failQueue(lane);
        break;
      }
      const bundle = takeBundle(lane.queue);
      const isOldest = lane.inFlight === 0 && this.#isOldest(lane.key, bundle[0]!.batch);
      lane.exclusive = isDirect ? null : bundle;
      lane.inFlight++;
      void this.#run(lane, bundle, isOldest);
    }
    if (lane.inFlight === 0 && this.#lanes.get(lane.key) === lane) this.#lanes.delete(lane.key);
  }

  #isLedHere({ topic, index }: AppendLane): boolean {
    const { logs, front } = this.#caller;
    const log = findLogOfPartition(front.service.parts.directory, topic, index);
    return log !== null && logs.stateAtHand({ log }) !== null;
  }

  /** `isOldest` tells whether the bundle begins with its producer's oldest unacknowledged batch. */
  async #run(lane: AppendLane, bundle: readonly Queued[], isOldest: boolean): Promise<void> {
    const batches = bundle.map(({ batch }) => batch);
    const { newProducers, nowMs } = this.#caller.front;
    const mayBeForgotten = isOldest && !newProducers.has(batches[0]!.producerId, nowMs);
    let outcomes: AppendOutcome[];
    try {
      const log = logOfPartition(this.#caller, lane.topic, lane.index);
      const request = { log, batches, beginsWithOldest: mayBeForgotten || undefined };
      outcomes = outcomesOf(await this.#caller.logs.invoke(KAFKA_APPEND, request));
    } catch (error) {
      const outcome = failedOutcome(toProduceError(error));
      outcomes = bundle.map(() => outcome);
    }
    outcomes = outcomes.map((outcome, i) =>
      this.#reviewed(lane.key, batches[i]!, outcome, isOldest && i === 0),
    );
    for (const [i, { resolve }] of bundle.entries()) resolve(outcomes[i]!);
    if (outcomes.some(({ error }) => error !== null && TRANSIENT_CODES.has(error.code)))
      this.#failQueue(lane);
    lane.inFlight--;
    lane.exclusive = null;
    this.#advance(lane);
  }

  #failQueue({ key, queue }: AppendLane): void {
    for (const { batch, resolve } of queue.splice(0))
      resolve(this.#reviewed(key, batch, failedOutcome(behindFailure()), false));
  }

  /** A client that knows several brokers may have earlier batches on another connection, except when it retries. */
  #isOldest(key: string, batch: SequencePlace): boolean {
    if (this.#caller.entry.mayReachCluster) return this.#failures.beginsRetries(key, batch);
    return this.#followsNoFailure(key, batch);
  }

  #followsNoFailure(key: string, batch: SequencePlace): boolean {
    return !this.#failures.hasForgotten && !this.#failures.precedes(key, batch);
  }

  /**
   * Reports a gap in the sequence as transient if a retry can close it. After error 45 or 59 a client may stop, or
   * start a new epoch, in which the retry of an earlier batch would be stored again.
   */
  #reviewed(key: string, batch: SequencePlace, given: AppendOutcome, wasOldest: boolean): AppendOutcome {
    if (batch.producerId === NONE) return given;
    // A batch that has timed out may be stored.
    if (given.error === null || given.error.code === KafkaCode.REQUEST_TIMED_OUT)
      this.#caller.front.newProducers.delete(batch.producerId);
    if (given.error === null) {
      this.#transientFailures.clearThrough(key, batch);
      this.#failures.clearThrough(key, batch);
      return given;
    }
    const { code } = given.error;
    const isBehindRetry = this.#transientFailures.precedes(key, batch);
    // The retry of this batch will be sent as the oldest, and a log that has forgotten the producer accepts that.
    const hasBecomeOldest =
      code === KafkaCode.UNKNOWN_PRODUCER_ID && !wasOldest && this.#followsNoFailure(key, batch);
    const isExplained = (isBehindRetry && GAP_CODES.has(code)) || hasBecomeOldest;
    this.#failures.add(key, batch);
    if (isExplained || TRANSIENT_CODES.has(code)) this.#transientFailures.add(key, batch);
    else if (!isBehindRetry) this.#transientFailures.clearThrough(key, batch);
    return isExplained ? failedOutcome(behindFailure()) : given;
  }
}

function keyOf({ topic, index }: TopicPartition): string {
  return index === 0 ? topic : `${topic}/${index}`;
}

function takeBundle(queue: Queued[]): Queued[] {
  let count = 0;
  for (let size = 0; count < Math.min(queue.length, BUNDLE_BATCHES_MAX) && size < BUNDLE_SIZE; count++)
    for (const part of queue[count]!.batch.parts) size += part.length;
  return queue.splice(0, count);
}

function outcomesOf({ logStart, results }: AppendResponse): AppendOutcome[] {
  return results.map(({ code, message, offset }) => {
    if (code === KafkaCode.NONE) return { error: null, offset, logStart };
    const Kind = TRANSIENT_CODES.has(code) ? KafkaError : KafkaRefusal;
    return { error: new Kind(code as KafkaCode, message), offset, logStart };
  });
}
