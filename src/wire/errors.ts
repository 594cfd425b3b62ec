// The table of error codes (docs/protocol.md §11) and the error class that carries one. The server throws
// it from decoders and handlers and answers with it; the client makes it from an answer. Its bytes are
// written in error-body.ts.
// Rule: behaviour follows the class bits, never the code, so a client can handle a code it does not know.
import { isBareCode, sentenceFor } from './error-sentences.ts';

export const ErrorCode = {
  MALFORMED: 1,
  UNSUPPORTED_VERSION: 2,
  UNKNOWN_OP: 3,
  OP_NOT_ALLOWED: 4,
  FRAME_TOO_LARGE: 5,
  DUPLICATE_ID: 6,
  UNSUPPORTED_FEATURE: 7,
  TLS_REQUIRED: 8,
  TOO_MANY_INFLIGHT: 9,
  FLOW_CONTROL: 10,
  SHUTTING_DOWN: 11,
  IDLE_TIMEOUT: 12,
  CONTROL_FLOOD: 13,
  WRONG_CLUSTER: 14,
  AUTH_REQUIRED: 100,
  AUTH_FAILED: 101,
  FORBIDDEN: 102,
  LOG_NOT_FOUND: 200,
  LOG_EXISTS: 201,
  INVALID_ARGUMENT: 202,
  OFFSET_OUT_OF_RANGE: 203,
  CORRUPT_BATCH: 204,
  BATCH_TOO_LARGE: 205,
  UNSUPPORTED_COMPRESSION: 206,
  DATA_LOSS: 207,
  CANCELED: 208,
  POSITION_NOT_FOUND: 209,
  LOG_CHANGED: 210,
  GROUP_NOT_FOUND: 211,
  GROUP_EXISTS: 212,
  WRONG_STATE: 213,
  CRON_NOT_FOUND: 214,
  OFFSET_MISMATCH: 300,
  FENCED: 301,
  PRODUCER_FENCED: 302,
  SEQ_GAP: 303,
  UNKNOWN_PRODUCER: 304,
  STORAGE_FULL: 305,
  SEQ_REUSED: 306,
  POSITION_MISMATCH: 307,
  LOG_STOPPED: 308,
  CURSOR_MISMATCH: 309,
  IDEMPOTENCY_KEY_REUSED: 310,
  KEY_CHANGED: 311,
  NO_KEY_INDEX: 312,
  NOT_LEADER: 400,
  NO_LEADER: 401,
  TIMEOUT: 402,
  LEADERSHIP_LOST: 403,
  OVERLOADED: 404,
  BEHIND: 405,
  INTERNAL: 500,
} as const;
export type ErrorCode = (typeof ErrorCode)[keyof typeof ErrorCode];

/** The same request may be sent again later. */
export const CLASS_RETRIABLE = 1;
/** The request may have had its effect; without this bit it certainly had none. */
export const CLASS_OUTCOME_UNKNOWN = 2;
/** The connection ends with this error. */
export const CLASS_FATAL = 4;
/** Another node may be able to answer; the leader TLV may say which. */
export const CLASS_REDIRECT = 8;

export interface ErrorKind {
  readonly name: string;
  readonly class: number;
}

const kind = (name: string, classBits: number): ErrorKind => ({ name, class: classBits });
const R = CLASS_RETRIABLE;
const U = CLASS_OUTCOME_UNKNOWN;
const F = CLASS_FATAL;
const D = CLASS_REDIRECT;

