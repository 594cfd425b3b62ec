// Reduces an error to its cause, so that failures that differ only in an id, an address or a stack trace count
// together.
import type { JobInfo } from '../../../wire/groups/jobs.ts';
import { shortened } from '../../../wire/shortened.ts';

const CAUSE_SIZE_MAX = 200;

/** JavaScript, Python and Java all indent the frames of a stack trace. */
const TRACE_LINE = /^(\s|Traceback \(most recent call last\))/;

/** A status or exit code, a UUID, a hexadecimal id, or a number that is not part of a name such as S3. */
const VARIABLE_PART =
  /(\b(?:HTTP|status|code|exit|(?:exited|responded) with)[ :=]{1,2}\d{1,3}\b)|(?<![a-z\d])(?:[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}|(?=[a-f]*\d)[\da-f]{6,}\b|\d[a-z\d]*)/gi;

/** Each pattern starts at the beginning of a word, so that a long word is scanned only once. */
const ADDRESS_PATTERNS = {
  url: /(?<![\w+])[a-z][a-z\d+]*:\/\/[^\s'"<>]*[^\s'"<>.,;:)]/,
  email: /(?<![\p{L}\d_.%+-])[\p{L}\d_.%+-]+@[\p{L}\d-]+(?:\.[\p{L}\d-]+)*/u,
  ipv4: /(?<![\w.])\d{1,3}(?:\.\d{1,3}){3}(?::\d+)?/,
  ipv6: /\[[\da-f]*:[\da-f]*:[\da-f:]*\](?::\d+)?/,
  unresolvedHost: /(?<=\b(?:ENOTFOUND|EAI_AGAIN) )[\w.-]+/,
};
const ADDRESS = new RegExp(
  Object.values(ADDRESS_PATTERNS)
    .map(({ source }) => source)
    .join('|'),
  'giu',
);

/** An HTTP status with its reason phrase, as in the errors of httpx and Requests. */
const STATUS_LINE = /^[45]\d\d [A-Z][a-z]/;

/** Returns '' for a job that has not failed. */
export function causeOf({ error, reason }: Pick<JobInfo, 'error' | 'reason'>): string {
  const text = error.trim() || reason;
  const lines = text.split('\n').filter((line) => !TRACE_LINE.test(line));
  const message = (lines.join(' ').trim() || text).replace(/\s+/g, ' ').replace(ADDRESS, '#');
  const pattern = message.replace(VARIABLE_PART, (part, code: string | undefined, at: number) =>
    STATUS_LINE.test(message.slice(at)) ? part : (code ?? '#'),
  );
  return shortened(pattern, CAUSE_SIZE_MAX);
}
