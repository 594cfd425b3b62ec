// An object store on simulated time. A request reaches it after a delay, and its answer comes after another.
// It may fail, be carried out without an answer, or be carried out long after its sender has given up.
import { ArchivedError, type ObjectStore, StoreError } from '../../../src/features/bucket/store.ts';
import type { Prng } from '../../support/prng.ts';
import type { Scheduler } from '../core/scheduler.ts';
import type { SimProcess } from '../node/process.ts';
import { WALL_START_MS } from '../node/sim-clock.ts';

export interface StoreRequest {
  readonly kind: 'create' | 'get' | 'list' | 'delete';
  readonly key: string;
  readonly size: number;
  readonly sender: string;
  /** A listing begins after this key. */
  readonly after?: string;
}

/**
 * `refused` and `dropped` carry nothing out. `lost` does, and `late` does after its failure was told.
 * With `stallMs` it takes so much longer on its way there, or with `stallsAnswer` on its way back.
 */
export interface Fate {
  readonly failure?: 'refused' | 'dropped' | 'lost' | 'late';
  readonly stallMs?: number;
  readonly stallsAnswer?: boolean;
}

export class SimStore {
  readonly objects = new Map<
    string,
    { readonly bytes: Buffer; readonly modifiedMs: number; isArchived?: true }
  >();
  requestCount = 0;
  /** Of each way, at least and at most. */
  latencyMs: readonly [number, number] = [1, 10];
  /** `ignored`: a create overwrites. `racy`: the condition is checked some time before the write. */
  conditions: 'kept' | 'ignored' | 'racy' = 'kept';
  clockAheadMs = 0;
  /** Overrides `latencyMs` with a fixed round-trip time, by sender. */
  readonly roundTripMs = new Map<string, number>();
  /** A retention policy: the store refuses to delete younger objects. */
  retentionMs = 0;
  fate: (request: StoreRequest) => Fate = () => ({});
  /** After an object was created or deleted. */
  onChange: (request: StoreRequest) => void = () => {};
  readonly #scheduler: Scheduler;
  readonly #prng: Prng;

  constructor(scheduler: Scheduler, prng: Prng) {
    this.#scheduler = scheduler;
    this.#prng = prng;
  }

  get nowMs(): number {
    return WALL_START_MS + Math.floor(this.#scheduler.nowUs / 1000) + this.clockAheadMs;
  }

  keys(prefix = ''): string[] {
    return [...this.objects.keys()].filter((key) => key.startsWith(prefix)).sort();
  }

  /** Moves objects to the archive tier, where they are listed but cannot be read. */
  archive(keys: readonly string[]): void {
    for (const key of keys) this.objects.get(key)!.isArchived = true;
  }

  /** As one process reaches it. */
  reachedBy(process: SimProcess): ObjectStore {
    const request = (kind: StoreRequest['kind'], key: string, size = 0): StoreRequest => ({
      kind,
      key,
      size,
      sender: process.name,
    });
    const send = <T>(sent: StoreRequest, carryOut: (sent: StoreRequest) => T | StoreError): Promise<T> =>
      this.#send(process, sent, () => carryOut(sent));
    return {
      url: 's3://sim/shop',
      dateMs: () => this.nowMs,
      create: (key, bytes) => send(request('create', key, bytes.length), (sent) => this.#create(sent, bytes)),
      get: (key) => send(request('get', key), () => this.#get(key)),
      delete: (key) => send(request('delete', key), (sent) => this.#delete(sent)),
      list: (prefix, after = '', enough = Infinity) =>
        send({ ...request('list', prefix), after }, () =>
          this.keys(prefix)
            .filter((key) => key > after)
            .slice(0, enough)
            .map((key) => {
              const { bytes, ...details } = this.objects.get(key)!;
              return { key, size: bytes.length, ...details };
            }),
        ),
    };
  }

  #get(key: string): Buffer | null | StoreError {
    const found = this.objects.get(key);
    return found?.isArchived ? new ArchivedError(`get: ${key} is archived`) : (found?.bytes ?? null);
  }

  #delete(request: StoreRequest): StoreError | undefined {
    const ageMs = this.nowMs - (this.objects.get(request.key)?.modifiedMs ?? -Infinity);
    if (this.retentionMs > 0 && ageMs < this.retentionMs)
      return new StoreError('refused', 'delete: retention policy');
    if (this.objects.delete(request.key)) this.onChange(request);
    return undefined;
  }

  #create(request: StoreRequest, bytes: Uint8Array): 'created' | 'exists' {
    const found = this.objects.get(request.key);
    const isRace = this.conditions === 'racy' && found !== undefined && this.nowMs - found.modifiedMs < 30;
    if (found !== undefined && this.conditions !== 'ignored' && !isRace) return 'exists';
    this.objects.set(request.key, { bytes: Buffer.from(bytes), modifiedMs: this.nowMs });
    this.onChange(request);
    return 'created';
  }

  #send<T>(process: SimProcess, request: StoreRequest, carryOut: () => T | StoreError): Promise<T> {
    this.requestCount++;
    const { failure, stallMs = 0, stallsAnswer = false } = this.fate(request);
    const roundTripMs = this.roundTripMs.get(request.sender);
    const [minMs, maxMs] = roundTripMs === undefined ? this.latencyMs : [roundTripMs / 2, roundTripMs / 2];
    const wayUs = (isStalled: boolean): number =>
      this.#prng.between(minMs * 1000, maxMs * 1000) + (isStalled ? stallMs * 1000 : 0);
    return new Promise((resolve, reject) => {
      const fail = (): void =>
        reject(new StoreError(failure === 'refused' ? 'refused' : 'unknown', `${request.kind}: ${failure}`));
      if (failure !== undefined && failure !== 'lost') process.later(2 * wayUs(false), fail);
      if (failure === 'refused' || failure === 'dropped') return;
      // A request that has left arrives, whatever becomes of its sender.
      this.#scheduler.after(wayUs(!stallsAnswer), () => {
        const result = carryOut();
        const settle = (): void => (result instanceof StoreError ? reject(result) : resolve(result));
        if (failure !== 'late') process.later(wayUs(stallsAnswer), failure === 'lost' ? fail : settle);
      });
    });
  }
}