/** Name and default class of every code; AUTH_FAILED becomes fatal at the third time. */
export const ERROR_TABLE: ReadonlyMap<number, ErrorKind> = new Map([
  [ErrorCode.MALFORMED, kind('MALFORMED', F)],
  [ErrorCode.UNSUPPORTED_VERSION, kind('UNSUPPORTED_VERSION', F)],
  [ErrorCode.UNKNOWN_OP, kind('UNKNOWN_OP', 0)],
  [ErrorCode.OP_NOT_ALLOWED, kind('OP_NOT_ALLOWED', F)],
  [ErrorCode.FRAME_TOO_LARGE, kind('FRAME_TOO_LARGE', F)],
  [ErrorCode.DUPLICATE_ID, kind('DUPLICATE_ID', F)],
  [ErrorCode.UNSUPPORTED_FEATURE, kind('UNSUPPORTED_FEATURE', 0)],
  [ErrorCode.TLS_REQUIRED, kind('TLS_REQUIRED', F)],
  [ErrorCode.TOO_MANY_INFLIGHT, kind('TOO_MANY_INFLIGHT', R)],
  [ErrorCode.FLOW_CONTROL, kind('FLOW_CONTROL', 0)],
  [ErrorCode.SHUTTING_DOWN, kind('SHUTTING_DOWN', R | D)],
  [ErrorCode.IDLE_TIMEOUT, kind('IDLE_TIMEOUT', R | F)],
  [ErrorCode.CONTROL_FLOOD, kind('CONTROL_FLOOD', F)],
  [ErrorCode.WRONG_CLUSTER, kind('WRONG_CLUSTER', F)],
  [ErrorCode.AUTH_REQUIRED, kind('AUTH_REQUIRED', F)],
  [ErrorCode.AUTH_FAILED, kind('AUTH_FAILED', 0)],
  [ErrorCode.FORBIDDEN, kind('FORBIDDEN', 0)],
  [ErrorCode.LOG_NOT_FOUND, kind('LOG_NOT_FOUND', 0)],
  [ErrorCode.LOG_EXISTS, kind('LOG_EXISTS', 0)],
  [ErrorCode.INVALID_ARGUMENT, kind('INVALID_ARGUMENT', 0)],
  [ErrorCode.OFFSET_OUT_OF_RANGE, kind('OFFSET_OUT_OF_RANGE', 0)],
  [ErrorCode.CORRUPT_BATCH, kind('CORRUPT_BATCH', 0)],
  [ErrorCode.BATCH_TOO_LARGE, kind('BATCH_TOO_LARGE', 0)],
  [ErrorCode.UNSUPPORTED_COMPRESSION, kind('UNSUPPORTED_COMPRESSION', 0)],
  [ErrorCode.DATA_LOSS, kind('DATA_LOSS', D)],
  [ErrorCode.CANCELED, kind('CANCELED', 0)],
  [ErrorCode.POSITION_NOT_FOUND, kind('POSITION_NOT_FOUND', 0)],
  [ErrorCode.LOG_CHANGED, kind('LOG_CHANGED', 0)],
  [ErrorCode.GROUP_NOT_FOUND, kind('GROUP_NOT_FOUND', 0)],
  [ErrorCode.GROUP_EXISTS, kind('GROUP_EXISTS', 0)],
  [ErrorCode.WRONG_STATE, kind('WRONG_STATE', 0)],
  [ErrorCode.CRON_NOT_FOUND, kind('CRON_NOT_FOUND', 0)],
  [ErrorCode.OFFSET_MISMATCH, kind('OFFSET_MISMATCH', 0)],
  [ErrorCode.FENCED, kind('FENCED', 0)],
  [ErrorCode.PRODUCER_FENCED, kind('PRODUCER_FENCED', U)],
  [ErrorCode.SEQ_GAP, kind('SEQ_GAP', R)],
  [ErrorCode.UNKNOWN_PRODUCER, kind('UNKNOWN_PRODUCER', U)],
  [ErrorCode.STORAGE_FULL, kind('STORAGE_FULL', R)],
  [ErrorCode.SEQ_REUSED, kind('SEQ_REUSED', 0)],
  [ErrorCode.POSITION_MISMATCH, kind('POSITION_MISMATCH', 0)],
  [ErrorCode.LOG_STOPPED, kind('LOG_STOPPED', 0)],
  [ErrorCode.CURSOR_MISMATCH, kind('CURSOR_MISMATCH', 0)],
  [ErrorCode.IDEMPOTENCY_KEY_REUSED, kind('IDEMPOTENCY_KEY_REUSED', 0)],
  [ErrorCode.KEY_CHANGED, kind('KEY_CHANGED', 0)],
  [ErrorCode.NO_KEY_INDEX, kind('NO_KEY_INDEX', 0)],
  [ErrorCode.NOT_LEADER, kind('NOT_LEADER', R | D)],
  [ErrorCode.NO_LEADER, kind('NO_LEADER', R)],
  [ErrorCode.TIMEOUT, kind('TIMEOUT', R | U)],
  [ErrorCode.LEADERSHIP_LOST, kind('LEADERSHIP_LOST', R | U)],
  [ErrorCode.OVERLOADED, kind('OVERLOADED', R)],
  [ErrorCode.BEHIND, kind('BEHIND', R)],
  [ErrorCode.INTERNAL, kind('INTERNAL', U)],
]);

