// CreateTopics, CreatePartitions and DeleteTopics.
import { sharesIdWithPredecessor } from '../../serve/topics/declaration.ts';
import { ErrorCode, hasCode } from '../../wire/errors.ts';
import { UNCOMPRESSED_ONLY } from '../../wire/keys.ts';
import { Op } from '../../wire/ops.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import { KafkaCode, KafkaError, KafkaRefusal, toKafkaError } from '../../kafka-wire/errors.ts';
import {
  array,
  boolean,
  asGiven,
  changedIn,
  int8,
  int16,
  int32,
  NO_UUID,
  type TopicRef,
  topicRef,
  uuid,
  nullableArray,
  nullableString,
  preset,
  since,
  string,
  struct,
  throttleTime,
  type ValueOf,
} from '../../kafka-wire/schema.ts';
import { compactTopic } from '../topics/compacted.ts';
import {
  applyConfigs,
  type ConfigChanges,
  configList,
  describeTopic,
  lagLimitsOf,
} from '../topics/configs.ts';
import {
  askedPartitions,
  createLogs,
  growTopic,
  isAbandoned,
  partitionsFor,
  REPLICATIONS,
  replicationOf,
} from '../topics/creation.ts';
import { partitionCountOf, requireTopic } from '../topics/partitions.ts';
import { kafkaApi, mapLimited, requireAdmin } from './api.ts';
import { requireTopicName, topicNameOf } from './metadata.ts';

const newTopic = struct({
  name: string,
  partitionCount: int32,
  replicationFactor: int16,
  assignments: preset(array(struct({ index: int32, brokers: array(int32) })), []),
  configs: array(struct({ name: string, value: nullableString })),
});

const createdConfig = struct({
  name: string,
  value: nullableString,
  isReadOnly: boolean,
  source: int8,
  isSensitive: preset(boolean, false),
});

const createdTopic = struct({
  name: string,
  id: since(7, preset(uuid, NO_UUID)),
  error: int16,
  message: nullableString,
  partitionCount: since(5, preset(int32, -1)),
  replicationFactor: since(5, preset(int16, -1)),
  configs: since(5, preset(array(createdConfig), [])),
});

export const CREATE_TOPICS = kafkaApi({
  key: 19,
  name: 'CreateTopics',
  versions: [2, 7],
  flexibleSince: 5,
  request: struct({ topics: array(newTopic), timeoutMs: int32, validateOnly: boolean }),
  response: struct({ throttleTime, topics: array(createdTopic) }),
  serve: ({ caller }, { topics, validateOnly }) =>
    resultsOf(caller, topics, (topic) => createTopic(caller, topic, validateOnly)),
});

export const CREATE_PARTITIONS = kafkaApi({
  key: 37,
  name: 'CreatePartitions',
  versions: [0, 3],
  flexibleSince: 2,
  request: struct({
    topics: array(
      struct({
        name: string,
        count: int32,
        assignments: preset(nullableArray(struct({ brokers: array(int32) })), null),
      }),
    ),
    timeoutMs: int32,
    validateOnly: boolean,
  }),
  response: struct({
    throttleTime,
    topics: array(struct({ name: string, error: int16, message: nullableString })),
  }),
  serve: ({ caller }, { topics, validateOnly }) =>
    resultsOf(caller, topics, async ({ name, count }) => {
      await growTopic(caller, name, count, validateOnly);
      return {};
    }),
});

export const DELETE_TOPICS = kafkaApi({
  key: 20,
  name: 'DeleteTopics',
  versions: [0, 6],
  flexibleSince: 4,
  request: struct({
    names: array(changedIn<TopicRef>(6, string, topicRef(struct({ name: nullableString, id: uuid })))),
    timeoutMs: int32,
  }),
  response: struct({
    throttleTime: since(1, throttleTime),
    topics: array(
      struct({ name: nullableString, id: since(6, uuid), error: int16, message: since(5, nullableString) }),
    ),
  }),
  async serve({ caller }, { names }) {
    const topics = await mapLimited(caller, names, async (ref) => {
      try {
        const name = topicNameOf(caller, ref);
        requireTopic(caller, name);
        if (typeof ref !== 'string') requireOwnId(caller, name);
        await caller.logs.delete({ log: name });
        return { ...asGiven(ref), name, error: KafkaCode.NONE, message: null };
      } catch (error) {
        const { code, message } = caller.report(error, KafkaCode.REQUEST_TIMED_OUT);
        return { ...asGiven(ref), error: code, message: message || null };
      }
    });
    return { topics };
  },
});

