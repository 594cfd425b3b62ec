// Why an HTTP request is refused: a status, one line for a person, and a code and headers for a program.
// Errors of the protocol are translated here, by what they mean for a client that may try again.
import { sentenceFor } from '../wire/error-sentences.ts';
import { ErrorCode, errorName, ProtocolError } from '../wire/errors.ts';

export type Headers = Record<string, string>;

/** What a JSON error says beside its message. */
export interface ErrorFacts {
  /** A name from the protocol's table of errors. By default the usual one for the status. */
  readonly code?: string;
  readonly outcomeUnknown?: boolean;
  readonly details?: Readonly<Record<string, number | string>>;
}

const CODE_OF_STATUS: ReadonlyMap<number, ErrorCode> = new Map<number, ErrorCode>([
  [401, ErrorCode.AUTH_REQUIRED],
  [403, ErrorCode.FORBIDDEN],
  [404, ErrorCode.UNKNOWN_OP],
  [405, ErrorCode.UNKNOWN_OP],
  [408, ErrorCode.IDLE_TIMEOUT],
  [410, ErrorCode.OFFSET_OUT_OF_RANGE],
  [413, ErrorCode.BATCH_TOO_LARGE],
  [421, ErrorCode.FORBIDDEN],
  [501, ErrorCode.UNSUPPORTED_FEATURE],
  [503, ErrorCode.OVERLOADED],
  [504, ErrorCode.TIMEOUT],
]);

export class HttpError extends Error {
  override name = 'HttpError';
  readonly status: number;
  readonly headers: Headers;
  readonly facts: ErrorFacts;

  constructor(status: number, message: string, headers: Headers = {}, facts: ErrorFacts = {}) {
    super(message);
    this.status = status;
    this.headers = headers;
    this.facts = facts;
  }

  toJSON(): object {
    const { status, message, facts } = this;
    return {
      code: facts.code ?? errorName(CODE_OF_STATUS.get(status) ?? ErrorCode.INVALID_ARGUMENT),
      message,
      retriable: status === 408 || status === 504 || 'Retry-After' in this.headers,
      outcomeUnknown: facts.outcomeUnknown ?? status === 504,
      ...facts.details,
    };
  }
}

/** 503: the request had no effect, and may be sent again. */
export function notNow(message: string, code: ErrorCode = ErrorCode.OVERLOADED): HttpError {
  return new HttpError(503, message, { 'Retry-After': '1' }, { code: errorName(code) });
}

/** 401, with the scheme by which a client can prove who it is (RFC 9110 §11.6.1, RFC 6750 §3). */
export function unauthorized(message: string, code: number): HttpError {
  const fault = code === ErrorCode.AUTH_FAILED ? ', error="invalid_token"' : '';
  const headers = { 'WWW-Authenticate': `Bearer realm="sidelog"${fault}` };
  return new HttpError(401, message, headers, { code: errorName(code) });
}

/** A client's text inside a message: one line, and short. */
export function quoted(text: string): string {
  return JSON.stringify(text.length > 60 ? `${text.slice(0, 60)}…` : text);
}

const STATUS: ReadonlyMap<number, number> = new Map<number, number>([
  [ErrorCode.FORBIDDEN, 403],
  [ErrorCode.LOG_NOT_FOUND, 404],
  [ErrorCode.POSITION_NOT_FOUND, 404],
  [ErrorCode.GROUP_NOT_FOUND, 404],
  [ErrorCode.CRON_NOT_FOUND, 404],
  [ErrorCode.GROUP_EXISTS, 409],
  [ErrorCode.WRONG_STATE, 409],
  [ErrorCode.INVALID_ARGUMENT, 400],
  [ErrorCode.LOG_EXISTS, 409],
  [ErrorCode.UNSUPPORTED_FEATURE, 409],
  [ErrorCode.FENCED, 409],
  [ErrorCode.KEY_CHANGED, 409],
  [ErrorCode.NO_KEY_INDEX, 409],
  [ErrorCode.OFFSET_MISMATCH, 409],
  [ErrorCode.POSITION_MISMATCH, 409],
  [ErrorCode.UNSUPPORTED_COMPRESSION, 409],
  [ErrorCode.OFFSET_OUT_OF_RANGE, 410],
  [ErrorCode.LOG_CHANGED, 410],
  [ErrorCode.BATCH_TOO_LARGE, 413],
  [ErrorCode.IDEMPOTENCY_KEY_REUSED, 422],
  [ErrorCode.STORAGE_FULL, 507],
  [ErrorCode.LOG_STOPPED, 503],
]);

