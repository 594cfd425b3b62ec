// Translates between a topic's configs and the settings of its log.
//
// Invariant: a config is honored, refused, or returned as ignored so that the server can log it.
import { excerpt } from '../../text/lines.ts';
import { faultOfSegmentBytes } from '../../wire/log-rules.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import { KafkaCode, type KafkaError, KafkaRefusal } from '../protocol/errors.ts';

const TOPIC_SOURCE = 1;
const DEFAULT_SOURCE = 5;
const UNLIMITED = '-1';
const DAY_MS = 86_400_000;
/** A compacted log must have a retention time, so this one stands for "forever". */
const CENTURY_MS = 36_500 * DAY_MS;

/** The configs that tune Kafka's storage and replication. They do not change what a client reads. */
const STORAGE_CONFIGS: ReadonlySet<string> = new Set([
  'compression.gzip.level',
  'compression.lz4.level',
  'compression.type',
  'compression.zstd.level',
  'file.delete.delay.ms',
  'flush.messages',
  'flush.ms',
  'follower.replication.throttled.replicas',
  'index.interval.bytes',
  'leader.replication.throttled.replicas',
  'message.downconversion.enable',
  'message.format.version',
  'min.cleanable.dirty.ratio',
  'min.insync.replicas',
  'preallocate',
  'segment.index.bytes',
  'segment.jitter.ms',
  'segment.ms',
  'unclean.leader.election.enable',
]);
/** Each cleanup policy has its own configs. Kafka ignores those of the other policy too. */
const PLAIN_CONFIGS = ['retention.ms', 'retention.bytes'];
const COMPACTION_CONFIGS = ['delete.retention.ms', 'min.compaction.lag.ms', 'max.compaction.lag.ms'];

/** As in a log's settings, 0 means no limit or the default. */
export interface TopicSettings {
  readonly isCompacted: boolean;
  readonly retainMs: number;
  readonly retainBytes: number;
  readonly segmentBytes: number;
}

/** The values by name. Null restores the default. */
export type ConfigChanges = ReadonlyMap<string, string | null>;

