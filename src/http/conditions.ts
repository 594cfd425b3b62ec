// Conditional requests (RFC 9110 §13). There are no modification dates, so only entity tags count.
import type { IncomingHttpHeaders } from 'node:http';
import { HttpError } from './http-error.ts';

const TAG = /(W\/)?"([^"]*)"/g;

/**
 * Tests whether an entity tag, without its quotes, is the target's current tag. Null if the target does not
 * exist.
 */
export type IsCurrent = ((tag: string) => boolean) | null;

export function isConditional(headers: IncomingHttpHeaders): boolean {
  return headers['if-match'] !== undefined || headers['if-none-match'] !== undefined;
}

function matches(field: string, isCurrent: IsCurrent, takesWeak: boolean): boolean {
  if (isCurrent === null) return false;
  if (field.trim() === '*') return true;
  return [...field.matchAll(TAG)].some(
    ([, weak, tag]) => (takesWeak || weak === undefined) && isCurrent(tag!),
  );
}

export function preconditionFailed(message: string): HttpError {
  return new HttpError(412, message, {}, { code: 'LOG_CHANGED' });
}

/**
 * Checks a read's preconditions. Returns true if the client's copy is current (304). Throws HttpError 412.
 */
export function isUnchanged(headers: IncomingHttpHeaders, isCurrent: IsCurrent): boolean {
  const { 'if-match': wanted, 'if-none-match': unwanted } = headers;
  if (wanted !== undefined && !matches(wanted, isCurrent, false)) {
    throw preconditionFailed('the log does not match If-Match: HEAD shows its ETag');
  }
  return unwanted !== undefined && matches(unwanted, isCurrent, true);
}

/** Checks a write's preconditions. Throws HttpError 412. */
export function checkConditions(headers: IncomingHttpHeaders, isCurrent: IsCurrent): void {
  if (!isUnchanged(headers, isCurrent)) return;
  throw new HttpError(412, 'the log exists, which If-None-Match rules out', {}, { code: 'LOG_EXISTS' });
}

/**
 * Rejects preconditions on a write to a resource that has no entity tag. `instead` names the kind of
 * condition that the resource supports. Throws HttpError 412.
 */
export function refuseConditions(headers: IncomingHttpHeaders, instead: string): void {
  if (isConditional(headers))
    throw preconditionFailed(`this path has no ETag: make it conditional with ${instead}`);
}
