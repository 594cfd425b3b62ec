// The jobs below a group's `next` that have not had a row yet. Each takes one bit, in pages of consecutive offsets.
//
// Invariant: every page contains at least one skipped job.
import type { Reader, Writer } from '../../../wire/bytes.ts';
import { StateError } from '../../control.ts';
import { OffsetList } from './offset-list.ts';

/** The number of offsets in a page. It is part of the snapshot format. */
export const PAGE_JOBS = 4_096;
const PAGE_WORDS = PAGE_JOBS / 32;
const ALL_BITS = 0xffff_ffff;

interface Page {
  /** The page's number, under the name that OffsetList sorts by. */
  readonly offset: number;
  readonly words: Uint32Array;
  count: number;
}

export function pageOf(offset: number): number {
  return Math.floor(offset / PAGE_JOBS);
}

export class SkippedJobs {
  size = 0;
  readonly #pages = new OffsetList<Page>();

  get pageCount(): number {
    return this.#pages.size;
  }

  has(offset: number): boolean {
    const page = this.#pages.get(pageOf(offset));
    return page !== undefined && isSet(page, offset % PAGE_JOBS);
  }

  /** Returns the lowest skipped offset that is at least `from`, or Infinity. */
  firstFrom(from: number): number {
    for (let page = this.#pages.firstFrom(pageOf(from)); page !== undefined;) {
      const start = page.offset * PAGE_JOBS;
      const bit = findBit(page, Math.max(0, from - start), true);
      if (bit < PAGE_JOBS) return start + bit;
      page = this.#pages.firstFrom(page.offset + 1);
    }
    return Infinity;
  }

  /** Adds the offsets from `start` to before `end`. None of them may be skipped already. */
  add(start: number, end: number): void {
    for (let from = start; from < end;) {
      const page = this.#pages.get(pageOf(from)) ?? this.#addPage(pageOf(from));
      const count = Math.min(end - from, PAGE_JOBS - (from % PAGE_JOBS));
      flipBits(page, from % PAGE_JOBS, count);
      this.#count(page, count);
      from += count;
    }
  }

  /** Returns false if the job was not skipped. */
  delete(offset: number): boolean {
    const page = this.#pages.get(pageOf(offset));
    if (page === undefined || !isSet(page, offset % PAGE_JOBS)) return false;
    flipBits(page, offset % PAGE_JOBS, 1);
    this.#count(page, -1);
    return true;
  }

  /** Deletes the offsets below `below` and returns their number. Reports them as ranges, in ascending order. */
  deleteBelow(below: number, onRange: (start: number, end: number) => void): number {
    const sizeBefore = this.size;
    for (let start = this.firstFrom(0); start < below; start = this.firstFrom(start)) {
      const page = this.#pages.first!;
      const bit = start % PAGE_JOBS;
      const count = Math.min(below - start, findBit(page, bit, false) - bit);
      flipBits(page, bit, count);
      this.#count(page, -count);
      onRange(start, start + count);
    }
    return sizeBefore - this.size;
  }

  write(w: Writer): void {
    w.u32(this.pageCount);
    for (const { offset, words, count } of this.#pages.values()) {
      w.u64(offset);
      w.u8(Number(count === PAGE_JOBS));
      if (count < PAGE_JOBS) for (const word of words) w.u32(word);
    }
  }

  read(r: Reader): void {
    for (let left = r.u32('pages'), last = -1; left > 0; left--) {
      const number = r.u64('page');
      if (number <= last) throw new StateError('BAD_SNAPSHOT', 'the pages of skipped jobs are out of order');
      last = number;
      const page = this.#addPage(number);
      const isFull = r.u8('is_full') !== 0;
      let count = 0;
      for (let at = 0; at < PAGE_WORDS; at++) {
        page.words[at] = isFull ? ALL_BITS : r.u32('bits');
        count += isFull ? 32 : countBits(page.words[at]!);
      }
      this.#count(page, count);
    }
  }

  #addPage(number: number): Page {
    const page = { offset: number, words: new Uint32Array(PAGE_WORDS), count: 0 };
    this.#pages.add(page);
    return page;
  }

  #count(page: Page, change: number): void {
    page.count += change;
    this.size += change;
    if (page.count === 0) this.#pages.delete(page.offset);
  }
}

function isSet({ words }: Page, bit: number): boolean {
  return ((words[bit >> 5]! >>> (bit & 31)) & 1) === 1;
}

/** Returns the first bit from `from` on that has the given value, or PAGE_JOBS. */
function findBit({ words }: Page, from: number, value: boolean): number {
  for (let bit = from; bit < PAGE_JOBS; bit = (bit | 31) + 1) {
    const rest = (value ? words[bit >> 5]! : ~words[bit >> 5]!) >>> (bit & 31);
    if (rest !== 0) return bit + 31 - Math.clz32(rest & -rest);
  }
  return PAGE_JOBS;
}

function flipBits({ words }: Page, from: number, count: number): void {
  for (let bit = from; bit < from + count; bit = (bit | 31) + 1) {
    const width = Math.min(32 - (bit & 31), from + count - bit);
    words[bit >> 5]! ^= (ALL_BITS >>> (32 - width)) << (bit & 31);
  }
}

function countBits(word: number): number {
  let count = 0;
  for (let rest = word; rest !== 0; rest &= rest - 1) count++;
  return count;
}
