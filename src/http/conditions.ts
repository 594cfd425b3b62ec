// Conditional requests (RFC 9110 §13). There are no modification dates, so only entity tags count.
import type { IncomingHttpHeaders } from 'node:http';
import { HttpError } from './http-error.ts';

const TAG = /(W\/)?"([^"]*)"/g;

/**
 * Whether an entity tag, without its quotes, is that of the target as it is now; null = there is no target.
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

/** For a read: whether the client has this already, and gets 304. Throws HttpError 412. */
export function isUnchanged(headers: IncomingHttpHeaders, isCurrent: IsCurrent): boolean {
  const { 'if-match': wanted, 'if-none-match': unwanted } = headers;
  if (wanted !== undefined && !matches(wanted, isCurrent, false)) {
    throw preconditionFailed('the log is not as If-Match says: HEAD shows its ETag');
  }
  return unwanted !== undefined && matches(unwanted, isCurrent, true);
}

/** For a change. Throws HttpError 412. */
export function checkConditions(headers: IncomingHttpHeaders, isCurrent: IsCurrent): void {
  if (!isUnchanged(headers, isCurrent)) return;
  throw new HttpError(412, 'the log exists, which If-None-Match rules out', {}, { code: 'LOG_EXISTS' });
}

/**
 * For a change of what has no entity tag. `instead` names its own kind of condition. Throws HttpError 412.
 */
export function refuseConditions(headers: IncomingHttpHeaders, instead: string): void {
  if (isConditional(headers))
    throw preconditionFailed(`this path has no ETag: make it conditional with ${instead}`);
}