/** A recreated topic usually inherits its id, so a request with that id may mean the earlier topic. */
function requireOwnId({ front }: KafkaCaller, topic: string): void {
  if (!sharesIdWithPredecessor(front.service.parts.directory, topic)) return;
  const message = `a recently deleted topic had the same id as ${topic}: delete the topic by its name`;
  throw new KafkaRefusal(KafkaCode.POLICY_VIOLATION, message);
}

type TopicResult = ValueOf<typeof createdTopic>;

async function resultsOf<Topic extends { name: string }>(
  caller: KafkaCaller,
  asked: readonly Topic[],
  work: (topic: Topic) => Promise<Partial<TopicResult>>,
): Promise<{ topics: TopicResult[] }> {
  const topics = await mapLimited(caller, asked, async (topic): Promise<TopicResult> => {
    try {
      return { ...(await work(topic)), name: topic.name, error: KafkaCode.NONE, message: null };
    } catch (error) {
      const { code, message } = caller.report(error, KafkaCode.REQUEST_TIMED_OUT, topic.name);
      return { name: topic.name, error: code, message };
    }
  });
  return { topics };
}

async function createTopic(
  caller: KafkaCaller,
  topic: ValueOf<typeof newTopic>,
  isTrial: boolean,
): Promise<Partial<TopicResult>> {
  const { name: log, assignments = [] } = topic;
  const { front } = caller;
  const configs = new Map(
    topic.configs.flatMap(({ name, value }) => (value === null ? [] : [[name, value] as const])),
  );
  requireTopicName(log);
  requireTopic(caller, log);
  const asked = assignments.length || topic.partitionCount;
  const count = partitionCountOf(front.service.parts.directory, log);
  const resumes = count === 0 && askedPartitions(caller, asked) > 1;
  const finish = (): Promise<void> =>
    finishCompactedTopic(caller, log, configs).catch((error: unknown) => {
      if (!(toKafkaError(error, KafkaCode.REQUEST_TIMED_OUT) instanceof KafkaRefusal)) throw error;
    });
  // Applications create their topics at every startup, and accept this error. It therefore precedes all refusals.
  if (caller.may('describe', log) && count !== null && !resumes) {
    if (isAbandoned(caller, log)) {
      const message = `an unfinished topic ${log} exists with several partitions: delete it first`;
      throw new KafkaRefusal(KafkaCode.INVALID_PARTITIONS, message);
    }
    if (!isTrial) await finish();
    throw new KafkaError(KafkaCode.TOPIC_ALREADY_EXISTS, `the topic ${log} already exists`);
  }
  requireAdmin(caller, Op.CREATE_LOG, log);
  const partitions = partitionsFor(caller, log, asked);
  const { settings, values, ignored } = applyConfigs(caller, null, configs);
  const replication = replicationOf(caller, topic.replicationFactor);
  const factor = assignments[0]?.brokers.length ?? topic.replicationFactor;
  const replicas = Math.min(Math.max(1, factor), REPLICATIONS.at(-1)!);
  const declared = { replicas, configs: configList(values) };
  const shape = { partitionCount: partitions, replicationFactor: replicas };
  if (isTrial) return shape;
  const lags = lagLimitsOf(values);
  await createLogs(caller, { name: log, partitions, replication, settings, declared, lags }).catch(
    async (error: unknown) => {
      // Connect's workers start together, and the one that loses this race stops if the topic is not compacted yet.
      if (hasCode(error, ErrorCode.LOG_EXISTS)) await finish();
      throw error;
    },
  );
  for (const [name, reason] of ignored) front.notices.ignoredConfig(name, reason, caller, log);
  return {
    ...shape,
    id: front.topicIds.idOf(log),
    configs: describeTopic(caller, { ...settings, declared: declared.configs }),
  };
}

/** An earlier CreateTopics may have failed after it had created the log. That log is empty and has no retention. */
async function finishCompactedTopic(caller: KafkaCaller, log: string, configs: ConfigChanges): Promise<void> {
  const { logs, front } = caller;
  if (front.service.find(log, null) === null) await front.service.parts.directory.refresh();
  const { compressions, retainMs, series } = front.service.find(log, null)?.log.settings ?? {};
  // A partitioned topic is compacted before it has partitions, and its head is always empty.
  const mayBeUnfinished = compressions === UNCOMPRESSED_ONLY && retainMs === 0 && series === undefined;
  if (!mayBeUnfinished || configs.get('cleanup.policy')?.trim() !== 'compact' || !caller.may('manage', log))
    return;
  const state = await logs.confirmedState({ log });
  if (state.nextOffset > 0 || (state.keyIndex && !state.compact)) return;
  await compactTopic(
    logs,
    { log, logUid: state.logUid },
    applyConfigs(caller, null, configs).settings.retainMs,
    lagLimitsOf(configs),
  );
}
