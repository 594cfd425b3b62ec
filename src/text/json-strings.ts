// Escapes and unescapes JSON strings in UTF-8 bytes. The loops test four bytes at a time, which is faster than
// converting the bytes to a string for JSON.stringify or JSON.parse, and uses no heap.
import { viewOf, type Writer } from '../wire/bytes.ts';
import { writeAscii } from './write.ts';

export const QUOTE = 0x22;
export const BACKSLASH = 0x5c;
const SPACE = 0x20;
const LETTER_U = 0x75;
const UNICODE_ESCAPE_SIZE = 6;
/** The writer reserves room for one block at a time, as if each of its bytes needed a backslash. */
const BLOCK_SIZE = 4096;
/** For shorter text, creating a view costs more than it saves. */
const VIEWED_SIZE_MIN = 192;

/** The byte that a letter after a backslash stands for, or 0. */
export const UNESCAPED = new Uint8Array(256);
/** The letter that follows the backslash for a byte, or 0 if the byte needs a `\u` escape or none. */
const ESCAPE_LETTERS = new Uint8Array(256);
for (const letter of '"\\/bfnrt') {
  const byte = (JSON.parse(`"\\${letter}"`) as string).charCodeAt(0);
  UNESCAPED[letter.charCodeAt(0)] = byte;
  ESCAPE_LETTERS[byte] = letter.charCodeAt(0);
}

/**
 * Counts the bytes of a little-endian word that precede its first quote, backslash or control character. Each
 * subtraction sets the high bit of such a byte (Warren, "Hacker's Delight", section 6-1).
 */
function plainBytesIn(word: number): number {
  const quotes = ((word ^ 0x2222_2222) - 0x0101_0101) | 0;
  const backslashes = ((word ^ 0x5c5c_5c5c) - 0x0101_0101) | 0;
  const found = (quotes | backslashes | ((word - 0x2020_2020) | 0)) & ~word & 0x8080_8080;
  return found === 0 ? 4 : (31 - Math.clz32(found ^ ((found - 1) | 0))) >> 3;
}

function isPlain(byte: number): boolean {
  return byte >= SPACE && byte !== QUOTE && byte !== BACKSLASH;
}

/** Returns the position of the next quote, backslash or control character, or at least `end` if there is none. */
export function endOfPlainText(bytes: Buffer, from: number, end: number): number {
  let at = from;
  if (bytes.length >= VIEWED_SIZE_MIN) {
    for (const view = viewOf(bytes); at + 4 <= end; at += 4) {
      const count = plainBytesIn(view.getInt32(at, true));
      if (count < 4) return at + count;
    }
  }
  while (at < end && isPlain(bytes[at]!)) at++;
  return at;
}

/** Returns the code unit of the `\uXXXX` escape at this position, or -1 if there is none. */
export function codeUnitAt(bytes: Buffer, at: number): number {
  if (bytes[at] !== BACKSLASH || bytes[at + 1] !== LETTER_U) return -1;
  let unit = 0;
  for (let i = at + 2; i < at + UNICODE_ESCAPE_SIZE; i++) {
    const byte = bytes[i] ?? 0;
    const letter = (byte | 0x20) - 0x61;
    if (byte >= 0x30 && byte <= 0x39) unit = 16 * unit + byte - 0x30;
    else if (letter >= 0 && letter < 6) unit = 16 * unit + 10 + letter;
    else return -1;
  }
  return unit;
}

/**
 * Decodes the valid JSON string whose content is bytes[start, end). The result may be a view of `bytes`. Returns null
 * if the string contains a lone surrogate, which UTF-8 cannot represent.
 */
export function unescaped(bytes: Buffer, start: number, end: number): Buffer | null {
  if (endOfPlainText(bytes, start, end) >= end) return bytes.subarray(start, end);
  const text = Buffer.allocUnsafe(end - start);
  const source = text.length < VIEWED_SIZE_MIN ? null : viewOf(bytes);
  const target = source && viewOf(text);
  let size = 0;
  for (let at = start; at < end;) {
    if (source !== null && at + 4 <= end) {
      const word = source.getInt32(at, true);
      const count = plainBytesIn(word);
      target!.setInt32(size, word, true);
      size += count;
      at += count;
      if (count === 4) continue;
    }
    if (bytes[at] !== BACKSLASH) {
      text[size++] = bytes[at++]!;
    } else if (bytes[at + 1] !== LETTER_U) {
      text[size++] = UNESCAPED[bytes[at + 1]!]!;
      at += 2;
    } else {
      const codePoint = codePointAt(bytes, at);
      if (codePoint < 0) return null;
      size = putUtf8(text, size, codePoint);
      at += (codePoint > 0xffff ? 2 : 1) * UNICODE_ESCAPE_SIZE;
    }
  }
  return text.subarray(0, size);
}

/** Decodes one `\uXXXX` escape, or the two of a surrogate pair. Returns -1 for a lone surrogate. */
function codePointAt(bytes: Buffer, at: number): number {
  const unit = codeUnitAt(bytes, at);
  if (unit < 0xd800 || unit > 0xdfff) return unit;
  const low = codeUnitAt(bytes, at + UNICODE_ESCAPE_SIZE);
  const isPair = unit < 0xdc00 && low >= 0xdc00 && low <= 0xdfff;
  return isPair ? 0x1_0000 + ((unit - 0xd800) << 10) + (low - 0xdc00) : -1;
}

/** Returns the position after the character. Python escapes every character beyond ASCII, so this is a hot path. */
function putUtf8(target: Buffer, start: number, codePoint: number): number {
  const following = codePoint < 0x80 ? 0 : codePoint < 0x800 ? 1 : codePoint < 0x1_0000 ? 2 : 3;
  let at = start;
  target[at++] = (following === 0 ? 0 : 0xff80 >> following) | (codePoint >> (6 * following));
  for (let shift = 6 * (following - 1); shift >= 0; shift -= 6)
    target[at++] = 0x80 | ((codePoint >> shift) & 0x3f);
  return at;
}

/** Writes the UTF-8 text in bytes[start, end) as a JSON string, exactly as JSON.stringify would. */
export function writeJsonString(w: Writer, bytes: Buffer, start: number, end: number): void {
  w.u8(QUOTE);
  for (let at = start; at < end;) {
    const blockEnd = Math.min(end, at + BLOCK_SIZE);
    at = writeBlock(w, bytes, at, blockEnd);
    if (at < blockEnd) writeAscii(w, `\\u${bytes[at++]!.toString(16).padStart(4, '0')}`);
  }
  w.u8(QUOTE);
}

/** Stops before a byte that needs a `\u` escape, and returns the position that it has reached. */
function writeBlock(w: Writer, bytes: Buffer, start: number, end: number): number {
  let size = w.reserve(2 * (end - start));
  const text = w.buffer;
  const source = end - start < VIEWED_SIZE_MIN ? null : viewOf(bytes);
  const target = source && viewOf(text);
  let at = start;
  while (at < end) {
    if (source !== null && at + 4 <= end) {
      const word = source.getInt32(at, true);
      const count = plainBytesIn(word);
      target!.setInt32(size, word, true);
      size += count;
      at += count;
      if (count === 4) continue;
    }
    const byte = bytes[at]!;
    if (isPlain(byte)) {
      text[size++] = byte;
    } else {
      if (ESCAPE_LETTERS[byte] === 0) break;
      text[size++] = BACKSLASH;
      text[size++] = ESCAPE_LETTERS[byte]!;
    }
    at++;
  }
  w.length = size;
  return at;
}
