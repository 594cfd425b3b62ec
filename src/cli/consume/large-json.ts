// Formats a record as a line of JSON, even if the text is too large for the heap. Escaping can make a value
// up to six times as long.
import { isUtf8 } from 'node:buffer';
import type { LogRecord } from '../../client/client.ts';
import { formatJsonRecord } from '../record-json.ts';

/**
 * Bytes converted to a string at a time. The size is a multiple of 3, so that base64 pieces can be
 * concatenated.
 */
const PIECE_SIZE = 192 * 1024;

/**
 * Returns the same text as `formatJsonRecord`. For a large record, the text is built in buffers outside the
 * heap.
 */
export function jsonLine(record: LogRecord): Buffer | string {
  const { value, headers } = record;
  let size = value?.length ?? 0;
  for (const [name, bytes] of headers) size += name.length + bytes.length;
  if (size <= PIECE_SIZE) return formatJsonRecord(record);
  const frame = formatJsonRecord({ ...record, headers: [], value: null });
  const pieces: Buffer[] = [Buffer.from(frame.slice(0, -'"value":null}'.length))];
  for (const [i, [name, bytes]] of headers.entries()) {
    const start = `${i === 0 ? '"headers":[' : ''}[${JSON.stringify(name)},`;
    const end = i === headers.length - 1 ? ']],' : '],';
    pieces.push(Buffer.concat([Buffer.from(start), ...piecesOf(bytes), Buffer.from(end)]));
  }
  pieces.push(Buffer.from('"value":'), ...(value === null ? [Buffer.from('null')] : piecesOf(value)));
  return Buffer.concat([...pieces, Buffer.from('}')]);
}

function piecesOf(bytes: Buffer): Buffer[] {
  const isText = isUtf8(bytes);
  const pieces = [Buffer.from(isText ? '"' : '{"base64":"')];
  for (let start = 0, end = 0; start < bytes.length; start = end) {
    end = Math.min(bytes.length, start + PIECE_SIZE);
    // A piece of text must not end inside a character.
    while (isText && ((bytes[end] ?? 0) & 0xc0) === 0x80) end++;
    const piece = bytes.toString(isText ? 'utf8' : 'base64', start, end);
    pieces.push(Buffer.from(isText ? JSON.stringify(piece).slice(1, -1) : piece));
  }
  return [...pieces, Buffer.from(isText ? '"' : '"}')];
}
