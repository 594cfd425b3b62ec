// Deletes the objects that a base has replaced. This is the only place that deletes current data.
//
// The caller must have written the base itself, and must still have owned the bucket afterwards. Every
// successor then builds on this base or a later one, and later bases reference only this base's runs and
// newer runs.
//
// Invariant: a sweep never deletes a fence, an object that the base references, or an object with a higher
// number than the base.
import { assert } from '../../../wire/assert.ts';
import { BadObjectError } from '../errors.ts';
import type { Base } from '../format/contents.ts';
import {
  BASES,
  baseKey,
  CHECKS,
  FENCE_SIZE,
  HANDOVERS,
  numberOf,
  PACKS,
  packKey,
  PAUSES,
  PROBES,
  RELEASES,
  RUNS,
} from '../format/objects.ts';
import { readBase } from '../read/chain.ts';
import type { Requests } from '../requests.ts';
import type { StoredObject } from '../store.ts';
import type { Deletion } from './deletion.ts';

/**
 * How long the test objects of store checks are kept. A starting node rejects the store if its test object
 * disappears during the check.
 */
const CHECKS_KEEP_MS = 24 * 3600 * 1000;
/** An app may name its files by a hash, so the key alone does not identify a test object. */
const CHECK_SIZE = 1;
const SIGNALS_KEEP_MS = 60_000;

export class Sweeper {
  /** The number of the newest base whose replaced objects have all been deleted. */
  sweptNumber = 0;
  readonly #requests: Requests;
  /** The keys of the runs that each base references, by base number. */
  readonly #runsOfBases = new Map<number, readonly string[]>();

  constructor(requests: Requests) {
    this.#requests = requests;
  }

  /**
   * Deletes objects that were replaced at least `keepMs` ago by the store's clock. This includes objects
   * replaced by a previous owner's base, which would never be deleted if each node ran for only minutes.
   * Returns true if nothing remains for a later sweep. Rejects with StoreError.
   */
  async sweep(own: Base, keepMs: number, deletion: Deletion): Promise<boolean> {
    const requests = this.#requests;
    this.#runsOfBases.set(own.number, runsOf(own));
    const bases = (await requests.list(BASES)).filter(({ key }) => numberOf(key) <= own.number);
    const dateMs = requests.traffic.ports.store.dateMs() ?? -Infinity;
    const isOld = ({ modifiedMs }: StoredObject): boolean => keepMs === 0 || modifiedMs + keepMs <= dateMs;
    const number = numberOf(bases.findLast(isOld)?.key ?? '');
    if (number > this.sweptNumber) {
      const named = new Set(runsOf(own));
      for (const { key } of bases) {
        if (numberOf(key) >= number) for (const run of await this.#runsOf(numberOf(key))) named.add(run);
      }
      const isBelow = ({ key }: StoredObject): boolean => numberOf(key) <= number;
      await deleteReplaced(deletion, own, BASES, (base) => isBelow(base) && numberOf(base.key) < number);
      // Some stores scan deleted keys slowly. An old run can become obsolete at any time, but a pack cannot.
      const swept = packKey(this.sweptNumber);
      await deleteReplaced(deletion, own, PACKS, (pack) => isBelow(pack) && pack.size !== FENCE_SIZE, swept);
      await deleteReplaced(deletion, own, RUNS, (run) => isBelow(run) && !named.has(run.key));
      if (this.sweptNumber === 0) await this.#deleteLeftovers(deletion, dateMs, own.number);
      if (deletion.isComplete) this.sweptNumber = number;
      for (const known of this.#runsOfBases.keys()) if (known < number) this.#runsOfBases.delete(known);
    }
    // This node's base is missing if a successor has already deleted it.
    return deletion.isComplete && (number === own.number || bases.length === 0);
  }

  /** Deletes the test objects of failed startups, and the standby signals from before upload `pack`. */
  async #deleteLeftovers(deletion: Deletion, dateMs: number, pack: number): Promise<void> {
    for (const prefix of [PROBES, RELEASES]) {
      await deletion.deleteWhere(prefix, ({ key }) => numberOf(key) < pack);
    }
    await deletion.deleteWhere(
      CHECKS,
      ({ size, modifiedMs }) => size === CHECK_SIZE && modifiedMs + CHECKS_KEEP_MS <= dateMs,
    );
    for (const prefix of [HANDOVERS, PAUSES]) {
      await deletion.deleteWhere(prefix, ({ modifiedMs }) => modifiedMs + SIGNALS_KEEP_MS <= dateMs);
    }
  }

  async #runsOf(number: number): Promise<readonly string[]> {
    try {
      const runs = this.#runsOfBases.get(number) ?? runsOf(await readBase(this.#requests, number));
      this.#runsOfBases.set(number, runs);
      return runs;
    } catch (error) {
      // Nobody can restore from a missing or damaged base, so its runs need not be kept.
      if (error instanceof BadObjectError) return [];
      throw error;
    }
  }
}

function deleteReplaced(
  deletion: Deletion,
  own: Base,
  prefix: string,
  isReplaced: (object: StoredObject) => boolean,
  after?: string,
): Promise<void> {
  const needed = new Set([baseKey(own.number), ...runsOf(own)]);
  const isObsolete = (object: StoredObject): boolean => {
    if (!isReplaced(object)) return false;
    assert(numberOf(object.key) <= own.number, 'a sweep deletes nothing that is newer than its base');
    assert(!needed.has(object.key), 'a sweep keeps its base and the runs of that base');
    return true;
  };
  return deletion.deleteWhere(prefix, isObsolete, after);
}

function runsOf({ runs }: Base): string[] {
  return runs.map(({ key }) => key);
}