/** Default class bits of a code; 0 for an unknown one. */
export function errorClass(code: number): number {
  return ERROR_TABLE.get(code)?.class ?? 0;
}

/** Name of a code; `ERROR_n` for an unknown one. */
export function errorName(code: number): string {
  return ERROR_TABLE.get(code)?.name ?? `ERROR_${code}`;
}

export interface LeaderHint {
  node: string;
  term: number;
  /** Advertised client address, `host:port`. */
  address: string;
}

/** Tells apart causes that share a code. A newer server may send others. */
export type ErrorReason = 'out-of-service' | 'replicas-lost' | 'certificate' | 'unreadable' | 'partitioned' | 'mirror' | 'accepted' | 'keyless';

/** What an error carries besides its code: the TLVs of docs/protocol.md §11.1, each absent unless sent. */
export interface ErrorDetail {
  leader?: LeaderHint | undefined;
  logUid?: Buffer | undefined;
  fence?: number | undefined;
  range?: { logStart: number; committedEnd: number } | undefined;
  expectedSeq?: number | undefined;
  limit?: number | undefined;
  /** Wire name (snake_case) of the field at fault. */
  field?: string | undefined;
  /** Bit mask of what is supported. */
  supported?: number | undefined;
  nextOffset?: number | undefined;
  /** What was stored with an origin's cursor. */
  check?: Buffer | undefined;
  reason?: ErrorReason | undefined;
  /** With KEY_CHANGED: the violated condition's place in the request, and the record that violates it. The client adds `key`. */
  conflict?: { condition: number; offset: number; key?: Buffer | undefined } | undefined;
}

export interface ErrorOptions extends ErrorDetail {
  message?: string | undefined;
  retryAfterMs?: number | undefined;
  /** Class bits when they differ from the table's. */
  class?: number | undefined;
  cause?: unknown;
  /** The log that the client's request was about. The message then ends with its name. */
  aboutLog?: string | undefined;
}

/** Not enumerable, so console.log leaves them out: name and message say the same already. */
const HIDDEN = Object.fromEntries(
  ['name', 'status', 'class', 'retryAfterMs', 'ownMessage', 'aboutLog'].map((key) => [key, { enumerable: false }]),
);
const HIDDEN_WITH_DETAIL = { ...HIDDEN, detail: { enumerable: false } };

/** An answer of the protocol other than OK. */
export class ProtocolError extends Error {
  /** What went wrong, by name, as in `'LOG_NOT_FOUND'`; also the error's `name`. `ERROR_n` for an unknown number. */
  readonly code: string;
  /** The number sent by the server; 0 for a failure that the client found itself. */
  readonly status: number;
  readonly class: number;
  readonly retryAfterMs: number;
  readonly detail: ErrorDetail;
  /** What was said beyond the code and the details; '' = nothing, so a front end may give its own advice. */
  readonly ownMessage: string;
  readonly aboutLog: string | undefined;

  constructor(status: number, options: ErrorOptions = {}, code: string = errorName(status)) {
    const { message = '', retryAfterMs = 0, class: classBits, cause, aboutLog, ...detail } = options;
    // An answer always has a message: where a server has nothing to add, it sends the default.
    const byDefault = describe(code, detail);
    const isDefault = message === byDefault || message === sentenceFor(code) || isBareCode(code, message);
    const ownMessage = isDefault ? '' : message;
    super((ownMessage || byDefault) + logSuffix(aboutLog), cause === undefined ? undefined : { cause });
    this.ownMessage = ownMessage;
    this.aboutLog = aboutLog;
    this.code = code;
    this.name = code;
    this.status = status;
    this.class = classBits ?? errorClass(status);
    this.retryAfterMs = retryAfterMs;
    this.detail = detail;
    Object.defineProperties(this, Object.values(detail).some((value) => value !== undefined) ? HIDDEN : HIDDEN_WITH_DETAIL);
  }

