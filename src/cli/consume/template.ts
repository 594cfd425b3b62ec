// Formats records for `consume`: applies a template and hides the server's internal header.
import type { LogRecord } from '../../client/client.ts';
import { printable } from '../../text/printable.ts';
import { Reader } from '../../wire/bytes.ts';
import { FieldError, tryOr } from '../../wire/errors.ts';
import { streamNote } from '../../wire/streams/stream.ts';
import { NOTE_HEADER } from '../../http/new-batch.ts';
import { CliError, Exit } from '../command.ts';
import { didYouMean } from '../../text/nearest.ts';

/** Only a record of a whole topic has `partition`. */
export type TopicRecord = LogRecord & { partition?: number };
type Field = (record: TopicRecord) => Buffer;

const EMPTY = Buffer.alloc(0);
const textField = (of: (record: TopicRecord) => string | number): Field => {
  return (record) => Buffer.from(String(of(record)));
};

const FIELDS: ReadonlyMap<string, Field> = new Map([
  ['offset', textField(({ offset }) => offset)],
  ['time', textField(({ appendTime }) => new Date(appendTime).toISOString())],
  ['appendTime', textField(({ appendTime }) => appendTime)],
  ['clientTime', textField(({ clientTime }) => clientTime || '')],
  ['key', ({ key }) => key ?? EMPTY],
  ['value', ({ value }) => value ?? EMPTY],
  ['size', textField(({ value }) => value?.length ?? 0)],
  ['headers', allHeaders],
  ['partition', textField(({ partition }) => partition ?? '')],
  ['copy', textField(({ copy }) => String(copy === true))],
  ['tombstone', textField(({ key, value }) => String(key !== null && value === null))],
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
  return (record) => Buffer.concat(parts.map((part) => part(record)));
}

function literal(token: string): Field {
  const isEscape = /^\\[ntr0\\{}]$/.test(token);
  const bytes = Buffer.from(isEscape ? (ESCAPES[token[1]!] ?? token[1]!) : token);
  return () => bytes;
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
  return (record) => Buffer.from(encode(field(record)));
}

function refusal(reason: string): CliError {
  return new CliError(`--template: ${reason}`, Exit.usage);
}

function oneHeader(wanted: string): Field {
  return (record) => ownHeaders(record).find(([name]) => name === wanted)?.[1] ?? EMPTY;
}

function allHeaders(record: LogRecord): Buffer {
  const pairs = ownHeaders(record).map(([name, value], i) => [
    Buffer.from(`${i > 0 ? ',' : ''}${name}=`),
    value,
  ]);
  return Buffer.concat(pairs.flat());
}

/** Returns the producer's headers, without the metadata header that the server adds to an HTTP append. */
export function ownHeaders({ headers }: LogRecord): LogRecord['headers'] {
  const [name, value] = headers[0] ?? [];
  return name === NOTE_HEADER && isNote(value!) ? headers.slice(1) : headers;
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
export function forTerminal(line: Buffer | string): string {
  return line.toString().replace(/[^\t\n\r]+|\r(?!\n|$)/g, printable);
}
