// What a group remembers of its dead letters, which lie in another log. Each death gets a number, from 0 on,
// and its letter carries that number. A letter waits until it is handled, which is retried or discarded.
//
// Invariant: a letter that was handled never waits again.
import type { Reader, Writer } from '../../wire/bytes.ts';
import { list, listOf, str, struct, u64 } from '../../wire/layout.ts';
import type { RetryProgress } from './group-changes.ts';

const laterFields = struct({
  outOfTurn: listOf(u64),
  logUid: str,
  formerUids: list(struct({ logUid: str, end: u64 })),
});

export class LetterLedger {
  /** Letters that are written, and so the number of the next. */
  written = 0;
  /** How far they have been handled in their order. */
  progress: RetryProgress = { logUid: '', offset: 0, number: 0 };
  /** The numbers of those that were handled ahead of `progress`. */
  readonly outOfTurn = new Set<number>();
  /** Of the group's own log at the last death, in hex. Its letters carry it. '' = before active version 3. */
  logUid = '';
  /** Each earlier one, and how many deaths the log had when it got another. */
  #formerUids: { logUid: string; end: number }[] = [];

  get waiting(): number {
    return Math.max(0, this.written - this.progress.number - this.outOfTurn.size);
  }

  /**
   * Whether this log has had the death of that number. A log that is restored from a backup gives numbers
   * out again, and its dead-letter log may be newer and hold letters with them from before.
   */
  hasHad(number: number, logUid: string): boolean {
    if (number >= this.written) return false;
    return (
      logUid === this.logUid || this.#formerUids.some((one) => one.logUid === logUid && number < one.end)
    );
  }

  advance(progress: RetryProgress): void {
    this.progress = progress;
    for (const number of this.outOfTurn) if (number < progress.number) this.outOfTurn.delete(number);
  }

  /** The deaths from `deathCount` on happen under this log_uid. */
  noteUid(logUid: string, deathCount: number): void {
    const all = [...this.#formerUids, { logUid: this.logUid, end: deathCount }];
    this.#formerUids = all.filter(({ end }) => end > this.progress.number);
    this.logUid = logUid;
  }

  /** Its part of a snapshot's section of active version 3. */
  writeLater(w: Writer): void {
    laterFields.write(w, {
      outOfTurn: [...this.outOfTurn],
      logUid: this.logUid,
      formerUids: this.#formerUids,
    });
  }

  readLater(r: Reader): void {
    const { outOfTurn, logUid, formerUids } = laterFields.read(r);
    for (const number of outOfTurn) this.outOfTurn.add(number);
    this.logUid = logUid;
    this.#formerUids = formerUids;
  }
}
