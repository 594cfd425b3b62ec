// Reads text files as editors save them: with or without a byte order mark, in UTF-8 or UTF-16, with any line
// endings.
import { printable } from './printable.ts';

export type Encoding = 'utf-8' | 'utf-16le' | 'utf-16be' | 'utf-32';

export interface Line {
  /** The line number, starting at 1. */
  readonly number: number;
  /** The line without its line ending. */
  readonly text: string;
}

/** The maximum number of characters of user input that a message quotes. */
const EXCERPT_SIZE_MAX = 256;

/** The encoding that a byte order mark at the start of `bytes` announces; null without one. */
export function markedEncoding(bytes: Uint8Array): Encoding | null {
  const startsWith = (...mark: number[]): boolean => mark.every((byte, i) => bytes[i] === byte);
  if (startsWith(0xef, 0xbb, 0xbf)) return 'utf-8';
  if (startsWith(0xff, 0xfe, 0, 0) || startsWith(0, 0, 0xfe, 0xff)) return 'utf-32';
  if (startsWith(0xff, 0xfe)) return 'utf-16le';
  return startsWith(0xfe, 0xff) ? 'utf-16be' : null;
}

/**
 * Detects the encoding of text that begins with `bytes`. UTF-16 without a byte order mark is recognized by
 * its zero bytes.
 */
export function encodingOf(bytes: Uint8Array): Encoding {
  const marked = markedEncoding(bytes);
  if (marked !== null || bytes.length < 4) return marked ?? 'utf-8';
  if (bytes[0] !== 0 && bytes[1] === 0 && bytes[2] !== 0 && bytes[3] === 0) return 'utf-16le';
  if (bytes[0] === 0 && bytes[1] !== 0 && bytes[2] === 0 && bytes[3] !== 0) return 'utf-16be';
  return 'utf-8';
}

/**
 * Decodes a file and strips its byte order mark. Invalid bytes become U+FFFD, which is harmless in a comment
 * and is rejected by `checkCharacters` in a value. Throws RangeError.
 */
export function decodeText(bytes: Buffer): string {
  const encoding = encodingOf(bytes);
  if (encoding === 'utf-32') throw new RangeError('line 1: the file is in UTF-32; save it as UTF-8');
  const text = encoding === 'utf-8' ? bytes.toString('utf8') : decodeUtf16(bytes, encoding);
  return text.replace(/^\uFEFF/, '');
}

/** Ignores an incomplete code unit at the end. */
function decodeUtf16(bytes: Buffer, encoding: 'utf-16le' | 'utf-16be'): string {
  const whole = bytes.subarray(0, bytes.length - (bytes.length % 2));
  return (encoding === 'utf-16le' ? whole : Buffer.from(whole).swap16()).toString('utf16le');
}

/** Yields one line at a time, so that a file of a million empty lines needs no extra memory. */
export function* linesOf(text: string): Generator<Line> {
  // On Windows, a CSV library may write CRLF as CR CR LF.
  const ends = /\r{0,2}\n|\r|$/g;
  for (let number = 1; ends.lastIndex < text.length; number++) {
    const start = ends.lastIndex;
    const end = ends.exec(text)!.index;
    // Concatenated files can have a byte order mark at the start of any line, and DOS tools end a file with
    // Ctrl-Z.
    const line = text.slice(text[start] === '\uFEFF' ? start + 1 : start, end);
    yield { number, text: line === '\x1a' ? '' : line };
  }
}

/**
 * Rejects characters that get into a name or value only by accident and are easy to overlook. Throws
 * RangeError.
 */
export function checkCharacters(text: string): void {
  if (text.includes('\uFFFD')) throw new RangeError('it is not in UTF-8; save the file as UTF-8');
  const invisible = /[^\P{Cc}\t]|[\u200B\u2060\uFEFF]/u.exec(text)?.[0];
  if (invisible === '\0') throw new RangeError('it has zero bytes; save the file as plain text in UTF-8');
  if (invisible !== undefined) {
    const code = invisible.charCodeAt(0).toString(16).padStart(4, '0').toUpperCase();
    throw new RangeError(`it has the invisible character U+${code}; remove it`);
  }
  if (/^[“”„‘’].*[“”‘’]$/.test(text)) {
    throw new RangeError('it has typographic quotes; use straight quotes or none');
  }
}

/** Prepares user input for a one-line message: truncates it and escapes terminal control characters. */
export function excerpt(text: string): string {
  const shown = printable(text.slice(0, EXCERPT_SIZE_MAX + 1).replaceAll('\t', ' '));
  return shown.length > EXCERPT_SIZE_MAX ? `${shown.slice(0, EXCERPT_SIZE_MAX)}…` : shown;
}