  /** The same call may succeed later. The client clears this if repeating the call could store a record twice. */
  get retriable(): boolean {
    return (this.class & CLASS_RETRIABLE) !== 0;
  }

  /** The request may have had its effect; false means that it certainly had none. */
  get outcomeUnknown(): boolean {
    return (this.class & CLASS_OUTCOME_UNKNOWN) !== 0;
  }

  /** The connection ended with this error. */
  get fatal(): boolean {
    return (this.class & CLASS_FATAL) !== 0;
  }
}

export function hasCode(error: unknown, code: ErrorCode): error is ProtocolError {
  return error instanceof ProtocolError && error.status === code;
}

type ErrorClass = new (...args: never[]) => Error;

/** Returns a rejection handler that turns errors of the given classes into `fallback`, and rethrows all others. */
export function ignoreError<T = void>(
  expected: ErrorClass | ErrorClass[],
  fallback?: T,
): (error: unknown) => NoInfer<T> {
  return (error) => {
    if (![expected].flat().some((type) => error instanceof type)) throw error;
    return fallback as T;
  };
}

/** Returns `fallback` if the synchronous `work` throws. If `expected` is given, all other errors are rethrown. */
export function tryOr<T, Fallback = T>(work: () => T, fallback: Fallback, expected?: ErrorClass): T | Fallback {
  try {
    return work();
  } catch (error) {
    if (expected !== undefined && !(error instanceof expected)) throw error;
    return fallback;
  }
}

/** Rethrows an error of the synchronous `work` as a `type` whose message begins with `label`. */
export function withErrorLabel<T>(
  type: new (message: string, options: { cause: unknown }) => Error,
  label: string,
  work: () => T,
): T {
  try {
    return work();
  } catch (error) {
    throw new type(`${label}: ${(error as Error).message}`, { cause: error });
  }
}

/** Returns a rejection handler that turns errors with these statuses or names into null. */
export function nullIf(...codes: (ErrorCode | keyof typeof ErrorCode)[]): (error: unknown) => null {
  return (error) => {
    if (error instanceof ProtocolError && codes.some((code) => code === error.status || code === error.code)) return null;
    throw error;
  };
}

/** For an answer that passes an error on. */
export function optionsOf({ message, retryAfterMs, detail, class: classBits }: ProtocolError): ErrorOptions {
  return { ...detail, message, retryAfterMs, class: classBits };
}

/** The message without the details that a default one lists. */
export function briefMessage({ code, ownMessage, aboutLog }: ProtocolError): string {
  return (ownMessage || sentenceFor(code)) + logSuffix(aboutLog);
}

function logSuffix(log: string | undefined): string {
  return log === undefined ? '' : ` (log ${log})`;
}

function describe(code: string, detail: ErrorDetail): string {
  const parts: string[] = [];
  if (detail.field !== undefined) parts.push(`field ${detail.field}`);
  if (detail.limit !== undefined) parts.push(`limit ${detail.limit}`);
  if (detail.range !== undefined) parts.push(`range ${detail.range.logStart}..${detail.range.committedEnd}`);
  if (detail.nextOffset !== undefined) parts.push(`next offset ${detail.nextOffset}`);
  if (detail.fence !== undefined) parts.push(`fence ${detail.fence}`);
  if (detail.expectedSeq !== undefined) parts.push(`expected seq ${detail.expectedSeq}`);
  if (detail.leader !== undefined) parts.push(`leader ${detail.leader.node}`);
  return parts.length === 0 ? sentenceFor(code) : `${sentenceFor(code)} (${parts.join(', ')})`;
}

/** A field that is missing, out of range or not understood; `field` is its wire name. */
export class FieldError extends ProtocolError {
  readonly field: string;
  readonly limit: number | undefined;

  constructor(field: string, code: number = ErrorCode.INVALID_ARGUMENT, options: ErrorOptions = {}) {
    super(code, { ...options, field });
    this.field = field;
    this.limit = options.limit;
  }
}

export function invalidField(field: string, message: string): FieldError {
  return new FieldError(field, ErrorCode.INVALID_ARGUMENT, { message });
}

export function invalidArgument(message: string): ProtocolError {
  return new ProtocolError(ErrorCode.INVALID_ARGUMENT, { message });
}
