// The oracle: what the damage has destroyed in every replica of one log. It knows nothing about the remedy.
import type { AnyModule } from '../../../src/replica/modules/module.ts';
import type { Damage } from './faults.ts';
import { changesModule, type StoredEntry, type StoredLog, startOf } from './stored-log.ts';

/** The indexes of the entries that each log received during one request. */
export type Footprint = ReadonlyMap<string, readonly number[]>;

/** One acknowledged write of a value that the next write replaces. */
export interface Version<T> {
  readonly value: T;
  readonly footprint: Footprint;
}

const NO_LOG: StoredLog = { name: '', folder: '', segments: [], snapshots: [], entries: [] };

export class Loss {
  readonly log: StoredLog;
  readonly destroyed: readonly StoredEntry[];
  /** The offset from which the log may reuse offsets because its newest entries are gone, or Infinity. */
  readonly cutOffset: number;
  readonly #snapshotIndex: number;

  /** `damages` has an item for each replica that the remedy can use. Without any, nothing is lost. */
  constructor(damages: readonly Damage[] = []) {
    const survives = (index: number): boolean =>
      damages.some(({ log, destroyed }) =>
        log.entries.some((one) => one.index === index && !destroyed.includes(one)),
      );
    this.log = damages[0]?.log ?? NO_LOG;
    this.destroyed = this.log.entries.filter(({ index }) => !survives(index));
    this.#snapshotIndex = Math.min(...damages.map(({ snapshotIndex }) => snapshotIndex));
    const hidesEnd = damages.some(({ log, faults }) => faults[0]!.touches(log.segments.at(-1)!, 512, 1536));
    const tail = this.log.entries[this.log.entries.findLastIndex(({ index }) => survives(index)) + 1];
    this.cutOffset = hidesEnd && tail !== undefined ? tail.offset : Infinity;
  }

  /** Whether an entry of the request was destroyed. */
  hits(footprint: Footprint): boolean {
    return this.destroyed.some(({ index }) => footprint.get(this.log.name)?.includes(index));
  }

  /** Whether an entry of the request is in neither a segment nor an intact snapshot. */
  erases(footprint: Footprint): boolean {
    return (
      footprint.get(this.log.name)?.some((index) => index > this.#snapshotIndex && this.#isGone(index)) ??
      false
    );
  }

  /** Like `erases`, for state that discards resent records. A snapshot from beyond the log's end cannot supply that. */
  erasesReceipt(footprint: Footprint): boolean {
    if (this.cutOffset === Infinity) return this.erases(footprint);
    return footprint.get(this.log.name)?.some((index) => this.#isGone(index)) ?? false;
  }

  /** Whether a change of the module was destroyed, or the batch that it announces, or its only snapshots. */
  hitsModule(module: AnyModule): boolean {
    const { entries } = this.log;
    if (this.#snapshotIndex < (entries[0]?.index ?? 0) - 1) return true;
    return entries.some((entry) => {
      const announces =
        entry.control !== null && 'isAnnouncement' in entry.control && entry.control.isAnnouncement;
      return (
        changesModule(entry, module) &&
        (this.#isGone(entry.index) || (announces && this.#isGone(entry.index + 1)))
      );
    });
  }

  /** Whether a destroyed record contains the value. Dead letters and scheduled records contain their original. */
  hasRecord(value: string, belowOffset = Infinity): boolean {
    return this.destroyed.some(
      ({ records, offset }) =>
        offset < belowOffset && records.some((record) => record.value?.includes(value)),
    );
  }

  /** Whether destroyed records follow the intact one with this value. Any of them may have had the same key. */
  hasGapAfter(value: string): boolean {
    const entry = this.log.entries.findLast(({ records }) =>
      records.some((record) => record.value?.includes(value)),
    );
    return this.destroyed.some(
      ({ index, records }) => records.length > 0 && index > (entry?.index ?? Infinity),
    );
  }

  /** Returns the last value that was not erased, and all later ones. */
  candidates<T>(initial: T, versions: readonly Version<T>[]): T[] {
    // A request that changes nothing has no entry.
    const isStored = (footprint: Footprint): boolean => footprint.get(this.log.name)?.length !== 0;
    const last = versions.findLastIndex(({ footprint }) => isStored(footprint) && !this.erases(footprint));
    return [initial, ...versions.map(({ value }) => value)].slice(last + 1);
  }

  /** Whether the key's last record was destroyed, and `value` is what its intact records leave. Null is no value. */
  revertsKey(key: string, value: string | null): boolean {
    const lastIn = (entries: readonly StoredEntry[]) =>
      entries.flatMap(({ records }) => records).findLast((record) => String(record.key) === key);
    const intact = lastIn(this.log.entries.filter((entry) => !this.destroyed.includes(entry)));
    if (intact === lastIn(this.log.entries)) return false;
    const isTrimmed = intact !== undefined && intact.offset < startOf(this.log);
    return value === (intact?.value?.toString() ?? null) || (value === null && isTrimmed);
  }

  #isGone(index: number): boolean {
    return index < this.log.entries[0]!.index || this.destroyed.some((entry) => entry.index === index);
  }
}
