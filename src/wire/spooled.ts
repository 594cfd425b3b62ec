// How an HTTP request lies in a record: its body is the value, and these headers say the rest. The spool
// writes them, and a forward checks them again when it sends, because any producer can write them too.

/** What follows the log's name in the URL, still percent-encoded; it begins with a slash. */
export const PATH_HEADER = 'http-path';
/** Without the question mark. */
export const QUERY_HEADER = 'http-query';
/** `PUT`; a POST has none. */
export const METHOD_HEADER = 'spool-method';
/** By either of them an app gives its request a key of its own. */
export const KEY_HEADERS = ['idempotency-key', 'webhook-id'] as const;

export const SPOOL_STATUSES = [200, 201, 202, 204] as const;

/** What a forward asks of the spool, and accepts from a record. */
export interface SpoolSettings {
  /** The answer to a request that is stored; 200 by default. */
  readonly status: number | undefined;
  readonly allowsPut: boolean;
  /** Further headers, in lower case. A name that ends with `*` stands for all that begin with it. */
  readonly keptHeaders: readonly string[];
}

export const DEFAULT_SPOOL: SpoolSettings = { status: undefined, allowsPut: false, keptHeaders: [] };

/** For a log with several forwards the spool stores what any of them wants. */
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
  // They belong to one connection.
  /^(host|connection|content-length|expect|keep-alive|proxy-.*|te|trailer|transfer-encoding|upgrade)$/,
  // They would let a producer choose another method or path, with the forward's credentials.
  /^x-((http-)?method(-override)?|(original|rewrite)-url)$/,
  // They mean something else in a record.
  /^(http-path|http-query|spool-method|stream|sidelog-.*)$/,
];

/** Whether any setting can keep a header of this name, in lower case. */
export function canBeKept(name: string): boolean {
  // Some servers read an underscore as a hyphen.
  const plain = name.replaceAll('_', '-');
  return /^[\w.-]+$/.test(name) && !NEVER_KEPT.some((never) => never.test(plain));
}

/** Whether a request header of this name, in lower case, is stored and sent on. */
export function isKept(name: string, { keptHeaders }: SpoolSettings): boolean {
  if (ALWAYS_KEPT.test(name)) return true;
  const matches = (kept: string): boolean =>
    kept.endsWith('*') ? name.startsWith(kept.slice(0, -1)) : name === kept;
  return keptHeaders.some(matches) && canBeKept(name);
}

/** Sent with each forwarded request: the log_uid of its source, by which a node notices a loop. */
export const SOURCE_HEADER = 'sidelog-source';

/** How often proxies and servers in a row may decode a path. One that needs more is refused. */
const DECODINGS_MAX = 4;

/**
 * Why a path could lead out of the prefix that it is appended to; null if it cannot. `path` has a character
 * for each byte. Servers differ in what they decode and strip, so every reading counts.
 */
export function pathFault(path: string): string | null {
  if (!path.startsWith('/')) return 'it does not begin with a slash';
  if (/[?#]/.test(path)) return 'it has a ? or #';
  let decoded = path;
  for (let round = 0; /%[0-9a-f]{2}/i.test(decoded); round++) {
    if (round === DECODINGS_MAX) return 'it is percent-encoded too many times';
    decoded = decoded.replace(/%([0-9a-f]{2})/gi, (_, hex) => String.fromCharCode(Number.parseInt(hex, 16)));
  }
  // Overlong UTF-8 and %u002e are further spellings of a dot.
  if (/[\xc0\xc1]|\xe0\x80|\xf0\x80|%[uU]00/.test(decoded))
    return 'it has a character in an invalid encoding';
  const text = Buffer.from(decoded, 'latin1').toString('utf8').normalize('NFKC');
  if (/\p{Cc}/u.test(text)) return 'it has a control character';
  const hasDots = text.split(/[/\\]/).some((segment) => /^ *\.[. ]*([;?#]|$)/.test(segment));
  return hasDots ? 'it has a . or .. segment' : null;
}
