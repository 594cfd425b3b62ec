// A log's settings as the JSON API takes and shows them. The names are those of `sidelog log describe`.
import { COMPRESSION_NAMES, compressionMask } from '../../client/batches.ts';
import { logDescriptionOf } from '../../client/log-description.ts';
import type { CompressionName, LogDescription } from '../../client/types.ts';
import { KEY_WINDOW_MS_MAX, KEY_WINDOW_MS_MIN } from '../../wire/idempotency.ts';
import { UNCOMPRESSED_ONLY } from '../../wire/keys.ts';
import { NONE } from '../../wire/limits.ts';
import type { LogInfo } from '../../wire/messages.ts';
import { Durability } from '../../wire/ops.ts';
import { PARTITIONS_MAX, type TopicRole } from '../../wire/partitions.ts';
import type { LogState, NewSettings } from '../../wire/session/logs.ts';
import { BUDGET_BYTES_MIN } from '../../wire/streams/stream.ts';
import type { BufferRules, StreamProperties } from '../../wire/streams/stream.ts';
import { flag, oneOf, text, whole, wholeOrZero } from '../fields.ts';
import type { Field, Values } from '../fields.ts';
import { HttpError } from '../http-error.ts';
import { mediaTypeOf } from '../streams/stream-format.ts';
import { SECONDS_MAX } from '../streams/stream-headers.ts';

const MIB = 1024 * 1024;
/** The latest time that a Date can represent. */
const TIME_MS_MAX = 8.64e15;
/**
 * A time in 2001. A timestamp given in seconds by mistake is below it, and would delete the stream
 * immediately.
 */
const TIME_MS_MIN = 1e12;
const DURABILITIES = { fsync: Durability.FSYNC, interval: Durability.INTERVAL, memory: Durability.MEMORY };

/**
 * Matches a content type that is short enough for a log to store. The pattern means the same in every regex
 * dialect.
 */
