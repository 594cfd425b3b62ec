// What an application may find in `error.code`: the names of a server's errors, and of the failures that
// the client finds itself. Both are SidelogErrors, so one `catch` handles them.
import { CLASS_OUTCOME_UNKNOWN, CLASS_RETRIABLE, ErrorCode as Status, ProtocolError } from '../wire/errors.ts';
import { queueMicrotask } from './timers.ts';

/** Failures that the client finds itself; their `status` is 0. */
export const LocalCode = {
  /** The connection ended before the answer came. */
  CONNECTION_LOST: 'CONNECTION_LOST',
  /** No connection could be made in time; `cause` is the last attempt's error. */
  CONNECT_FAILED: 'CONNECT_FAILED',
  CLIENT_CLOSED: 'CLIENT_CLOSED',
  /** The client's own deadline passed; `cause` is the last failure of the request, if there was one. */
  TIMED_OUT: 'TIMED_OUT',
  /** The server sent what it must not send. */
  PROTOCOL_VIOLATION: 'PROTOCOL_VIOLATION',
  /** More was appended than four times the producer's bufferBytes. */
  BUFFER_FULL: 'BUFFER_FULL',
  /** The producer failed before; `cause` is the error that ended it. */
  PRODUCER_FAILED: 'PRODUCER_FAILED',
  /** Another worker may have the record of this job now. */
  LEASE_LOST: 'LEASE_LOST',
} as const;
export type LocalCode = (typeof LocalCode)[keyof typeof LocalCode];

type ServerCode = keyof typeof Status;
export type ErrorCode = ServerCode | LocalCode;

/** Every name that `error.code` may have, as `ErrorCode.LOG_NOT_FOUND`: the same string. */
export const ErrorCode: { readonly [Name in ServerCode]: Name } & typeof LocalCode = {
  ...(Object.fromEntries(Object.keys(Status).map((name) => [name, name])) as { readonly [Name in ServerCode]: Name }),
  ...LocalCode,
};

/** Whether a request that failed locally may have had its effect. */
export type Outcome = 'none' | 'unknown';

/** A local failure; `retriable` for lost connections and time-outs, which may pass. */
export class LocalError extends ProtocolError {
  constructor(code: LocalCode, message: string, outcome: Outcome, cause?: unknown) {
    const mayPass = code === LocalCode.CONNECTION_LOST || code === LocalCode.CONNECT_FAILED || code === LocalCode.TIMED_OUT;
    const classBits = (mayPass ? CLASS_RETRIABLE : 0) | (outcome === 'unknown' ? CLASS_OUTCOME_UNKNOWN : 0);
    super(0, { message, class: classBits, cause }, code);
  }
}

/** For a batch too large for the server, which would refuse it or end the connection. */
export function tooLarge(size: number, limit: number): ProtocolError {
  return new ProtocolError(Status.BATCH_TOO_LARGE, { message: `a batch of ${size} bytes; at most ${limit} are taken`, limit });
}

/** The same error with another `outcomeUnknown`. */
export function withOutcome(error: ProtocolError, outcome: Outcome): ProtocolError {
  const isUnknown = outcome === 'unknown';
  if (error.outcomeUnknown === isUnknown) return error;
  return copyOf(error, error.aboutLog, (error.class & ~CLASS_OUTCOME_UNKNOWN) | (isUnknown ? CLASS_OUTCOME_UNKNOWN : 0));
}

/** The same error, for a request that may be sent again. */
export function asRetriable(error: ProtocolError): ProtocolError {
  return copyOf(error, error.aboutLog, error.class | CLASS_RETRIABLE);
}

/** For a call whose records a second call would store again. It is retriable only if it had no effect. */
export function asUnrepeatable(error: ProtocolError): ProtocolError {
  if (!error.outcomeUnknown || !error.retriable) return error;
  return copyOf(error, error.aboutLog, error.class & ~CLASS_RETRIABLE);
}

/** The same error, whose message names the log. */
export function aboutLog(error: ProtocolError, log: string): ProtocolError {
  return copyOf(error, log, error.class);
}

/**
 * Passes on the result of a request. Its error was made in a socket's event and may be shared by many requests, so
 * each caller gets a copy whose stack shows who waits for it. `log`: the log that the request was about.
 */
export async function forCaller<T>(work: Promise<T>, log?: string): Promise<T> {
  try {
    return await work;
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error;
    const own = copyOf(error, log ?? error.aboutLog, error.class);
    Error.captureStackTrace(own, forCaller);
    throw own;
  }
}

/** The same error without a stack, which would only show the client's own event handling. */
export function withoutStack(error: ProtocolError): ProtocolError {
  // This leaves out all frames above `forCaller`; if it is not running, that is all of them.
  Error.captureStackTrace(error, forCaller);
  return error;
}

/**
 * Runs a callback of the application. What it throws becomes an uncaught exception, but does not interrupt the client.
 */
export function callBack(run: () => void): void {
  try {
    run();
  } catch (error) {
    uncaught(error);
  }
}

/** Throws in a turn of its own, where no code of the client is interrupted. */
export function uncaught(error: unknown): void {
  queueMicrotask(() => {
    throw error;
  });
}

function copyOf(error: ProtocolError, aboutLog: string | undefined, classBits: number): ProtocolError {
  const { status, code, retryAfterMs, detail, cause, ownMessage: message } = error;
  return new ProtocolError(status, { ...detail, message, retryAfterMs, class: classBits, cause, aboutLog }, code);
}
