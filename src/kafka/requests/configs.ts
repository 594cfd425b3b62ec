// Topic configs: the settings that CreateTopics takes from them, and DescribeConfigs.
import { excerpt } from '../../text/lines.ts';
import { faultOfSegmentBytes } from '../../wire/log-rules.ts';
import { DEFAULT_SETTINGS, type NewSettings } from '../../wire/session/logs.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import { KafkaCode, KafkaError, KafkaRefusal } from '../protocol/errors.ts';
import {
  array,
  boolean,
  int8,
  int16,
  inVersions,
  nullableArray,
  nullableString,
  preset,
  since,
  string,
  struct,
  throttleTime,
} from '../protocol/schema.ts';
import { kafkaApi, mapLimited, requirePartition } from './api.ts';

const ResourceType = { TOPIC: 2, BROKER: 4 } as const;
const TOPIC_SOURCE = 1;
const DEFAULT_SOURCE = 5;
const UNLIMITED = '-1';

/** The configs that tune Kafka's storage and replication. They do not change what a client reads. */
const IGNORED_CONFIGS: ReadonlySet<string> = new Set([
  'compression.type',
  'delete.retention.ms',
  'file.delete.delay.ms',
  'flush.messages',
  'flush.ms',
  'index.interval.bytes',
  'max.compaction.lag.ms',
  'max.message.bytes',
  'min.cleanable.dirty.ratio',
  'min.compaction.lag.ms',
  'min.insync.replicas',
  'preallocate',
  'segment.index.bytes',
  'segment.jitter.ms',
  'segment.ms',
  'unclean.leader.election.enable',
]);

/** The configs of which only one value is possible, with the advice for any other. */
const FIXED_CONFIGS: ReadonlyMap<string, { readonly value: string; readonly advice: string }> = new Map([
  [
    'cleanup.policy',
    {
      value: 'delete',
      advice: 'for a table, run "sidelog log create NAME --compact", whose readers must expect copies',
    },
  ],
  ['message.timestamp.type', { value: 'CreateTime', advice: "a record keeps its producer's timestamp" }],
]);

const invalidConfig = (message: string): KafkaError => new KafkaRefusal(KafkaCode.INVALID_CONFIG, message);

/** @throws KafkaError for a config that a log cannot honor */
export function settingsOfConfigs(configs: readonly { name: string; value: string | null }[]): NewSettings {
  const settings = { ...DEFAULT_SETTINGS };
  for (const { name, value } of configs) {
    if (value === null || IGNORED_CONFIGS.has(name)) continue;
    const fixed = FIXED_CONFIGS.get(name);
    if (name === 'retention.ms') settings.retainMs = limitOf(name, value);
    else if (name === 'retention.bytes') settings.retainBytes = limitOf(name, value);
    else if (name === 'segment.bytes') settings.segmentBytes = limitOf(name, value);
    else if (fixed === undefined)
      throw invalidConfig(`sidelog does not support the topic config ${excerpt(name)}`);
    else if (value !== fixed.value) throw invalidConfig(`${name} must be ${fixed.value}: ${fixed.advice}`);
  }
  const fault = faultOfSegmentBytes(settings.segmentBytes);
  if (fault !== null) throw invalidConfig(fault.message);
  return settings;
}

/** Kafka writes "no limit" as −1 or as the largest int64. A log writes it as 0, so Kafka's 0 becomes 1. */
function limitOf(name: string, text: string): number {
  if (text.trim() === UNLIMITED) return 0;
  if (!/^\s*\d{1,19}\s*$/.test(text))
    throw invalidConfig(`${name} must be -1 or a whole number, not ${excerpt(text)}`);
  return Number.isSafeInteger(Number(text)) ? Math.max(1, Number(text)) : 0;
}

const config = struct({
  name: string,
  value: nullableString,
  isReadOnly: preset(boolean, true),
  isDefault: inVersions(0, 0, boolean),
  source: since(1, int8),
  isSensitive: preset(boolean, false),
  synonyms: since(1, preset(array(struct({ name: string, value: nullableString, source: int8 })), [])),
  type: since(3, preset(int8, 0)),
  documentation: since(3, preset(nullableString, null)),
});

export const DESCRIBE_CONFIGS = kafkaApi({
  key: 32,
  name: 'DescribeConfigs',
  versions: [0, 3],
  request: struct({
    resources: array(struct({ type: int8, name: string, keys: nullableArray(string) })),
    includeSynonyms: since(1, preset(boolean, false)),
    includeDocumentation: since(3, preset(boolean, false)),
  }),
  response: struct({
    throttleTime,
    results: array(
      struct({ error: int16, message: nullableString, type: int8, name: string, configs: array(config) }),
    ),
  }),
  isListing: true,
  async serve({ caller }, { resources }) {
    const results = await mapLimited(caller, resources, async ({ type, name, keys }) => {
      try {
        const configs = (await configsOf(caller, type, name))
          .filter((one) => !keys?.length || keys.includes(one.name))
          .map((one) => ({ ...one, source: one.isDefault ? DEFAULT_SOURCE : TOPIC_SOURCE }));
        return { error: KafkaCode.NONE, message: null, type, name, configs };
      } catch (error) {
        const { code, message } = caller.report(error, KafkaCode.REQUEST_TIMED_OUT);
        return { error: code, message, type, name, configs: [] };
      }
    });
    return { results };
  },
});

interface Config {
  readonly name: string;
  readonly value: string;
  readonly isDefault: boolean;
}

function configOf(name: string, value: string | number, usual = value): Config {
  return { name, value: String(value), isDefault: value === usual };
}

async function configsOf({ logs, front }: KafkaCaller, type: number, log: string): Promise<Config[]> {
  const { maxBatch } = front.options;
  if (type === ResourceType.BROKER) {
    return [
      configOf('auto.create.topics.enable', 'true'),
      configOf('default.replication.factor', 1),
      configOf('message.max.bytes', maxBatch),
      configOf('num.partitions', 1),
    ];
  }
  if (type !== ResourceType.TOPIC)
    throw new KafkaError(KafkaCode.INVALID_REQUEST, 'only topics and brokers have configs');
  requirePartition(log, 0);
  const [{ retainMs, retainBytes, segmentBytes }, { compact }] = await Promise.all([
    logs.describe({ log }),
    logs.state({ log }),
  ]);
  return [
    configOf('cleanup.policy', compact ? 'compact' : 'delete', 'delete'),
    configOf('compression.type', 'uncompressed'),
    configOf('max.message.bytes', maxBatch),
    configOf('message.timestamp.type', 'CreateTime'),
    configOf('min.insync.replicas', 1),
    configOf('retention.bytes', retainBytes || UNLIMITED, UNLIMITED),
    configOf('retention.ms', retainMs || UNLIMITED, UNLIMITED),
    configOf('segment.bytes', segmentBytes, front.service.parts.cluster.segmentBytes),
  ];
}
