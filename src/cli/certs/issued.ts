// The authority's own copy of a certificate that was issued with `--out`, by which it is renewed and revoked:
//
//   certs/NAME/client-1f0c9a3e.pem     the field Issued-To with its path as JSON, and then the certificate
//
// It holds no key. The digits are of the key, since one name may have several.
import { createHash, X509Certificate } from 'node:crypto';
import { existsSync, readdirSync, statSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { FILE_SIZE_MAX, readInputFileSync } from '../../start/input-file.ts';
import { decodeText } from '../../text/lines.ts';

const COPY_NAME = /^(client|server)-[0-9a-f]{8}\.pem$/;
/** Programs that read PEM pass over text before it. */
const HEAD = /^Issued-To: (".*")\r?\n/;

export interface PemFile {
  readonly path: string;
  readonly text: string;
}

/** The copy to keep of a certificate that is written to `path`. */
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
 * Where the certificate of a copy still lies. Null if `pem` is no copy, or the file has left this host, or
 * belongs to another key by now.
 */
export function originalOf(pem: string): string | null {
  try {
    const path = JSON.parse(HEAD.exec(pem)?.[1] ?? 'null') as string | null;
    if (path === null) return null;
    const there = new X509Certificate(decodeText(readInputFileSync(path, FILE_SIZE_MAX.pem)));
    return there.publicKey.equals(new X509Certificate(pem).publicKey) ? path : null;
  } catch {
    return null;
  }
}

/** The files that a renewal of this one writes. */
export function renewedFiles({ path, text: pem }: PemFile, renewed: string): PemFile[] {
  const original = originalOf(pem);
  const own = { path, text: (HEAD.exec(pem)?.[0] ?? '') + renewed };
  return original === null ? [own] : [own, { path: original, text: renewed }];
}
