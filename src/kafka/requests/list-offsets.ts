// ListOffsets: the start or the end of a log, or a record that is found by its timestamp.
import { NONE } from '../../wire/limits.ts';
import type { Logs } from '../../wire/session/logs.ts';
import { KAFKA_READ, Seek } from '../../wire/operations/kafka-offsets.ts';
import { KafkaCode, KafkaError } from '../../kafka-wire/errors.ts';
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
} from '../../kafka-wire/schema.ts';
import { logOfPartition } from '../topics/partitions.ts';
import { kafkaApi, mapPartitions } from './api.ts';

const LATEST = -1;
/** kafkajs also commits this value, to rewind a group. */
export const EARLIEST = -2;
const HIGHEST_TIMESTAMP = -3;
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
  if (timestamp < 0 && timestamp !== HIGHEST_TIMESTAMP) {
    const { logStart, nextOffset } = state.kafkaRange ?? state;
    return { timestamp: NONE, offset: timestamp === LATEST ? nextOffset : logStart };
  }
  // No record has a higher timestamp.
  if (timestamp > Number.MAX_SAFE_INTEGER) return NOT_FOUND;
  const seek = timestamp < 0 ? Seek.HIGHEST_TIMESTAMP : Seek.TIMESTAMP;
  const { offset, timeMs } = await logs.invoke(KAFKA_READ, {
    log,
    seek,
    value: Math.max(0, timestamp),
    maxBytes: 1,
  });
  return { timestamp: timeMs, offset };
}
