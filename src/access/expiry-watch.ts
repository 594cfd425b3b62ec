// Warns of a certificate that ends soon: the one that the node serves, or one that a forward presents.
import type { Logger } from '../text/logger.ts';

const DAY_MS = 86_400_000;
const SOON_MS = 30 * DAY_MS;

/** Says once a day that the certificate in use ends soon, or has ended. */
export class ExpiryWatch {
  #saidMs = -Infinity;
  #of: object | null = null;
  readonly #forward: string | undefined;

  /** Without `forward` it is the certificate that the node serves. */
  constructor(forward?: string) {
    this.#forward = forward;
  }

  tick(files: { readonly expiresMs: number }, logger: Logger): void {
    const nowMs = Date.now();
    if (files.expiresMs - nowMs >= SOON_MS || (files === this.#of && nowMs - this.#saidMs < DAY_MS)) return;
    this.#of = files;
    this.#saidMs = nowMs;
    const until = isoTime(files.expiresMs);
    const days = Math.floor((files.expiresMs - nowMs) / DAY_MS);
    const forward = this.#forward;
    if (files.expiresMs <= nowMs) {
      if (forward === undefined) logger.log('warn', 'certificate expired', { since: until });
      else logger.log('warn', 'forward certificate expired', { forward, since: until });
    } else if (forward === undefined) logger.log('warn', 'certificate expires soon', { days, until });
    else logger.log('warn', 'forward certificate expires soon', { forward, days, until });
  }
}

export function isoTime(ms: number): string {
  return new Date(ms).toISOString();
}
