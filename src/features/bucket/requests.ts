// Sends requests to the store, with retries and counters.
//
// Invariants: a create is always retried with the same bytes, and only those bytes prove that this node wrote
// an object. A key that sidelog could not have written is never listed or deleted.
import { Alarm } from './alarm.ts';
import { BadObjectError, EndedError } from './errors.ts';
import { isOwnKey } from './format/objects.ts';
import { HEDGE_AFTER_MS, HEDGE_SIZE_MAX, hedged } from './hedge.ts';
import { DOWNLOADS_MAX, type StorePorts } from './ports.ts';
import {
  ArchivedError,
  type CreateOutcome,
  type Expiry,
  type ObjectStore,
  type OldVersion,
  type StoredObject,
  StoreError,
} from './store.ts';
import { assert } from '../../wire/assert.ts';
import { exponentialDelayMs, withJitter } from '../../wire/backoff.ts';

const PAUSE_MS_MIN = 50;
const PAUSE_MS_MAX = 5_000;
/** The minimum interval between log warnings while requests are failing. */
const SAY_EVERY_MS = 60_000;
/**
 * The number of failures of one request that are counted but not logged. A single failure followed by a
 * successful retry is normal.
 */
const FAILURES_BEFORE_WARNING = 1;
/** The approximate number of objects that a scan holds in memory. */
const SCAN_OBJECTS = 10_000;

type Keyed = Pick<StoredObject, 'key'>;

export type RequestKind = 'create' | 'get' | 'list' | 'delete';

/** Decides whether to retry a request that has failed `failures` times. */
export type RetryPolicy = (failures: number, error: StoreError) => boolean;

export const RETRY_FOREVER: RetryPolicy = () => true;
export const RETRY_BRIEFLY: RetryPolicy = (failures, { failure }) => failure === 'unknown' && failures < 3;

/** The state shared by all requests of one node: counters, backoff and cancellation. */
export class Traffic {
  readonly ports: StorePorts;
  readonly requests: Record<RequestKind, number> = { create: 0, get: 0, list: 0, delete: 0 };
  errors = 0;
  sentBytes = 0;
  /** The size of the objects that are being uploaded. */
  uploadingBytes = 0;
  /** The error message of the most recently finished request, or null if it succeeded. */
  lastError: string | null = null;
  #saidAtMs: number | null = null;
  #hasEnded = false;
  /** How long the last successful small create took. */
  #createMs = 0;
  readonly #alarm: Alarm;

  constructor(ports: StorePorts) {
    this.ports = ports;
    this.#alarm = new Alarm(ports);
  }

  get createMs(): number {
    return this.#createMs;
  }

  get downloadsMax(): number {
    return this.ports.downloadsMax ?? DOWNLOADS_MAX;
  }

  /** Sends one request without retrying. Rejects with StoreError or EndedError. */
  async once<T>(kind: RequestKind, call: (store: ObjectStore) => Promise<T>): Promise<T> {
    this.throwIfEnded();
    this.requests[kind]++;
    this.ports.onTransfer?.();
    try {
      const result = await call(this.ports.store);
      this.ports.onTransfer?.();
      this.throwIfEnded();
      this.lastError = null;
      return result;
    } catch (error) {
      this.throwIfEnded();
      if (!(error instanceof StoreError)) throw error;
      this.errors++;
      this.lastError = error.message;
      throw error;
    }
  }

