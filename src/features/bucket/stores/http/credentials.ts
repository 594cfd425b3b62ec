// Caches the credentials from a source, and refreshes them before they expire. The cache has no timer, so an
// idle node sends no requests.
import { StoreError } from '../../store.ts';
import { StoreSettingError } from './settings.ts';

export interface Expiring {
  /** Unix ms. Missing if the credentials do not expire. */
  readonly expiresMs?: number | undefined;
  /** The store accepts these credentials after their expiry if their source has an outage. */
  readonly outlivesExpiry?: boolean;
}

/** Gets fresh credentials. `nowMs` is the store's time. Fails with StoreError or StoreSettingError. */
export type CredentialSource<Credentials> = (nowMs: number) => Promise<Credentials>;

/** Within this time of expiry, credentials are refreshed in the background. */
const RENEW_AHEAD_MS = 300_000;
/** Within this time of expiry, a request waits for new credentials. */
const EXPIRED_AHEAD_MS = 10_000;
/** The minimum interval between refreshes while cached credentials are still available. */
const ASK_EVERY_MS = 5_000;

export class CredentialCache<Credentials extends Expiring> {
  readonly #source: CredentialSource<Credentials>;
  readonly #nowMs: () => number;
  #current: Credentials | null = null;
  #loading: Promise<Credentials> | null = null;
  #renewedMs = -Infinity;
  #renewalError: StoreError | null = null;

  constructor(source: CredentialSource<Credentials>, nowMs: () => number) {
    this.#source = source;
    this.#nowMs = nowMs;
  }

  /** Rejects with StoreError. */
  async get(): Promise<Credentials> {
    const current = this.#current;
    const leftMs = (current?.expiresMs ?? Infinity) - this.#nowMs();
    if (current === null || (leftMs < EXPIRED_AHEAD_MS && !current.outlivesExpiry)) return this.#load();
    if (leftMs < RENEW_AHEAD_MS) void this.#renew();
    return current;
  }

  /** Why the credentials are in use although they have expired. Null unless they are. */
  get expiredReason(): string | null {
    const hasExpired = (this.#current?.expiresMs ?? Infinity) <= this.#nowMs();
    return hasExpired ? (this.#renewalError?.message ?? null) : null;
  }

  /**
   * Refreshes credentials that the store has rejected. Returns true if different credentials are now
   * available.
   */
  async replace(refused: Credentials): Promise<boolean> {
    if (areSame(this.#current!, refused)) await this.#renew();
    return !areSame(this.#current!, refused);
  }

  /**
   * Refreshes the credentials and ignores a failure. If the failure persists, it is reported once the current
   * credentials expire.
   */
  async #renew(): Promise<void> {
    if (this.#loading === null) {
      if (Math.abs(this.#nowMs() - this.#renewedMs) < ASK_EVERY_MS) return;
      this.#renewedMs = this.#nowMs();
    }
    await this.#load().catch((error: unknown) => {
      if (!(error instanceof StoreError)) throw error;
      this.#renewalError = error;
    });
  }

  #load(): Promise<Credentials> {
    this.#loading ??= this.#ask().finally(() => {
      this.#loading = null;
    });
    return this.#loading;
  }

  async #ask(): Promise<Credentials> {
    try {
      this.#current = await this.#source(this.#nowMs());
      this.#renewalError = null;
      return this.#current;
    } catch (error) {
      throw error instanceof StoreSettingError ? new StoreError('refused', error.message) : error;
    }
  }
}

function areSame(one: Expiring, other: Expiring): boolean {
  const [first, second] = [one, other].map((each) => JSON.stringify({ ...each, expiresMs: 0 }));
  return first === second;
}
