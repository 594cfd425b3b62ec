// Maps a message to a record (docs/internals/sqs.md): the body is the value, the message group is the key,
// and each attribute is a header. Our own headers begin with `aws.`, a prefix that Amazon forbids for
// attributes. Any other record can also be read as a message.
import { isUtf8 } from 'node:buffer';
import { DEAD_HEADER_PREFIX, splitDeadHeaders } from '../../wire/dead-letter.ts';
import type { ClaimedRecord } from '../../wire/groups/groups.ts';
import { contentOf, QUEUE_GROUP } from '../../wire/groups/groups.ts';
import { type IdSalt, saltAt } from '../../wire/groups/id-salt.ts';
import { digestOf } from '../../wire/idempotency.ts';
import { U16_MAX } from '../../wire/limits.ts';
import type { RecordBytes } from '../../wire/record.ts';
import type { Attribute } from './message-attributes.ts';
import { isAllowedText, isAttributeName, isAttributeType, isBinary } from './message-attributes.ts';

export interface Message {
  /** Undefined if the id is derived from the record's location: see `idOfPlace`. */
  readonly id: string | undefined;
  readonly body: Buffer;
  readonly attributes: readonly Attribute[];
  readonly sender: string | undefined;
  /** Unix ms. */
  readonly sentAt: number;
  readonly groupId: string | undefined;
  readonly deduplicationId: string | undefined;
  readonly trace: Buffer | undefined;
}

export interface StoredMessage extends Message {
  readonly id: string;
  /** If the message is a dead letter, the log that it came from. */
  readonly source: string | undefined;
}

/** Where a record was first appended. */
export interface Place {
  readonly log: string;
  readonly offset: number;
  readonly appendTime: number;
  /** Distinguishes logs of the same name on different servers. Empty if the record has none. */
  readonly salt: string;
}

type Header = readonly [string, Buffer];

const SENDER = 'aws.sender';
const ID = 'aws.id';
const DEDUPLICATION_ID = 'aws.deduplication-id';
const TRACE = 'aws.trace';
/** The prefix of the header that holds an attribute's type, if the type is not String. */
const TYPE_OF = 'aws.type.';
/** A header that continues the value of the preceding header. */
const MORE = 'aws.more';

/**
 * The maximum number of layers of dead-letter headers to remove. Removing a layer copies the remaining
 * headers, and a producer can write thousands of layers.
 */
const DEATHS_MAX = 32;

const BASE64_NOTICE: Attribute = { name: 'sidelog.encoding', type: 'String', value: Buffer.from('base64') };

/**
 * Converts an SQS message to a record. The sender header comes first, because dead letters are recognized by
 * their leading headers, which a message attribute could otherwise imitate.
 */
export function recordOf(message: Message): RecordBytes {
  const headers: Header[] = [];
  const add = (name: string, value: Buffer | string | undefined): void => {
    if (value === undefined) return;
    const bytes = typeof value === 'string' ? Buffer.from(value) : value;
    for (let at = 0; at === 0 || at < bytes.length; at += U16_MAX) {
      headers.push([at === 0 ? name : MORE, bytes.subarray(at, at + U16_MAX)]);
    }
  };
  add(SENDER, message.sender ?? '');
  add(ID, message.id);
  add(DEDUPLICATION_ID, message.deduplicationId);
  add(TRACE, message.trace);
  for (const { name, type, value } of message.attributes) {
    add(name, value);
    if (type !== 'String') add(TYPE_OF + name, type);
  }
  const key = message.groupId === undefined ? null : Buffer.from(message.groupId);
  return { value: message.body, key, headers, clientTime: message.sentAt };
}

