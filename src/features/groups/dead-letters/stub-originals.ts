// Finds the records of jobs that were given up while they were unreadable. Their dead letters are stubs, but the group's
// own log has the records again once an operator has put the segment back.
import { type GroupRows, NO_KEY } from '../../../replica/modules/groups/group-rows.ts';
import { READ_ONE_SIZE } from '../../../replica/records/log-records.ts';
import { missingRanges } from '../../../replica/records/missing.ts';
import type { Leader } from '../leader.ts';
import { keyHashOf } from '../records.ts';
import type { OwnLetter } from './letters.ts';

export class StubOriginals {
  readonly #leader: Leader;
  readonly #group: GroupRows;
  /** The key hashes of the stubs that the last `load` found retriable, by their offsets in the dead-letter log. */
  readonly #keys = new Map<number, number>();

  constructor(leader: Leader, group: GroupRows) {
    this.#leader = leader;
    this.#group = group;
  }

  /** Rejects with ProtocolError if a retry may succeed. */
  async load(letters: readonly (OwnLetter | null)[]): Promise<void> {
    this.#keys.clear();
    for (const letter of letters) {
      if (letter?.wasUnreadable && this.#group.mayRevive(letter.offset)) await this.#loadOne(letter);
    }
  }

  /** Returns the key hash of a dead letter's record, or null if it cannot be retried. A stub must have been loaded. */
  keyOf({ record, letterOffset }: OwnLetter): number | null {
    return record === null ? (this.#keys.get(letterOffset) ?? null) : keyHashOf(record);
  }

  async #loadOne({ offset, letterOffset }: OwnLetter): Promise<void> {
    const { records, replica } = this.#leader;
    const record = await records.load(offset, READ_ONE_SIZE);
    if (record.fault === '') {
      this.#keys.set(letterOffset, keyHashOf(record));
    } else if (
      missingRanges(replica).some(({ firstOffset, endOffset }) => firstOffset <= offset && offset < endOffset)
    ) {
      // The job gets a new stub. Passing over this one would lose the job, although its file may still be put back.
      this.#keys.set(letterOffset, NO_KEY);
    }
  }
}
