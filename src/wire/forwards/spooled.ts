// How an HTTP request is stored in a record: the body is the value, and these headers hold the rest. The
// spool writes the headers. A forward validates them again before sending, because any producer can write
// them too.
import { isEndToEnd } from './request-headers.ts';

/** The part of the URL path after the log's name. It starts with a slash and is still percent-encoded. */
export const PATH_HEADER = 'http-path';
/** The query string, without the question mark. */
export const QUERY_HEADER = 'http-query';
/** The value is `PUT`. A POST request has no such header. */
export const METHOD_HEADER = 'spool-method';
/** Marks a record whose other headers are those of an HTTP request. The headers of other records are not sent. */
export const SPOOLED_HEADER = 'spool-headers';
/** Marks a value that the spool has compressed. The record then also has `content-encoding: gzip`. */
export const COMPRESSED_HEADER = 'spool-encoding';
/** The largest body that the spool compresses. */
export const SPOOLED_BODY_SIZE_MAX = 8 * 1024 * 1024;
/** An application can set its own idempotency key with either of these headers. */
export const KEY_HEADERS = ['idempotency-key', 'webhook-id'] as const;

export const SPOOL_STATUSES = [200, 201, 202, 204] as const;

/** A forward's settings for what the spool stores, and for what the forward accepts from a record. */
export interface SpoolSettings {
  /** The HTTP status returned for a stored request. Default 200. */
  readonly status: number | undefined;
  readonly allowsPut: boolean;
  /** Additional headers to keep, in lower case. A trailing `*` matches any suffix. */
  readonly keptHeaders: readonly string[];
}

export const DEFAULT_SPOOL: SpoolSettings = { status: undefined, allowsPut: false, keptHeaders: [] };

/** Merges the settings of a log's forwards, so that the spool stores whatever any of them needs. */
export function spoolSettingsOfAll(all: readonly (SpoolSettings | undefined)[]): SpoolSettings {
  return {
    status: all.find((one) => one?.status !== undefined)?.status,
    allowsPut: all.some((one) => one?.allowsPut),
    keptHeaders: all.flatMap((one) => one?.keptHeaders ?? []),
  };
}

const ALWAYS_KEPT =
  /^(content-type|content-encoding|traceparent|tracestate|ce-[a-z0-9_-]+|idempotency-key|webhook-id)$/;

const NEVER_KEPT = [
  // Credentials.
  /^((proxy-)?authorization|(set-)?cookie2?)$/,
  // Headers that apply to a single connection.
  /^(host|connection|content-length|expect|keep-alive|proxy-.*|te|trailer|transfer-encoding|upgrade)$/,
  // These headers would let a producer choose another method or path while using the forward's credentials.
  /^x-((http-)?method(-override)?|(original|rewrite)-url)$/,
  // sidelog uses these header names in records for its own purposes.
  /^(http-path|http-query|spool-(method|headers|encoding)|stream|sidelog-.*)$/,
];

/** Returns true if any setting can keep this header. `name` must be in lower case. */
export function canBeKept(name: string): boolean {
  // Some servers read an underscore as a hyphen.
  const plain = name.replaceAll('_', '-');
  return /^[\w.-]+$/.test(name) && !NEVER_KEPT.some((never) => never.test(plain));
}

/** Returns true if this header is forwarded, whoever wrote the record. `name` must be in lower case. */
export function isKept(name: string, { keptHeaders }: SpoolSettings): boolean {
  if (ALWAYS_KEPT.test(name)) return true;
  const matches = (kept: string): boolean =>
    kept.endsWith('*') ? name.startsWith(kept.slice(0, -1)) : name === kept;
  return keptHeaders.some(matches) && canBeKept(name);
}

/** Returns true if this header is stored and forwarded for a request that came through the spool. */
export function isKeptIfSpooled(name: string, value: string): boolean {
  return canBeKept(name) && isEndToEnd(name, value);
}

/**
 * Each forwarded request carries the log_uid of its source in this header, so that a node can detect a loop.
 */
export const SOURCE_HEADER = 'sidelog-source';

/**
 * How many times a chain of proxies and servers is assumed to decode a path. A path that needs more rounds is
 * rejected.
 */
const DECODINGS_MAX = 4;

/**
 * Returns why a path could escape the prefix that it is appended to, or null if it cannot. `path` has one
 * character per byte. Servers differ in what they decode and strip, so every interpretation is checked.
 */
export function pathFault(path: string): string | null {
  if (!path.startsWith('/')) return 'it does not begin with a slash';
  if (/[?#]/.test(path)) return 'it has a ? or #';
  let decoded = path;
  for (let round = 0; /%[0-9a-f]{2}/i.test(decoded); round++) {
    if (round === DECODINGS_MAX) return 'it is percent-encoded too many times';
    decoded = decoded.replace(/%([0-9a-f]{2})/gi, (_, hex) => String.fromCharCode(Number.parseInt(hex, 16)));
  }
  // Overlong UTF-8 and %u002e are other ways to encode a dot.
  if (/[\xc0\xc1]|\xe0\x80|\xf0\x80|%[uU]00/.test(decoded))
    return 'it has a character in an invalid encoding';
  const text = Buffer.from(decoded, 'latin1').toString('utf8').normalize('NFKC');
  if (/\p{Cc}/u.test(text)) return 'it has a control character';
  const hasDots = text.split(/[/\\]/).some((segment) => /^ *\.[. ]*([;?#]|$)/.test(segment));
  return hasDots ? 'it has a . or .. segment' : null;
}
