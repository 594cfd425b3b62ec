// Produce and InitProducerId.
import { SMALL_SIZE } from '../../memory-gate/budget.ts';
import { isNameText } from '../../wire/layout.ts';
import { NONE, TIMEOUT_MS_DEFAULT } from '../../wire/limits.ts';
import { type AppendOutcome, failedOutcome } from '../connection/lanes.ts';
import { ITEM_COST_BYTES } from '../connection/pace.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import { KAFKA_APPEND } from '../leader/operations.ts';
import {
  FatalRequestError,
  KafkaCode,
  KafkaError,
  KafkaRefusal,
  toProduceError,
} from '../../kafka-wire/errors.ts';
import { int64, NO_BYTES, type ValueOf } from '../../kafka-wire/schema.ts';
import { initProducerIdLayout, PRODUCE_LAYOUT } from '../../kafka-wire/messages.ts';
import { randomId } from '../random-id.ts';
import { convertBatch, isCompressed, NO_TRANSACTIONS, sequenceOf } from '../records/decode.ts';
import { logOfPartition } from '../topics/partitions.ts';
import { arrangeLike, type KafkaCall, kafkaApi, UNPACED_ITEMS } from './api.ts';
import { batchSizeMaxOf } from '../topics/configs.ts';

/** A request with more partitions runs alone and stays charged, because each partition needs memory until the end. */
const OVERLAP_PARTITIONS_MAX = 64;
/** Clients know KAFKA_STORAGE_ERROR from this version on. */
const STORAGE_ERROR_VERSION = 4;
const ALL_ACKS = -1;
/** A shorter timeout is raised to this, because a single Kafka broker waits for no sync and so never exceeds one. */
const TIMEOUT_MS_MIN = 1_000;

type ProduceRequest = ValueOf<typeof PRODUCE_LAYOUT.request>;
const { response } = PRODUCE_LAYOUT;

export const PRODUCE = kafkaApi({ ...PRODUCE_LAYOUT, versions: [3, 9], serve: produce });

/** The id is random and is not stored. A log learns of the producer with its first batch. */
export const INIT_PRODUCER_ID = kafkaApi({
  ...initProducerIdLayout(int64),
  versions: [0, 4],
  serve({ caller }, { transactionalId }) {
    const { service, newProducers, nowMs } = caller.front;
    if (transactionalId === '') {
      const producerId = randomId(service);
      newProducers.add(producerId, nowMs);
      return { error: KafkaCode.NONE, producerId, epoch: 0 };
    }
    const error = caller.refuse(KafkaCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED, NO_TRANSACTIONS);
    return { error, producerId: -1, epoch: -1 };
  },
});

/** A batch of a request. `outcome` is null until the batch is stored or has failed. */
interface Submitted {
  readonly log: string;
  readonly index: number;
  outcome: AppendOutcome | null;
}

/** What the batches of one request share. */
interface ProduceRun {
  readonly given: ProduceRequest;
  readonly deadlineMs: number;
  /** The bytes by which the conversion has enlarged the batches since the request last had its quota. */
  growth: number;
}

async function produce(call: KafkaCall, given: ProduceRequest): Promise<ValueOf<typeof response> | null> {
  const { caller } = call;
  const run = { given, deadlineMs: caller.front.nowMs + timeoutOf(given), growth: 0 };
  const batches: Submitted[] = [];
  const pending: Promise<unknown>[] = [];
  for (const { name, partitions } of given.topics) {
    for (const partition of partitions) {
      if (run.growth > caller.front.batchLimits.rawSizeMax) await waitForQuota(caller, run);
      const isPaced = pending.length >= UNPACED_ITEMS;
      while (!mayConvert(caller, partition.records, isPaced)) await waitToConvert(caller);
      if (isPaced) caller.front.pace.add(caller, ITEM_COST_BYTES);
      const batch: Submitted = { log: name, index: partition.index, outcome: null };
      batches.push(batch);
      pending.push(submit(caller, run, name, partition).then((outcome) => (batch.outcome = outcome)));
      partition.records = NO_BYTES;
    }
  }
  if (Math.max(pending.length, given.topics.length) <= OVERLAP_PARTITIONS_MAX) call.allowNext();
  const finished = Promise.all(pending);
  if (run.deadlineMs !== Infinity) await caller.alarms.waitUntil(run.deadlineMs, finished);
  // The alarm also rings when the connection is about to end.
  if (caller.front.nowMs < run.deadlineMs) await finished;
  const results = batches.map((batch) => toResponse(call, batch));
  if (given.acks !== 0) return { topics: arrangeLike(given.topics, results) };
  const failed = results.find(({ error }) => error !== KafkaCode.NONE);
  if (failed === undefined) return null;
  throw new FatalRequestError(
    `a batch with acks=0 got error ${failed.error}, which only a closed connection can report`,
  );
}

/** As in Kafka, the timeout applies only to `acks=all`. The service's own timeout covers the longer ones. */
function timeoutOf({ acks, timeoutMs }: ProduceRequest): number {
  return acks === ALL_ACKS && timeoutMs < TIMEOUT_MS_DEFAULT ? Math.max(TIMEOUT_MS_MIN, timeoutMs) : Infinity;
}

