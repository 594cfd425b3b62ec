// Arguments of the client's methods, checked where they come in: a wrong one is a TypeError that names it
// and says what is accepted. Records are checked in wire/record.ts.
import { unpooled } from '../wire/bytes.ts';
import { KEY_WINDOW_MS_MAX, KEY_WINDOW_MS_MIN } from '../wire/idempotency.ts';
import { types } from 'node:util';
import { isNameText } from '../wire/layout.ts';
import { BATCH_HEADER_SIZE, FRAME_SIZE_BEFORE_READY_MAX, NAME_SIZE_MAX, TIMEOUT_MS_MAX, U16_MAX, U32_MAX } from '../wire/limits.ts';
import { From } from '../wire/ops.ts';
import { ArgumentSizeError, bytesOf, checkNumber, checkText, refused } from '../wire/record.ts';
import { BUDGET_BYTES_MIN } from '../wire/streams/stream.ts';
import { COMPRESSION_NAMES } from './batches.ts';
import type { PositionOptions } from './logs.ts';
import { durabilityCode } from './producer/producer-batch.ts';
import type { RawProducerOptions } from './producer/raw-producer.ts';
import type {
  AppendOptions,
  CloseOptions, ConnectOptions, FetchOptions, LogSettings, ProduceOptions, ProducerOptions, ReadFrom, SubscribeOptions,
  TlsOptions,
} from './types.ts';

/** Longest time that a timer accepts; a longer one would end at once. */
export const TIMER_MS_MAX = 2 ** 31 - 1;

/** Throws when `value` is not accepted as `field`. */
export type Check = (field: string, value: unknown) => void;
/** A check for every option: the compiler sees that none is missing. */
export type Checks<T> = { readonly [Name in keyof Required<T>]: Check };

/**
 * The options of `what`, checked and copied, so that later changes of the application's object have no effect.
 * @throws TypeError for an unknown option or a value that is not accepted.
 */
export function checkOptions<T extends object>(what: string, given: T | undefined, checks: Checks<T>): T {
  const options: Partial<Record<keyof T, unknown>> = {};
  if (given === undefined) return options as T;
  if (typeof given !== 'object' || given === null || Array.isArray(given)) throw refused(what, given, 'an object');
  for (const name in given) {
    if (!Object.hasOwn(checks, name)) throw new TypeError(`${what} has no "${name}"; expected ${Object.keys(checks).join(', ')}`);
  }
  for (const name of Object.keys(checks) as (keyof T & string)[]) {
    const value: unknown = given[name];
    if (value === undefined) continue;
    checks[name](name, value);
    options[name] = value;
  }
  return options as T;
}

/** The name of a log, position or producer. @throws TypeError */
export function checkName(field: string, value: unknown): string {
  if (typeof value === 'string' && isNameText(value)) return value;
  throw refused(field, value, 'a name of 1 to 200 characters A-Z a-z 0-9 . _ - with no dot in front');
}

/** 16 bytes of 32 hex digits. @throws TypeError */
export function parseUid(hex: unknown, field = 'uid'): Buffer {
  if (typeof hex !== 'string' || !/^[0-9a-fA-F]{32}$/.test(hex)) throw refused(field, hex, '32 hex digits');
  return unpooled(Buffer.from(hex, 'hex'));
}

/** A ready-made batch, which must at least have a whole header. @throws TypeError */
export function checkBatch(value: unknown): Buffer {
  if (types.isUint8Array(value) && value.length >= BATCH_HEADER_SIZE) return viewOf(value);
  throw refused('batch', value, 'a whole batch, as BatchBuilder makes it');
}

/** The same memory as a Buffer. */
export function viewOf(array: Uint8Array): Buffer {
  return Buffer.isBuffer(array) ? array : Buffer.from(array.buffer, array.byteOffset, array.length);
}

/** For checks of options: a whole number in a range. */
export const whole = (min = 0, max: number = Number.MAX_SAFE_INTEGER): Check => (field, value) => void checkNumber(field, value, max, min);

