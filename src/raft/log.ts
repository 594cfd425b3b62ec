// What the core knows about one log: its end, its terms, its configurations, and what is on disk. The entries
// themselves are in the segment log; for what is not remembered here the core asks the `LogView` port.
//
// Invariant: base ≤ durableIndex ≤ lastIndex.
import { TermTable } from '../index/terms.ts';
import type { TermRun } from '../index/terms.ts';
import { assert } from '../wire/assert.ts';
import { ConfigLog } from './config.ts';
import type { ConfigEntry } from './config.ts';
import { UNKNOWN_TERM } from './types.ts';
import type { Index, LogDescription, Term } from './types.ts';

/** Draws an integer in 0 … bound − 1. The core's only source of randomness; the simulator passes a seeded one. */
export type Random = (bound: number) => number;

/**
 * Questions about entries that the core does not remember, answered from the segment log.
 * `from … to` always lies inside the log, or in what the effects not yet taken will append.
 */
export interface LogView {
  /** Term of an entry that is in the log; UNKNOWN_TERM when it was compacted away. */
  termAt(index: Index): Term;
  /**
   * Bytes of the entries `from … to` as they go over the wire. Entries that the driver has not
   * written yet (a no-op or configuration of this very turn) may count as 0.
   */
  sizeOf(from: Index, to: Index): number;
}

/**
 * `generation` counts the truncations. An asynchronous write of an earlier generation may complete after other entries
 * have taken its indexes (the ABA problem); the generation tells that its completion says nothing about them.
 */
export class RaftLog {
  readonly view: LogView;
  terms: LogTerms;
  configs: ConfigLog;
  /** Synced on this replica. Only a `persisted` input of the current generation moves it up. */
  durableIndex: Index;
  generation = 1;
  readonly #replayStart: Index;

  constructor(found: LogDescription, view: LogView) {
    this.view = view;
    this.#replayStart = found.replayStart ?? 0;
    this.terms = termsOf(found, view);
    this.configs = new ConfigLog(found.configs);
    this.durableIndex = found.lastIndex;
  }

  get baseIndex(): Index {
    return this.terms.baseIndex;
  }

  /** The lowest prevIndex of an Append. It is above the replay start, whose entry and term may be lost. */
  get prevIndexMin(): Index {
    return this.#replayStart === 0 ? this.baseIndex : Math.max(this.baseIndex, this.#replayStart + 1);
  }

  get lastIndex(): Index {
    return this.terms.lastIndex;
  }

  get lastTerm(): Term {
    return this.terms.lastTerm;
  }

  /**
   * The entry that makes one voter three is in the log, and not on this disk yet. Until it is, no other replica gets it,
   * and the one voter goes on committing alone.
   *
   * Majorities of {A} and of {A, B, C} need not overlap: B and C could commit this entry, and others after it, without
   * A. If A then lost it in a crash, A would be the only voter in its own eyes, and would commit other entries at the
   * same indexes. But whoever has this entry got it from A's disk. So from the moment in which B and C can do without
   * A, A needs one of them, and whoever votes for A or is elected has all that A had committed alone, because that
   * stands before this entry.
   */
  get isGrowthUnsynced(): boolean {
    return this.configs.growthIndex > this.durableIndex;
  }

  /** The last entry that other replicas may get. */
  get sendableIndex(): Index {
    return this.isGrowthUnsynced ? this.configs.growthIndex - 1 : this.terms.lastIndex;
  }

  termAt(index: Index): Term {
    return this.terms.termAt(index);
  }

  /** Adds `count` entries of `term` and returns the first one's index. */
  appendOwn(count: number, term: Term): Index {
    const from = this.terms.lastIndex + 1;
    this.terms.append(from + count - 1, term);
    return from;
  }

  /** Adds `from … to` of a leader's range; `runs` and `configs` may begin before `from`. */
  appendRange(from: Index, to: Index, runs: readonly TermRun[], configs: readonly ConfigEntry[]): void {
    assert(from === this.terms.lastIndex + 1, 'entries follow each other without a gap');
    for (let i = 0; i < runs.length; i++) {
      const runTo = i + 1 < runs.length ? Math.min(runs[i + 1]!.fromIndex - 1, to) : to;
      if (runTo >= from && runTo > this.terms.lastIndex) this.terms.append(runTo, runs[i]!.term);
    }
    for (const entry of configs) if (entry.index >= from && entry.index <= to) this.configs.append(entry);
    assert(this.terms.lastIndex === to, 'the runs cover the range');
  }

  /** Removes the entries after `index`. The caller has checked that this is allowed. */
  truncateAfter(index: Index): void {
    this.terms.truncateAfter(index);
    this.configs.truncateAfter(index);
    this.durableIndex = Math.min(this.durableIndex, index);
    this.generation++;
  }

  /** True when the completion is about entries that are in the log now. */
  persisted(index: Index, term: Term, generation: number): boolean {
    if (generation !== this.generation) return false;
    if (index <= this.durableIndex) return true;
    if (index > this.terms.lastIndex || this.terms.termAt(index) !== term) return false;
    this.durableIndex = index;
    return true;
  }

  trimBefore(firstIndex: Index): void {
    this.terms.trimBefore(firstIndex);
    this.configs.trimBefore(firstIndex);
  }

  /** Raft §5.4.1: the log that ends in the later term, or is longer in the same, is more up to date. */
  isUpToDate(lastIndex: Index, lastTerm: Term): boolean {
    if (lastTerm !== this.terms.lastTerm) return lastTerm > this.terms.lastTerm;
    return lastIndex >= this.terms.lastIndex;
  }
}

