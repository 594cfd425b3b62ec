// Fetch. A Kafka offset is the log's own offset, or that of the original if compaction has copied the record.
//
// Invariant: a Fetch holds no records while it waits, whether for new records or for memory.
import { FETCH_BYTES_MAX } from '../../serve/reads/fetch.ts';
import { ErrorCode, hasCode } from '../../wire/errors.ts';
import { NONE, TIMEOUT_MS_DEFAULT } from '../../wire/limits.ts';
import { partitionName } from '../../wire/partitions.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import type { LogEnd } from '../connection/watches.ts';
import type { Deliveries } from '../groups/deliveries.ts';
import { reportFirstFetches } from '../lag/report-fetches.ts';
import { KafkaCode, KafkaError } from '../../kafka-wire/errors.ts';
import {
  array,
  bytes,
  changedIn,
  int16,
  int32,
  int64,
  int8,
  leaderEpoch,
  NO_BYTES,
  preset,
  type Schema,
  since,
  string,
  struct,
  text,
  throttleTime,
  type Topics,
  until,
  uuid,
  type ValueOf,
} from '../../kafka-wire/schema.ts';
import { encodeBatches, encodeEmptyBatch } from '../records/encode.ts';
import { seesCluster } from '../topics/brokers.ts';
import { logOfPartition } from '../topics/partitions.ts';
import { isUnreadable } from '../topics/reachability.ts';
import { arrangeLike, type KafkaCall, kafkaApi, mapLimited } from './api.ts';
import { type Page, PageReader, type Reading, type Wanted } from './fetch-pages.ts';

/** One response may take this share of the memory for responses, but always one batch. */
const BUDGET_SHARE = 0.25;
/** A Fetch that has fewer than `minBytes` reads its logs again at most this often, and not for every append. */
const REREAD_EVERY_MS = 50;
const TOPIC_ID_VERSION = 13;

/** `name` is the topic's id from TOPIC_ID_VERSION on. */
function topicsOf<Partition>(partition: Schema<Partition>): Schema<Topics<Partition>> {
  return array(struct({ name: changedIn(TOPIC_ID_VERSION, string, uuid), partitions: array(partition) }));
}

/** kafka-python 2.0 sends version 4, and raises an IndexError if it gets only an empty batch. */
const EMPTY_BATCH_VERSION = 5;

const request = struct({
  replicaId: until(14, preset(int32, -1)),
  maxWaitMs: int32,
  minBytes: int32,
  maxBytes: int32,
  isolationLevel: preset(int8, 0),
  sessionId: since(7, preset(int32, 0)),
  sessionEpoch: since(7, preset(int32, -1)),
  topics: topicsOf(
    struct({
      index: int32,
      leaderEpoch: since(9, leaderEpoch),
      offset: int64,
      lastFetchedEpoch: since(12, leaderEpoch),
      logStart: since(5, preset(int64, -1)),
      maxBytes: int32,
    }),
  ),
  forgottenTopics: since(7, preset(topicsOf(int32), [])),
  rack: since(11, preset(text, '')),
});

const partitionResponse = struct({
  index: int32,
  error: int16,
  highWatermark: int64,
  lastStableOffset: int64,
  logStart: since(5, int64),
  abortedTransactions: preset(array(struct({ producerId: int64, firstOffset: int64 })), []),
  preferredReplica: since(11, preset(int32, -1)),
  records: bytes,
});

const response = struct({
  throttleTime,
  error: since(7, preset(int16, KafkaCode.NONE)),
  /** The id 0 declines a fetch session, so the client always sends its complete request. */
  sessionId: since(7, preset(int32, 0)),
  topics: topicsOf(partitionResponse),
});

export const FETCH = kafkaApi({
  key: 1,
  name: 'Fetch',
  versions: [4, 15],
  flexibleSince: 12,
  request,
  response,
  serve: fetch,
});

async function fetch(
  { caller, version }: KafkaCall,
  given: ValueOf<typeof request>,
): Promise<ValueOf<typeof response>> {
  if (given.sessionId) return { error: KafkaCode.FETCH_SESSION_ID_NOT_FOUND, topics: [] };
  const { front, responseMemory, places, fetchOrder } = caller;
  // A client that knows other brokers commits through its coordinator, also after this node has stopped.
  const deliveries = front.deliveries === null || seesCluster(caller) ? null : front.deliveries;
  const deadlineMs = front.nowMs + (given.minBytes > 0 ? Math.min(given.maxWaitMs, TIMEOUT_MS_DEFAULT) : 0);
  const wanted = given.topics.flatMap(({ name, partitions }) => {
    const topic = version < TOPIC_ID_VERSION ? name : front.topicIds.nameOf(name);
    return partitions.map((one) => ({ ...findLog(caller, topic, one.index), ...one }));
  });
  if (front.brokerLosses.announcesTo(caller, version, front.nowMs) && seesCluster(caller))
    for (const one of wanted) one.refusal ??= new KafkaError(KafkaCode.NOT_LEADER_OR_FOLLOWER);
  reportFirstFetches(caller, wanted);
  places.keepOnly(wanted.map(({ log }) => log));
  const order = fetchOrder.arrange(wanted);

  /** Returns the response, or the wait after which the logs have to be read again. */
  const attempt = async (): Promise<ValueOf<typeof response> | { readonly wait: Promise<unknown> }> => {
    const roomBytes = responseMemory.reservedBytes || BUDGET_SHARE * front.gates.responses.budget.capacity;
    const sizeMax = Math.min(given.maxBytes, FETCH_BYTES_MAX, Math.floor(roomBytes));
    const reader = new PageReader(caller, sizeMax);
    const readings = await mapLimited(caller, order, (at) =>
      reader.read(wanted[at]!, at === order[0] && fetchOrder.wasLeftOut(wanted[at]!)),
    );
    if (caller.isClosed) return { topics: [] };
    const mayWait = front.nowMs < deadlineMs && !caller.isHurried;
    if (mayWait && deliveries?.isPaused) return { wait: caller.alarms.waitUntil(deadlineMs) };
    const ends = mayWait && reader.size < given.minBytes ? endsOf(readings) : null;
    if (!responseMemory.reserve(ends === null ? reader.size : 0))
      return { wait: responseMemory.waitForRoom() };
    if (ends !== null) return { wait: waitForMore(caller, ends, reader.size > 0, deadlineMs) };
    if (!deliveries?.isPaused) caller.readAhead.served(readings, sizeMax);
    fetchOrder.served(readings, sizeMax);
    const results = new Array<ValueOf<typeof partitionResponse>>(wanted.length);
    for (const [i, reading] of readings.entries())
      results[order[i]!] = toResponse(caller, reading, deliveries, version);
    return { topics: arrangeLike(given.topics, results) };
  };

  for (;;) {
    const result = await attempt();
    if (!('wait' in result)) return result;
    await result.wait;
  }
}

