// How the finished jobs of one group ended. Most jobs succeed, so only the exceptions are stored, as ranges
// of offsets. When there are too many ranges, the lowest is forgotten, with everything below it.
//
// Invariant: a finished job that did not succeed is inside a range or below `knownFrom`.
import type { Reader, Writer } from '../../../wire/bytes.ts';
import { JobOutcome, OUTCOME_RANGES_MAX } from '../../../wire/groups/job-outcomes.ts';
import { OutcomePages } from './outcome-pages.ts';
import { pageOf } from './skipped-jobs.ts';

interface Range {
  readonly start: number;
  /** Exclusive. */
  readonly end: number;
  readonly outcome: JobOutcome;
  /** For dead jobs, the sequence number of the first job's dead letter; the others follow. Otherwise 0. */
  readonly death: number;
}

export class OutcomeLedger {
  /** The pages are stored in the snapshot section of fair groups, not by `write`. */
  readonly pages = new OutcomePages();
  /** The outcomes of lower offsets have been forgotten, unless they are in `pages`. */
  #knownFrom = 0;
  /** Sorted, and without overlaps. */
  #ranges: Range[] = [];

  /** Starts a ledger for a group that has reached `next`. Its jobs that are not `open` are unknown. */
  static startingAt(next: number, open: readonly number[]): OutcomeLedger {
    const ledger = new OutcomeLedger();
    let start = 0;
    for (const offset of [...open, next].sort((a, b) => a - b)) {
      ledger.record(start, offset, JobOutcome.UNKNOWN);
      start = offset + 1;
    }
    return ledger;
  }

  /** The caller must know that the job is finished. */
  outcomeOf(offset: number): JobOutcome {
    if (offset < this.#knownFrom) return this.pages.outcomeOf(offset);
    return this.#rangeAt(offset)?.outcome ?? JobOutcome.DONE;
  }

  /** Returns the sequence number of a job's dead letter, or null if the job is not recorded as dead. */
  deathOf(offset: number): number | null {
    const range = this.#rangeAt(offset);
    return range?.outcome === JobOutcome.DEAD ? range.death + offset - range.start : null;
  }

  /** Records the outcome of the jobs from `start` to before `end`, replacing any earlier outcome. */
  record(start: number, end: number, outcome: JobOutcome, death = 0): void {
    this.pages.record(start, Math.min(end, this.#knownFrom), outcome);
    this.#replace({ start, end, outcome, death });
    this.#enforceLimit();
  }

  /** Keeps the outcomes of the jobs from `start` to before `end` until their pages are deleted. */
  retain(start: number, end: number): void {
    for (let page = pageOf(start); page <= pageOf(end - 1); page++) this.pages.add(page, this.#knownFrom);
  }

  /** Marks as discarded the dead jobs whose dead letters are numbered from `first` to before `end`. */
  discard(first: number, end: number): void {
    const isAffected = (range: Range): boolean =>
      range.outcome === JobOutcome.DEAD && range.death < end && range.death + range.end - range.start > first;
    for (const range of this.#ranges.filter(isAffected)) {
      const shift = range.start - range.death;
      const part = slice(range, Math.max(range.start, first + shift), Math.min(range.end, end + shift));
      this.#replace({ ...part, outcome: JobOutcome.DISCARDED, death: 0 });
    }
    this.#enforceLimit();
  }

  write(w: Writer): void {
    w.u64(this.#knownFrom);
    w.u32(this.#ranges.length);
    for (const { start, end, outcome, death } of this.#ranges) {
      w.u64(start);
      w.u64(end);
      w.u8(outcome);
      if (outcome === JobOutcome.DEAD) w.u64(death);
    }
  }

  static read(r: Reader): OutcomeLedger {
    const ledger = new OutcomeLedger();
    ledger.#knownFrom = r.u64('known_from');
    for (let left = r.u32('ranges'); left > 0; left--) {
      const [start, end, outcome] = [r.u64('start'), r.u64('end'), r.u8('outcome') as JobOutcome];
      ledger.#ranges.push({ start, end, outcome, death: outcome === JobOutcome.DEAD ? r.u64('death') : 0 });
    }
    return ledger;
  }

  #replace(given: Range): void {
    const range = slice(given, Math.max(given.start, this.#knownFrom), given.end);
    if (range.start >= range.end) return;
    const ranges = this.#ranges;
    // The ranges from `from` to before `to` overlap the new range or touch it.
    const from = this.#firstEndingAfter(range.start - 1);
    let to = from;
    while (to < ranges.length && ranges[to]!.start <= range.end) to++;
    const parts = range.outcome === JobOutcome.DONE ? [] : [range];
    if (from < to) {
      const [first, last] = [ranges[from]!, ranges[to - 1]!];
      if (first.start < range.start) parts.unshift(slice(first, first.start, range.start));
      if (last.end > range.end) parts.push(slice(last, range.end, last.end));
    }
    ranges.splice(from, to - from, ...joined(parts));
  }

  #enforceLimit(): void {
    while (this.#ranges.length > OUTCOME_RANGES_MAX) {
      const { start, end, outcome } = this.#ranges.shift()!;
      this.pages.record(start, end, outcome);
      this.#knownFrom = end;
    }
  }

  #rangeAt(offset: number): Range | undefined {
    const range = this.#ranges[this.#firstEndingAfter(offset)];
    return range !== undefined && range.start <= offset ? range : undefined;
  }

  #firstEndingAfter(offset: number): number {
    let low = 0;
    for (let high = this.#ranges.length; low < high;) {
      const middle = (low + high) >>> 1;
      if (this.#ranges[middle]!.end > offset) high = middle;
      else low = middle + 1;
    }
    return low;
  }
}

function slice(range: Range, start: number, end: number): Range {
  const { outcome } = range;
  return { start, end, outcome, death: outcome === JobOutcome.DEAD ? range.death + start - range.start : 0 };
}

/** Merges each range into the one before it if it continues that range. */
function joined(parts: readonly Range[]): Range[] {
  const result: Range[] = [];
  for (const part of parts) {
    const last = result.at(-1);
    const merged = last?.end === part.start ? slice(last, last.start, part.end) : null;
    if (merged?.outcome === part.outcome && slice(merged, part.start, part.end).death === part.death) {
      result[result.length - 1] = merged;
    } else {
      result.push(part);
    }
  }
  return result;
}
