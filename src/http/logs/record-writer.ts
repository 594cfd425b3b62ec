// Writes records as JSON directly from the bytes of a batch into the response buffer. Building strings and
// objects first, as `formatJsonRecord` does, takes several times as long.
//
// Invariant: the output is byte for byte that of `formatJsonRecord`.
import { isUtf8 } from 'node:buffer';
import type { Writer } from '../../wire/bytes.ts';
import type { ScannedRecord } from '../chunk.ts';
import { textOf } from '../record-json.ts';

const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const SPACE = 0x20;
const ASCII_END = 0x80;
/** Longer values use JSON.stringify, because the fixed cost of creating strings is negligible for them. */
const LOOP_SIZE_MAX = 1024;

/** How JSON writes each ASCII character within a string. */
const ESCAPED = Array.from({ length: ASCII_END }, (_, code) =>
  JSON.stringify(String.fromCharCode(code)).slice(1, -1),
);

export function writeJsonRecord(w: Writer, record: ScannedRecord): void {
  writeAscii(w, '{"offset":');
  writeAscii(w, String(record.offset));
  writeAscii(w, ',"appendTime":');
  writeAscii(w, String(record.appendTime));
  if (record.isCopy) writeAscii(w, ',"copy":true');
  if (record.clientTime !== 0) {
    writeAscii(w, ',"clientTime":');
    writeAscii(w, String(record.clientTime));
  }
  if (record.keyStart >= 0) {
    writeAscii(w, ',"key":');
    writeBytes(w, record.buffer, record.keyStart, record.keyEnd);
  }
  if (record.headersCount > 0) writeHeaders(w, record.headers());
  writeAscii(w, ',"value":');
  if (record.valueStart < 0) writeAscii(w, 'null');
  else writeBytes(w, record.buffer, record.valueStart, record.valueEnd);
  writeAscii(w, '}');
}

/** Writes a short ASCII string, for which a loop is faster than `Buffer.write`. */
export function writeAscii(w: Writer, text: string): void {
  const at = w.reserve(text.length);
  const { buffer } = w;
  for (let i = 0; i < text.length; i++) buffer[at + i] = text.charCodeAt(i);
}

function writeHeaders(w: Writer, headers: readonly [string, Buffer][]): void {
  for (const [i, [name, value]] of headers.entries()) {
    writeAscii(w, i === 0 ? ',"headers":[[' : '],[');
    writeJson(w, name);
    writeAscii(w, ',');
    writeBytes(w, value, 0, value.length);
  }
  writeAscii(w, ']]');
}

function writeBytes(w: Writer, source: Buffer, start: number, end: number): void {
  const before = w.length;
  if (end - start <= LOOP_SIZE_MAX && writeString(w, source, start, end)) return;
  w.length = before;
  writeJson(w, textOf(source.subarray(start, end)));
}

function writeJson(w: Writer, value: unknown): void {
  const text = JSON.stringify(value);
  const at = w.reserve(Buffer.byteLength(text));
  w.buffer.write(text, at);
}

/** Writes the bytes as a JSON string. If they are not UTF-8, returns false and leaves partial output. */
function writeString(w: Writer, source: Buffer, start: number, end: number): boolean {
  let at = w.reserve(end - start + 2);
  let target = w.buffer;
  let isChecked = false;
  target[at++] = QUOTE;
  for (let from = start; from < end; from++) {
    const byte = source[from]!;
    if (byte >= ASCII_END && !isChecked) {
      if (!isUtf8(source.subarray(from, end))) return false;
      isChecked = true;
    }
    if (byte >= SPACE && byte !== QUOTE && byte !== BACKSLASH) {
      target[at++] = byte;
      continue;
    }
    const escaped = ESCAPED[byte]!;
    w.reserve(escaped.length - 1);
    target = w.buffer;
    for (let i = 0; i < escaped.length; i++) target[at++] = escaped.charCodeAt(i);
  }
  target[at] = QUOTE;
  return true;
}
