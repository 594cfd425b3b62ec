// Formats records for `consume`: applies a template and hides the server's internal header.
import type { LogRecord } from '../../client/client.ts';
import { printable } from '../../text/printable.ts';
import { writeAscii, writeDecimal, writeUtf8 } from '../../text/write.ts';
import { Reader, type Writer } from '../../wire/bytes.ts';
import { FieldError, tryOr } from '../../wire/errors.ts';
import { streamNote } from '../../wire/streams/stream.ts';
import { NOTE_HEADER } from '../../http/new-batch.ts';
import { CliError, Exit } from '../command.ts';
import { didYouMean } from '../../text/nearest.ts';

/** Only a record of a whole topic has `partition`. */
export type TopicRecord = LogRecord & { partition?: number };
type Field = (w: Writer, record: TopicRecord) => void;

const bytesField = (of: (record: TopicRecord) => Buffer | null | undefined): Field => {
  return (w, record) => w.raw(of(record) ?? EMPTY);
};
const asciiField = (of: (record: TopicRecord) => string | number | boolean): Field => {
  return (w, record) => writeAscii(w, String(of(record)));
};

const EMPTY = Buffer.alloc(0);
/** Formatting a date is slow, and consecutive records often have the same time. */
const lastTime = { ms: -1, text: EMPTY };

const FIELDS: ReadonlyMap<string, Field> = new Map<string, Field>([
  ['offset', (w, { offset }) => writeDecimal(w, offset)],
  ['time', bytesField(({ appendTime }) => isoTime(appendTime))],
  ['appendTime', (w, { appendTime }) => writeDecimal(w, appendTime)],
  ['clientTime', asciiField(({ clientTime }) => clientTime || '')],
  ['key', bytesField(({ key }) => key)],
  ['value', bytesField(({ value }) => value)],
  ['size', (w, { value }) => writeDecimal(w, value?.length ?? 0)],
  ['headers', writeHeaders],
  ['partition', asciiField(({ partition }) => partition ?? '')],
  ['copy', asciiField(({ copy }) => copy === true)],
  ['tombstone', asciiField(({ key, value }) => key !== null && value === null)],
]);

const ENCODINGS: ReadonlyMap<string, (bytes: Buffer) => string> = new Map([
  ['hex', (bytes: Buffer) => bytes.toString('hex')],
  ['base64', (bytes: Buffer) => bytes.toString('base64')],
  ['json', (bytes: Buffer) => JSON.stringify(bytes.toString())],
]);

const ESCAPES: Readonly<Record<string, string>> = { n: '\n', t: '\t', r: '\r', 0: '\0' };
/** An escape or a placeholder. Other braces are text, so that a template can be JSON. */
const TOKEN = /(\\[ntr0\\{}]|\{[A-Za-z][^{}\s"]*\})/;
const NAMES = `${[...FIELDS.keys()].map((name) => `{${name}}`).join(' ')} {header.NAME}`;

export const TEMPLATE_HELP = `--template accepts text with these placeholders, and prints a line for each record:
  ${NAMES}
{time} is ISO, in UTC. {copy} and {tombstone} are true or false.
Add :hex, :base64 or :json (a quoted string) to encode one. \\t, \\n and \\{ are escapes.
  sidelog consume orders --since 5m --template '{time}\\t{key}\\t{value}'`;

/** Returns a function that formats a record as a line, without the newline. Throws CliError (usage). */
export function compileTemplate(template: string): Field {
  const tokens = template.split(TOKEN).filter((token) => token !== '');
  // Every record gets a newline anyway.
  if (tokens.at(-1) === '\\n') tokens.pop();
  const isPlaceholder = (token: string): boolean => token.startsWith('{') && TOKEN.exec(token)?.[0] === token;
  if (!tokens.some(isPlaceholder)) throw refusal(`it has no placeholder; there are ${NAMES}`);
  const parts = tokens.map((token) => (isPlaceholder(token) ? fieldOf(token.slice(1, -1)) : literal(token)));
  return (w, record) => {
    for (const part of parts) part(w, record);
  };
}

function literal(token: string): Field {
  const isEscape = /^\\[ntr0\\{}]$/.test(token);
  const bytes = Buffer.from(isEscape ? (ESCAPES[token[1]!] ?? token[1]!) : token);
  return bytes.length === 1 ? (w) => w.u8(bytes[0]!) : (w) => w.raw(bytes);
}

function fieldOf(placeholder: string): Field {
  const [, name = '', encoding] = /^(.*?)(?::([^:]*))?$/.exec(placeholder)!;
  const field = name.startsWith('header.') ? oneHeader(name.slice('header.'.length)) : FIELDS.get(name);
  if (field === undefined) {
    const advice = didYouMean(name, [...FIELDS.keys()]) || `; there are ${NAMES}`;
    throw refusal(`there is no placeholder {${name}}${advice}`);
  }
  if (encoding === undefined) return field;
  const encode = ENCODINGS.get(encoding);
  if (encode === undefined) throw refusal(`"${encoding}" is not an encoding; expected hex, base64 or json`);
  return encoded(field, encode);
}

function encoded(field: Field, encode: (bytes: Buffer) => string): Field {
  return (w, record) => {
    const start = w.length;
    field(w, record);
    const text = encode(w.buffer.subarray(start, w.length));
    w.length = start;
    writeUtf8(w, text);
  };
}

function isoTime(ms: number): Buffer {
  if (ms !== lastTime.ms) Object.assign(lastTime, { ms, text: Buffer.from(new Date(ms).toISOString()) });
  return lastTime.text;
}

function refusal(reason: string): CliError {
  return new CliError(`--template: ${reason}`, Exit.usage);
}

function oneHeader(wanted: string): Field {
  return bytesField((record) => ownHeaders(record).find(([name]) => name === wanted)?.[1]);
}

function writeHeaders(w: Writer, record: LogRecord): void {
  for (const [i, [name, value]] of ownHeaders(record).entries()) {
    writeUtf8(w, `${i > 0 ? ',' : ''}${name}=`);
    w.raw(value);
  }
}

/** Returns the producer's headers, without the metadata header that the server adds to an HTTP append. */
export function ownHeaders({ headers }: LogRecord): LogRecord['headers'] {
  return headers[0]?.[0] === NOTE_HEADER && isNote(headers[0][1]) ? headers.slice(1) : headers;
}

/**
 * Whether a header value is the metadata that the server adds to an HTTP append. A client can tell only by
 * decoding the value. No text value decodes successfully.
 */
function isNote(bytes: Buffer): boolean {
  const reader = new Reader(bytes);
  return tryOr(() => streamNote.read(reader), undefined, FieldError) !== undefined && reader.remaining === 0;
}

/**
 * Makes the characters in a record's line that a terminal would interpret visible. Tabs and line endings are
 * kept.
 */
export function forTerminal(format: Field): Field {
  return encoded(format, (line) => line.toString().replace(/[^\t\n\r]+|\r(?!\n|$)/g, printable));
}
