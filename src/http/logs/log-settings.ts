// A log's settings as the JSON API takes and shows them. The names are those of `sidelog log describe`.
import { COMPRESSION_NAMES, compressionMask, compressionNames } from '../../client/batches.ts';
import type { CompressionName, LogDescription } from '../../client/types.ts';
import { KEY_WINDOW_MS_MAX, KEY_WINDOW_MS_MIN } from '../../wire/idempotency.ts';
import { NONE } from '../../wire/limits.ts';
import type { LogInfo } from '../../wire/messages.ts';
import { Durability, Role } from '../../wire/ops.ts';
import type { LogState, NewSettings } from '../../wire/session/logs.ts';
import { BUDGET_BYTES_MIN } from '../../wire/stream.ts';
import type { BufferRules, StreamProperties } from '../../wire/stream.ts';
import { flag, oneOf, text, whole, wholeOrZero } from '../fields.ts';
import type { Field, Values } from '../fields.ts';
import { HttpError } from '../http-error.ts';
import { mediaTypeOf } from '../stream-format.ts';
import { SECONDS_MAX } from '../stream-headers.ts';

const MIB = 1024 * 1024;
/** The last moment that a Date can show. */
const TIME_MS_MAX = 8.64e15;
/** In 2001. A time that was given in seconds is below it, and would delete the stream at once. */
const TIME_MS_MIN = 1e12;
const DURABILITIES = { fsync: Durability.FSYNC, interval: Durability.INTERVAL, memory: Durability.MEMORY };

/** The same in every dialect of regular expressions, and short enough for a log to keep. */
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

export const CHANGE_FIELDS = {
  retainBytes: whole('Bytes of records to keep; 0 keeps all.'),
  retainMs: whole('Milliseconds to keep records; 0 keeps them for ever.'),
  compressions,
  budgetBytes: wholeOrZero(
    'Records are refused while the log takes this much; 0 is no limit.',
    BUDGET_BYTES_MIN,
  ),
  dropRead: flag('Records are deleted once all positions have passed them.'),
  idempotencyWindowMs: whole(
    'How long an Idempotency-Key is remembered; ten minutes by default.',
    KEY_WINDOW_MS_MIN,
    KEY_WINDOW_MS_MAX,
  ),
};

export const CREATE_FIELDS = {
  durability: oneOf('When an append is acknowledged.', ['fsync', 'interval', 'memory']),
  intervalMs: whole('Time between syncs, with durability interval.', 1, 60_000),
  replication: oneOf('Replicas; by default one on each node, up to 3.', [1, 3, 5]),
  segmentBytes: whole('Size of a segment file.', MIB, 1024 * MIB),
  ...CHANGE_FIELDS,
  contentType: text('Makes the log a stream of this type.', TYPE, 'a type like application/json', String),
  ttlSeconds: whole('The stream is deleted after this long without a read or an append.', 0, SECONDS_MAX),
  expiresAtMs: whole('The stream is deleted at this time, in Unix milliseconds.', TIME_MS_MIN, TIME_MS_MAX),
};

export type Wanted = Values<typeof CREATE_FIELDS>;

/** What a log has as a stream and as a buffer; null = it is not set. */
export interface StreamDescription extends BufferRules {
  readonly contentType: string | null;
  readonly ttlSeconds: number | null;
  readonly expiresAtMs: number | null;
  readonly closed: boolean;
  readonly idempotencyWindowMs: number;
}

export type WholeDescription = LogDescription & StreamDescription;

/** Throws HttpError 400. The service checks the rules between the others. */
export function newSettingsOf(wanted: Wanted): NewSettings {
  if ((wanted.intervalMs !== undefined) !== (wanted.durability === 'interval')) {
    throw new HttpError(400, 'durability interval and intervalMs go together: give both or neither');
  }
  return {
    durability: DURABILITIES[wanted.durability ?? 'fsync'],
    intervalMs: wanted.intervalMs ?? 0,
    replication: wanted.replication ?? 0,
    segmentBytes: wanted.segmentBytes ?? 0,
    retainBytes: wanted.retainBytes ?? 0,
    retainMs: wanted.retainMs ?? 0,
    compressions: wanted.compressions ?? 0,
  };
}

/** Null = it is to be no stream. Throws HttpError 400. */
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

export function descriptionOf(info: LogInfo, state: LogState): WholeDescription {
  const names = Object.keys(DURABILITIES) as (keyof typeof DURABILITIES)[];
  return {
    log: info.log,
    logUid: info.logUid.toString('hex'),
    logStart: info.logStart,
    committedEnd: info.committedEnd,
    fence: info.fence,
    bytes: info.bytes,
    created: info.created,
    term: info.term,
    leader: info.leader,
    replicas: info.replicas.map(({ node, role }) => ({
      node,
      role: role === Role.VOTER ? 'voter' : 'learner',
    })),
    durability: names.find((name) => DURABILITIES[name] === info.durability)!,
    replication: info.replication,
    intervalMs: info.intervalMs,
    retainBytes: info.retainBytes,
    retainMs: info.retainMs,
    segmentBytes: info.segmentBytes,
    compressions: compressionNames(info.compressions),
    contentType: state.contentType || null,
    ttlSeconds: state.ttlSeconds === NONE ? null : state.ttlSeconds,
    expiresAtMs: state.expiresAtMs === NONE ? null : state.expiresAtMs,
    closed: state.closed,
    ...state.rules,
    idempotencyWindowMs: state.idempotencyWindowMs,
  };
}

/** The names of those settings in `wanted` that the log has otherwise. */
export function differences(wanted: Wanted, described: WholeDescription): string[] {
  const comparable = (settings: Wanted | WholeDescription, name: keyof Wanted): unknown => {
    const value = settings[name];
    if (Array.isArray(value)) return compressionMask(value);
    return name === 'contentType' ? mediaTypeOf(String(value)) : value;
  };
  const names = Object.keys(wanted) as (keyof Wanted)[];
  return names.filter((name) => comparable(wanted, name) !== comparable(described, name));
}