export function messageOf(
  log: string,
  { record, offset, appendTime }: ClaimedRecord,
  idSalt: IdSalt | undefined,
): StoredMessage {
  const here = { log, offset, appendTime, salt: saltAt(idSalt, offset) };
  const content = contentOf(record)!;
  const { own, place, source } = unwrapped(content.headers, here);
  const headers = joined(own);
  const text = (name: string): string | undefined => headers.get(name)?.toString();
  const value = content.value ?? Buffer.alloc(0);
  const isPlain = isText(value);
  const attributes = attributesOf(headers);
  const id = text(ID) ?? idOfPlace(place);
  return {
    id,
    body: isPlain ? value : Buffer.from(value.toString('base64')),
    attributes: isPlain ? attributes : [...attributes.filter((one) => !isBase64Notice(one)), BASE64_NOTICE],
    sender: text(SENDER),
    sentAt: (headers.has(SENDER) && content.clientTime) || place.appendTime,
    groupId: content.key?.toString(isText(content.key) ? 'utf8' : 'base64'),
    // As at Amazon, a dead letter has its message id here, so the source does not drop it if it is sent back.
    deduplicationId: source !== undefined && headers.has(DEDUPLICATION_ID) ? id : text(DEDUPLICATION_ID),
    trace: headers.get(TRACE),
    source,
  };
}

export function isBase64Notice({ name }: Attribute): boolean {
  return name === BASE64_NOTICE.name;
}

/**
 * Derives a version 8 UUID from a record's location. This lets a FIFO queue return the original message's id
 * for a duplicate.
 */
export function idOfPlace({ log, offset, appendTime, salt }: Place): string {
  const hex = digestOf(`${log} ${offset} ${appendTime}${salt && ` ${salt}`}`).toString('hex');
  return hex.replace(/^(.{8})(.{4}).(.{3}).(.{3})/, '$1-$2-8$3-8$4-');
}

export function sequenceNumberOf(offset: number): string {
  return String(offset).padStart(20, '0');
}

/** Removes the dead-letter headers: one layer for each queue in which the message was dead-lettered. */
function unwrapped(
  headers: readonly Header[],
  here: Place,
): { own: readonly Header[]; place: Place; source: string | undefined } {
  let own = headers;
  let place = here;
  let source: string | undefined;
  let isPlaceFinal = false;
  for (let depth = 0; depth < DEATHS_MAX && own[0]?.[0] === `${DEAD_HEADER_PREFIX}log`; depth++) {
    const { facts, own: inner } = splitDeadHeaders(own);
    if (facts.log === undefined) break;
    // The dead letter of a native group or a forward is a new message, because one record can have several.
    isPlaceFinal ||= facts.group !== QUEUE_GROUP && place.salt !== '';
    if (!isPlaceFinal) {
      const appendTime = Number(facts['append-time']) || 0;
      place = { log: facts.log, offset: Number(facts.offset), appendTime, salt: facts['id-salt'] ?? '' };
    }
    source ??= facts.log;
    own = inner;
  }
  return { own, place, source };
}

/** Joins continuation headers. If two headers have the same name, the later one wins. */
function joined(headers: readonly Header[]): Map<string, Buffer> {
  const pieces = new Map<string, Buffer[]>();
  let last: Buffer[] = [];
  for (const [name, value] of headers) {
    if (name !== MORE) {
      last = [];
      pieces.set(name, last);
    }
    last.push(value);
  }
  return new Map([...pieces].map(([name, all]) => [name, all.length === 1 ? all[0]! : Buffer.concat(all)]));
}

/** Converts headers to attributes, and skips headers that are not valid as attributes. */
function attributesOf(headers: ReadonlyMap<string, Buffer>): Attribute[] {
  const attributes: Attribute[] = [];
  for (const [name, value] of headers) {
    if (value.length === 0 || !isAttributeName(name)) continue;
    const stored = headers.get(TYPE_OF + name)?.toString() ?? '';
    const type = isAttributeType(stored) ? stored : 'String';
    attributes.push({ name, type: isBinary(type) || isText(value) ? type : 'Binary', value });
  }
  return attributes;
}

function isText(bytes: Buffer): boolean {
  return isUtf8(bytes) && isAllowedText(bytes.toString());
}