  /**
   * Sends a create, and sends a small one again if it hangs. The outcome may then be `exists` for the caller's
   * own object. Rejects like `once`.
   */
  createHedged(key: string, bytes: Buffer): Promise<CreateOutcome> {
    const { clock, setTimer } = this.ports;
    const isSmall = bytes.length <= HEDGE_SIZE_MAX;
    return this.once('create', (store) => {
      const send = async (): Promise<CreateOutcome> => {
        const startMs = clock.monotonicMs();
        this.sentBytes += bytes.length;
        this.uploadingBytes += bytes.length;
        try {
          const outcome = await store.create(key, bytes);
          if (isSmall) this.#createMs = clock.monotonicMs() - startMs;
          return outcome;
        } finally {
          this.uploadingBytes -= bytes.length;
        }
      };
      if (!isSmall) return send();
      // On a link where every request is slow, a fixed delay would double all uploads.
      const delayMs = Math.max(HEDGE_AFTER_MS, 2 * this.#createMs);
      return hedged(send, (hedge) =>
        setTimer(delayMs, () => {
          if (this.#hasEnded) return;
          this.requests.create++;
          hedge();
        }),
      );
    });
  }

  /** Runs `work`, and retries it after each StoreError for as long as `retryPolicy` allows. */
  async repeat<T>(retryPolicy: RetryPolicy, work: () => Promise<T>): Promise<T> {
    for (let failures = 1; ; failures++) {
      try {
        const result = await work();
        if (failures > 1) this.#sayAnswered();
        return result;
      } catch (error) {
        if (!(error instanceof StoreError) || !retryPolicy(failures, error)) throw error;
        if (failures > FAILURES_BEFORE_WARNING) this.#sayFailing(error);
        await this.pause(failures);
      }
    }
  }

  /** Sleeps with exponential backoff. Jitter shortens the delay by up to half. Rejects with EndedError. */
  async pause(failures: number): Promise<void> {
    const fullMs = exponentialDelayMs(PAUSE_MS_MIN, PAUSE_MS_MAX, failures - 1);
    await this.#alarm.sleep(withJitter(fullMs, this.ports.randomBytes(1)[0]! / 256));
    this.throwIfEnded();
  }

  /** Interrupts all backoff delays, so that waiting requests are retried immediately. */
  hurry(): void {
    this.#alarm.ring();
  }

  /** Makes all future and in-flight requests reject with EndedError. */
  end(): void {
    this.#hasEnded = true;
    this.#alarm.ring();
  }

  throwIfEnded(): void {
    if (this.#hasEnded) throw new EndedError();
  }

  #sayFailing({ message }: StoreError): void {
    const { clock, logEvent, store } = this.ports;
    if (this.#saidAtMs !== null && clock.monotonicMs() - this.#saidAtMs < SAY_EVERY_MS) return;
    this.#saidAtMs = clock.monotonicMs();
    logEvent('warn', 'bucket does not answer', {
      bucket: store.url,
      reason: message,
      effect: 'the request is retried; startup waits for it, and so do appends with --bucket-ack bucket',
      remedy: 'check the network, the credentials and their permissions with "sidelog bucket check"',
    });
  }

  #sayAnswered(): void {
    if (this.#saidAtMs === null) return;
    this.#saidAtMs = null;
    this.ports.logEvent('info', 'bucket answers again', { bucket: this.ports.store.url });
  }
}

/**
 * Store requests with retries. Each method rejects with StoreError once `retryPolicy` gives up, or with
 * EndedError.
 */
export class Requests {
  readonly traffic: Traffic;
  readonly retryPolicy: RetryPolicy;

  constructor(traffic: Traffic, retryPolicy: RetryPolicy) {
    this.traffic = traffic;
    this.retryPolicy = retryPolicy;
  }

  /**
   * Creates an object. Returns true if the key now holds these bytes, and false if it holds different bytes.
   */
  async create(key: string, bytes: Buffer): Promise<boolean> {
    for (;;) {
      const outcome = await this.traffic.repeat(this.retryPolicy, () =>
        this.traffic.createHedged(key, bytes),
      );
      if (outcome === 'created') return true;
      const found = await this.#read(key);
      if (found !== null) return found !== 'archived' && found.equals(bytes);
      // The existing object was deleted between the create and the read, so retry the create.
      await this.traffic.pause(1);
    }
  }

  /** Rejects with BadObjectError for an archived object, because its key must never appear to be free. */
  async get(key: string): Promise<Buffer | null> {
    const found = await this.#read(key);
    if (found === 'archived') throw new BadObjectError(key, 'is archived');
    return found;
  }

  async exists(key: string): Promise<boolean> {
    return (await this.#read(key)) !== null;
  }

  async #read(key: string): Promise<Buffer | 'archived' | null> {
    const found = await this.send('get', (store) => store.get(key).catch(unlessArchived));
    if (found === null || found === 'archived') return found;
    return Buffer.from(found.buffer, found.byteOffset, found.byteLength);
  }

  /** Lists in chunks, for prefixes that can hold any number of old objects. */
  scan(prefix: string, after?: string): AsyncGenerator<StoredObject[]> {
    return this.#scan(after, (store, cursor) => store.list(prefix, cursor, SCAN_OBJECTS));
  }

  scanOldVersions(prefix: string, after?: string): AsyncGenerator<OldVersion[]> {
    return this.#scan(after, (store, cursor) => store.listOldVersions(prefix, cursor, SCAN_OBJECTS));
  }

  async *#scan<Item extends Keyed>(
    after: string | undefined,
    list: (store: ObjectStore, cursor: string | undefined) => Promise<Item[]>,
  ): AsyncGenerator<Item[]> {
    for (let cursor = after; ;) {
      const objects = await this.send('list', (store) => list(store, cursor));
      yield ownObjects(objects);
      if (objects.length < SCAN_OBJECTS) return;
      cursor = objects.at(-1)!.key;
    }
  }

  /** Resolves with those of `keys` that a listing of `prefix` lacks, or shows as archived. */
  async findUnreadable(keys: readonly string[], prefix: string, after?: string): Promise<string[]> {
    if (keys.length === 0) return [];
    const unreadable = new Set(keys);
    for await (const objects of this.scan(prefix, after)) {
      for (const { key, isArchived } of objects) if (!isArchived) unreadable.delete(key);
    }
    return [...unreadable];
  }

  async list(prefix: string, after?: string): Promise<StoredObject[]> {
    return ownObjects(await this.send('list', (store) => store.list(prefix, after)));
  }

  delete(key: string): Promise<void> {
    assert(isOwnKey(key), 'a node deletes only its own objects');
    return this.send('delete', (store) => store.delete(key));
  }

  deleteVersion(key: string, id: string): Promise<void> {
    assert(isOwnKey(key), 'a node deletes only the versions of its own objects');
    return this.send('delete', (store) => store.deleteVersion(key, id));
  }

  findExpiry(folders: readonly string[]): Promise<Expiry | null> {
    return this.send('get', (store) => store.findExpiry(folders));
  }

  /** Sends any request, with retries and counters. The other methods also hide foreign keys. */
  send<T>(kind: RequestKind, call: (store: ObjectStore) => Promise<T>): Promise<T> {
    return this.traffic.repeat(this.retryPolicy, () => this.traffic.once(kind, call));
  }
}

function ownObjects<Item extends Keyed>(objects: readonly Item[]): Item[] {
  return objects.filter(({ key }) => isOwnKey(key));
}

function unlessArchived(error: unknown): 'archived' {
  if (!(error instanceof ArchivedError)) throw error;
  return 'archived';
}

/**
 * Runs `work` for each item, with at most `width` calls running concurrently. After a failure it starts no
 * more calls, waits for the running ones, and throws the first error.
 */
export async function forEachAtOnce<Item>(
  items: readonly Item[],
  width: number,
  work: (item: Item) => Promise<void>,
): Promise<void> {
  let next = 0;
  const errors: unknown[] = [];
  const lane = async (): Promise<void> => {
    while (next < items.length && errors.length === 0) {
      await work(items[next++]!).catch((error: unknown) => errors.push(error));
    }
  };
  await Promise.all(Array.from({ length: Math.min(width, items.length) }, lane));
  if (errors.length > 0) throw errors[0];
}
