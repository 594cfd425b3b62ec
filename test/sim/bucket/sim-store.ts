// An object store on simulated time. A request reaches it after a delay, and its answer comes after another.
// It may fail, be carried out without an answer, or be carried out long after its sender has given up.
import {
  ArchivedError,
  type Expiry,
  type ObjectStore,
  type OldVersion,
  StoreError,
} from '../../../src/features/bucket/store.ts';
import type { Prng } from '../../support/prng.ts';
import type { Scheduler } from '../core/scheduler.ts';
import type { SimProcess } from '../node/process.ts';
import { WALL_START_MS } from '../node/sim-clock.ts';

export interface StoreRequest {
  readonly kind: 'create' | 'get' | 'list' | 'delete' | 'expiry' | 'versions' | 'purge';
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

/** What a versioned bucket keeps of a deleted object. A delete marker has no bytes. */
interface Version {
  readonly id: string;
  readonly bytes: Buffer | null;
  isSoftDeleted: boolean;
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
  /** A lifecycle rule: each request first deletes the objects of this age. */
  lifetimeMs: number | null = null;
  /** The rule is announced, but the store has not begun to apply it. */
  isExpiryDelayed = false;
  /** `soft` keeps versions, and also keeps a version that is deleted. */
  versioning: 'off' | 'on' | 'soft' = 'off';
  /** By key, oldest first. */
  readonly versions = new Map<string, Version[]>();
  /** Called when a request deletes an old version. */
  onPurge: (key: string) => void = () => {};
  #versionCount = 0;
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

  /** The keys whose current object or old versions contain any of the texts. */
  keysWith(...texts: string[]): string[] {
    const hasText = (bytes: Buffer | null): boolean => texts.some((text) => bytes?.includes(text));
    const current = this.keys().filter((key) => hasText(this.objects.get(key)!.bytes));
    const old = [...this.versions].filter(([, versions]) => versions.some(({ bytes }) => hasText(bytes)));
    return [...current, ...old.map(([key]) => key)];
  }

  /** Deletes the current object. Returns false if there is none. */
  remove(key: string): boolean {
    const found = this.objects.get(key);
    if (found === undefined) return false;
    this.objects.delete(key);
    if (this.versioning === 'off') return true;
    const added = [found.bytes, null].map((bytes) => ({
      id: `v${++this.#versionCount}`,
      bytes,
      isSoftDeleted: false,
    }));
    this.versions.set(key, [...(this.versions.get(key) ?? []), ...added]);
    return true;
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
      findExpiry: () => send(request('expiry', ''), () => this.#expiry),
      listOldVersions: (prefix, after = '') =>
        send({ ...request('versions', prefix), after }, () => this.#listOldVersions(prefix, after)),
      deleteVersion: (key, id) => send(request('purge', key), () => this.#deleteVersion(key, id)),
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

  get #expiry(): Expiry | null {
    const { lifetimeMs } = this;
    return lifetimeMs === null
      ? null
      : { lifetimeMs, description: `a rule deletes objects after ${lifetimeMs} ms` };
  }

  #expire(): void {
    if (this.lifetimeMs === null || this.isExpiryDelayed) return;
    for (const [key, { modifiedMs }] of this.objects) {
      if (modifiedMs + this.lifetimeMs > this.nowMs) continue;
      this.remove(key);
      this.onChange({ kind: 'expiry', key, size: 0, sender: 'a lifecycle rule' });
    }
  }

  #listOldVersions(prefix: string, after: string): OldVersion[] {
    const keys = [...this.versions.keys()].filter((key) => key.startsWith(prefix) && key > after).sort();
    return keys.flatMap((key) =>
      this.versions
        .get(key)!
        .map(({ id, bytes, isSoftDeleted }) => ({
          key,
          id,
          isSoftDeleted,
          isDeleteMarker: bytes === null,
          hasCurrent: this.objects.has(key),
        }))
        .sort((a, b) => Number(a.isDeleteMarker) - Number(b.isDeleteMarker)),
    );
  }

  /** As in S3, deleting the last delete marker makes the version before it current again. */
  #deleteVersion(key: string, id: string): undefined {
    const versions = this.versions.get(key) ?? [];
    const version = versions.find((one) => one.id === id);
    if (version === undefined) return;
    this.onPurge(key);
    if (this.versioning === 'soft' && version.bytes !== null) version.isSoftDeleted = true;
    else versions.splice(versions.indexOf(version), 1);
    const last = versions.at(-1);
    if (last?.bytes && !last.isSoftDeleted && !this.objects.has(key))
      this.objects.set(key, { bytes: versions.pop()!.bytes!, modifiedMs: this.nowMs });
    if (versions.length === 0) this.versions.delete(key);
  }

  #get(key: string): Buffer | null | StoreError {
    const found = this.objects.get(key);
    return found?.isArchived ? new ArchivedError(`get: ${key} is archived`) : (found?.bytes ?? null);
  }

  #delete(request: StoreRequest): StoreError | undefined {
    const ageMs = this.nowMs - (this.objects.get(request.key)?.modifiedMs ?? -Infinity);
    if (this.retentionMs > 0 && ageMs < this.retentionMs)
      return new StoreError('refused', 'delete: retention policy');
    if (this.remove(request.key)) this.onChange(request);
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
        this.#expire();
        const result = carryOut();
        const settle = (): void => (result instanceof StoreError ? reject(result) : resolve(result));
        if (failure !== 'late') process.later(wayUs(stallsAnswer), failure === 'lost' ? fail : settle);
      });
    });
  }
}
