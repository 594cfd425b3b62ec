// A group's bookkeeping for its dead letters, which are stored in another log. Each death is numbered,
// starting at 0, and its dead letter carries that number. A dead letter waits until it is handled, that is,
// retried or discarded.
//
// Invariant: a dead letter that has been handled never waits again.
import type { Reader, Writer } from '../../../wire/bytes.ts';
import { list, listOf, str, struct, u64 } from '../../../wire/layout.ts';
import type { RetryProgress } from './group-changes.ts';

const laterFields = struct({
  outOfTurn: listOf(u64),
  logUid: str,
  formerUids: list(struct({ logUid: str, end: u64 })),
});

export class LetterLedger {
  /** The count of written dead letters, which is also the number of the next one. */
  written = 0;
  /** How far the dead letters have been handled in order. */
  progress: RetryProgress = { logUid: '', offset: 0, number: 0 };
  /** The numbers of the dead letters that were handled ahead of `progress`. */
  readonly outOfTurn = new Set<number>();
  /**
   * The uid, in hex, that the group's log had when a job was last dead-lettered. Dead letters carry it. ''
   * before active version 3.
   */
  logUid = '';
  /** Each earlier log_uid, with the number of jobs that had been dead-lettered when it was replaced. */
  #formerUids: { logUid: string; end: number }[] = [];

  get waiting(): number {
    return Math.max(0, this.written - this.progress.number - this.outOfTurn.size);
  }

  /**
   * Whether the dead letter with this number belongs to this log's history. A log restored from a backup
   * reuses numbers, and its dead-letter log may be newer and still hold earlier dead letters with those
   * numbers.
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

  /** Records that the dead letters numbered `deathCount` and higher are written under this log_uid. */
  noteUid(logUid: string, deathCount: number): void {
    const all = [...this.#formerUids, { logUid: this.logUid, end: deathCount }];
    this.#formerUids = all.filter(({ end }) => end > this.progress.number);
    this.logUid = logUid;
  }

  /** Writes the ledger's part of the snapshot section for active version 3. */
  writeV3(w: Writer): void {
    laterFields.write(w, {
      outOfTurn: [...this.outOfTurn],
      logUid: this.logUid,
      formerUids: this.#formerUids,
    });
  }

  readV3(r: Reader): void {
    const { outOfTurn, logUid, formerUids } = laterFields.read(r);
    for (const number of outOfTurn) this.outOfTurn.add(number);
    this.logUid = logUid;
    this.#formerUids = formerUids;
  }
}
