// Signs links that let a browser read one key. Signing needs no connection to a server.
import {
  formatLink,
  isLinkSecret,
  LINK_EXPIRES_MAX,
  LINK_KEY_SIZE_MAX,
  LINK_SECRET_RULE,
} from '../wire/streams/signed-link.ts';
import { type Checks, checkName, checkOptions, whole, yesOrNo } from './options.ts';

const VALID_FOR_MS_DEFAULT = 3_600_000;

export interface SignLinkOptions {
  /** A secret from the server's `--link-secret-file`, without the log names that follow it there. */
  readonly secret: string;
  /** How long the link is valid, in milliseconds. The default is one hour. */
  readonly validForMs?: number;
  /** When the link expires, instead of `validForMs`. */
  readonly expiresAt?: Date;
  /** Whether the link reads the stream `/v1/stream/LOG/KEY` instead of plain records. The default is false. */
  readonly stream?: boolean;
}

const CHECKS: Checks<SignLinkOptions> = {
  // `signLink` checks the secret, because the usual checks would quote it in their errors.
  secret: () => {},
  validForMs: whole(1),
  expiresAt(field, value) {
    if (typeof (value as Date | null)?.getTime !== 'function') throw new TypeError(`${field} must be a Date`);
  },
  stream: yesOrNo,
};

/**
 * Returns a path, `/v1/link/…`, with which anyone can read one key on the server's `--link-listen` port until
 * the link expires. The expiry is rounded up to a whole second.
 * @throws TypeError for an invalid argument.
 */
export function signLink(log: string, key: string | Uint8Array, options: SignLinkOptions): string {
  return sign(options?.stream ? 'stream' : 'records', log, key, options);
}

/** Signs a link to the output of a job. */
export function signJobLink(queue: string, id: string, options: Omit<SignLinkOptions, 'stream'>): string {
  return sign('job', queue, id, options);
}

function sign(
  mode: 'records' | 'stream' | 'job',
  log: string,
  key: string | Uint8Array,
  options: SignLinkOptions,
): string {
  if (typeof options?.secret !== 'string' || !isLinkSecret(options.secret)) {
    throw new TypeError(
      `options.secret must be ${LINK_SECRET_RULE}: the first word of a line in the secret file`,
    );
  }
  const { secret, validForMs, expiresAt } = checkOptions('signLink', options, CHECKS);
  if (validForMs !== undefined && expiresAt !== undefined) {
    throw new TypeError('validForMs cannot be combined with expiresAt');
  }
  const expiresMs = expiresAt?.getTime() ?? Date.now() + (validForMs ?? VALID_FOR_MS_DEFAULT);
  const expiresSeconds = Math.ceil(expiresMs / 1000);
  if (!(expiresSeconds >= 0 && expiresSeconds <= LINK_EXPIRES_MAX)) {
    throw new TypeError('a link must expire between the years 1970 and 2286');
  }
  return formatLink({ mode, log: checkName('log', log), key: keyBytes(key), expiresSeconds }, secret);
}

function keyBytes(key: string | Uint8Array): Buffer {
  if (typeof key !== 'string' && !ArrayBuffer.isView(key)) {
    throw new TypeError(`key must be a string or a Uint8Array, not ${typeof key}`);
  }
  const bytes = Buffer.from(key);
  if (bytes.length > 0 && bytes.length <= LINK_KEY_SIZE_MAX) return bytes;
  throw new TypeError(`the key of a link must have 1 to ${LINK_KEY_SIZE_MAX} bytes, not ${bytes.length}`);
}
