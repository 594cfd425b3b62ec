// DeleteRecords and DescribeLogDirs.
import { ErrorCode, hasCode } from '../../wire/errors.ts';
import { NONE } from '../../wire/limits.ts';
import { TRIM } from '../../wire/operations/kafka-offsets.ts';
import { Op } from '../../wire/ops.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import { PartitionFinder } from '../groups/partition-finder.ts';
import { KafkaCode, KafkaError, KafkaRefusal } from '../../kafka-wire/errors.ts';
import {
  array,
  boolean,
  int16,
  int32,
  int64,
  nullableArray,
  preset,
  since,
  string,
  struct,
  throttleTime,
  topicsOf,
} from '../../kafka-wire/schema.ts';
import { BrokerView } from '../topics/brokers.ts';
import { logsOfTopic } from '../topics/partitions.ts';
import { kafkaApi, mapPartitions, requireAdmin } from './api.ts';
import { visibleTopics } from './metadata.ts';

const HIGH_WATERMARK = -1;
/** The logs of a cluster are in the directories of several nodes, so this is not a real path. */
const LOG_DIR = '/sidelog';

export const DELETE_RECORDS = kafkaApi({
  key: 21,
  name: 'DeleteRecords',
  versions: [0, 2],
  flexibleSince: 2,
  request: struct({ topics: topicsOf(struct({ index: int32, offset: int64 })), timeoutMs: int32 }),
  response: struct({
    throttleTime,
    topics: topicsOf(struct({ index: int32, logStart: int64, error: int16 })),
  }),
  async serve({ caller }, request) {
    const finder = new PartitionFinder(caller);
    const topics = await mapPartitions(caller, request.topics, async (topic, { index, offset }) => {
      try {
        const log = await finder.logOf(topic, index);
        return { index, logStart: await trim(caller, log, offset), error: KafkaCode.NONE };
      } catch (error) {
        return {
          index,
          logStart: NONE,
          error: caller.report(error, KafkaCode.REQUEST_TIMED_OUT, topic).code,
        };
      }
    });
    return { topics };
  },
});

/** Resolves with the log's new start. */
async function trim(caller: KafkaCaller, log: string, offset: number): Promise<number> {
  requireAdmin(caller, Op.TRIM, log);
  const { logUid, nextOffset, compact } = await caller.logs.confirmedState({ log });
  if (compact)
    throw new KafkaRefusal(
      KafkaCode.POLICY_VIOLATION,
      'the records of a compacted topic cannot be deleted by offset',
    );
  if (offset < HIGH_WATERMARK || offset > nextOffset) throw new KafkaError(KafkaCode.OFFSET_OUT_OF_RANGE);
  const wanted = offset === HIGH_WATERMARK ? nextOffset : offset;
  const { logStart } = await caller.logs.invoke(TRIM, { log, logUid, offset: wanted, exact: true });
  if (logStart >= wanted) return logStart;
  const message = `the leader deleted only the records before offset ${logStart}: upgrade it, and repeat the request`;
  throw new KafkaRefusal(KafkaCode.POLICY_VIOLATION, message);
}

const logDir = struct({
  error: preset(int16, KafkaCode.NONE),
  path: preset(string, LOG_DIR),
  topics: topicsOf(
    struct({ index: int32, size: int64, offsetLag: preset(int64, 0), isFuture: preset(boolean, false) }),
  ),
  totalBytes: since(4, preset(int64, NONE)),
  freeBytes: since(4, preset(int64, NONE)),
});

export const DESCRIBE_LOG_DIRS = kafkaApi({
  key: 35,
  name: 'DescribeLogDirs',
  versions: [0, 4],
  flexibleSince: 2,
  /** Null asks for all topics. */
  request: struct({ topics: nullableArray(struct({ name: string, partitions: array(int32) })) }),
  response: struct({ throttleTime, error: since(3, preset(int16, KafkaCode.NONE)), dirs: array(logDir) }),
  isListing: true,
  async serve({ caller }, { topics }) {
    const { policy, context, directory } = caller.front.service.parts;
    const asked = new Map<string, ReadonlySet<number> | null>(
      topics?.map(({ name, partitions }) => [name, new Set(partitions)]) ??
        visibleTopics(caller).map((name) => [name, null]),
    );
    const view = new BrokerView(caller);
    const known = [...asked].map(([name, indexes]) => {
      const all = logsOfTopic(directory, name).flatMap((log, index) => (log === null ? [] : { log, index }));
      // Clients ask every broker, and add up the sizes.
      const led = all.filter(({ log }) => view.leaderOf(log) === view.self);
      return { name, partitions: led.filter(({ index }) => indexes?.has(index) ?? true) };
    });
    const sizes = await mapPartitions(caller, known, async (name, { log, index }) => {
      try {
        return [{ index, size: (await caller.logs.describe({ log })).bytes }];
      } catch (error) {
        // A topic has no error of its own here, and Kafka leaves out the partitions that are offline.
        if (!hasCode(error, ErrorCode.LOG_NOT_FOUND))
          caller.report(error, KafkaCode.LEADER_NOT_AVAILABLE, name);
        return [];
      }
    });
    const described = sizes.map(({ name, partitions }) => ({ name, partitions: partitions.flat() }));
    const { totalBytes, freeBytes } = context.space;
    const disk = policy.allows(caller.identity, 'admin', '') ? { totalBytes, freeBytes } : {};
    return { dirs: [{ topics: described.filter(({ partitions }) => partitions.length > 0), ...disk }] };
  },
});
