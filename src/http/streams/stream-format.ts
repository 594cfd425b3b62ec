// How a body becomes the records of a stream, and records the body of an answer or server-sent events. The
// content type that a log was made with decides (Durable Streams §7).
import { isUtf8 } from 'node:buffer';
import { readJson } from '../../text/json.ts';
import { Writer } from '../../wire/bytes.ts';
import { tryOr } from '../../wire/errors.ts';
import { mediaTypeOf } from '../../wire/streams/stream.ts';
import { itemsOf, jsonOf } from '../json-body.ts';
import type { RecordSource } from '../new-batch.ts';

export { mediaTypeOf };

export interface Format {
  /** Content-Type of an answer. */
  readonly type: string;
  /** Events carry text only: what may not be text is sent as base64. */
  readonly base64: boolean;
  /** The values are parts of one text, so a character can span two of them. */
  readonly isText?: boolean;
  /** The records in the body of an append. */
  split(body: Buffer): RecordSource;
  /** Adds a value to the body of an answer. */
  add(body: Writer, value: Buffer): void;
  /** Completes that body. */
  finish(body: Writer): Buffer;
}

const NEWLINE = 0x0a;
const RETURN = 0x0d;
const SPACE = 0x20;
const COMMA = 0x2c;
const OPEN_ARRAY = 0x5b;

const WHOLE = {
  split: (value: Buffer): RecordSource => (add) => add({ value }),
  add: (body: Writer, value: Buffer): void => body.raw(value),
  finish: (body: Writer): Buffer => body.view(),
};

/** A log that was not made as a stream: each value and a newline, as `sidelog consume` prints them. */
const LINES: Format = {
  ...WHOLE,
  type: 'text/plain; charset=utf-8',
  base64: false,
  add(body, value) {
    body.raw(value);
    body.u8(NEWLINE);
  },
};

/** `contentType`: what the log was made with; '' = it was not made as a stream. */
export function formatOf(contentType: string): Format {
  if (contentType === '') return LINES;
  const media = mediaTypeOf(contentType);
  if (media === 'application/json') {
    return { type: contentType, base64: false, split: splitJson, add: addJson, finish: finishJson };
  }
  const { split, add, finish } = WHOLE;
  const isText = media.startsWith('text/');
  return { type: contentType, base64: !isText, isText, split, add, finish };
}

/** The elements of an array, or the one value, each as it was written: 9007199254740993 keeps its digits. */
function splitJson(body: Buffer): RecordSource {
  return (add) => {
    for (const { start, end } of itemsOf(jsonOf(body, 'the body'))) add({ value: body.subarray(start, end) });
  };
}

function isJson(value: Buffer): boolean {
  return tryOr(() => isUtf8(value) && readJson(value) !== null, false);
}

/** Other clients can append anything. What is no JSON becomes a string, so that the array can be read. */
function addJson(body: Writer, value: Buffer): void {
  body.u8(body.length === 0 ? OPEN_ARRAY : COMMA);
  body.raw(isJson(value) ? value : Buffer.from(JSON.stringify(value.toString())));
}

function finishJson(body: Writer): Buffer {
  body.raw(Buffer.from(body.length === 0 ? '[]' : ']'));
  return body.view();
}

const DATA_EVENT = Buffer.from('event: data\n');
const DATA_FIELD = Buffer.from('data:');

/**
 * A server-sent event with these bytes. Each of its lines gets a `data:` of its own, so a value with line
 * breaks cannot begin another event. Receivers remove one space at the beginning of a line, so there one is
 * added.
 */
export function dataEvent(body: Buffer, id: string): Buffer {
  const event = new Writer(body.length + 128);
  event.raw(DATA_EVENT);
  for (let start = 0; start <= body.length; ) {
    let end = start;
    while (end < body.length && body[end] !== NEWLINE && body[end] !== RETURN) end++;
    event.raw(DATA_FIELD);
    if (body[start] === SPACE) event.u8(SPACE);
    event.raw(body.subarray(start, end));
    event.u8(NEWLINE);
    start = end + (body[end] === RETURN && body[end + 1] === NEWLINE ? 2 : 1);
  }
  event.raw(Buffer.from(`id: ${id}\n\n`));
  return event.view();
}
