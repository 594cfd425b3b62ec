// Adopts abandoned instances on behalf of a pool member. The adopter lists the markers once a minute, and
// adopts one instance at a time.
import { StoreError } from '../bucket/store.ts';
import { Adoption, type AdoptionResult } from './adoption.ts';
import type { Claim } from './claim.ts';
import { type InstanceView, listInstances, RENEW_MS } from './markers.ts';
import type { PoolPorts } from './ports.ts';
import type { PoolCounts } from './status.ts';

/**
 * An adopted instance that delivers nothing for this long is released if another instance is waiting for
 * adoption.
 */
export const TURN_MS = 600_000;
/**
 * After a store outage every instance looks dead, so live ones get this long to renew their heartbeat markers
 * before any is taken over. Startup counts too, because it may have waited for an outage to end.
 */
const RECOVERY_MS = 50_000;

type OwnView = Pick<Claim, 'instance' | 'steadySinceMs'>;

export class Adopter {
  /** The instance counts as of the last listing. */
  counts: PoolCounts = { held: 0, waiting: 0, parked: 0 };
  adoption: Adoption | null = null;
  readonly #ports: PoolPorts;
  readonly #own: () => OwnView;
  readonly #stopped = new AbortController();
  readonly #watching: Promise<void>;
  #adopting: Promise<void> | null = null;
  #candidates: InstanceView[] = [];
  /** The last listing failed. Only the first failure in a row is logged. */
  #isFailing = false;

  constructor(ports: PoolPorts, own: () => OwnView) {
    this.#ports = ports;
    this.#own = own;
    this.#watching = this.#watch();
  }

  /** Stops adopting, and releases the currently adopted instance to other members. */
  async stop(): Promise<void> {
    this.#stopped.abort();
    await Promise.all([this.#watching, this.#adopting]);
  }

  async #watch(): Promise<void> {
    const { signal } = this.#stopped;
    while (!signal.aborted) {
      await this.#look();
      this.#adopting ??= this.#adoptAll().finally(() => {
        this.#adopting = null;
      });
      await this.#ports.sleep(RENEW_MS, signal);
    }
  }

  async #look(): Promise<void> {
    const { store, clockMs, logEvent } = this.#ports;
    let views: InstanceView[];
    try {
      views = await listInstances(store);
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      const fields = { reason: error.message, effect: 'no instance is adopted meanwhile' };
      if (!this.#isFailing && !this.#stopped.signal.aborted) logEvent('warn', 'pool is not listed', fields);
      this.#isFailing = true;
      this.#candidates = [];
      return;
    }
    this.#isFailing = false;
    const own = this.#own();
    const trustsAge = clockMs() - own.steadySinceMs >= RECOVERY_MS;
    const others = views.filter(
      ({ instance }) => ![own.instance, this.adoption?.instance].includes(instance),
    );
    this.#candidates = others.filter(({ state }) => state === 'left' || (state === 'stale' && trustsAge));
    const parked = views.filter(({ state }) => state === 'parked').length;
    const held = views.filter(({ state }) => state === 'held').length;
    this.counts = { held, waiting: views.length - held - parked, parked };
  }

  async #adoptAll(): Promise<void> {
    const { signal } = this.#stopped;
    const hasTimedOut = (stalledMs: number): boolean => stalledMs >= TURN_MS && this.#candidates.length > 0;
    while (!signal.aborted && this.#candidates.length > 0) {
      this.adoption = new Adoption(this.#ports, this.#candidates.shift()!, { signal, hasTimedOut });
      this.#report(await this.adoption.run());
      this.adoption = null;
    }
  }

  #report({ instance, outcome, reason }: AdoptionResult): void {
    const { logEvent, store } = this.#ports;
    if (outcome === 'drained') logEvent('info', 'adopted instance is drained', { instance });
    if (outcome === 'left') logEvent('info', 'adopted instance is left to others', { instance, reason });
    if (outcome !== 'parked') return;
    logEvent('warn', 'adopted instance is parked', {
      instance,
      reason,
      effect: 'its data stays in the bucket, and no instance adopts it again',
      remedy: `see "sidelog bucket drain --help", for ${store.url}`,
    });
  }
}
