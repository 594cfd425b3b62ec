// Turns records into the path and headers of a request. Any producer can write a record's headers, so nothing
// in them is trusted.
//
// Invariant: the path stays below the target's, the target's query parameters keep their values, and a header
// value is the text of one header.
import { createHash, createHmac } from 'node:crypto';
import type { Delivery, SourceRecord } from '../upstream.ts';
import {
  isKept,
  isKeptIfSpooled,
  KEY_HEADERS,
  METHOD_HEADER,
  PATH_HEADER,
  pathFault,
  QUERY_HEADER,
  SPOOLED_HEADER,
  type SpoolSettings,
} from '../../../wire/forwards/spooled.ts';
import { APPEND_TIME_HEADER, NODE_HEADER } from '../../../wire/forwards/stamps.ts';
import { TRACE_HEADER, traceparentOf } from '../../../wire/trace.ts';

/** Thrown when the records cannot be turned into a valid request. */
export class Unsendable extends Error {}

/**
 * The maximum total size of a record's path, query and headers. Everything that the spool accepts fits.
 * Servers respond to larger requests with 414 or 431, which would be retried forever.
 */
export const HEAD_SIZE_MAX = 8192;

const CONTROL = /[^\t\x20-\x7e\x80-\xff]/g;

/** Record headers that form the request line and are not sent as HTTP headers. */
const NO_HEADERS: ReadonlySet<string> = new Set([PATH_HEADER, QUERY_HEADER, METHOD_HEADER]);

/**
 * The record headers that affect a request. Names are in lower case, and values have one character per byte.
 */
export type Head = ReadonlyMap<string, string>;

/** If `stamps` is true, the result includes the stamps of earlier hops as comma-separated lists. */
export function headOf({ headers }: SourceRecord, spool: SpoolSettings, stamps: boolean): Head {
  const head = new Map<string, string>();
  const isSpooled = headers.some(([name]) => name === SPOOLED_HEADER);
  for (const [written, value] of headers) {
    const name = written.toLowerCase();
    const earlier = head.get(name);
    if (stamps && (name === NODE_HEADER || name === APPEND_TIME_HEADER)) {
      head.set(name, listed(earlier, stampText(value)));
    } else if (earlier === undefined) {
      const text = value.toString('latin1');
      const isSent = isKept(name, spool) || (isSpooled && isKeptIfSpooled(name, text));
      if (isSent || NO_HEADERS.has(name)) head.set(name, text);
    }
  }
  return head;
}

/** Appends this node's stamp after those of earlier hops. */
export function addStamp(headers: Record<string, string>, node: string, { appendTime }: SourceRecord): void {
  headers[NODE_HEADER] = listed(headers[NODE_HEADER], stampText(Buffer.from(node)));
  headers[APPEND_TIME_HEADER] = listed(headers[APPEND_TIME_HEADER], String(appendTime));
}

function stampText(value: Buffer): string {
  return value.toString('latin1').replace(/[^\x21-\x7e]|[%,]/g, percentEncoded);
}

function listed(earlier: string | undefined, item: string): string {
  return earlier === undefined ? item : `${earlier}, ${item}`;
}

/** Throws Unsendable. */
export function methodOf(head: Head, { allowsPut }: SpoolSettings): 'POST' | 'PUT' {
  const method = head.get(METHOD_HEADER) ?? 'POST';
  if (method === 'POST' || (method === 'PUT' && allowsPut)) return method;
  if (method === 'PUT') throw new Unsendable("it is a PUT, and the forward's allowPut is not set");
  throw new Unsendable(`the header ${METHOD_HEADER} is not accepted; expected PUT`);
}

/** Returns the idempotency key that the application set on its request, or undefined if it set none. */
export function ownKeyOf(head: Head): string | undefined {
  const key = head.get(KEY_HEADERS[0])?.trim() || head.get(KEY_HEADERS[1])?.trim();
  return key ? key.replace(CONTROL, percentEncoded) : undefined;
}