/** A text of at most so many bytes. */
export const text = (sizeMax: number): Check => (field, value) => {
  const size = Buffer.byteLength(checkText(field, value));
  if (size > sizeMax) throw new ArgumentSizeError(`${field} has ${size} bytes; at most ${sizeMax}`);
};

export const name: Check = (field, value) => void checkName(field, value);
export const uid: Check = (field, value) => void parseUid(value, field);
export const bytes: Check = (field, value) => void bytesOf(field, value, 'a Uint8Array');

export const yesOrNo: Check = (field, value) => {
  if (typeof value !== 'boolean') throw refused(field, value, 'true or false');
};

export const callback: Check = (field, value) => {
  if (typeof value !== 'function') throw refused(field, value, 'a function');
};

export const oneOf = (...accepted: readonly unknown[]): Check => (field, value) => {
  if (!accepted.includes(value)) throw refused(field, value, accepted.join(', '));
};

export const listOf = (check: Check): Check => (field, value) => {
  if (!Array.isArray(value)) throw refused(field, value, 'a list');
  for (const [i, element] of value.entries()) check(`${field}[${i}]`, element);
};

/** The start of a read, as fields of FETCH and SUBSCRIBE. */
export interface ReadStart {
  readonly from: From;
  readonly value: number;
  readonly positionName: string;
}

/** @throws TypeError when `from` is none of the accepted forms. */
export function readStart(from: ReadFrom = 'earliest'): ReadStart {
  if (from === 'earliest') return { from: From.EARLIEST, value: 0, positionName: '' };
  if (from === 'next') return { from: From.NEXT, value: 0, positionName: '' };
  // Exactly one of the three, because several would contradict each other.
  if (typeof from === 'object' && from !== null && Object.keys(from).length === 1) {
    if ('offset' in from) return startAt(checkNumber('from.offset', from.offset));
    if ('time' in from) return { from: From.TIME, value: checkNumber('from.time', from.time), positionName: '' };
    if ('position' in from) return { from: From.POSITION, value: 0, positionName: checkName('from.position', from.position) };
  }
  throw refused('from', from, "'earliest', 'next', {offset}, {time} or {position}");
}

export function startAt(offset: number): ReadStart {
  return { from: From.OFFSET, value: offset, positionName: '' };
}

// Every option of every method with what it accepts. Meanings and defaults are in types.ts.

/** HELLO and AUTH must fit the first frames, with room for their other fields. */
const FIRST_TEXT_SIZE_MAX = FRAME_SIZE_BEFORE_READY_MAX - 1_024;
/** Half of what the protocol allows: a batch may exceed the credit, and is then given back in one CREDIT. */
const CREDIT_MAX = 2 ** 30;

const timer = whole(1, TIMER_MS_MAX);
const compression = oneOf(...COMPRESSION_NAMES);

const pem: Check = (field, value) => {
  if (Array.isArray(value)) return listOf(pem)(field, value);
  if (typeof value !== 'string') bytes(field, value);
};

const TLS: Checks<TlsOptions> = { dir: text(U16_MAX), ca: pem, cert: pem, key: pem, servername: text(255) };

export const CONNECT: Checks<ConnectOptions> = {
  address: (field, value) => {
    if (typeof value === 'string') return text(U16_MAX)(field, value);
    listOf(text(U16_MAX))(field, value);
    if ((value as unknown[]).length === 0) throw refused(field, value, 'at least one address');
  },
  tls: (field, value) => {
    if (value !== true) checkOptions(field, value as TlsOptions, TLS);
  },
  token: text(FIRST_TEXT_SIZE_MAX),
  name: text(FIRST_TEXT_SIZE_MAX),
  clusterId: uid,
  direct: yesOrNo,
  connectTimeoutMs: timer,
  requestTimeoutMs: timer,
  backoff: (field, value) => {
    checkOptions(field, value as { minMs?: number; maxMs?: number }, { minMs: whole(0, TIMER_MS_MAX), maxMs: whole(0, TIMER_MS_MAX) });
  },
  onState: callback,
  onLogReplaced: callback,
};