function termsOf(found: LogDescription, view: LogView): LogTerms {
  return new LogTerms(found.firstIndex, found.baseTerm, found.lastIndex, found.runs, view);
}

/** Every start and every election adds a run of 16 bytes; terms of older entries can be read from the log. */
const RUNS_KEPT_MAX = 4096;

/**
 * The terms of a log's entries. Those below the oldest run that is remembered come from the `LogView` port.
 *
 * Invariant: base ≤ last; the base and the entries base + 1 … last have a known term.
 */
export class LogTerms {
  /** Entry `baseIndex` is gone (or is 0), but its term is still known: it can be a prevIndex. */
  baseIndex: Index;
  lastIndex: Index;
  lastTerm: Term;
  #baseTerm: Term;
  readonly #runs = new TermTable();
  readonly #view: LogView;

  constructor(firstIndex: Index, baseTerm: Term, lastIndex: Index, runs: readonly TermRun[], view: LogView) {
    assert(firstIndex >= 1 && lastIndex >= firstIndex - 1, 'the log ends at or after its base');
    this.#view = view;
    this.baseIndex = firstIndex - 1;
    this.#baseTerm = baseTerm;
    this.lastIndex = this.baseIndex;
    this.lastTerm = baseTerm;
    if (lastIndex > this.baseIndex) this.#load(runs, lastIndex);
  }

  #load(runs: readonly TermRun[], lastIndex: Index): void {
    assert(runs.length > 0 && runs[runs.length - 1]!.fromIndex <= lastIndex, 'the last entry has a run');
    for (const { fromIndex, term } of runs) {
      assert(fromIndex > this.lastIndex, 'runs start inside the log, and ascend in index');
      this.#begin(fromIndex, term);
      this.lastIndex = fromIndex;
    }
    this.lastIndex = lastIndex;
  }

  /** Entries from `fromIndex` on have `term`. */
  #begin(fromIndex: Index, term: Term): void {
    assert(term >= this.lastTerm && term > 0, 'I2: terms never go down within a log');
    this.#runs.add(fromIndex, term);
    if (this.#runs.runCount > RUNS_KEPT_MAX) this.#runs.forget(RUNS_KEPT_MAX / 2);
    this.lastTerm = term;
  }

  /** UNKNOWN_TERM below the base and after the end. */
  termAt(index: Index): Term {
    if (index > this.lastIndex || index < this.baseIndex) return UNKNOWN_TERM;
    if (index === this.baseIndex) return this.#baseTerm;
    return index < this.#runs.firstIndex ? this.#view.termAt(index) : this.#runs.at(index);
  }

  /** Like `termAt`, but UNKNOWN_TERM where it would have to ask the log. */
  rememberedAt(index: Index): Term {
    return index === this.baseIndex || index >= this.#runs.firstIndex ? this.termAt(index) : UNKNOWN_TERM;
  }

  /** Adds the entries `lastIndex + 1 … toIndex`, all of `term`. */
  append(toIndex: Index, term: Term): void {
    assert(toIndex > this.lastIndex, 'an append adds entries');
    if (term !== this.lastTerm || this.#runs.runCount === 0) this.#begin(this.lastIndex + 1, term);
    this.lastIndex = toIndex;
  }

  truncateAfter(index: Index): void {
    assert(index >= this.baseIndex && index <= this.lastIndex, 'a truncation ends inside the log');
    const lastTerm = this.termAt(index);
    assert(lastTerm !== UNKNOWN_TERM, 'the entry that becomes the last has a term');
    this.#runs.truncate(index + 1);
    this.lastIndex = index;
    this.lastTerm = lastTerm;
    // Everything remembered is gone: the new last entry starts what is remembered from now on.
    if (this.#runs.runCount === 0 && index > this.baseIndex) this.#begin(index, lastTerm);
  }

  /** The log now begins at `firstIndex`. */
  trimBefore(firstIndex: Index): void {
    const base = firstIndex - 1;
    if (base <= this.baseIndex) return;
    assert(base <= this.lastIndex, 'a trim leaves the end where it is');
    const baseTerm = this.termAt(base);
    assert(baseTerm !== UNKNOWN_TERM, 'the entry before the first one has a term');
    this.#runs.trim(firstIndex);
    this.baseIndex = base;
    this.#baseTerm = baseTerm;
  }

  /** The runs of `from … to`, the first one beginning at `from`. */
  runsWithin(from: Index, to: Index): readonly TermRun[] {
    const runs: TermRun[] = [];
    let at = from;
    while (at <= to) {
      const term = this.termAt(at);
      assert(term !== UNKNOWN_TERM, 'entries that are sent have terms');
      runs.push({ fromIndex: at, term });
      at = this.lastWithTermAtMost(to, term) + 1;
    }
    return runs;
  }

  /**
   * The largest index ≤ `index` whose term is ≤ `term`, at least the base. Terms never go down
   * within a log, so this is a binary search; it is what makes conflict back-off fast (Raft §5.3).
   */
  lastWithTermAtMost(index: Index, term: Term): Index {
    assert(index >= this.baseIndex && index <= this.lastIndex, 'a search starts inside the log');
    if (this.lastTerm <= term || this.termAt(index) <= term) return index;
    let low = this.baseIndex;
    let high = index - 1;
    while (low < high) {
      const middle = low + Math.ceil((high - low) / 2);
      if (this.termAt(middle) <= term) low = middle;
      else high = middle - 1;
    }
    return low;
  }
}
