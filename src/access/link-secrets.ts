// The file of `--link-secret-file`. Each line has a secret, followed by the logs that its links may read.
//
// Invariant: no error quotes the file, because any word in a malformed line could be a secret.
import { SettingError } from '../start/config.ts';
import { FILE_SIZE_MAX } from '../files/input-file.ts';
import type { Source } from '../start/watched.ts';
import { checkCharacters, decodeText, linesOf } from '../text/lines.ts';
import { withErrorLabel } from '../wire/errors.ts';
import {
  isLinkSecret,
  isSignedWith,
  LINK_SECRET_RULE,
  type SignedLink,
} from '../wire/streams/signed-link.ts';
import { readSettingFile } from './setting-file.ts';

const FLAG = '--link-secret-file';
/** Checking a link costs one HMAC for each secret. */
const SECRETS_MAX = 16;
const LOG_PATTERN = /^(\*|[\w-][\w.-]{0,199}\*?)$/;
const EXAMPLE = 'create a line with: echo "$(openssl rand -hex 32) LOG"';

interface Entry {
  readonly secret: string;
  /** Log names, or prefixes that end with `*`. */
  readonly logs: readonly string[];
}

export class LinkSecrets {
  readonly #entries: Entry[] = [];

  /** Throws RangeError. */
  constructor(content: Buffer) {
    for (const { number, text } of linesOf(decodeText(content))) {
      const line = text.replace(/(^|\s)#.*/s, '').trim();
      if (line === '') continue;
      this.#entries.push(withErrorLabel(RangeError, `line ${number}`, () => parseEntry(line)));
      if (this.size > SECRETS_MAX) throw new RangeError(`the file must have at most ${SECRETS_MAX} secrets`);
    }
    // A file is briefly empty while it is rewritten, and that must not revoke every link.
    if (this.size === 0) throw new RangeError(`the file has no secret; ${EXAMPLE}`);
  }

  get size(): number {
    return this.#entries.length;
  }

  /** Returns the first secret that covers the log. */
  secretFor(log: string): string | null {
    return this.#entries.find((entry) => covers(entry, log))?.secret ?? null;
  }

  /** Checks the signature before the log, so that the time of a refusal does not reveal the covered logs. */
  accepts(link: SignedLink): boolean {
    return this.#entries.some((entry) => isSignedWith(link, entry.secret) && covers(entry, link.log));
  }
}

function parseEntry(line: string): Entry {
  checkCharacters(line);
  const [secret = '', ...words] = line.split(/\s+/);
  const logs = words.flatMap((word) => word.split(',')).filter((log) => log !== '');
  if (!isLinkSecret(secret)) {
    throw new RangeError(`the line must begin with a secret of ${LINK_SECRET_RULE}; ${EXAMPLE}`);
  }
  if (logs.length === 0 || !logs.every((log) => LOG_PATTERN.test(log))) {
    throw new RangeError(
      'the secret must be followed by a space and the logs that it covers, such as chat, docs-* or *',
    );
  }
  return { secret, logs };
}

function covers({ logs }: Entry, log: string): boolean {
  return logs.some((pattern) =>
    pattern.endsWith('*') ? log.startsWith(pattern.slice(0, -1)) : log === pattern,
  );
}

export function linkSecretSource(file: string): Source<LinkSecrets> {
  return {
    what: 'link secrets',
    file,
    read: async () => [await readSettingFile(FLAG, file, FILE_SIZE_MAX.secret)],
    parse([content]) {
      try {
        return new LinkSecrets(content!);
      } catch (error) {
        throw error instanceof RangeError ? new SettingError(`${FLAG} ${file}: ${error.message}`) : error;
      }
    },
    describe: ({ size }) => ({ secrets: size }),
  };
}
