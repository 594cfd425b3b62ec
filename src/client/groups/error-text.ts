// Formats a value thrown by a handler as the error text of its dead letter. `String(error)` is not enough:
// for a failed `fetch` it gives only "fetch failed", and the reason is in `cause`.
import { inspect, types } from 'node:util';
import { tryOr } from '../../wire/errors.ts';
import { ERROR_SIZE_MAX } from '../../wire/groups/groups.ts';
import { shortened } from '../../wire/shortened.ts';
import { JobError } from './job-error.ts';

/** The limit on the total number of causes and AggregateError members. A cause chain may be cyclic. */
const ERRORS_MAX = 10;
const ONE_LINE = { breakLength: Number.POSITIVE_INFINITY, compact: true, maxArrayLength: 20 } as const;

/** Never throws, although a handler may throw a value that cannot be converted to a string. */
export function errorText(thrown: unknown): string {
  return tryOr(() => withCauses(thrown, new Set()), 'the handler threw a value that has no text');
}

/** The error text of a failed attempt: the message, then as many stack frames as the protocol has room for. */
export function failureText(thrown: unknown): string {
  const frames = stackFrames(thrown).map((frame) => `\n${frame}`.toWellFormed());
  const traceSize = Math.min(Buffer.byteLength(frames.join('')), ERROR_SIZE_MAX / 2);
  let text = shortened(errorText(thrown), ERROR_SIZE_MAX - traceSize);
  for (const frame of frames) {
    if (Buffer.byteLength(text + frame) > ERROR_SIZE_MAX) break;
    text += frame;
  }
  return text;
}

/** A JobError is thrown on purpose, so only its cause has a trace that is worth keeping. */
function stackFrames(thrown: unknown): string[] {
  try {
    const error = thrown instanceof JobError ? thrown.cause : thrown;
    if (!isError(error) || typeof error.stack !== 'string') return [];
    // The stack begins with the message, which may contain the trace of another process.
    const messageAt = error.stack.indexOf(error.message);
    const lines = error.stack.slice(messageAt < 0 ? 0 : messageAt + error.message.length).split('\n');
    return lines.filter((line) => /^\s+at /.test(line) && !line.includes('node:internal/'));
  } catch {
    return [];
  }
}

function withCauses(thrown: unknown, seen: Set<unknown>): string {
  if (seen.has(thrown) || seen.size >= ERRORS_MAX) return '…';
  seen.add(thrown);
  if (!isError(thrown)) return typeof thrown === 'string' ? thrown : inspect(thrown, ONE_LINE);
  const { code, errors, cause } = thrown as Error & { code?: unknown; errors?: unknown };
  let text = thrown instanceof JobError ? thrown.message : String(thrown);
  if (typeof code === 'string' && !text.includes(code)) text += ` (${code})`;
  if (Array.isArray(errors) && errors.length > 0) {
    const members = errors.slice(0, ERRORS_MAX).map((member) => withCauses(member, seen));
    text += ` [${members.join('; ')}]`;
  }
  return cause === undefined ? text : `${text}; caused by ${withCauses(cause, seen)}`;
}

/**
 * Both checks are needed: an error from another realm fails `instanceof Error`, and a DOMException is not a
 * native error.
 */
export function isError(thrown: unknown): thrown is Error {
  return thrown instanceof Error || types.isNativeError(thrown);
}
