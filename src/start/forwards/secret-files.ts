// Reads a forward's secret files: headers, token, signing keys and certificates. The files are reloaded while
// the forward runs, so rotating a password needs no restart.
//
// Invariant: an error message gives a line number, but never the content of the line.
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { statSync } from 'node:fs';
import { checkCharacters, decodeText, excerpt, type Line, linesOf } from '../../text/lines.ts';
import { percentDecoded } from '../../outbound/redact.ts';
import { FILE_SIZE_MAX, readInputFileSync } from '../../files/input-file.ts';
import { tryOr, withErrorLabel } from '../../wire/errors.ts';

const LOOK_EVERY_MS = 1000;
/** Maximum bytes for all headers in a file, and for a token. Servers do not accept more. */
const HEADERS_SIZE_MAX = 16 * 1024;
const SIGNING_KEYS_MAX = 8;
const SIGNING_KEY_SIZE_MIN = 16;
/** Encoders break base64 after 60 to 76 characters, and pad only its last line. */
const MAY_BE_WRAPPED = /^[^=]{60,}$/;
const OTEL_HEADERS = /^(export\s+)?OTEL_\w*HEADERS\s*[=:]\s*/;

/** Headers that sidelog sets itself, because they frame the request or are generated per request. */
const OWN_HEADERS = [
  /^(connection|content-(length|encoding)|expect|keep-alive|te|trailer|transfer-encoding|upgrade)$/,
  /^(idempotency-key|webhook-.*|sidelog-source)$/,
];

/**
 * Returns a file's current parsed value. Throws RangeError while the file is invalid, so nothing is sent with
 * a stale value.
 */
export type Reread<T> = () => T;

/** Reads the file now, and later at most once a second. The value changes only when the content does. */
export function reread<T>(key: string, path: string, parse: (text: string) => T): Reread<T> {
  let text: string | null = null;
  let value: T;
  let lookAtMs = 0;
  const current = (): T => {
    if (performance.now() < lookAtMs) return value;
    try {
      const stats = statSync(path);
      if (stats.isDirectory() || stats.isCharacterDevice()) throw new RangeError('it is not a file');
      const found = decodeText(readInputFileSync(path, FILE_SIZE_MAX.pem));
      if (found !== text) value = parse(found);
      text = found;
      // Reread only a regular file, because a pipe delivers its content only once.
      lookAtMs = stats.isFile() ? performance.now() + LOOK_EVERY_MS : Number.POSITIVE_INFINITY;
      return value;
    } catch (error) {
      throw new RangeError(faultOf(key, path, error as NodeJS.ErrnoException));
    }
  };
  current();
  return current;
}

function faultOf(key: string, path: string, { code, message }: NodeJS.ErrnoException): string {
  if (code === undefined) return `${key} ${excerpt(path)}: ${message}`;
  const reason = code === 'ENOENT' ? 'there is no such file' : `it cannot be read (${code})`;
  // A value that is not an existing path may be the secret itself, given by mistake.
  const looksLikePath = /^\.{0,2}\/|^[\w./-]+\.[a-z]{2,7}$/.test(path) || code === 'EACCES';
  return looksLikePath ? `${key} ${excerpt(path)}: ${reason}` : `${key}: ${reason}; expected the path of one`;
}

