// Appends text to a Writer, for output that is built from many small parts.
import type { Writer } from '../wire/bytes.ts';

const ZERO = 0x30;
/** A number below this has few enough digits for 32-bit arithmetic. */
const GROUP = 1e9;
const GROUP_DIGITS = 9;

/** Writes a short ASCII string, for which a loop is faster than `Buffer.write`. */
export function writeAscii(w: Writer, text: string): void {
  const at = w.reserve(text.length);
  const { buffer } = w;
  for (let i = 0; i < text.length; i++) buffer[at + i] = text.charCodeAt(i);
}

export function writeUtf8(w: Writer, text: string): void {
  const at = w.reserve(Buffer.byteLength(text));
  w.buffer.write(text, at);
}

/** Writes a safe integer that is not negative, without creating a string. */
export function writeDecimal(w: Writer, value: number): void {
  const isLong = value >= GROUP;
  const low = isLong ? value % GROUP : value;
  if (isLong) writeDigits(w, ((value - low) / GROUP) | 0, 1);
  writeDigits(w, low | 0, isLong ? GROUP_DIGITS : 1);
}

function writeDigits(w: Writer, value: number, countMin: number): void {
  let count = 1;
  for (let limit = 10; limit <= value; limit *= 10) count++;
  const start = w.reserve(Math.max(count, countMin));
  const { buffer } = w;
  for (let at = w.length - 1, rest = value; at >= start; at--, rest = (rest / 10) | 0)
    buffer[at] = ZERO + (rest % 10);
}
