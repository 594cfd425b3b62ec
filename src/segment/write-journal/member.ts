// One open log's relation to the write journal. The log joins by writing a tag with a new member number into both
// slots of its active segment's mark, and leaves by writing marks without that number. Its writer does both.
//
// Invariants: a group is copied only under a number that the mark durably has, and only if every earlier byte of the
// segment is synced or copied. A number is never used again, so the copies of an earlier membership cannot be replayed.
import { assert } from '../../wire/assert.ts';
import type { WriteGroup } from '../flusher.ts';
import { Latch } from '../gates.ts';
import type { JournalTag } from '../head.ts';
import type { Segment } from '../segment.ts';
import type { WriteJournal } from './journal.ts';

export class JournalMember {
  /** The segment whose mark may name the journal on disk, or null if the log is not a member. */
  segment: Segment | null = null;
  readonly #journal: WriteJournal;
  readonly #wake: () => void;
  readonly #settled = new Latch();
  /** Whether both slots of that mark durably have its number. */
  #hasJoined = false;
  /** The position in `segment` up to which the journal has durable copies. */
  #copiedTo = 0;
  /** Its groups on a crowded node: since it was last settled, or else in the checkpoint interval `#interval`. */
  #groupCount = 0;
  #interval = 0;

  /** `wake` starts the log's writer, which looks at `mustSettle`. */
  constructor(journal: WriteJournal, wake: () => void) {
    this.#journal = journal;
    this.#wake = wake;
  }

  /** Whether the journal waits for the log to sync its segment and its mark. */
  get mustSettle(): boolean {
    return this.#settled.isAwaited;
  }

  /** Whether the log is busy enough to remain a member after it is settled. */
  get mayStay(): boolean {
    const { isRunning, limits } = this.#journal;
    return isRunning && this.#hasJoined && this.#groupCount >= limits.memberGroups;
  }

  /** Call before a group syncs its own segment. Returns the tag to put into the mark, if the log joins now. */
  tryJoin(segment: Segment, group: WriteGroup): JournalTag | null {
    const journal = this.#journal;
    if (this.segment !== null || !journal.wouldSaveSync(group)) return null;
    if (this.#interval !== journal.interval) this.#groupCount = 0;
    this.#interval = journal.interval;
    const tag = journal.admit(this, ++this.#groupCount);
    if (tag === null) return null;
    this.segment = segment;
    this.#hasJoined = false;
    this.#copiedTo = 0;
    return tag;
  }

  /** The marks with the tag from `tryJoin` were synced. */
  noteJoined(): void {
    this.#hasJoined = true;
  }

  /** Whether the journal accepts a group that is about to be written to `segment`. */
  accepts(segment: Segment, group: WriteGroup): boolean {
    if (segment !== this.segment || !this.#hasJoined || segment.tag.member === 0) return false;
    const isContinuous = this.#durablePosition(segment) === segment.end.position;
    return isContinuous && this.#journal.accepts(group);
  }

  /** For an accepted group that is written to its segment. After false, the log must sync the segment at once. */
  copy(group: WriteGroup, commitIndex: number): Promise<boolean> {
    const { segment } = this;
    assert(segment !== null && segment === group.segment, 'a copy belongs to the segment that has joined');
    assert(this.#hasJoined && segment.tag.member !== 0, 'the mark durably has the member number');
    assert(
      this.#durablePosition(segment) >= group.end.position - group.bytes,
      'every byte before a copy is synced or copied',
    );
    this.#groupCount++;
    this.#copiedTo = group.end.position;
    return this.#journal.copy(segment.tag, group, commitIndex);
  }

  /** Resolves once no copy that exists now is needed, or the log has failed. */
  settle(): Promise<void> {
    if (this.segment === null) return Promise.resolve();
    const settled = this.#settled.wait();
    this.#wake();
    return settled;
  }

  /** The segment and then its mark were synced. */
  noteSettled(hasLeft: boolean): void {
    this.#groupCount = 0;
    if (hasLeft) this.#leave();
    this.#settled.release();
  }

  /** The log cannot sync any more, so the journal must be kept for a replay. */
  abandon(): void {
    if (this.segment === null) return;
    this.#journal.keepFor(this.segment.path);
    this.noteSettled(true);
  }

  #durablePosition(segment: Segment): number {
    return Math.max(segment.synced.position, this.#copiedTo);
  }

  #leave(): void {
    const needsCopies = this.segment !== null && this.segment.tag.member !== 0;
    assert(
      !needsCopies || this.#journal.state === 'kept',
      'the journal is kept for a log that needs its copies',
    );
    this.segment = null;
    this.#journal.release(this);
  }
}
