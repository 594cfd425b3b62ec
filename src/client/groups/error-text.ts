// What a handler has thrown, as the text for its dead letter. `String(error)` is not enough: that of a failed
// `fetch` is "fetch failed", and the reason is in its cause.
import { inspect, types } from 'node:util';
import { JobError } from './job-error.ts';

/** Causes and members of an AggregateError, in all. A chain may be a cycle. */
const ERRORS_MAX = 10;
const ONE_LINE = { breakLength: Number.POSITIVE_INFINITY, compact: true, maxArrayLength: 20 } as const;

/** A handler may throw anything, also what cannot be made a string. */
export function errorText(thrown: unknown): string {
  try {
    return withCauses(thrown, new Set());
  } catch {
    return 'the handler threw a value that has no text';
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

/** One of another realm is no instance of this one's Error, and a DOMException is not native. */
function isError(thrown: unknown): thrown is Error {
  return thrown instanceof Error || types.isNativeError(thrown);
}
