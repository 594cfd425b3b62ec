// DescribeConfigs, AlterConfigs and IncrementalAlterConfigs.
import { ErrorCode, hasCode } from '../../wire/errors.ts';
import { CREATOR_CONFIG, DECLARE_CONFIGS } from '../../wire/operations/topics.ts';
import { Op } from '../../wire/ops.ts';
import type { LogRef } from '../../wire/session/logs.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import { KafkaCode, KafkaError, KafkaRefusal } from '../../kafka-wire/errors.ts';
import {
  array,
  boolean,
  int8,
  nullableString,
  string,
  struct,
  throttleTime,
  type ValueOf,
} from '../../kafka-wire/schema.ts';
import {
  DESCRIBE_CONFIGS_LAYOUT,
  ResourceType,
  resourceFields,
  resultFields,
} from '../../kafka-wire/messages.ts';
import { alterLags, compactTopic } from '../topics/compacted.ts';
import {
  applyConfigs,
  type ConfigChanges,
  type DescribedConfig,
  configList,
  describeBrokerConfig,
  describeTopic,
  invalidConfig,
  type ExistingTopic,
  valuesOf,
} from '../topics/configs.ts';
import { askedPartitions, BY_DEFAULT, isAbandoned } from '../topics/creation.ts';
import { requireTopic } from '../topics/partitions.ts';
import { kafkaApi, mapLimited, requireAdmin } from './api.ts';

const Operation = { SET: 0, DELETE: 1, APPEND: 2, SUBTRACT: 3 } as const;
/** AlterConfigs replaces all configs, so it restores the defaults of these and of the declared ones. */
const REPLACED_CONFIGS = ['cleanup.policy', 'retention.ms', 'retention.bytes', 'delete.retention.ms'];

export const DESCRIBE_CONFIGS = kafkaApi({
  ...DESCRIBE_CONFIGS_LAYOUT,
  versions: [0, 4],
  isListing: true,
  async serve({ caller }, { resources }) {
    // A tool reads its change back through any node. A node without a majority responds with what it knows.
    const { isCutOff, service } = caller.front;
    if (!isCutOff) await Promise.allSettled([service.parts.directory.refresh()]);
    const results = await mapLimited(caller, resources, async ({ type, name, keys }) => {
      try {
        const configs = (await configsOf(caller, type, name)).filter(
          (one) => !keys?.length || keys.includes(one.name),
        );
        return { error: KafkaCode.NONE, message: null, type, name, configs };
      } catch (error) {
        const { code, message } = caller.report(error, KafkaCode.REQUEST_TIMED_OUT);
        return { error: code, message, type, name, configs: [] };
      }
    });
    return { results };
  },
});

const alterResponse = struct({ throttleTime, results: array(struct(resultFields)) });

export const ALTER_CONFIGS = kafkaApi({
  key: 33,
  name: 'AlterConfigs',
  versions: [0, 2],
  flexibleSince: 2,
  request: struct({
    resources: array(
      struct({ ...resourceFields, configs: array(struct({ name: string, value: nullableString })) }),
    ),
    validateOnly: boolean,
  }),
  response: alterResponse,
  serve: ({ caller }, { resources, validateOnly }) =>
    alterAll(caller, resources, validateOnly, ({ configs }, current) => {
      const replaced = [...REPLACED_CONFIGS, ...valuesOf(current).keys()];
      const changes = new Map<string, string | null>(replaced.map((name) => [name, null]));
      for (const { name, value } of configs) changes.set(name, value);
      return changes;
    }),
});

const configChange = struct({ name: string, operation: int8, value: nullableString });

export const INCREMENTAL_ALTER_CONFIGS = kafkaApi({
  key: 44,
  name: 'IncrementalAlterConfigs',
  versions: [0, 1],
  flexibleSince: 1,
  request: struct({
    resources: array(struct({ ...resourceFields, configs: array(configChange) })),
    validateOnly: boolean,
  }),
  response: alterResponse,
  serve: ({ caller }, { resources, validateOnly }) =>
    alterAll(caller, resources, validateOnly, ({ configs }, current) => {
      return new Map(configs.map((change) => [change.name, valueAfter(change, current)]));
    }),
});

function valueAfter(
  { name, operation, value }: ValueOf<typeof configChange>,
  current: ExistingTopic,
): string | null {
  if (operation === Operation.DELETE) return null;
  if (value === null) throw new KafkaRefusal(KafkaCode.INVALID_REQUEST, 'a config must not be set to null');
  if (operation === Operation.SET) return value;
  if (name === 'cleanup.policy') {
    const partsOf = (list: string): string[] => list.split(',').map((part) => part.trim());
    const [parts, given] = [partsOf(valuesOf(current).get(name) ?? 'delete'), partsOf(value)];
    if (operation === Operation.APPEND) return [...new Set([...parts, ...given])].join();
    if (operation === Operation.SUBTRACT) return parts.filter((part) => !given.includes(part)).join();
  }
  throw invalidConfig('a config must be set or deleted; only cleanup.policy is a list');
}

