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
    'UTF-16 LE': Buffer.from(`\uFEFF${windows}`, 'utf16le'),
    'UTF-16 BE': Buffer.from(`\uFEFF${text}`, 'utf16le').swap16(),
    'UTF-16 without a mark': Buffer.from(text, 'utf16le'),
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
