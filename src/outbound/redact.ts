// Removes secrets from an upstream's response text before it reaches status, the server's log or a dead
// letter. Servers may echo what they were sent in full, truncated, escaped or encoded.
import { tryOr } from '../wire/errors.ts';

/**
 * Any run of this many characters from a secret is hidden, so that truncated or split secrets are also found.
 */
const RUN_SIZE = 6;
/** Shorter values, such as the 1 of `X-Tenant: 1`, would only garble the text. */
const SECRET_SIZE_MIN = 3;
const HIDDEN = '[hidden]';
/** A path segment such as `send-invoice` or `sendInvoice`. Generated keys have digits or longer runs. */
const ROUTE_NAME = /^[A-Za-z][a-z]{1,13}(?:[-_.][a-z]{1,14}|[-_.]v\d|[A-Z][a-z]{2,13}){0,4}$/;

export function redact(text: string, secrets: readonly string[]): string {
  const runs = new Set<string>();
  const known = secrets.filter((secret) => secret.length >= SECRET_SIZE_MIN);
  for (const spelling of known.flatMap(spellingsOf)) {
    for (let at = 0; at === 0 || at + RUN_SIZE <= spelling.length; at++) {
      runs.add(spelling.slice(at, at + RUN_SIZE).toLowerCase());
    }
  }
  let shown = '';
  let hiddenUntil = -1;
  for (let at = 0; at < text.length; at++) {
    for (let size = RUN_SIZE; size >= SECRET_SIZE_MIN; size--) {
      if (!runs.has(text.slice(at, at + size).toLowerCase())) continue;
      if (at > hiddenUntil) shown += HIDDEN;
      hiddenUntil = Math.max(hiddenUntil, at + size);
      break;
    }
    if (at >= hiddenUntil) shown += text[at];
  }
  return shown;
}

function spellingsOf(secret: string): string[] {
  const bytes = Buffer.from(secret);
  const json = JSON.stringify(secret).slice(1, -1);
  return [
    secret,
    json,
    json.replaceAll('/', '\\/'),
    encodeURIComponent(bytes.toString()),
    bytes.toString('latin1'),
    bytes.toString('hex'),
    // A secret inside a longer base64 text has one of three encodings, depending on its alignment.
    ...[0, 1, 2].map((skipped) => bytes.subarray(skipped).toString('base64')),
  ];
}

/** The parts of a URL that may be secret. Many webhook URLs have their key in the path. */
export function secretsOfUrl(url: URL): string[] {
  const segments = longSegmentsOf(url).filter((segment) => !ROUTE_NAME.test(segment));
  const values = url.search.split('&').map((pair) => pair.slice(pair.indexOf('=') + 1));
  const written = [url.username, url.password, ...segments, ...values];
  return [...written, ...written.map(percentDecoded)];
}

/**
 * Hides the path segments that `secretsOfUrl` omits, but only where the text quotes them as part of a path. Their
 * words are likely to occur in an error message too.
 */
export function redactRouteNames(text: string, url: URL): string {
  const names = longSegmentsOf(url).filter((segment) => ROUTE_NAME.test(segment));
  if (names.length === 0) return text;
  const longestFirst = names.sort((a, b) => b.length - a.length).join('|');
  return text.replace(
    new RegExp(`(?<=/|%2F|&#x2F;)(?:${longestFirst.replaceAll('.', '\\.')})`, 'gi'),
    HIDDEN,
  );
}

function longSegmentsOf(url: URL): string[] {
  return url.pathname.split('/').filter((segment) => segment.length >= RUN_SIZE);
}

export function percentDecoded(text: string): string {
  return tryOr(() => decodeURIComponent(text), text);
}
