// How an HTTP request lies in a record: its body is the value, and these headers say the rest. The spool
// writes them, and a forward checks them again when it sends, because any producer can write them too.

/** What follows the log's name in the URL, still percent-encoded; it begins with a slash. */
export const PATH_HEADER = 'http-path';
/** Without the question mark. */
export const QUERY_HEADER = 'http-query';

const PASSED_ON = /^(content-type|content-encoding|traceparent|tracestate|ce-[a-z0-9_-]+)$/;

/** Whether a request header of this name, in lower case, is stored and sent on. */
export function isPassedOn(name: string): boolean {
  return PASSED_ON.test(name);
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
  if (/[\xc0\xc1]|\xe0\x80|\xf0\x80|%u00/i.test(decoded)) return 'it has a character in an invalid encoding';
  const text = Buffer.from(decoded, 'latin1').toString('utf8').normalize('NFKC');
  if (/\p{Cc}/u.test(text)) return 'it has a control character';
  const hasDots = text.split(/[/\\]/).some((segment) => /^ *\.[. ]*([;?#]|$)/.test(segment));
  return hasDots ? 'it has a . or .. segment' : null;
}
