import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { temporaryFolder } from '../support/sidecar.ts';

/** The heap that the manual calls enough. */
export const SMALL_HEAP = { NODE_OPTIONS: '--max-old-space-size=64' };

const folder = temporaryFolder();
let files = 0;

export function fileWith(content) {
  const path = join(folder, `file-${++files}`);
  writeFileSync(path, content);
  return path;
}

/** A text as different editors and shells save it, by name. */
export function savedForms(text) {
  const windows = text.replaceAll('\n', '\r\n');
  return Object.entries({
    plain: Buffer.from(text),
    CRLF: Buffer.from(windows),
    CR: Buffer.from(text.replaceAll('\n', '\r')),
    'CR CR LF': Buffer.from(text.replaceAll('\n', '\r\r\n')),
    'no last line end': Buffer.from(text.trimEnd()),
    'byte order mark': Buffer.from(`\uFEFF${windows}`),
  });
}

/** A text in the encodings that have more than one byte for each character, by name. */
export function wideForms(text: string): [string, Buffer][] {
  const utf32 = [...`\uFEFF${text}`].map((character) => character.codePointAt(0)!);
  return Object.entries({
    'UTF-16 LE': Buffer.from(`\uFEFF${text}`, 'utf16le'),
    'UTF-16 BE': Buffer.from(`\uFEFF${text}`, 'utf16le').swap16(),
    'UTF-16 LE without a mark': Buffer.from(text, 'utf16le'),
    'UTF-16 BE without a mark': Buffer.from(text, 'utf16le').swap16(),
    'UTF-32': Buffer.from(Uint32Array.from(utf32).buffer),
  });
}

export function repeated(count, lineOf) {
  return Array.from({ length: count }, (_, i) => lineOf(i)).join('');
}

/** The message of what `act` throws; null if it does not. */
export function refusalOf(act) {
  try {
    act();
    return null;
  } catch (error) {
    return error.message;
  }
}
