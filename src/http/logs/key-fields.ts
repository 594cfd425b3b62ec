// The query parameters of reads by key and of conditional appends. Their handlers (key-routes.ts) are loaded at
// first use.
import { unpooled } from '../../wire/bytes.ts';
import { parseJson } from '../../wire/json-shapes.ts';
import { RECORD_KEY_SIZE_MAX } from '../../wire/limits.ts';
import { type Field, oneOf, text, whole } from '../fields.ts';

const OFFSET = whole('');

const key: Field<Buffer> = {
  schema: { type: 'string', description: 'Return only the records of this key. The log needs a key index.' },
  expected: `a key of at most ${RECORD_KEY_SIZE_MAX} bytes`,
  read: (value) =>
    Buffer.byteLength(String(value)) <= RECORD_KEY_SIZE_MAX
      ? unpooled(Buffer.from(String(value)))
      : undefined,
};

export const KEY_READ_QUERY = {
  key,
  keyBase64: text(
    'Like `key`, for a key that is not UTF-8.',
    /^[A-Za-z0-9+/_-]*={0,2}$/,
    'a key in base64',
    (encoded) => unpooled(Buffer.from(encoded, 'base64')),
  ),
  last: oneOf("With `key`: true returns only the key's newest record.", ['true', 'false']),
};

/** These follow the older parameters, because some generated clients pass parameters by position. */
export const KEY_MODE_QUERY = {
  scan: oneOf(
    'With `key`: true searches about 1 MiB of the log, and needs no key index. Continue from nextOffset until upToDate.',
    ['true', 'false'],
  ),
  live: oneOf('With `key`: sse follows the key as server-sent events, with one message for each record.', [
    'sse',
  ]),
  lastEventId: text(
    'With `live`: continue after the event that had this id. The header Last-Event-ID takes precedence.',
    /^([0-9a-f]{16}_[0-9]{16})?$/,
    'the id of an event',
    (id) => id,
  ),
};

export const CONDITION_QUERY = {
  unchangedSince: text(
    'Append only if no key of the records has a record at this offset or later. For different offsets, or for ' +
      'keys that are not written, pass a JSON object such as {"order-7":912,"coupon-3":0}.',
    /^([0-9]{1,16}|\{[^\n]*\})$/,
    'an offset, or a JSON object that maps keys to offsets, such as {"order-7":912}',
    parseConditions,
  ),
  appendId: whole('With `unchangedSince`: a random number that makes the request safe to retry. 0 is none.'),
};

/** Returns one offset for all keys, or an offset for each key. */
function parseConditions(given: string): number | Record<string, number> | undefined {
  if (!given.startsWith('{')) return OFFSET.read(Number(given));
  const offsets = parseJson(given) as Record<string, number> | undefined;
  if (offsets === undefined) return undefined;
  return Object.values(offsets).every((offset) => OFFSET.read(offset) !== undefined) ? offsets : undefined;
}
