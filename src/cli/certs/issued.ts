// The CA's own copy of a certificate that was issued with `--out`. Renewal and revocation use this copy.
//
// The copy has a path such as certs/NAME/client-1f0c9a3e.pem. It contains an Issued-To field with the path of
// the issued file as JSON, followed by the certificate.
//
// The copy contains no private key. The hex digits are a hash of the public key, because one name may have
// several keys.
import { createHash, X509Certificate } from 'node:crypto';
import { existsSync, readdirSync, statSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { FILE_SIZE_MAX, readInputFileSync } from '../../files/input-file.ts';
import { decodePem } from '../../text/lines.ts';

const COPY_NAME = /^(client|server)-[0-9a-f]{8}\.pem$/;
/** Matches the Issued-To field. PEM parsers ignore text before the certificate. */
const HEAD = /^Issued-To: (".*")\r?\n/;

interface PemFile {
  readonly path: string;
  readonly text: string;
}

/** Builds the CA's copy of a certificate that is written to `path`. */
export function copyOf(dir: string, name: string, { path, text }: PemFile): PemFile {
  const key = new X509Certificate(text).publicKey.export({ type: 'spki', format: 'der' });
  const digits = createHash('sha256').update(key).digest('hex').slice(0, 8);
  const head = `Issued-To: ${JSON.stringify(resolve(path))}\n`;
  return { path: join(dir, name, `${basename(path, '.pem')}-${digits}.pem`), text: head + text };
}

export function copiesOf(dir: string, name: string): string[] {
  const folder = join(dir, name);
  if (!existsSync(folder) || !statSync(folder).isDirectory()) return [];
  return readdirSync(folder)
    .filter((file) => COPY_NAME.test(file))
    .map((file) => join(folder, file));
}

/**
 * Returns the path of the issued file that the copy `pem` refers to. Returns null if `pem` is not a copy, or
 * if that file is no longer on this host or now belongs to another key.
 */
export function originalOf(pem: string): string | null {
  try {
    const path = JSON.parse(HEAD.exec(pem)?.[1] ?? 'null') as string | null;
    if (path === null) return null;
    const there = new X509Certificate(decodePem(readInputFileSync(path, FILE_SIZE_MAX.pem)));
    return there.publicKey.equals(new X509Certificate(pem).publicKey) ? path : null;
  } catch {
    return null;
  }
}

/**
 * Returns the files to write when this certificate is renewed: the file itself and, for a copy, the original
 * if it still exists.
 */
export function renewedFiles({ path, text: pem }: PemFile, renewed: string): PemFile[] {
  const original = originalOf(pem);
  const own = { path, text: (HEAD.exec(pem)?.[0] ?? '') + renewed };
  return original === null ? [own] : [own, { path: original, text: renewed }];
}