/** Yields the trimmed lines, without blank lines and comments. */
function* contentLines(text: string): Generator<Line> {
  for (const { number, text: whole } of linesOf(text)) {
    if (/^\s*(#|$)/.test(whole)) continue;
    const content = whole.replace(/("[^"]*"|'[^']*')|\s#.*$/g, '$1').trim();
    yield { number, text: content };
  }
}

function plainValue(number: number, written: string): string {
  withErrorLabel(RangeError, `line ${number}`, () => checkCharacters(written));
  const value = /^("[^"]*"|'[^']*')$/.test(written) ? written.slice(1, -1) : written;
  if (/[^\t\x20-\x7e]/.test(value)) throw new RangeError(`line ${number}: it has a character outside ASCII`);
  return value;
}

/** Parses a headers file. Header names are returned in lower case. */
export function parseHeaders(text: string): Record<string, string> {
  const headers = new Map<string, string>();
  const lines = [...contentLines(text)];
  refuseOtherVariables(lines);
  let size = 0;
  for (const { number, text: line } of lines) {
    size += line.length;
    if (size > HEADERS_SIZE_MAX) throw new RangeError(`the headers have more than ${HEADERS_SIZE_MAX} bytes`);
    for (const [written, value] of headersOnLine(number, line)) {
      const name = written.toLowerCase();
      if (OWN_HEADERS.some((own) => own.test(name)))
        throw new RangeError(`line ${number}: sidelog sets this header; leave it out`);
      if (headers.has(name)) throw new RangeError(`line ${number}: this header appears twice`);
      headers.set(name, plainValue(number, value));
    }
  }
  if (headers.size === 0) throw new RangeError('it has no headers; expected lines such as "X-Api-Key: KEY"');
  return Object.fromEntries(headers);
}

/**
 * Rejects a file that looks like an application's entire environment, whose other passwords must not be sent
 * to the target.
 */
function refuseOtherVariables(lines: readonly Line[]): void {
  const others = lines.filter(({ text }) => !OTEL_HEADERS.test(text));
  const isEnvironment = others.length < lines.length;
  const variable = isEnvironment ? /^(export\s|[\w.]+\s*=|[A-Z\d_]+\s*:)/ : /^(export\s|[A-Z\d_]+\s*=)/;
  const found = lines.length > 1 ? others.find(({ text }) => variable.test(text)) : undefined;
  if (found === undefined) return;
  const advice = 'give the headers a file of their own, with lines such as "X-Api-Key: KEY"';
  throw new RangeError(`line ${found.number}: this looks like an environment variable; ${advice}`);
}

/**
 * Parses `Name: value`, or `a=1,b=2` with percent-encoded values, the form that vendors give for
 * OpenTelemetry.
 */
function headersOnLine(number: number, line: string): [string, string][] {
  const header = /^([\w.-]+)\s*:\s*(.+)$/s.exec(line);
  if (header !== null && !OTEL_HEADERS.test(line)) return [[header[1]!, header[2]!]];
  const list = plainValue(number, line.replace(OTEL_HEADERS, ''));
  return list.split(',').map((item) => {
    // The trailing `=` padding of a bare base64 secret must not be parsed as a value.
    const pair = /^([\w.-]+)\s*=\s*([^=].*)$/.exec(item.trim());
    if (pair !== null) return [pair[1]!, percentDecoded(pair[2]!)];
    throw new RangeError(`line ${number}: expected a header and its value, such as "X-Api-Key: KEY"`);
  });
}

export function parseToken(text: string): string {
  const [first, second] = contentLines(text);
  if (first === undefined) throw new RangeError('it is empty; expected a token');
  if (second !== undefined) throw new RangeError(`line ${second.number}: expected one token, on one line`);
  const token = plainValue(first.number, first.text).replace(/^Bearer\s+/i, '');
  if (/^\S+$/.test(token) && token.length <= HEADERS_SIZE_MAX) return token;
  throw new RangeError(`line ${first.number}: expected only the token, without spaces`);
}

/** A password may contain spaces, quotes and `#`, so only the end of its line is removed. */
export function parsePassword(text: string): string {
  const password = text.replace(/[\r\n]+$/, '');
  if (password === '') throw new RangeError('it is empty; expected a password');
  if (!/\p{Cc}/u.test(password) && password.length <= HEADERS_SIZE_MAX) return password;
  throw new RangeError('expected only the password, on one line');
}

/** Parses one key per line, in the Standard Webhooks format: `whsec_` followed by base64. */
export function parseSigningKeys(text: string): Buffer[] {
  const keys: Buffer[] = [];
  const advice = 'generate one with: echo "whsec_$(openssl rand -base64 32)"';
  let above = '';
  for (const { number, text: line } of contentLines(text)) {
    const written = plainValue(number, line);
    const base64 = written.replace(/^whsec_/, '');
    if (base64 === written && MAY_BE_WRAPPED.test(above)) {
      const rule = 'write each key on one line that begins with whsec_';
      throw new RangeError(`line ${number}: this looks like the rest of the key above; ${rule}`);
    }
    above = written;
    const key = Buffer.from(base64, 'base64');
    if (!/^[A-Za-z0-9+/]+={0,2}$/.test(base64) || key.length < SIGNING_KEY_SIZE_MIN) {
      const expected = `whsec_ and at least ${SIGNING_KEY_SIZE_MIN} bytes in base64`;
      throw new RangeError(`line ${number}: expected ${expected}; ${advice}`);
    }
    if (keys.push(key) > SIGNING_KEYS_MAX) throw new RangeError(`it has more than ${SIGNING_KEYS_MAX} keys`);
  }
  if (keys.length === 0) throw new RangeError(`it has no key; ${advice}`);
  return keys;
}

/** Normalizes PEM text by removing blank lines and the whitespace that editors add around lines. */
function pemOf(text: string): string {
  const lines = [...linesOf(text)].map((line) => line.text.trim());
  return `${lines.filter((line) => line !== '').join('\n')}\n`;
}

export function parseCertificates(text: string): string {
  const blocks = pemOf(text).match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----\n/g) ?? [];
  const certificates = tryOr(() => blocks.map((block) => new X509Certificate(block)), []);
  if (certificates.length > 0) return blocks.join('');
  throw new RangeError('expected certificates in PEM');
}

export function parsePrivateKey(text: string): string {
  const pem = pemOf(text);
  try {
    createPrivateKey({ key: pem, passphrase: '' });
    return pem;
  } catch {
    throw new RangeError('expected a private key in PEM, without a passphrase');
  }
}
