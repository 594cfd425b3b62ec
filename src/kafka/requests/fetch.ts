// Fetch. A Kafka offset is the log's own offset, and a response has one batch per log.
//
// Invariant: a Fetch holds no records while it waits, whether for new records or for memory.
import { unpackedSize } from '../../replica/records/unpack.ts';
import { FETCH_BYTES_MAX } from '../../serve/fetch.ts';
import { batchSize } from '../../wire/batch.ts';
import { ErrorCode, hasCode } from '../../wire/errors.ts';
import { NONE, TIMEOUT_MS_DEFAULT } from '../../wire/limits.ts';
import { From } from '../../wire/ops.ts';
import type { ReadResult } from '../../wire/session/logs.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import { KafkaCode, KafkaError } from '../protocol/errors.ts';
import {
  array,
  bytes,
  int8,
  int16,
  int32,
  int64,
  leaderEpoch,
  NO_BYTES,
  preset,
  since,
  string,
  struct,
  throttleTime,
  topicsOf,
  type ValueOf,
} from '../protocol/schema.ts';
import { encodeBatches, type StoredBatch } from '../records/encode.ts';
import { arrangeLike, type KafkaCall, kafkaApi, mapLimited, requirePartition } from './api.ts';

/** One response may take this share of the memory for responses, but always one batch. */
const BUDGET_SHARE = 0.25;

const request = struct({
  replicaId: preset(int32, -1),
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
      logStart: since(5, preset(int64, -1)),
      maxBytes: int32,
    }),
  ),
  forgottenTopics: since(7, preset(topicsOf(int32), [])),
  rack: since(11, preset(string, '')),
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

export const FETCH = kafkaApi({ key: 1, name: 'Fetch', versions: [4, 11], request, response, serve: fetch });

interface Wanted {
  readonly log: string;
  readonly index: number;
  readonly offset: number;
  readonly maxBytes: number;
}

interface Page {
  readonly logUid: Buffer;
  readonly logStart: number;
  readonly end: number;
  readonly batches: readonly StoredBatch[];
  /** The size of the batches once they are decompressed. */
  readonly size: number;
}

type Reading = { readonly wanted: Wanted } & (
  | { readonly page: Page }
  | { readonly page: null; readonly error: unknown }
);

async function fetch(
  { caller }: KafkaCall,
  given: ValueOf<typeof request>,
): Promise<ValueOf<typeof response>> {
  if (given.sessionId) return { error: KafkaCode.FETCH_SESSION_ID_NOT_FOUND, topics: [] };
  const { front, responseMemory, watches } = caller;
  const deadlineMs = front.nowMs + (given.minBytes > 0 ? Math.min(given.maxWaitMs, TIMEOUT_MS_DEFAULT) : 0);
  const wanted = given.topics.flatMap(({ name, partitions }) =>
    partitions.map((one) => ({ log: name, ...one })),
  );

  /** Returns the response, or the wait after which the logs have to be read again. */
  const attempt = async (): Promise<ValueOf<typeof response> | { readonly wait: Promise<unknown> }> => {
    const roomBytes = responseMemory.reservedBytes || BUDGET_SHARE * front.gates.responses.budget.capacity;
    const reader = new PageReader(caller, Math.min(given.maxBytes, FETCH_BYTES_MAX, Math.floor(roomBytes)));
    const readings = await mapLimited(caller, wanted, (one) => reader.read(one));
    if (caller.isClosed) return { topics: [] };
    if (!responseMemory.reserve(reader.size)) return { wait: responseMemory.waitForRoom() };
    const ends = readings.flatMap(({ wanted: { log }, page }) =>
      page?.size === 0 ? { log, logUid: page.logUid, offset: page.end } : [],
    );
    if (ends.length === wanted.length && front.nowMs < deadlineMs && !caller.isHurried)
      return { wait: watches.waitForRecords(ends, deadlineMs) };
    return {
      topics: arrangeLike(
        given.topics,
        readings.map((reading) => toResponse(caller, reading)),
      ),
    };
  };

  for (;;) {
    const result = await attempt();
    if (!('wait' in result)) return result;
    await result.wait;
  }
}

