// Reads text files as editors save them: in UTF-8, with or without a byte order mark, and with any line
// endings.
import { printable } from './printable.ts';

export interface Line {
  /** The line number, starting at 1. */
  readonly number: number;
  /** The line without its line ending. */
  readonly text: string;
}

/** The maximum number of characters of user input that a message quotes. */
const EXCERPT_SIZE_MAX = 256;

/**
 * Decodes a file and strips its byte order mark. `form` is what the user should save instead, if the file is not text
 * in UTF-8. Throws RangeError.
 */
export function decodeText(bytes: Buffer, form = 'UTF-8'): string {
  try {
    // UTF-16 without a byte order mark can be valid UTF-8, but it has zero bytes.
    if (!bytes.includes(0)) return new TextDecoder('utf-8', { fatal: true }).decode(bytes);
  } catch {
    // The decoder's error names no place, so the line is searched below.
  }
  let line = 1;
  for (const { number, text: content } of linesOf(bytes.toString())) {
    line = number;
    if (/[\0\uFFFD]/.test(content)) break;
  }
  throw new RangeError(`line ${line}: the file is not in UTF-8; save it as ${form}`);
}

/** Like `decodeText`, for a certificate, a key or a revocation list, which may also have been saved in binary. */
export function decodePem(bytes: Buffer): string {
  return decodeText(bytes, 'PEM in UTF-8');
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