export interface AppliedConfigs {
  readonly settings: TopicSettings;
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
 * @throws KafkaError for a config that a log cannot honor
 */
export function applyConfigs(
  { front }: KafkaCaller,
  current: TopicSettings | null,
  changes: ConfigChanges,
): AppliedConfigs {
  const policy = changes.get('cleanup.policy');
  const isCompacted =
    policy === undefined ? current?.isCompacted === true : isCompactOnly(policy ?? 'delete');
  if (current?.isCompacted && !isCompacted)
    throw invalidConfig('cleanup.policy must stay compact, because retention would delete current values');
  const ignored = new Map<string, string>();
  for (const [name, value] of changes) {
    const reason = whyIgnored(name, value, { isCompacted, isNew: current === null, ...front.options });
    if (reason !== null && value !== null) ignored.set(name, reason);
  }
  const segmentBytes = current?.segmentBytes ?? limitOf(changes, 'segment.bytes', 0);
  const fault = current === null ? faultOfSegmentBytes(segmentBytes) : null;
  if (fault !== null) throw invalidConfig(fault.message);
  const retainMs = isCompacted
    ? compactedRetentionOf(changes, current?.isCompacted ? current.retainMs : DAY_MS)
    : limitOf(changes, 'retention.ms', current?.retainMs ?? 0);
  const retainBytes = isCompacted ? 0 : limitOf(changes, 'retention.bytes', current?.retainBytes ?? 0);
  return { settings: { isCompacted, retainMs, retainBytes, segmentBytes }, ignored };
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
  value: string | null,
  { isCompacted, isNew, maxBatch }: { isCompacted: boolean; isNew: boolean; maxBatch: number },
): string | null {
  if (STORAGE_CONFIGS.has(name)) return "it only tunes Kafka's storage";
  if (PLAIN_CONFIGS.includes(name)) return isCompacted ? 'it does not apply to a compacted topic' : null;
  if (COMPACTION_CONFIGS.includes(name))
    return isCompacted ? null : 'it applies only to cleanup.policy=compact';
  switch (name) {
    case 'cleanup.policy':
      return value?.includes('compact') && !isCompacted ? 'compact,delete only deletes by retention' : null;
    case 'segment.bytes':
      return isNew ? null : 'a log keeps the segment size with which it was created';
    case 'message.timestamp.type':
      if (value === null || value === 'CreateTime') return null;
      throw invalidConfig(`${name} must be CreateTime: a record keeps its producer's timestamp`);
    case 'max.message.bytes': {
      if (value === null || Number(value) === maxBatch) return null;
      const reason = `every topic has the limit of --max-batch, which is ${maxBatch} bytes`;
      // Applications that set this when they create their topics must keep starting.
      if (isNew) return reason;
      throw invalidConfig(`${name} cannot be changed: ${reason}`);
    }
    default:
      throw invalidConfig(`sidelog does not support the topic config ${excerpt(name)}`);
  }
}

/** One retention time keeps both tombstones and replaced values, so it must satisfy the configs of both. */
function compactedRetentionOf(changes: ConfigChanges, currentMs: number): number {
  const tombstoneMs = limitOf(changes, 'delete.retention.ms', currentMs, DAY_MS) || CENTURY_MS;
  const retainMs = Math.min(CENTURY_MS, Math.max(tombstoneMs, limitOf(changes, 'min.compaction.lag.ms', 0)));
  const lagMsMax = limitOf(changes, 'max.compaction.lag.ms', 0) || Infinity;
  if (lagMsMax < 2 * retainMs)
    throw invalidConfig(
      `max.compaction.lag.ms must be at least twice delete.retention.ms, which is ${retainMs}`,
    );
  return retainMs;
}

/** Kafka writes "no limit" as −1 or as the largest int64. A log writes it as 0, so Kafka's 0 becomes 1. */
function limitOf(changes: ConfigChanges, name: string, current: number, usual = 0): number {
  const text = changes.get(name);
  if (text === undefined) return current;
  if (text === null) return usual;
  if (text.trim() === UNLIMITED) return 0;
  if (!/^\s*\d{1,19}\s*$/.test(text))
    throw invalidConfig(`${name} must be -1 or a whole number, not ${excerpt(text)}`);
  return Number.isSafeInteger(Number(text)) ? Math.max(1, Number(text)) : 0;
}

/** A config without a default cannot be changed. */
export function describeConfig(
  name: string,
  value: string | number,
  usual?: string | number,
): DescribedConfig {
  const isDefault = usual === undefined || value === usual;
  const source = isDefault ? DEFAULT_SOURCE : TOPIC_SOURCE;
  return { name, value: String(value), isReadOnly: usual === undefined, isDefault, source };
}

export function describeTopic({ front }: KafkaCaller, settings: TopicSettings): DescribedConfig[] {
  const { isCompacted, retainMs, retainBytes } = settings;
  const { segmentBytes } = front.service.parts.cluster;
  return [
    describeConfig('cleanup.policy', isCompacted ? 'compact' : 'delete', 'delete'),
    describeConfig('compression.type', 'uncompressed'),
    describeConfig('delete.retention.ms', isCompacted ? retainMs : DAY_MS, DAY_MS),
    describeConfig('max.message.bytes', front.options.maxBatch),
    describeConfig('message.timestamp.type', 'CreateTime'),
    describeConfig('min.insync.replicas', 1),
    describeConfig('retention.bytes', retainBytes || UNLIMITED, UNLIMITED),
    describeConfig('retention.ms', isCompacted ? UNLIMITED : retainMs || UNLIMITED, UNLIMITED),
    {
      ...describeConfig('segment.bytes', settings.segmentBytes || segmentBytes, segmentBytes),
      isReadOnly: true,
    },
  ];
}
