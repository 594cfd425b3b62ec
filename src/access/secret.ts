// Reads the shared secret of a cluster.
//
// Invariant: the secret is the content of its file, without leading and trailing white space. Every release
// derives its keys from exactly these bytes, so formatting added by an editor is reported but never removed.
// Otherwise an upgraded node would be locked out by the other nodes, which read the same file.
import { isUtf8 } from 'node:buffer';
import { SettingError } from '../start/config.ts';
import { FILE_SIZE_MAX, readInputFile } from '../files/input-file.ts';
import type { Logger } from '../text/logger.ts';

/** A shorter secret could be guessed. */
export const SECRET_SIZE_MIN = 32;
const FLAG = '--cluster-secret-file';

/** Resolves with an empty buffer if no file is configured. Rejects with SettingError. */
export async function readClusterSecret(path: string | null, logger: Logger): Promise<Buffer> {
  if (path === null) return Buffer.alloc(0);
  const content = await readInputFile(path, FILE_SIZE_MAX.secret).catch((error: Error) => {
    throw new SettingError(`${FLAG} ${path}: cannot be read: ${error.message}`, { cause: error });
  });
  const secret = Buffer.from(content.toString('latin1').trim(), 'latin1');
  if (secret.length < SECRET_SIZE_MIN) {
    const fault = `has ${secret.length} characters, and needs ${SECRET_SIZE_MIN}`;
    throw new SettingError(`${FLAG} ${path}: ${fault}; generate one with: openssl rand -hex 32`);
  }
  const reason = additionIn(secret);
  if (reason !== null) {
    logger.log('warn', 'cluster secret includes formatting', {
      file: path,
      reason,
      effect: 'that is part of the secret: only nodes with the same bytes in their file accept this one',
    });
  }
  return secret;
}

/**
 * Describes formatting in the secret that a user would overlook in an editor. Returns null if there is none.
 */
function additionIn(secret: Buffer): string | null {
  // Random bytes are a good secret, and may contain anything, but not as many zero bytes as wider encodings do.
  if (secret.filter((byte) => byte === 0).length > secret.length / 4)
    return 'line 1: the file is not in UTF-8';
  if (!isUtf8(secret)) return null;
  const text = secret.toString('utf8');
  if (text.startsWith('\uFEFF')) return 'line 1 begins with a byte order mark (BOM)';
  const lineOf = (at: number): number => text.slice(0, at).split('\n').length;
  const suspects: readonly (readonly [RegExp, string])[] = [
    [/\r/, 'ends with a carriage return (CRLF)'],
    [/^#|[ \t]#/m, 'has a comment'],
    [/^["'“‘].*["'”’]$/s, 'has quotes around the secret'],
    [/[ \t]\n/, 'ends with a space'],
    [/[^\P{Cc}\t\n]|\p{Cf}/u, 'has an invisible character'],
  ];
  for (const [pattern, what] of suspects) {
    const at = text.search(pattern);
    if (at >= 0) return `line ${lineOf(at)} ${what}`;
  }
  return null;
}