/** The request target for a record. Throws Unsendable. */
export function pathOf(target: URL, head: Head): string {
  const own = head.get(PATH_HEADER) ?? '';
  const fault = own === '' ? null : pathFault(own);
  if (fault !== null) throw new Unsendable(`the header ${PATH_HEADER} is not accepted: ${fault}`);
  // Some servers interpret a path that begins with two slashes as a host name.
  const below = escaped(own).replace(/^\/+/, '/');
  const path = own === '' ? target.pathname : target.pathname.replace(/\/$/, '') + below;
  const query = [target.search.slice(1), ownQuery(target, head.get(QUERY_HEADER) ?? '')].filter(Boolean);
  return query.length === 0 ? path : `${path}?${query.join('&')}`;
}

function ownQuery(target: URL, query: string): string {
  if (target.search === '') return escaped(query);
  const taken = new Set([...target.searchParams.keys()].map((name) => name.toLowerCase()));
  const isTaken = (pair: string): boolean => {
    const names = new URLSearchParams(pair.replaceAll(';', '&')).keys();
    return [...names].some((name) => taken.has(name.toLowerCase()));
  };
  const pairs = escaped(query).split('&');
  return pairs.filter((pair) => !isTaken(pair)).join('&');
}

function escaped(text: string): string {
  return text.replace(/[^\x21-\x7e]|[#\\]/g, percentEncoded);
}

export function percentEncoded(byte: string): string {
  return `%${byte.charCodeAt(0).toString(16).padStart(2, '0').toUpperCase()}`;
}

/** The request headers that come from a record. Throws Unsendable. */
export function headersOf(head: Head): Record<string, string> {
  const headers: Record<string, string> = {};
  let size = 0;
  for (const [name, value] of head) {
    size += name.length + value.length;
    if (NO_HEADERS.has(name)) continue;
    // CloudEvents percent-encodes what a header cannot hold.
    const text = value.replace(CONTROL, percentEncoded);
    if (text !== value && name.startsWith('content-')) {
      throw new Unsendable(`the header ${name} has a control character`);
    }
    if (name !== TRACE_HEADER || traceparentOf(value) !== undefined) headers[name] = text;
  }
  if (size > HEAD_SIZE_MAX)
    throw new Unsendable(`its path and headers have more than ${HEAD_SIZE_MAX} bytes`);
  return headers;
}

/**
 * The key is the same for every retry of a request. It differs between cloned disks, which share a log_uid
 * and offsets. It also differs if a retry joins different records, which a receiver would otherwise drop as a
 * duplicate.
 */
export function idempotencyKey({ forward, logUid, keySeed = logUid, records }: Delivery): string {
  const hash = createHash('sha256').update(`${forward}\n${keySeed}\n`);
  for (const { offset, appendTime, value } of records) {
    hash.update(`${offset} ${appendTime} ${value?.length ?? -1}\n`);
    if (value !== null) hash.update(value);
  }
  return `msg_${hash.digest('hex').slice(0, 32)}`;
}

/**
 * Builds the `webhook-signature` header of Standard Webhooks, with one signature per key so that a receiver
 * can rotate its key.
 */
export function signatureOf(keys: readonly Buffer[], id: string, seconds: number, body: Buffer): string {
  const sign = (key: Buffer): string =>
    createHmac('sha256', key).update(`${id}.${seconds}.`).update(body).digest('base64');
  return keys.map((key) => `v1,${sign(key)}`).join(' ');
}

/**
 * Sets the idempotency key and the Standard Webhooks headers. Without signing keys, a timestamp or signature
 * that was stored with the record is left unchanged.
 */
export function identify(
  headers: Record<string, string>,
  key: string,
  keys: readonly Buffer[],
  body: Buffer,
): void {
  const id = headers['webhook-id']?.trim() || key;
  const seconds = Math.floor(Date.now() / 1000);
  headers['idempotency-key'] = key;
  headers['webhook-id'] = id;
  if (keys.length === 0) {
    headers['webhook-timestamp'] ??= String(seconds);
    return;
  }
  headers['webhook-timestamp'] = String(seconds);
  headers['webhook-signature'] = signatureOf(keys, id, seconds, body);
}
