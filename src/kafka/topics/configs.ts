// Translates between a topic's configs and the settings of its log.
//
// Invariant: a config is honored, refused, or returned as ignored so that the server can log it. An accepted config reads
// back as it was given, until another interface changes the setting that it stands for.
import type { ConfigValue } from '../../replica/declared-topic.ts';
import { excerpt } from '../../text/lines.ts';
import { faultOfSegmentBytes } from '../../wire/log-rules.ts';
import type { LagLimits } from '../../wire/operations/compaction.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import { KafkaCode, type KafkaError, KafkaRefusal } from '../../kafka-wire/errors.ts';

const TOPIC_SOURCE = 1;
const DEFAULT_SOURCE = 5;
const UNLIMITED = '-1';
const DAY_MS = 86_400_000;
/** A compacted log must have a retention time, so this one stands for "forever". */
const CENTURY_MS = 36_500 * DAY_MS;
const LIMIT_PATTERN = /^\s*(-1|\d{1,19})\s*$/;
/** Every node keeps the stored values in memory. Only a list of throttled replicas can be valid and longer. */
const STORED_PATTERN = /^[ -~]{0,256}$/;

const NUMBER = /^\s*-?\d{1,19}\s*$/;
const BOOLEAN = /^\s*(true|false)\s*$/i;
const ANY = /^/;
/** The configs that tune Kafka's storage and replication, with their syntax. They do not change what a client reads. */
const STORAGE_CONFIGS: ReadonlyMap<string, RegExp> = new Map([
  ['compression.gzip.level', NUMBER],
  ['compression.lz4.level', NUMBER],
  ['compression.type', /^\s*(uncompressed|producer|gzip|snappy|lz4|zstd)\s*$/],
  ['compression.zstd.level', NUMBER],
  ['file.delete.delay.ms', NUMBER],
  ['flush.messages', NUMBER],
  ['flush.ms', NUMBER],
  ['follower.replication.throttled.replicas', ANY],
  ['index.interval.bytes', NUMBER],
  ['leader.replication.throttled.replicas', ANY],
  ['local.retention.bytes', NUMBER],
  ['local.retention.ms', NUMBER],
  ['message.downconversion.enable', BOOLEAN],
  ['message.format.version', ANY],
  ['min.cleanable.dirty.ratio', /^\s*(\d+\.?\d*|\.\d+)(e-?\d+)?\s*$/i],
  ['min.insync.replicas', NUMBER],
  ['preallocate', BOOLEAN],
  ['remote.log.copy.disable', BOOLEAN],
  ['remote.log.delete.on.disable', BOOLEAN],
  ['remote.storage.enable', BOOLEAN],
  ['segment.index.bytes', NUMBER],
  ['segment.jitter.ms', NUMBER],
  ['segment.ms', NUMBER],
  ['unclean.leader.election.enable', BOOLEAN],
]);
/** Each cleanup policy has its own configs. Kafka ignores those of the other policy too. */
const PLAIN_CONFIGS = ['retention.ms', 'retention.bytes'];
const MAX_LAG = 'max.compaction.lag.ms';
const COMPACTION_CONFIGS = ['delete.retention.ms', 'min.compaction.lag.ms', MAX_LAG];

/** As in a log's settings, 0 means no limit or the default. */
export interface TopicSettings {
  readonly isCompacted: boolean;
  readonly retainMs: number;
  readonly retainBytes: number;
  readonly segmentBytes: number;
}

export interface ExistingTopic extends TopicSettings {
  /** Null if the topic has no declaration. */
  readonly declared: readonly ConfigValue[] | null;
}

/** The values by name. Null restores the default. */
export type ConfigChanges = ReadonlyMap<string, string | null>;

export interface AppliedConfigs {
  readonly settings: TopicSettings;
  /** All configs that are set afterwards. */
  readonly values: ReadonlyMap<string, string>;
  /** The reason for each config that has no effect, by name. */
  readonly ignored: ReadonlyMap<string, string>;
}

export interface DescribedConfig {
  readonly name: string;
  readonly value: string;
  readonly isReadOnly: boolean;
  readonly isDefault: boolean;
  readonly source: number;
}

export const invalidConfig = (message: string): KafkaError =>
  new KafkaRefusal(KafkaCode.INVALID_CONFIG, message);

/**
 * Returns the settings after the changes. `current` is null for a new topic.
 * @throws KafkaError for a changed config that a log cannot honor
 */
