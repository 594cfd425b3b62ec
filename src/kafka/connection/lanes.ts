// Keeps the order of one connection's batches on their way to a log's leader.
//
// While this node leads the log, batches reach it at once and overlap. Otherwise one request is in flight, and the
// batches that arrive meanwhile form the next request, so that they still share a round trip and a sync.
//
// Invariants: a batch is sent only when no earlier batch can be stored after it. After a transient failure, the
// batches that are still queued fail too, so that they do not overtake the client's retry.
import { lacksVersion } from '../../serve/version.ts';
import { ErrorCode, hasCode } from '../../wire/errors.ts';
import { NONE } from '../../wire/limits.ts';
import {
  type AppendResponse,
  type ConvertedBatch,
  KAFKA_APPEND,
  KAFKA_VERSION,
} from '../leader/operations.ts';
import { SEQUENCE_END } from '../leader/sequences.ts';
import { KafkaCode, KafkaError, KafkaRefusal, toProduceError } from '../protocol/errors.ts';
import type { KafkaCaller } from './caller.ts';

/** A request to the leader takes no further batch once it has this size, or this many batches. */
const BUNDLE_SIZE = 1024 * 1024;
const BUNDLE_BATCHES_MAX = 1024;
/** The number of logs for which a connection remembers a failed batch. */
const FAILURES_MAX = 1024;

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
  /** Until this time, the batch waits for the client's quota. */
  readonly deadlineMs: number;
  resolve(outcome: AppendOutcome): void;
}

interface AppendLane {
  readonly log: string;
  readonly queue: Queued[];
  inFlight: number;
  /** Whether the request in flight went through the handlers, where a later one could overtake it. */
  isExclusive: boolean;
}

type SequencePlace = Pick<ConvertedBatch, 'producerId' | 'epoch' | 'sequence'>;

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
  /** By log: the first batch of an idempotent producer that has failed transiently and was not retried yet. */
  readonly #failures = new Map<string, SequencePlace>();

  constructor(caller: KafkaCaller) {
    this.#caller = caller;
  }

  get isEmpty(): boolean {
    return this.#lanes.size === 0;
  }

  append(log: string, batch: ConvertedBatch, deadlineMs: number): Promise<AppendOutcome> {
    const lane = this.#lanes.get(log) ?? { log, queue: [], inFlight: 0, isExclusive: false };
    this.#lanes.set(log, lane);
    return new Promise((resolve) => {
      // Sending waits for the other requests of the same chunk of input.
      if (lane.queue.push({ batch, deadlineMs, resolve }) === 1) queueMicrotask(() => this.#advance(lane));
    });
  }

  #advance(lane: AppendLane): void {
    const { logs, front } = this.#caller;
    while (lane.queue.length > 0 && !lane.isExclusive) {
      const isDirect = !lacksVersion(front.service, KAFKA_VERSION.version) && logs.stateAtHand(lane) !== null;
      if (!isDirect && lane.inFlight > 0) return;
      lane.isExclusive = !isDirect;
      lane.inFlight++;
      void this.#run(lane, takeBundle(lane.queue));
    }
    if (lane.inFlight === 0 && this.#lanes.get(lane.log) === lane) this.#lanes.delete(lane.log);
  }

  async #run(lane: AppendLane, bundle: readonly Queued[]): Promise<void> {
    let outcomes: AppendOutcome[];
    try {
      outcomes = outcomesOf(await this.#send(lane.log, bundle));
    } catch (error) {
      const outcome = failedOutcome(toProduceError(error));
      outcomes = bundle.map(() => outcome);
    }
    for (const [i, { batch, resolve }] of bundle.entries())
      resolve(this.#reviewed(lane.log, batch, outcomes[i]!));
    if (outcomes.some(({ error }) => error !== null && TRANSIENT_CODES.has(error.code))) {
      for (const { batch, resolve } of lane.queue.splice(0))
        resolve(this.#reviewed(lane.log, batch, failedOutcome(behindFailure())));
    }
    lane.inFlight--;
    lane.isExclusive = false;
    this.#advance(lane);
  }

  /** Waits while the client is over its quota, which is how Kafka throttles. */
  async #send(log: string, bundle: readonly Queued[]): Promise<AppendResponse> {
    const caller = this.#caller;
    const batches = bundle.map(({ batch }) => batch);
    for (;;) {
      try {
        return await caller.logs.invoke(KAFKA_APPEND, { log, batches });
      } catch (error) {
        if (!hasCode(error, ErrorCode.OVERLOADED) || error.retryAfterMs === 0 || caller.isHurried)
          throw error;
        const dueMs = caller.front.nowMs + error.retryAfterMs;
        if (dueMs > bundle[0]!.deadlineMs) throw error;
        await caller.alarms.waitUntil(dueMs);
      }
    }
  }

  /**
   * Reports a gap in the sequence as transient if an earlier failure on this connection explains it. After error 45
   * or 59 a client may stop, or start a new epoch, in which the retry of the earlier batch would be stored again.
   */
  #reviewed(
    log: string,
    { producerId, epoch, sequence }: SequencePlace,
    outcome: AppendOutcome,
  ): AppendOutcome {
    if (producerId === NONE) return outcome;
    const code = outcome.error?.code ?? KafkaCode.NONE;
    const failure = this.#failures.get(log);
    const isSameEpoch = failure?.producerId === producerId && failure.epoch === epoch;
    if (isSameEpoch && isAfter(sequence, failure.sequence) && code !== KafkaCode.NONE)
      return GAP_CODES.has(code) ? failedOutcome(behindFailure()) : outcome;
    if (TRANSIENT_CODES.has(code)) {
      if (this.#failures.size >= FAILURES_MAX) this.#failures.clear();
      this.#failures.set(log, { producerId, epoch, sequence });
    } else if (isSameEpoch && !isAfter(failure.sequence, sequence)) {
      this.#failures.delete(log);
    }
    return outcome;
  }
}

function isAfter(sequence: number, other: number): boolean {
  return sequence !== other && (sequence - other + SEQUENCE_END) % SEQUENCE_END < SEQUENCE_END / 2;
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
