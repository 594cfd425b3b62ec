// The CA's record of every certificate that it has issued, so that `certs revoke` also finds those whose files were
// overwritten, moved or deleted. Each line is `SERIAL KEY NAME`. KEY is a hash of the public key, which a renewal keeps.
import { createHash, type X509Certificate } from 'node:crypto';
import { appendFileSync, existsSync } from 'node:fs';
import { join } from 'node:path';
import { readInputFileSync } from '../../files/input-file.ts';
import { syncParentDirectory } from '../../start/durable-directory.ts';
import { CliError, Exit } from '../command.ts';

export const HISTORY_FILE = 'issued.txt';
const FILE_SIZE_MAX = 256 * 1024 * 1024;
const LINE = /^([0-9a-f]+) ([0-9a-f]{32}) ([^\r\n]*)$/gm;

export interface Issued {
  /** Lowercase hex digits. */
  readonly serial: string;
  readonly key: string;
  readonly name: string;
}

export function issuedOf({ serialNumber, publicKey, subject }: X509Certificate): Issued {
  const der = publicKey.export({ type: 'spki', format: 'der' });
  const key = createHash('sha256').update(der).digest('hex').slice(0, 32);
  return { serial: serialNumber.toLowerCase(), key, name: /^CN=(.*)$/m.exec(subject ?? '')?.[1] ?? '' };
}

export function readHistory(dir: string): Issued[] {
  const lines = [...textIn(dir).matchAll(LINE)];
  return lines.map(([, serial, key, name]) => ({ serial: serial!, key: key!, name: name! }));
}

/** Appends the certificates that the file does not list yet. Throws if the file cannot be written. */
export function addToHistory(dir: string, certificates: readonly Issued[]): void {
  const text = textIn(dir);
  const known = new Set(text.split(/\r?\n/));
  const lines = certificates.map(({ serial, key, name }) => `${serial} ${key} ${name}`);
  const added = [...new Set(lines)].filter((line) => !known.has(line));
  if (added.length === 0) return;
  // A full disk may have left half a line.
  const separator = text === '' || text.endsWith('\n') ? '' : '\n';
  const path = join(dir, HISTORY_FILE);
  appendFileSync(path, `${separator}${added.join('\n')}\n`, { flush: true });
  syncParentDirectory(path);
}

function textIn(dir: string): string {
  const path = join(dir, HISTORY_FILE);
  try {
    return existsSync(path) ? readInputFileSync(path, FILE_SIZE_MAX).toString() : '';
  } catch (error) {
    throw new CliError(`${path}: cannot be read: ${(error as Error).message}`, Exit.failed, { cause: error });
  }
}