export function applyConfigs(
  { front }: KafkaCaller,
  current: ExistingTopic | null,
  changes: ConfigChanges,
): AppliedConfigs {
  const policy = changes.get('cleanup.policy');
  const isCompacted =
    policy === undefined ? current?.isCompacted === true : isCompactOnly(policy ?? 'delete');
  if (current?.isCompacted && !isCompacted)
    throw invalidConfig('cleanup.policy must stay compact, because retention would delete current values');
  const values = current === null ? new Map<string, string>() : valuesOf(current);
  // AlterConfigs repeats every config, so a value that the topic already has must not be refused.
  const unchanged = new Set([...changes.keys()].filter((name) => values.get(name) === changes.get(name)));
  const ignored = new Map<string, string>();
  for (const [name, value] of changes) {
    values.delete(name);
    if (value === null) continue;
    try {
      const reason = whyIgnored(name, value, { isCompacted, isNew: current === null, ...front.options });
      if (reason !== null) ignored.set(name, reason);
    } catch (error) {
      if (!(error instanceof KafkaRefusal && unchanged.has(name))) throw error;
      ignored.set(name, error.message);
    }
    values.set(name, value);
  }
  const askedBytes = limitOf(values.get('segment.bytes'));
  const segmentBytes = current?.segmentBytes ?? (faultOfSegmentBytes(askedBytes) === null ? askedBytes : 0);
  const retainMs = isCompacted ? compactedRetentionOf(values) : limitOf(values.get('retention.ms'));
  const retainBytes = isCompacted ? 0 : limitOf(values.get('retention.bytes'));
  const fault = faultOfErasure(values, retainMs);
  if (fault !== null) throw invalidConfig(fault);
  // With `compact,delete`, the retention meets the deadline.
  if (promisesErasure(values)) ignored.delete(MAX_LAG);
  return { settings: { isCompacted, retainMs, retainBytes, segmentBytes }, values, ignored };
}

function promisesErasure(values: ReadonlyMap<string, string>): boolean {
  return values.get('cleanup.policy')?.includes('compact') === true && limitOf(values.get(MAX_LAG)) > 0;
}

/** A log erases a replaced value within twice its retention time. Returns why that is too late, or null. */
function faultOfErasure(values: ReadonlyMap<string, string>, retainMs: number): string | null {
  if (!promisesErasure(values) || limitOf(values.get(MAX_LAG)) >= 2 * (retainMs || Infinity)) return null;
  const rule = `${MAX_LAG} must be at least`;
  return isCompactOnly(values.get('cleanup.policy')!)
    ? `${rule} ${2 * retainMs}, which is twice the larger of delete.retention.ms and min.compaction.lag.ms`
    : `${rule} twice retention.ms, because compact,delete only deletes by retention: or use cleanup.policy=compact`;
}

/** Returns the size above which a producer's batch is refused. */
export function batchSizeMaxOf(declared: readonly ConfigValue[] | undefined): number {
  return limitOf(declared?.find(({ name }) => name === 'max.message.bytes')?.value) || Infinity;
}

/** Returns the configs that are set: the declared ones, corrected where the log's settings contradict them. */
export function valuesOf({
  declared,
  isCompacted,
  retainMs,
  retainBytes,
}: ExistingTopic): Map<string, string> {
  const values = new Map(declared?.map(({ name, value }) => [name, value]));
  const correct = (name: string, actual: string | number, usual: string | number): void => {
    if (actual === usual) values.delete(name);
    else values.set(name, String(actual));
  };
  if (isCompactOnly(values.get('cleanup.policy') ?? 'delete') !== isCompacted)
    correct('cleanup.policy', isCompacted ? 'compact' : 'delete', 'delete');
  if (!isCompacted) {
    if (limitOf(values.get('retention.ms')) !== retainMs) correct('retention.ms', retainMs, 0);
    if (limitOf(values.get('retention.bytes')) !== retainBytes) correct('retention.bytes', retainBytes, 0);
  } else if (compactedRetentionOf(values) !== retainMs) {
    correct('delete.retention.ms', retainMs, DAY_MS);
    if (limitOf(values.get('min.compaction.lag.ms')) > retainMs) values.delete('min.compaction.lag.ms');
  }
  if (faultOfErasure(values, retainMs) !== null) values.delete(MAX_LAG);
  return values;
}

/** Returns the configs that a topic stores. */
export function configList(values: ReadonlyMap<string, string>): ConfigValue[] {
  return [...values].flatMap(([name, value]) => (STORED_PATTERN.test(value) ? { name, value } : []));
}

/** With `compact,delete`, a plain log is correct, because Kafka does not promise when it compacts. */
function isCompactOnly(policy: string): boolean {
  const parts = policy.split(',').map((part) => part.trim());
  if (parts.some((part) => part !== 'compact' && part !== 'delete'))
    throw invalidConfig(`cleanup.policy must be delete, compact or both, not ${excerpt(policy)}`);
  return !parts.includes('delete');
}

