// Builds the HTTP request for a job. Any producer can write a record, so the record never influences the
// method, the host or the path, and no record can make the request impossible to send.
import { createHash } from 'node:crypto';
import type { LogRecord } from '../../client/types.ts';
import { JsonError, readJson } from '../../text/json.ts';
import { tryOr } from '../../wire/errors.ts';
import { DEFAULT_SPOOL } from '../../wire/forwards/spooled.ts';
import type { HttpCredentials } from '../forwards/targets/http.ts';
import { headersOf, headOf, identify, percentEncoded, Unsendable } from '../forwards/targets/http-request.ts';
import type { PushedJob } from './endpoint.ts';

declare const __SIDELOG_VERSION__: string;

const EMPTY = Buffer.alloc(0);
/** The limit of a percent-encoded key or cron header. Servers reject a request whose headers are too long. */
const ENCODED_SIZE_MAX = 1024;
const CRON_HEADER = /^sidelog-cron(-due|-missed|-manual)?$/;

export interface RequestSettings {
  readonly url: URL;
  /** For records that have no `content-type` header. */
  readonly contentType: string | null;
  /** Further record headers to send, in lower case. A name that ends with `*` is a prefix. */
  readonly keptHeaders: readonly string[];
}

export interface PushRequest {
  readonly path: string;
  readonly headers: Record<string, string>;
  readonly body: Buffer;
}

export function requestOf(
  job: PushedJob,
  { url, contentType, keptHeaders }: RequestSettings,
  credentials: HttpCredentials,
): PushRequest {
  const { record } = job;
  const body = record.value ?? EMPTY;
  const omitted: string[] = [];
  const kept = keptHeadersOf(record, keptHeaders);
  if (kept === null) omitted.push('headers');
  const headers = kept ?? {};
  headers['content-type'] ??= contentType ?? guessContentType(body);
  headers['user-agent'] = `sidelog/${__SIDELOG_VERSION__}`;
  headers.host = url.host;
  Object.assign(headers, credentials.headers);
  headers['content-length'] = String(body.length);
  headers['sidelog-log'] = job.log;
  headers['sidelog-group'] = job.group;
  headers['sidelog-offset'] = String(record.offset);
  headers['sidelog-attempt'] = String(job.attempt);
  headers['sidelog-max-attempts'] = String(job.maxAttempts);
  if (record.key !== null && !addEncoded(headers, 'sidelog-key', record.key)) omitted.push('key');
  for (const [name, value] of record.headers) if (CRON_HEADER.test(name)) addEncoded(headers, name, value);
  if (omitted.length > 0) headers['sidelog-omitted'] = omitted.join(', ');
  // The id identifies the job, so a producer cannot choose it.
  delete headers['webhook-id'];
  identify(headers, jobIdOf(job), credentials.signingKeys, body);
  return { path: url.pathname + url.search, headers, body };
}

/** The same for every attempt, on every node, and after a restore, which changes the log's uid. */
export function jobIdOf({ log, group, record, idSalt }: PushedJob): string {
  const hash = createHash('sha256').update(`${log}\n${group}\n${record.offset}\n${record.appendTime}`);
  if (idSalt) hash.update(`\n${idSalt}`);
  return `msg_${hash.digest('hex').slice(0, 32)}`;
}

/** Returns null if HTTP cannot carry the record's headers. */
function keptHeadersOf(record: LogRecord, keptHeaders: readonly string[]): Record<string, string> | null {
  if (record.headers.length === 0) return {};
  return tryOr(() => headersOf(headOf(record, { ...DEFAULT_SPOOL, keptHeaders }, false)), null, Unsendable);
}

/** Returns false, and adds nothing, if the value is too long. */
function addEncoded(headers: Record<string, string>, name: string, value: Buffer): boolean {
  if (value.length > ENCODED_SIZE_MAX) return false;
  const text = value.toString('latin1').replace(/[^\x21-\x7e]|%/g, percentEncoded);
  if (text.length > ENCODED_SIZE_MAX) return false;
  headers[name] = text;
  return true;
}

/** Web frameworks parse a body as JSON only if its type says so, and most jobs are JSON objects. */
function guessContentType(body: Buffer): string {
  try {
    if (/^\s*[{[]/.test(body.toString('latin1', 0, 16))) {
      readJson(body);
      return 'application/json';
    }
  } catch (error) {
    if (!(error instanceof JsonError)) throw error;
  }
  return 'application/octet-stream';
}