const TYPE = /^[A-Za-z0-9_!#$&^.+-]{1,40}\/[A-Za-z0-9_!#$&^.+-]{1,100}( ?;[ -~]{0,100})?$/;

const compressions: Field<number> = {
  schema: {
    type: 'array',
    items: { enum: COMPRESSION_NAMES },
    minItems: 1,
    description: 'What producers may send. Appends over HTTP need none.',
  },
  expected: `a list of ${COMPRESSION_NAMES.join(', ')}`,
  read(value) {
    const isValid =
      Array.isArray(value) && value.length > 0 && value.every((name) => COMPRESSION_NAMES.includes(name));
    return isValid ? compressionMask(value as CompressionName[]) : undefined;
  },
};

const SETTING_FIELDS = {
  retainBytes: whole('Bytes of records to keep; 0 keeps all.'),
  retainMs: whole('Milliseconds to keep records; 0 keeps them forever.'),
  compressions,
  budgetBytes: wholeOrZero(
    'Records are refused while the log has this many bytes; 0 means no limit.',
    BUDGET_BYTES_MIN,
  ),
  dropRead: flag('Records are deleted once all positions have passed them.'),
  idempotencyWindowMs: whole(
    'How long an Idempotency-Key is remembered; ten minutes by default.',
    KEY_WINDOW_MS_MIN,
    KEY_WINDOW_MS_MAX,
  ),
  keyIndex: flag(
    'Enables reads by key and conditional appends. Needs durability fsync and compressions none.',
  ),
  compact: flag(
    "Keeps each key's latest record beyond retainMs. Implies keyIndex, and cannot be turned off.",
  ),
};

export const CHANGE_FIELDS = {
  ...SETTING_FIELDS,
  partitions: whole('Raises the number of partitions.', 1, PARTITIONS_MAX),
  convert: flag('Lets `partitions` permanently convert a plain log to a topic.'),
  recreatePartition: whole('Replaces this offline partition with an empty one.', 0, PARTITIONS_MAX - 1),
};

export const CREATE_FIELDS = {
  partitions: whole(
    'Above 1, creates a topic whose records are in the logs NAME.p0 to NAME.pN.',
    1,
    PARTITIONS_MAX,
  ),
  durability: oneOf('When an append is acknowledged.', ['fsync', 'interval', 'memory']),
  intervalMs: whole('Time between syncs, with durability interval.', 1, 60_000),
  replication: oneOf('Replicas; by default 3 from three servers on, and 5 from five.', [1, 3, 5]),
  segmentBytes: whole('Size of a segment file.', MIB, 1024 * MIB),
  ...SETTING_FIELDS,
  contentType: text('Makes the log a stream of this type.', TYPE, 'a type like application/json', String),
  ttlSeconds: whole('The stream is deleted after this long without a read or an append.', 0, SECONDS_MAX),
  expiresAtMs: whole('The stream is deleted at this time, in Unix milliseconds.', TIME_MS_MIN, TIME_MS_MAX),
};

export type Wanted = Values<typeof CREATE_FIELDS>;

/** A log's stream and buffer settings. A setting that is not set is null. */
export interface StreamDescription extends BufferRules {
  readonly contentType: string | null;
  readonly ttlSeconds: number | null;
  readonly expiresAtMs: number | null;
  readonly closed: boolean;
  readonly idempotencyWindowMs: number;
  readonly keyIndex: boolean;
  readonly compact: boolean;
}

/** A head has the first two fields, a partition the last two, and a plain log none. */
export interface TopicDescription {
  readonly partitions?: number;
  readonly offlinePartitions?: readonly number[];
  readonly topic?: string;
  readonly partition?: number;
}

/** Only a mirror that is not promoted has this field. */
export interface MirrorDescription {
  readonly mirror?: { readonly source: string | null; readonly loading: boolean };
}

export type FullDescription = LogDescription & StreamDescription & TopicDescription & MirrorDescription;

/**
 * Checks that durability and intervalMs agree (throws HttpError 400). The service validates the other
 * combinations.
 */
export function newSettingsOf(wanted: Wanted): NewSettings {
  if ((wanted.intervalMs !== undefined) !== (wanted.durability === 'interval')) {
    throw new HttpError(400, 'durability interval and intervalMs must be set together');
  }
  const { compact = false, partitions = 1 } = wanted;
  if (partitions > 1 && wanted.contentType !== undefined)
    throw new HttpError(400, 'a partitioned topic cannot be a stream: omit contentType');
  if (compact) checkCompacted(wanted);
  const {
    keyIndex = compact,
    durability = 'fsync',
    compressions = keyIndex ? UNCOMPRESSED_ONLY : 0,
  } = wanted;
  if (keyIndex && (durability !== 'fsync' || compressions !== UNCOMPRESSED_ONLY)) {
    throw new HttpError(
      400,
      'a log with a key index needs the durability fsync and the compressions ["none"]',
    );
  }
  return {
    durability: DURABILITIES[durability],
    intervalMs: wanted.intervalMs ?? 0,
    replication: wanted.replication ?? 0,
    segmentBytes: wanted.segmentBytes ?? 0,
    retainBytes: wanted.retainBytes ?? 0,
    // The retention time would delete current values if it took effect before compaction.
    retainMs: compact ? 0 : (wanted.retainMs ?? 0),
    compressions,
  };
}

/** Throws HttpError 400. */
function checkCompacted({ retainMs, retainBytes, dropRead, keyIndex, contentType }: Wanted): void {
  const rule = (text: string): HttpError => new HttpError(400, `a compacted log ${text}`);
  if (!retainMs) throw rule('must have a retention time: set retainMs, for example to 604800000 for 7 days');
  if (retainBytes) throw rule('cannot have retainBytes, which deletes current values: use budgetBytes');
  if (dropRead) throw rule('cannot have dropRead, which deletes current values');
  if (keyIndex === false) throw rule('must have a key index');
  if (contentType !== undefined) throw rule('cannot be a stream: omit contentType');
}

/** Returns null if the new log is not a stream. Throws HttpError 400. */
export function newPropertiesOf({
  contentType,
  ttlSeconds = NONE,
  expiresAtMs = NONE,
}: Wanted): StreamProperties | null {
  if (ttlSeconds !== NONE && expiresAtMs !== NONE)
    throw new HttpError(400, 'give ttlSeconds or expiresAtMs, not both');
  if (contentType !== undefined) return { contentType, ttlSeconds, expiresAtMs };
  if (ttlSeconds !== NONE || expiresAtMs !== NONE)
    throw new HttpError(400, 'only a stream expires: give contentType too');
  return null;
}

export function descriptionOf(info: LogInfo, state: LogState, role: TopicRole | null): FullDescription {
  return {
    ...logDescriptionOf(info),
    contentType: state.contentType || null,
    ttlSeconds: state.ttlSeconds === NONE ? null : state.ttlSeconds,
    expiresAtMs: state.expiresAtMs === NONE ? null : state.expiresAtMs,
    closed: state.closed,
    ...state.rules,
    idempotencyWindowMs: state.idempotencyWindowMs,
    keyIndex: state.keyIndex,
    compact: state.compact,
    ...role,
  };
}

/** The names of the settings in `wanted` that differ from the log's. */
export function differences(wanted: Wanted, described: FullDescription): string[] {
  const comparable = (settings: Wanted | FullDescription, name: keyof Wanted): unknown => {
    const value = name === 'partitions' ? (settings.partitions ?? 1) : settings[name];
    if (Array.isArray(value)) return compressionMask(value);
    return name === 'contentType' ? mediaTypeOf(String(value)) : value;
  };
  const names = Object.keys(wanted) as (keyof Wanted)[];
  return names.filter((name) => comparable(wanted, name) !== comparable(described, name));
}