/** Returns null for a config that is honored. @throws KafkaError for one that is refused */
function whyIgnored(
  name: string,
  value: string,
  { isCompacted, isNew, maxBatch }: { isCompacted: boolean; isNew: boolean; maxBatch: number },
): string | null {
  const syntax = STORAGE_CONFIGS.get(name);
  if (syntax?.test(value) === false) throw invalidConfig(`${excerpt(value)} is not a valid value of ${name}`);
  if (syntax !== undefined) return "it only tunes Kafka's storage";
  if (PLAIN_CONFIGS.includes(name) || COMPACTION_CONFIGS.includes(name)) {
    checkedLimitOf(name, value);
    if (PLAIN_CONFIGS.includes(name)) return isCompacted ? 'it does not apply to a compacted topic' : null;
    return isCompacted ? null : 'it applies only to cleanup.policy=compact';
  }
  switch (name) {
    case 'cleanup.policy':
      return value.includes('compact') && !isCompacted ? 'compact,delete only deletes by retention' : null;
    case 'segment.bytes':
      checkedLimitOf(name, value);
      if (!isNew) return 'a log keeps the segment size with which it was created';
      return faultOfSegmentBytes(limitOf(value))?.message ?? null;
    case 'message.timestamp.type':
      if (value === 'CreateTime') return null;
      throw invalidConfig(`${name} must be CreateTime: a record keeps its producer's timestamp`);
    case 'message.timestamp.after.max.ms':
    case 'message.timestamp.before.max.ms':
    case 'message.timestamp.difference.max.ms':
      if (checkedLimitOf(name, value) === 0) return null;
      throw invalidConfig(`${name} must be unset or unlimited: sidelog stores a record with any timestamp`);
    case 'max.message.bytes':
      if ((checkedLimitOf(name, value) || Infinity) <= maxBatch) return null;
      return `a record must also fit --max-batch, which is ${maxBatch} bytes`;
    default:
      throw invalidConfig(`sidelog does not support the topic config ${excerpt(name)}`);
  }
}

/** One retention time keeps both tombstones and replaced values, so it must satisfy the configs of both. */
function compactedRetentionOf(values: ReadonlyMap<string, string>): number {
  const tombstoneMs = limitOf(values.get('delete.retention.ms'), DAY_MS) || CENTURY_MS;
  return Math.min(CENTURY_MS, Math.max(tombstoneMs, limitOf(values.get('min.compaction.lag.ms'))));
}

/** `limitOf` turns a minimum lag of 0 into 1. Without a minimum, the maximum has nothing to shorten. */
export function lagLimitsOf(values: ConfigChanges): LagLimits {
  const minLagMs = Math.min(CENTURY_MS, limitOf(values.get('min.compaction.lag.ms') ?? undefined));
  if (minLagMs <= 1) return { minLagMs: 0, maxLagMs: 0 };
  return { minLagMs, maxLagMs: limitOf(values.get(MAX_LAG) ?? undefined) };
}

/**
 * Kafka writes "no limit" as −1 or as the largest int64. A log writes it as 0, so Kafka's 0 becomes 1. An invalid
 * value, which was accepted while it had no effect, counts as unset.
 */
function limitOf(text: string | undefined, usual = 0): number {
  if (text === undefined || !LIMIT_PATTERN.test(text)) return usual;
  return text.trim() !== UNLIMITED && Number.isSafeInteger(Number(text)) ? Math.max(1, Number(text)) : 0;
}

function checkedLimitOf(name: string, text: string): number {
  if (LIMIT_PATTERN.test(text)) return limitOf(text);
  throw invalidConfig(`${name} must be -1 or a whole number, not ${excerpt(text)}`);
}

export function describeBrokerConfig(name: string, value: string | number): DescribedConfig {
  return { name, value: String(value), isReadOnly: true, isDefault: true, source: DEFAULT_SOURCE };
}

export function describeTopic({ front }: KafkaCaller, topic: ExistingTopic): DescribedConfig[] {
  const usualBytes = front.service.parts.cluster.segmentBytes;
  const segmentBytes = topic.segmentBytes || usualBytes;
  const values = valuesOf(topic);
  // A topic with a declaration must not show a config that its client has deleted, or has never set.
  if (topic.declared === null && segmentBytes !== usualBytes)
    values.set('segment.bytes', String(segmentBytes));
  const all: Record<string, string | number> = {
    'cleanup.policy': 'delete',
    'compression.type': 'uncompressed',
    'delete.retention.ms': DAY_MS,
    'max.message.bytes': front.options.maxBatch,
    'message.timestamp.type': 'CreateTime',
    'min.insync.replicas': 1,
    'retention.bytes': UNLIMITED,
    'retention.ms': UNLIMITED,
    'segment.bytes': segmentBytes,
    ...Object.fromEntries(values),
  };
  return Object.entries(all).map(([name, value]) => {
    const isDefault = !values.has(name);
    const source = isDefault ? DEFAULT_SOURCE : TOPIC_SOURCE;
    return { name, value: String(value), isReadOnly: false, isDefault, source };
  });
}
