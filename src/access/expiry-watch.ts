// Warns when a certificate is about to expire: either the node's server certificate or the client certificate of a
// forward or mirror.
import type { Logger } from '../text/logger.ts';

const DAY_MS = 86_400_000;
const SOON_MS = 30 * DAY_MS;

export type CertificateUser = { readonly kind: 'forward' | 'mirror'; readonly name: string };

/** Logs a daily warning while the certificate in use is about to expire or has expired. */
export class ExpiryWatch {
  #saidMs = -Infinity;
  #of: object | null = null;
  readonly #user: CertificateUser | undefined;

  /** Omit `user` to watch the node's server certificate. */
  constructor(user?: CertificateUser) {
    this.#user = user;
  }

  tick(files: { readonly expiresMs: number }, logger: Logger): void {
    const nowMs = Date.now();
    if (files.expiresMs - nowMs >= SOON_MS || (files === this.#of && nowMs - this.#saidMs < DAY_MS)) return;
    this.#of = files;
    this.#saidMs = nowMs;
    const until = isoTime(files.expiresMs);
    const days = Math.floor((files.expiresMs - nowMs) / DAY_MS);
    const { kind, name = '' } = this.#user ?? {};
    if (files.expiresMs <= nowMs) {
      if (kind === 'forward')
        logger.log('warn', 'forward certificate expired', { forward: name, since: until });
      else if (kind === 'mirror')
        logger.log('warn', 'mirror certificate expired', { mirror: name, since: until });
      else logger.log('warn', 'certificate expired', { since: until });
    } else if (kind === 'forward')
      logger.log('warn', 'forward certificate expires soon', { forward: name, days, until });
    else if (kind === 'mirror')
      logger.log('warn', 'mirror certificate expires soon', { mirror: name, days, until });
    else logger.log('warn', 'certificate expires soon', { days, until });
  }
}

export function isoTime(ms: number): string {
  return new Date(ms).toISOString();
}