/** Reads the logs of one Fetch until their pages together reach a limit. */
class PageReader {
  size = 0;
  readonly #caller: KafkaCaller;
  readonly #sizeMax: number;
  /** Set when a batch did not fit the response. The remaining logs are not read, because theirs rarely would. */
  #isFull = false;

  constructor(caller: KafkaCaller, sizeMax: number) {
    this.#caller = caller;
    this.#sizeMax = Math.max(1, sizeMax);
  }

  async read(wanted: Wanted): Promise<Reading> {
    try {
      return { wanted, page: await this.#readPage(wanted) };
    } catch (error) {
      return { wanted, page: null, error };
    }
  }

  async #readPage({ log, index, offset, maxBytes }: Wanted): Promise<Page> {
    const { logs, watches } = this.#caller;
    requirePartition(log, index);
    if (!Number.isSafeInteger(offset) || offset < 0) {
      // This read fails for a missing log or permission, so only a log's consumers can cause a report about it.
      await logs.read({ log }, { from: From.NEXT, value: 0 }, { maxBytes: 1, waitMs: 0 });
      throw new KafkaError(KafkaCode.OFFSET_OUT_OF_RANGE);
    }
    const logUid = watches.uids.get(log) ?? (await logs.state({ log })).logUid;
    watches.uids.set(log, logUid);
    if (this.#isFull || this.size >= this.#sizeMax) {
      const { logStart, nextOffset } = await logs.state({ log, logUid });
      return { logUid, logStart, end: nextOffset, batches: [], size: 0 };
    }
    const sizeMax = Math.max(1, Math.min(maxBytes, this.#sizeMax - this.size));
    const start = { from: From.OFFSET, value: offset };
    const result = await logs.read({ log, logUid }, start, { maxBytes: sizeMax, waitMs: 0 });
    return { logUid, logStart: result.logStart, end: result.committedEnd, ...this.#select(result, sizeMax) };
  }

  /** As in Kafka, the first batch of the response may exceed every limit, so that a consumer always progresses. */
  #select({ batches: runs }: ReadResult, sizeMax: number): Pick<Page, 'batches' | 'size'> {
    const batches: StoredBatch[] = [];
    let size = 0;
    for (const buffer of runs) {
      for (let at = 0; at < buffer.length; at += batchSize(buffer, at)) {
        const next = Math.max(1, unpackedSize(buffer, at));
        const fitsResponse = this.size + next <= this.#sizeMax;
        const fits = fitsResponse && (size === 0 || size + next <= sizeMax);
        if (!fitsResponse) this.#isFull = true;
        if (!fits && this.size > 0) return { batches, size };
        batches.push({ buffer, at });
        size += next;
        this.size += next;
      }
    }
    return { batches, size };
  }
}

function toResponse(caller: KafkaCaller, reading: Reading): ValueOf<typeof partitionResponse> {
  const { log, index, offset } = reading.wanted;
  try {
    if (reading.page === null) throw reading.error;
    const { batches, size, end, logStart } = reading.page;
    const records = encodeBatches(batches, offset, size);
    return { index, error: KafkaCode.NONE, highWatermark: end, lastStableOffset: end, logStart, records };
  } catch (error) {
    const { code, message } = caller.report(
      asOffsetError(caller, log, error),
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

/** The consumer's offset means nothing in another log of the same name. The connection is told so once. */
function asOffsetError({ watches }: KafkaCaller, log: string, error: unknown): unknown {
  if (!hasCode(error, ErrorCode.LOG_CHANGED)) return error;
  watches.uids.delete(log);
  return new KafkaError(KafkaCode.OFFSET_OUT_OF_RANGE, 'the log was recreated or restored');
}