export const CLOSE: Checks<CloseOptions> = { timeoutMs: whole(0, TIMER_MS_MAX) };

export const LOG_UID: Checks<{ logUid?: string | undefined }> = { logUid: uid };

export const PRODUCE: Checks<ProduceOptions> = {
  timeoutMs: whole(0, TIMEOUT_MS_MAX),
  expectedOffset: whole(),
  fence: whole(),
  ...LOG_UID,
};

/** The key and the conditions are checked where they are used. */
export const APPEND: Checks<AppendOptions> = { ...PRODUCE, idempotencyKey: () => undefined, unchangedSince: () => undefined, appendId: whole(1) };

export const PRODUCER: Checks<ProducerOptions> = {
  ...PRODUCE,
  name,
  inOrder: yesOrNo,
  lingerMs: whole(0, TIMER_MS_MAX),
  batchBytes: whole(1),
  batchRecords: whole(1),
  compression,
  maxInFlight: whole(1),
  bufferBytes: whole(1),
  deliveryTimeoutMs: (field, value) => {
    if (value !== Number.POSITIVE_INFINITY) whole(1)(field, value);
  },
  onAck: callback,
  onError: callback,
};

export const RAW_PRODUCER: Checks<RawProducerOptions> = {
  timeoutMs: whole(0, TIMEOUT_MS_MAX),
  fence: whole(),
  ...LOG_UID,
  onAck: callback,
  onError: callback,
};

const READ = {
  from: ((_field, value) => void readStart(value as FetchOptions['from'])) as Check,
  after: whole(),
  prevTerm: whole(),
  ...LOG_UID,
  onBadBatch: callback,
};

export const FETCH: Checks<FetchOptions> = {
  ...READ,
  minBytes: whole(0, U32_MAX),
  maxBytes: whole(0, U32_MAX),
  maxWaitMs: whole(0, TIMEOUT_MS_MAX),
  linearizable: yesOrNo,
};

export const SUBSCRIBE: Checks<SubscribeOptions> = { ...READ, creditBytes: whole(1, CREDIT_MAX) };

export const LOG_SETTINGS: Checks<LogSettings> = {
  durability: (_field, value) => void durabilityCode(value),
  intervalMs: whole(0, U32_MAX),
  replication: oneOf(0, 1, 3, 5),
  retainBytes: whole(),
  retainMs: whole(),
  segmentBytes: whole(),
  compressions: listOf(compression),
  keyIndex: yesOrNo,
  compact: yesOrNo,
  budgetBytes: (field, value) => {
    if (value !== 0) whole(BUDGET_BYTES_MIN)(field, value);
  },
  dropRead: yesOrNo,
  idempotencyWindowMs: whole(KEY_WINDOW_MS_MIN, KEY_WINDOW_MS_MAX),
};

const { retainBytes, retainMs, replication, compressions, keyIndex, compact, idempotencyWindowMs, budgetBytes, dropRead } = LOG_SETTINGS;
export const LOG_ALTERATION = { retainBytes, retainMs, replication, compressions, keyIndex, compact, idempotencyWindowMs, budgetBytes, dropRead };

export const CONSISTENCY: Checks<{ linearizable?: boolean | undefined }> = { linearizable: yesOrNo };

/** The value of the TLV `current`, which a request has unless the caller accepts stale data. */
export function wantsCurrent({ linearizable }: { linearizable?: boolean | undefined }): true | undefined {
  return linearizable === false ? undefined : true;
}

export const LIST_LOGS: Checks<{ prefix?: string | undefined; trash?: boolean | undefined }> = { prefix: text(NAME_SIZE_MAX), trash: yesOrNo };

export const POSITION: Checks<PositionOptions> = { expected: whole(), prevTerm: whole(), ...LOG_UID };

export const REMOVE_NODE: Checks<{ force?: boolean | undefined }> = { force: yesOrNo };
