// What the nodes of a bucket have told their apps, and the checks that a later node keeps it.
import { baseOf } from '../../../src/features/bucket/format/contents.ts';
import {
  BASES,
  decodeObject,
  FENCE_SIZE,
  isOwnKey,
  numberOf,
  ObjectKind,
  PACKS,
  packKey,
} from '../../../src/features/bucket/format/objects.ts';
import { demand, Violation } from '../core/failure.ts';
import type { Stage } from '../delivery/stage.ts';
import type { Contents, Placed } from './calls.ts';
import type { SimStore, StoreRequest } from './sim-store.ts';

/** Of one name. It goes on under a new log_uid after `disk`, and after an undelete. */
export class PromisedLog {
  readonly name: string;
  /** Acked or read where that needs the bucket, in the order in which it was told. */
  readonly records: Placed[] = [];
  end = 0;
  /** The highest trim that was ever asked for. */
  trimmedTo = 0;
  /** The highest that was acked. Both only rise. */
  position = 0;
  retainBytes = 0;
  /** Null while a change is under way, or its outcome is unknown. */
  exists: boolean | null = null;
  /** Rises with each request that may change `exists`. */
  changes = 0;
  /** When the last of those requests began. */
  changedAtMs = 0;
  /** By value: the record of another log that was acked before this one was sent. */
  readonly causes = new Map<string, Placed>();

  constructor(name: string) {
    this.name = name;
  }

  /** What a process that starts now must find. */
  get due(): Due {
    const { records, position, retainBytes, exists, changes } = this;
    return { log: this, count: records.length, position, retainBytes, exists, changes };
  }

  promise(placed: Placed): void {
    this.records.push(placed);
    this.end = Math.max(this.end, placed.offset + 1);
  }
}

export interface Due extends Pick<PromisedLog, 'position' | 'retainBytes' | 'exists' | 'changes'> {
  readonly log: PromisedLog;
  readonly count: number;
}

export function checkRecords({ log, count }: Due, { records, logStart }: Contents): void {
  demand(logStart <= log.trimmedTo, 'I7', () => `${log.name} begins at ${logStart}, where nobody trimmed it`);
  for (const { offset, value } of log.records.slice(0, count)) {
    const found = records.get(offset)?.value;
    const isKept = found === value || offset < logStart;
    demand(isKept, 'I7', () => `${log.name}: "${short(value)}" was at ${offset}, where ${short(found)} is`);
  }
}

/** A record that was sent because of another must not be there without it. */
export function checkCauses(log: PromisedLog, all: ReadonlyMap<string, Contents>): void {
  for (const { value } of all.get(log.name)?.records.values() ?? []) {
    const cause = log.causes.get(value);
    const other = cause && all.get(cause.log);
    if (cause === undefined || other === undefined || cause.offset < other.logStart) continue;
    const isThere = other.records.get(cause.offset)?.value === cause.value;
    demand(isThere, 'one moment', () => `${log.name} has "${short(value)}" without "${short(cause.value)}"`);
  }
}

/** An offset of a log_uid is one record, whoever tells of it. */
export class Histories {
  readonly #values = new Map<string, string>();

  saw({ log, uid, offset, value }: Placed): void {
    const known = this.#values.get(`${uid} ${offset}`) ?? value;
    demand(
      known === value,
      'I8',
      () => `${log} ${uid} has "${short(known)}" and "${short(value)}" at ${offset}`,
    );
    this.#values.set(`${uid} ${offset}`, value);
  }
}

/** Looks at the store itself after each change, since a loss there may show only to a much later start. */
export class StoreWatch {
  readonly #store: SimStore;
  readonly #fences = new Set<string>();
  readonly #foreign: ReadonlySet<string>;
  #lastPack = 0;
  #base: { readonly key: string; readonly runs: readonly string[] } = { key: '', runs: [] };

  constructor(store: SimStore, foreign: readonly string[]) {
    this.#foreign = new Set(foreign);
    this.#store = store;
  }

  changed({ kind, key }: StoreRequest): void {
    const { objects } = this.#store;
    const bytes = objects.get(key)?.bytes;
    demand(kind === 'expiry' || !this.#foreign.has(key), 'foreign objects', () => `${key} was deleted`);
    demand(
      bytes !== undefined || kind === 'expiry' || !this.#fences.has(key),
      'fences stay',
      () => `the fence ${key} was deleted`,
    );
    if (bytes !== undefined && key.startsWith(PACKS)) {
      // A delayed request can put a fence into a number that a base has freed, where it fences nobody.
      const isFreed = numberOf(key) <= numberOf(this.#base.key);
      if (bytes.length === FENCE_SIZE && !isFreed) this.#fences.add(key);
      this.#lastPack = Math.max(this.#lastPack, numberOf(key));
    }
    if (bytes !== undefined && key.startsWith(BASES) && key > this.#base.key) {
      const { runs } = baseOf(key, decodeObject(key, bytes, [ObjectKind.BASE]));
      this.#base = { key, runs: runs.map((run) => run.key) };
    }
    const needed = this.#base.key === '' ? [] : [this.#base.key, ...this.#base.runs];
    for (let number = numberOf(this.#base.key) + 1; number <= this.#lastPack; number++)
      needed.push(packKey(number));
    const missing = needed.find((one) => !objects.has(one));
    demand(missing === undefined, 'restorable', () => `${missing} is gone, and the next start needs it`);
  }
}

/** Fails the run if a node deletes the old version of an object that the newest base references. */
export function watchVersions(store: SimStore, stage: Stage): void {
  store.onPurge = (key) => {
    const newest = store.keys(BASES).findLast(isOwnKey)!;
    const { runs } = baseOf(
      newest,
      decodeObject(newest, store.objects.get(newest)!.bytes, [ObjectKind.BASE]),
    );
    const isNeeded = numberOf(key) > numberOf(newest) || runs.some((run) => run.key === key);
    if (isNeeded) stage.failed(new Violation('old versions', `the only copy of ${key} was deleted`));
  };
}

function short(value: string | undefined): string {
  return value?.trimEnd() ?? 'nothing';
}
