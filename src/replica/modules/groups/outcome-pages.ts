// Keeps the outcomes that the OutcomeLedger forgets, for the pages in which jobs were skipped. The ledger forgets
// its lowest offsets first, so a skipped job could otherwise have an unknown outcome as soon as it finishes.
import type { Reader, Writer } from '../../../wire/bytes.ts';
import { JobOutcome } from '../../../wire/groups/job-outcomes.ts';
import { PAGE_JOBS, pageOf } from './skipped-jobs.ts';

/**
 * The outcomes by their two-bit code. A dead job is stored as unknown, because a page could not tell when its dead
 * letter is discarded. A status request finds such a job in the dead-letter log.
 */
const OUTCOMES: readonly JobOutcome[] = [
  JobOutcome.DONE,
  JobOutcome.CANCELED,
  JobOutcome.LOST,
  JobOutcome.UNKNOWN,
];
const CODE_MASK = 3;
const CODES_PER_WORD = 16;
const PAGE_WORDS = PAGE_JOBS / CODES_PER_WORD;

export class OutcomePages {
  /** The codes of each page, or null while they are all DONE. */
  readonly #pages = new Map<number, Uint32Array | null>();

  get size(): number {
    return this.#pages.size;
  }

  numbers(): IterableIterator<number> {
    return this.#pages.keys();
  }

  /** Adds a page unless it exists. The outcomes below `knownFrom` are already forgotten. */
  add(page: number, knownFrom: number): void {
    if (this.#pages.has(page)) return;
    this.#pages.set(page, null);
    this.#fill(page, 0, knownFrom, JobOutcome.UNKNOWN);
  }

  delete(page: number): void {
    this.#pages.delete(page);
  }

  outcomeOf(offset: number): JobOutcome {
    const words = this.#pages.get(pageOf(offset));
    if (words === undefined) return JobOutcome.UNKNOWN;
    const at = offset % PAGE_JOBS;
    const word = words?.[Math.floor(at / CODES_PER_WORD)] ?? 0;
    return OUTCOMES[(word >>> shiftOf(at)) & CODE_MASK]!;
  }

  /** Records the outcome of the jobs from `start` to before `end` that are inside a page. */
  record(start: number, end: number, outcome: JobOutcome): void {
    if (start >= end) return;
    if (pageOf(start) === pageOf(end - 1)) this.#fill(pageOf(start), start, end, outcome);
    else for (const page of this.numbers()) this.#fill(page, start, end, outcome);
  }

  write(w: Writer): void {
    w.u32(this.size);
    for (const [page, words] of this.#pages) {
      w.u64(page);
      w.u8(Number(words !== null));
      for (const word of words ?? []) w.u32(word);
    }
  }

  read(r: Reader): void {
    for (let left = r.u32('pages'); left > 0; left--) {
      const page = r.u64('page');
      const hasCodes = r.u8('has_codes') !== 0;
      this.#pages.set(page, hasCodes ? new Uint32Array(PAGE_WORDS).map(() => r.u32('codes')) : null);
    }
  }

  #fill(page: number, start: number, end: number, outcome: JobOutcome): void {
    const from = Math.max(0, start - page * PAGE_JOBS);
    const to = Math.min(PAGE_JOBS, end - page * PAGE_JOBS);
    if (from >= to || !this.#pages.has(page)) return;
    const words = this.#pages.get(page) ?? new Uint32Array(PAGE_WORDS);
    this.#pages.set(page, words);
    const code = OUTCOMES.indexOf(OUTCOMES.includes(outcome) ? outcome : JobOutcome.UNKNOWN);
    for (let at = from; at < to; at++) {
      const word = Math.floor(at / CODES_PER_WORD);
      words[word] = (words[word]! & ~(CODE_MASK << shiftOf(at))) | (code << shiftOf(at));
    }
  }
}

function shiftOf(at: number): number {
  return 2 * (at % CODES_PER_WORD);
}