/**
 * `topic` is null for an unknown id. A missing partition keeps the name of its log, so that the connection remembers
 * its place and notices when the partition is recreated.
 */
function findLog(caller: KafkaCaller, topic: string | null, index: number): Pick<Wanted, 'log' | 'refusal'> {
  if (topic === null) return { log: '', refusal: new KafkaError(KafkaCode.UNKNOWN_TOPIC_ID) };
  try {
    const log = logOfPartition(caller, topic, index);
    // The read would wait for a leader, and delay the records of the other partitions.
    if (isUnreadable(caller.front.service.parts.directory, log) && caller.may('read', log))
      throw new KafkaError(KafkaCode.NOT_LEADER_OR_FOLLOWER);
    return { log, refusal: null };
  } catch (refusal) {
    return { log: index === 0 ? topic : partitionName(topic, index), refusal };
  }
}

/** Returns the ends of the logs if every log was read to its end, and otherwise null. */
function endsOf(readings: readonly Reading[]): LogEnd[] | null {
  const ends = readings.flatMap(({ wanted: { log }, page }) =>
    page !== null && (page.size === 0 || page.nextOffset >= page.end)
      ? { log, logUid: page.logUid, offset: page.ordered?.logEnd ?? page.end }
      : [],
  );
  return ends.length === readings.length ? ends : null;
}

async function waitForMore(
  { front, alarms, watches }: KafkaCaller,
  ends: readonly LogEnd[],
  hasRecords: boolean,
  deadlineMs: number,
): Promise<void> {
  if (hasRecords) await alarms.waitUntil(Math.min(deadlineMs, front.nowMs + REREAD_EVERY_MS));
  if (front.nowMs < deadlineMs) await watches.waitForRecords(ends, deadlineMs);
}

function toResponse(
  caller: KafkaCaller,
  reading: Reading,
  deliveries: Deliveries | null,
  version: number,
): ValueOf<typeof partitionResponse> {
  const { log, index, offset } = reading.wanted;
  try {
    if (reading.page === null) throw reading.error;
    const { size, end, logStart, nextOffset } = reading.page;
    const { nowMs } = caller.front;
    const records = deliveries?.isPaused ? NO_BYTES : recordsOf(reading.page, version);
    if (size > 0 && records.length > 0) deliveries?.noteDelivery(caller, log, nextOffset, nowMs);
    return { index, error: KafkaCode.NONE, highWatermark: end, lastStableOffset: end, logStart, records };
  } catch (error) {
    const { code, message } = caller.report(
      asOffsetError(caller, reading.wanted, error),
      KafkaCode.NOT_LEADER_OR_FOLLOWER,
      log,
    );
    if (code === KafkaCode.OFFSET_OUT_OF_RANGE) caller.front.notices.outOfRange(log, offset, message, caller);
    return {
      index,
      error: code,
      highWatermark: NONE,
      lastStableOffset: NONE,
      logStart: NONE,
      records: NO_BYTES,
    };
  }
}

/**
 * An empty batch lets a client reach an end whose records are gone. It does not count toward `minBytes`, because
 * kafkajs does not move past it, and would fetch it again immediately.
 */
function recordsOf({ batches, offset, size, end, converted, ordered }: Page, version: number): Buffer {
  if (ordered?.isGap && version >= EMPTY_BATCH_VERSION) return encodeEmptyBatch(end - 1);
  return (ordered ?? converted)?.records ?? encodeBatches(batches, offset, size);
}

/**
 * The consumer's offset means nothing in another log of the same name. The connection is told so once. If the log
 * was replaced only during this request, the client retries.
 */
function asOffsetError({ places }: KafkaCaller, { log, offset }: Wanted, error: unknown): unknown {
  if (!hasCode(error, ErrorCode.LOG_CHANGED) || places.uidAt(log, offset) === null) return error;
  places.forget(log);
  return new KafkaError(KafkaCode.OFFSET_OUT_OF_RANGE, 'the log was recreated or restored');
}