/** A request is admitted at its compressed size, so one with many batches could exceed the quota without limit. */
async function waitForQuota(caller: KafkaCaller, run: ProduceRun): Promise<void> {
  run.growth = 0;
  while (!caller.isHurried) {
    const excess = caller.logs.takeQuota(0);
    if (excess === null) return;
    await caller.alarms.waitUntil(caller.front.nowMs + excess.retryAfterMs);
  }
}

/**
 * Reserves memory for the converted batch, whose size is known only afterwards. The gate does not delay small
 * amounts, so the reservation is small only for a batch that cannot expand or add to others.
 */
function mayConvert(caller: KafkaCaller, records: Buffer, isPaced: boolean): boolean {
  if (caller.isClosed) return true;
  const isAlone = !isPaced && caller.lanes.isEmpty && !isCompressed(records);
  const size = isAlone ? records.length : Math.max(records.length, SMALL_SIZE + 1);
  return (size <= SMALL_SIZE || caller.front.pace.hasRoom) && caller.appendMemory.reserve(size);
}

function waitToConvert(caller: KafkaCaller): Promise<unknown> {
  return caller.appendMemory.isRefused ? caller.appendMemory.waitForRoom() : caller.front.pace.wait(caller);
}

/** Converts and queues the batch before it returns. */
function submit(
  caller: KafkaCaller,
  run: ProduceRun,
  topic: string,
  { index, records }: ProduceRequest['topics'][number]['partitions'][number],
): Promise<AppendOutcome> {
  const { appendMemory, logs, lanes, front } = caller;
  const { acks, transactionalId } = run.given;
  const partition = { topic, index };
  let size = 0;
  try {
    if (caller.isClosed || (caller.hasPeerEnded && sequenceOf(records).producerId !== NONE))
      throw new KafkaError(KafkaCode.NOT_LEADER_OR_FOLLOWER);
    if (acks < -1 || acks > 1)
      throw new KafkaRefusal(KafkaCode.INVALID_REQUIRED_ACKS, 'acks must be all, 0 or 1');
    if (transactionalId !== '')
      throw new KafkaRefusal(KafkaCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED, NO_TRANSACTIONS);
    if (!isNameText(topic)) throw new KafkaError(KafkaCode.UNKNOWN_TOPIC_OR_PARTITION);
    if (!logs.mayAppend(topic)) {
      lanes.noteRefusal(partition, sequenceOf(records), KafkaCode.TOPIC_AUTHORIZATION_FAILED);
      return refuseForbidden(caller, topic);
    }
    logOfPartition(caller, topic, index);
    const sizeMax = batchSizeMaxOf(front.service.find(topic, null)?.log.settings.declared?.configs);
    if (records.length > sizeMax)
      throw new KafkaRefusal(
        KafkaCode.MESSAGE_TOO_LARGE,
        `a batch must fit the topic's max.message.bytes of ${sizeMax}`,
      );
    // A batch that fails to convert may have expanded to the limit first.
    const worstSize = isCompressed(records) ? front.batchLimits.rawSizeMax : records.length;
    front.pace.add(caller, worstSize);
    const batch = convertBatch(records, front.batchLimits);
    for (const part of batch.parts) size += part.length;
    front.pace.add(caller, size - worstSize);
    const growth = Math.max(0, size - records.length);
    run.growth += growth;
    front.service.parts.quotas?.charge(caller.identity.name, growth);
    return lanes.append(partition, batch, run.deadlineMs).finally(() => appendMemory.release(size));
  } catch (error) {
    const refusal = toProduceError(error);
    if (isNameText(topic)) lanes.noteRefusal(partition, sequenceOf(records), refusal.code);
    return Promise.resolve(failedOutcome(refusal));
  } finally {
    appendMemory.commit(size);
  }
}

/** Sends an empty append, so that the service builds, counts and audits the refusal. */
function refuseForbidden({ logs }: KafkaCaller, log: string): Promise<AppendOutcome> {
  return logs.invoke(KAFKA_APPEND, { log, batches: [] }).then(
    () => failedOutcome(new KafkaError(KafkaCode.NOT_LEADER_OR_FOLLOWER, 'the policy has changed')),
    (error: unknown) => failedOutcome(toProduceError(error)),
  );
}

function toResponse(
  { caller, version }: KafkaCall,
  { log, index, outcome }: Submitted,
): ValueOf<typeof response>['topics'][number]['partitions'][number] {
  const { error, offset, logStart } =
    outcome ??
    failedOutcome(new KafkaError(KafkaCode.REQUEST_TIMED_OUT, 'the batch was not committed in time'));
  if (error === null) return { index, error: KafkaCode.NONE, offset, logStart, message: null };
  const { code, message } = caller.report(error, error.code, log);
  const isTooNew = code === KafkaCode.KAFKA_STORAGE_ERROR && version < STORAGE_ERROR_VERSION;
  return {
    index,
    error: isTooNew ? KafkaCode.NOT_LEADER_OR_FOLLOWER : code,
    offset: NONE,
    logStart,
    message: message || null,
  };
}
