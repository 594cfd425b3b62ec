// ListOffsets: the start or the end of a log, or the first record that was appended at or after a time.
import { endOfAcceptedGap } from '../../replica/records/accepted-gaps.ts';
import { appendTime } from '../../wire/batch.ts';
import { ErrorCode, hasCode, type ProtocolError } from '../../wire/errors.ts';
import { NONE } from '../../wire/limits.ts';
import { From } from '../../wire/ops.ts';
import type { Logs, LogState, ReadStart } from '../../wire/session/logs.ts';
import { KAFKA_READ, Seek } from '../../wire/operations/kafka-offsets.ts';
import { KafkaCode, KafkaError } from '../protocol/errors.ts';
import {
  int8,
  int16,
  int32,
  int64,
  leaderEpoch,
  preset,
  since,
  struct,
  throttleTime,
  topicsOf,
} from '../protocol/schema.ts';
import { logOfPartition } from '../topics/partitions.ts';
import { kafkaApi, mapPartitions } from './api.ts';

const LATEST = -1;
/** kafkajs also commits this value, to rewind a group. */
export const EARLIEST = -2;
const NEWEST_RECORD = -3;
/** The start of the part that is not in tiered storage. */
const EARLIEST_LOCAL = -4;
const NOT_FOUND = { timestamp: NONE, offset: NONE };

export const LIST_OFFSETS = kafkaApi({
  key: 2,
  name: 'ListOffsets',
  versions: [1, 8],
  flexibleSince: 6,
  request: struct({
    replicaId: preset(int32, -1),
    isolationLevel: since(2, preset(int8, 0)),
    topics: topicsOf(struct({ index: int32, leaderEpoch: since(4, leaderEpoch), timestamp: int64 })),
  }),
  response: struct({
    throttleTime: since(2, throttleTime),
    topics: topicsOf(
      struct({
        index: int32,
        error: int16,
        timestamp: int64,
        offset: int64,
        leaderEpoch: since(4, leaderEpoch),
      }),
    ),
  }),
  async serve({ caller }, request) {
    const topics = await mapPartitions(caller, request.topics, async (topic, { index, timestamp }) => {
      try {
        const log = logOfPartition(caller, topic, index);
        caller.places.forget(log);
        return { index, error: KafkaCode.NONE, ...(await findOffset(caller.logs, log, timestamp)) };
      } catch (error) {
        return {
          index,
          error: caller.report(error, KafkaCode.NOT_LEADER_OR_FOLLOWER, topic).code,
          ...NOT_FOUND,
        };
      }
    });
    return { topics };
  },
});

async function findOffset(logs: Logs, log: string, timestamp: number): Promise<typeof NOT_FOUND> {
  if (timestamp < EARLIEST_LOCAL) throw new KafkaError(KafkaCode.UNSUPPORTED_VERSION);
  // This also brings a follower up to date for the search by time.
  const state = await logs.confirmedState({ log });
  const { logStart, nextOffset } = state.kafkaRange ?? state;
  if (timestamp === NEWEST_RECORD && state.kafkaRange !== undefined)
    return findInOrder(logs, log, Seek.LAST, 0);
  if (timestamp === NEWEST_RECORD) return findNewest(logs, state);
  if (timestamp < 0) return { timestamp: NONE, offset: timestamp === LATEST ? nextOffset : logStart };
  const value = Math.min(timestamp, Number.MAX_SAFE_INTEGER);
  if (state.kafkaRange !== undefined) return findInOrder(logs, log, Seek.TIME, value);
  for (let start: ReadStart = { from: From.TIME, value }; ; ) {
    try {
      return await findRecord(logs, state, start);
    } catch (error) {
      const afterGap = endOfAcceptedGap(error);
      if (afterGap === null || (start.from === From.OFFSET && afterGap <= start.value!)) throw error;
      start = { from: From.OFFSET, value: afterGap };
    }
  }
}

/** Append times never decrease, so the last readable record has the highest one. */
async function findNewest(logs: Logs, state: LogState): Promise<typeof NOT_FOUND> {
  for (let offset = state.nextOffset - 1; offset >= state.logStart; ) {
    try {
      return await findRecord(logs, state, { from: From.OFFSET, value: offset });
    } catch (error) {
      // A trim has deleted every record that the log had at the time of the request.
      if (hasCode(error, ErrorCode.OFFSET_OUT_OF_RANGE)) break;
      if (endOfAcceptedGap(error) === null) throw error;
      offset = Math.min(offset, (error as ProtocolError).detail.range!.logStart) - 1;
    }
  }
  return NOT_FOUND;
}

async function findRecord(logs: Logs, state: LogState, start: ReadStart): Promise<typeof NOT_FOUND> {
  const { batches, startOffset, kafkaRange } = await logs.read(state, start, { maxBytes: 1, waitMs: 0 });
  if (kafkaRange !== undefined && start.from === From.TIME)
    return findInOrder(logs, state.log, Seek.TIME, start.value!);
  const first = batches.find((run) => run.length > 0);
  return first === undefined ? NOT_FOUND : { timestamp: appendTime(first, 0), offset: startOffset };
}

async function findInOrder(logs: Logs, log: string, seek: Seek, value: number): Promise<typeof NOT_FOUND> {
  const { offset, timeMs } = await logs.invoke(KAFKA_READ, { log, seek, value, maxBytes: 1 });
  return { timestamp: timeMs, offset };
}
