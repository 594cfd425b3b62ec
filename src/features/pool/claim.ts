// Holds an instance's marker by creating the next marker every minute. A claim only avoids duplicate work: if
// two processes both believe that they hold it, the fences keep them from conflicting.
//
// Invariant: a marker is deleted only after a higher marker, or `drained`, has been created. So a prefix with
// undelivered records can always be found.
import { unlessStoreError } from '../bucket/errors.ts';
import { eraseData } from './erase.ts';
import {
  DRAINED_KEY,
  type InstanceView,
  listInstances,
  markerBytes,
  markerKey,
  RENEW_MS,
  type Release,
  storeOf,
} from './markers.ts';
import type { PoolPorts } from './ports.ts';

/** The delay before a failed store request is retried. */
export const RETRY_MS = 5_000;

export class Claim {
  readonly instance: string;
  /** The monotonic time since which no renewal has failed. Infinity until the claim is won. */
  steadySinceMs = Infinity;
  readonly #ports: PoolPorts;
  readonly #holder: string;
  readonly #onLost: () => void;
  readonly #ended = new AbortController();
  #number: number;
  /** The keys of the markers that this claim knows about, newest last. */
  readonly #keys: string[];
  #renewing: Promise<void> = Promise.resolve();
  /** Whether an earlier attempt created the newest marker, which can then be as old as a whole outage. */
  #mayLookStale = false;

  /**
   * `seen` describes the existing markers. `onLost` is called if another process creates the next marker
   * first.
   */
  constructor(
    ports: PoolPorts,
    seen: Pick<InstanceView, 'instance' | 'number' | 'keys'>,
    onLost: () => void,
  ) {
    this.instance = seen.instance;
    this.#ports = ports;
    this.#holder = ports.newId();
    this.#onLost = onLost;
    this.#number = seen.number;
    this.#keys = [...seen.keys];
  }

  get wasWon(): boolean {
    return this.steadySinceMs !== Infinity;
  }

  /**
   * Tries to acquire the claim. Returns true on success, and renews the claim from then on. May be called
   * again after a StoreError.
   */
  async win(): Promise<boolean> {
    if (!(await this.#createNext())) return false;
    this.steadySinceMs = this.#ports.clockMs();
    this.#renewing = this.#keep();
    return true;
  }

  /**
   * Stops renewing and marks the instance as left or parked. If that write fails, the marker goes stale
   * instead.
   */
  async release(release: Release, reason: string): Promise<void> {
    await this.#end();
    const key = markerKey(this.instance, this.#number, release);
    await this.#ports.store.create(key, markerBytes(this.#holder, reason)).catch(unlessStoreError);
  }

  /**
   * Deletes the instance, which must be unable to ack any more writes and must have nothing undelivered.
   * Rejects with StoreError; the next process that finds the marker then finishes the deletion.
   */
  async erase(): Promise<void> {
    const { store } = this.#ports;
    const own = storeOf(store, this.instance);
    // Write `drained` first, because a half-deleted prefix would otherwise look like a damaged one.
    await own.create(DRAINED_KEY, markerBytes(this.#holder));
    await eraseData(own);
    await this.#end();
    const [view] = await listInstances(store, this.instance);
    for (const key of view?.keys ?? []) await store.delete(key);
  }

  #end(): Promise<void> {
    this.#ended.abort();
    return this.#renewing;
  }

  async #keep(): Promise<void> {
    const { signal } = this.#ended;
    const renewalMs = (): number => (this.#mayLookStale ? RETRY_MS : RENEW_MS);
    for (let pauseMs = renewalMs(); ;) {
      await this.#ports.sleep(pauseMs, signal);
      if (signal.aborted) return;
      try {
        if (!(await this.#createNext())) return this.#onLost();
        pauseMs = renewalMs();
        await this.#deleteOlder().catch(unlessStoreError);
      } catch (error) {
        unlessStoreError(error);
        this.steadySinceMs = this.#ports.clockMs();
        pauseMs = RETRY_MS;
      }
    }
  }

  async #createNext(): Promise<boolean> {
    const { store } = this.#ports;
    const key = markerKey(this.instance, this.#number + 1);
    const bytes = markerBytes(this.#holder);
    this.#mayLookStale = (await store.create(key, bytes)) === 'exists';
    if (this.#mayLookStale) {
      // The marker may be this claim's own, from a create whose response was lost.
      const found = await store.get(key);
      if (found === null || !bytes.equals(found)) return false;
    }
    this.#number++;
    this.#keys.push(key);
    return true;
  }

  async #deleteOlder(): Promise<void> {
    while (this.#keys.length > 1) {
      await this.#ports.store.delete(this.#keys[0]!);
      this.#keys.shift();
    }
  }
}