const NO_LOG = 'there is no log of this name: a PUT or "sidelog log create NAME" makes one';
const NO_LEADER = "this node cannot reach the log's leader now: try again, or ask another node";
const UNKNOWN_OUTCOME = 'it may have had its effect; check, or repeat it with its Idempotency-Key or Producer-* headers';

/** For errors that come with no more than their code. */
const SENTENCES: ReadonlyMap<number, string> = new Map<number, string>([
  [ErrorCode.POSITION_NOT_FOUND, 'the log has no position of this name: a PUT stores one'],
  [ErrorCode.POSITION_MISMATCH, 'the position is not at the expected offset: read it again'],
  [ErrorCode.LOG_EXISTS, 'there is a log of this name already'],
  [ErrorCode.LOG_CHANGED, 'the log was deleted, and a new one has its name: start again with that one'],
  [ErrorCode.BATCH_TOO_LARGE, 'the records are too large for one batch: send fewer, or raise --max-batch'],
  [
    ErrorCode.UNSUPPORTED_COMPRESSION,
    'the log takes only compressed batches: add none with "sidelog log alter LOG --compressions LIST"',
  ],
  [ErrorCode.STORAGE_FULL, 'the disk is full: free some space, then try again'],
  [ErrorCode.LOG_STOPPED, 'the log has stopped on this node: "sidelog status" says why'],
  [ErrorCode.SHUTTING_DOWN, 'the node is shutting down: try again, or ask another node'],
  [ErrorCode.OVERLOADED, 'the log cannot be served here at the moment: try again'],
  [ErrorCode.NOT_LEADER, NO_LEADER],
  [ErrorCode.NO_LEADER, NO_LEADER],
  [ErrorCode.BEHIND, 'this node does not have those records yet: try again, or ask another node'],
  [ErrorCode.TIMEOUT, `the request was not done in time: ${UNKNOWN_OUTCOME}`],
  [ErrorCode.LEADERSHIP_LOST, `the log's leader changed during the request: ${UNKNOWN_OUTCOME}`],
]);

function sentenceOf({ status, code, message, ownMessage, detail }: ProtocolError): string {
  if (status === ErrorCode.LOG_NOT_FOUND) return NO_LOG;
  if (ownMessage !== '') return message;
  if (status === ErrorCode.INVALID_ARGUMENT) {
    const limit = detail.limit === undefined ? '' : `; its limit is ${detail.limit}`;
    return `${detail.field ?? 'the request'} is not accepted${limit}`;
  }
  return SENTENCES.get(status) ?? sentenceFor(code);
}

/**
 * 503 says that the request had no effect and may be sent again, 504 that it may have had one: then only a
 * producer's request is safe to repeat. `isRead`: it cannot have had one.
 */
export function httpErrorOf(error: ProtocolError, isRead = false): HttpError {
  const { status, code, retriable, retryAfterMs, detail } = error;
  if (status === ErrorCode.AUTH_REQUIRED || status === ErrorCode.AUTH_FAILED) {
    return unauthorized(error.message, status);
  }
  if (isRead && retriable && error.outcomeUnknown) return notNow(NO_LEADER, ErrorCode.NO_LEADER);
  const outcomeUnknown = error.outcomeUnknown && !isRead;
  const httpStatus = STATUS.get(status) ?? (retriable ? (outcomeUnknown ? 504 : 503) : 500);
  const headers: Headers = {};
  if (retriable && !outcomeUnknown) headers['Retry-After'] = String(Math.max(1, Math.ceil(retryAfterMs / 1000)));
  const details: Record<string, number | string> = { ...detail.range };
  if (detail.logUid !== undefined) details['logUid'] = detail.logUid.toString('hex');
  if (detail.nextOffset !== undefined) {
    details[status === ErrorCode.POSITION_MISMATCH ? 'offset' : 'nextOffset'] = detail.nextOffset;
  }
  return new HttpError(httpStatus, sentenceOf(error), headers, { code, outcomeUnknown, details });
}
