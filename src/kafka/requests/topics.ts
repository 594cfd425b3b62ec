// CreateTopics, CreatePartitions and DeleteTopics.
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import { DEFAULT_SETTINGS, type NewSettings } from '../../wire/session/logs.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import { KafkaCode, KafkaError, KafkaRefusal } from '../protocol/errors.ts';
import {
  array,
  boolean,
  int16,
  int32,
  nullableArray,
  nullableString,
  preset,
  since,
  string,
  struct,
  throttleTime,
  type ValueOf,
} from '../protocol/schema.ts';
import { kafkaApi, mapLimited, requirePartition } from './api.ts';
import { settingsOfConfigs } from './configs.ts';
import { requireTopicName } from './metadata.ts';

/** Asks for the broker's default number of partitions or replicas. */
const BY_DEFAULT = -1;
const REPLICATIONS = [3, 5] as const;

const newTopic = struct({
  name: string,
  partitionCount: int32,
  replicationFactor: int16,
  assignments: preset(array(struct({ index: int32, brokers: array(int32) })), []),
  configs: array(struct({ name: string, value: nullableString })),
});

const results = struct({
  throttleTime,
  topics: array(struct({ name: string, error: int16, message: nullableString })),
});

export const CREATE_TOPICS = kafkaApi({
  key: 19,
  name: 'CreateTopics',
  versions: [2, 4],
  request: struct({ topics: array(newTopic), timeoutMs: int32, validateOnly: boolean }),
  response: results,
  serve: ({ caller }, { topics, validateOnly }) =>
    resultsOf(caller, topics, (topic) => createTopic(caller, topic, validateOnly)),
});

/** Frameworks send this at startup if a topic has fewer partitions than they declare. It never changes a log. */
export const CREATE_PARTITIONS = kafkaApi({
  key: 37,
  name: 'CreatePartitions',
  versions: [0, 1],
  request: struct({
    topics: array(
      struct({ name: string, count: int32, assignments: preset(nullableArray(array(int32)), null) }),
    ),
    timeoutMs: int32,
    validateOnly: boolean,
  }),
  response: results,
  serve: ({ caller }, { topics }) =>
    resultsOf(caller, topics, async ({ name, count }) => {
      requirePartition(name, 0);
      await caller.logs.state({ log: name });
      checkPartitions(caller, count);
    }),
});

export const DELETE_TOPICS = kafkaApi({
  key: 20,
  name: 'DeleteTopics',
  versions: [0, 3],
  request: struct({ names: array(string), timeoutMs: int32 }),
  response: struct({
    throttleTime: since(1, throttleTime),
    topics: array(struct({ name: string, error: int16 })),
  }),
  async serve({ caller }, { names }) {
    const topics = await mapLimited(caller, names, async (name) => {
      try {
        requirePartition(name, 0);
        await caller.logs.delete({ log: name });
        return { name, error: KafkaCode.NONE };
      } catch (error) {
        return { name, error: caller.report(error, KafkaCode.REQUEST_TIMED_OUT, name).code };
      }
    });
    return { topics };
  },
});

async function resultsOf<Topic extends { name: string }>(
  caller: KafkaCaller,
  asked: readonly Topic[],
  work: (topic: Topic) => Promise<void>,
): Promise<ValueOf<typeof results>> {
  const topics = await mapLimited(caller, asked, async (topic) => {
    try {
      await work(topic);
      return { name: topic.name, error: KafkaCode.NONE, message: null };
    } catch (error) {
      const { code, message } = caller.report(error, KafkaCode.REQUEST_TIMED_OUT);
      return { name: topic.name, error: code, message };
    }
  });
  return { topics };
}

async function createTopic(
  caller: KafkaCaller,
  topic: ValueOf<typeof newTopic>,
  isTrial: boolean,
): Promise<void> {
  const { name, assignments = [] } = topic;
  requireTopicName(name);
  // Applications create their topics at every startup, and accept this error. It therefore precedes all refusals.
  if (caller.may('describe', name) && caller.front.service.find(name, null) !== null)
    throw new KafkaError(KafkaCode.TOPIC_ALREADY_EXISTS, `the topic ${name} already exists`);
  if (!caller.may('manage', name)) {
    // The service builds, counts and audits the refusal.
    if (!isTrial) await caller.logs.create(name, DEFAULT_SETTINGS);
    throw new ProtocolError(ErrorCode.FORBIDDEN);
  }
  checkPartitions(caller, assignments.length || topic.partitionCount);
  const settings = {
    ...settingsOfConfigs(topic.configs),
    replication: replicationOf(caller, topic.replicationFactor),
  };
  if (!isTrial) await caller.logs.create(name, settings);
}

function checkPartitions({ front }: KafkaCaller, count: number): void {
  if (count === 1 || count === BY_DEFAULT || (count > 1 && front.options.ignoresPartitions)) return;
  const message = `a topic must have 1 partition, not ${count}: ask for 1, or start sidelog with --kafka-ignore-partitions`;
  throw new KafkaRefusal(KafkaCode.INVALID_PARTITIONS, message);
}

/**
 * Treats the factor as a minimum. Clients see one broker, so many of them ask for one replica, and the log would
 * then not survive the loss of a node.
 */
function replicationOf({ front }: KafkaCaller, factor: number): NewSettings['replication'] {
  if (factor === BY_DEFAULT || factor === 1) return 0;
  const nodeCount = front.service.parts.directory.cluster?.describe().nodes.length ?? 1;
  const replication = REPLICATIONS.find((count) => count >= factor && count <= nodeCount);
  if (factor > 1 && replication !== undefined) return replication;
  const message = `the replication factor ${factor} is impossible on ${nodeCount} node(s): ask for 1, which means the default`;
  throw new KafkaRefusal(KafkaCode.INVALID_REPLICATION_FACTOR, message);
}