async function configsOf(caller: KafkaCaller, type: number, log: string): Promise<DescribedConfig[]> {
  if (type === ResourceType.BROKER) {
    return [
      describeBrokerConfig('auto.create.topics.enable', 'true'),
      describeBrokerConfig('default.replication.factor', 1),
      describeBrokerConfig('message.max.bytes', caller.front.options.maxBatch),
      describeBrokerConfig('num.partitions', askedPartitions(caller, BY_DEFAULT)),
    ];
  }
  if (type !== ResourceType.TOPIC)
    throw new KafkaError(KafkaCode.INVALID_REQUEST, 'only topics and brokers have configs');
  requireTopic(caller, log);
  const [info, { compact }] = await Promise.all([caller.logs.describe({ log }), caller.logs.state({ log })]);
  if (isAbandoned(caller, log)) throw new KafkaError(KafkaCode.UNKNOWN_TOPIC_OR_PARTITION);
  return describeTopic(caller, { ...info, isCompacted: compact, declared: declaredConfigsOf(caller, log) });
}

function declaredConfigsOf({ front }: KafkaCaller, log: string): ExistingTopic['declared'] {
  const configs = front.service.find(log, null)?.log.settings.declared?.configs;
  return configs?.filter(({ name }) => name !== CREATOR_CONFIG) ?? null;
}

async function alterAll<Resource extends { type: number; name: string }>(
  caller: KafkaCaller,
  resources: readonly Resource[],
  isTrial: boolean,
  changesOf: (resource: Resource, current: ExistingTopic) => ConfigChanges,
): Promise<ValueOf<typeof alterResponse>> {
  const results = await mapLimited(caller, resources, async (resource) => {
    const { type, name } = resource;
    try {
      if (type !== ResourceType.TOPIC)
        throw new KafkaRefusal(KafkaCode.INVALID_REQUEST, "only a topic's configs can be changed");
      await alterTopic(caller, name, isTrial, (current) => changesOf(resource, current));
      return { error: KafkaCode.NONE, message: null, type, name };
    } catch (error) {
      const { code, message } = caller.report(error, KafkaCode.REQUEST_TIMED_OUT, name);
      return { error: code, message, type, name };
    }
  });
  return { results };
}

async function alterTopic(
  caller: KafkaCaller,
  log: string,
  isTrial: boolean,
  changesOf: (current: ExistingTopic) => ConfigChanges,
): Promise<void> {
  const { logs, front } = caller;
  requireTopic(caller, log);
  requireAdmin(caller, Op.ALTER_LOG, log);
  await front.service.parts.directory.refresh();
  const { logUid, compact } = await logs.confirmedState({ log });
  const ref: LogRef = { log, logUid };
  const current = {
    ...(await logs.describe(ref)),
    isCompacted: compact,
    declared: declaredConfigsOf(caller, log),
  };
  const changes = changesOf(current);
  const { settings, values, ignored } = applyConfigs(caller, current, changes);
  const setsCompaction = settings.isCompacted && changes.has('cleanup.policy');
  if (isTrial) return;
  const { retainMs, retainBytes, compressions } = current;
  if (setsCompaction) {
    await compactTopic(logs, ref, settings.retainMs).catch(async (error: unknown) => {
      // The log was prepared for compaction before it could refuse.
      if (!compact && hasCode(error, ErrorCode.INVALID_ARGUMENT))
        await logs.alter(ref, { retainBytes, compressions });
      throw error;
    });
  } else {
    // Only the named limits are sent, so that a concurrent change of another one is kept.
    const isNamed = (name: string): boolean => !compact && changes.has(name);
    await logs.alter(ref, {
      retainMs: isNamed('retention.ms') || settings.retainMs !== retainMs ? settings.retainMs : undefined,
      retainBytes: isNamed('retention.bytes') ? settings.retainBytes : undefined,
    });
  }
  if (settings.isCompacted)
    await alterLags(caller, ref, values, !compact || changes.has('min.compaction.lag.ms'));
  await declare(caller, ref, current, values);
  for (const [name, reason] of ignored) front.notices.ignoredConfig(name, reason, caller, log);
}

/** Stores only the differences, so that a concurrent change of another config is kept. */
async function declare(
  { logs }: KafkaCaller,
  ref: LogRef,
  { declared }: ExistingTopic,
  values: ReadonlyMap<string, string>,
): Promise<void> {
  const [before, after] = [declared ?? [], configList(values)];
  const configs = after.filter(
    ({ name, value }) => !before.some((old) => old.name === name && old.value === value),
  );
  const removed = before.filter((old) => !after.some(({ name }) => name === old.name));
  if (configs.length + removed.length > 0) await logs.invoke(DECLARE_CONFIGS, { ...ref, configs, removed });
}
