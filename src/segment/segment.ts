// One segment of a log: its content, how far that is written and synced, and its open file and index. A segment is
// `planned` (its batches are in memory only, it has no file), `active` (the newest file, which is written to) or
// `sealed` (complete, synced, read only).
//
// Invariants: synced.index ≤ end.index; a sealed segment has synced = end and never changes, except that a truncation
// may make it active again. Pinned files are closed only after the last unpin, because a reused descriptor would
// return another file's bytes.
import type { DiskFile } from '../index/disk.ts';
import type { OffsetIndex } from '../index/offset-index.ts';
import type { TermTable } from '../index/terms.ts';
import { assert } from '../wire/assert.ts';
import { NONE } from '../wire/limits.ts';
import type { DamageRange } from './damage.ts';
import { Latch } from './gates.ts';
import {
  encodeMark, endBefore, FIRST_MARK_SEQUENCE, indexName, MARK_POSITIONS, MARK_SLOT_SIZE, NO_JOURNAL, segmentName,
} from './head.ts';
import type { JournalTag, LogEnd, SegmentHead } from './head.ts';

export const SegmentState = { PLANNED: 0, ACTIVE: 1, SEALED: 2 } as const;
export type SegmentState = (typeof SegmentState)[keyof typeof SegmentState];

export class Segment {
  readonly directory: string;
  readonly firstIndex: number;
  readonly firstOffset: number;
  readonly termBefore: number;
  readonly appendTimeBefore: number;
  state: SegmentState = SegmentState.PLANNED;
  /** append_time of its first batch, the base of its index; NONE while it has none. */
  firstMs = NONE;
  /** A truncation has removed all entries, which the file may still have. It matters only while `firstMs` is NONE. */
  wasEmptied = false;
  /** The first batch was damaged when `firstMs` was needed. */
  isFirstMsGuessed = false;
  /** After the last batch that the file holds. */
  readonly end: LogEnd;
  /** After the last batch that a sync covered. */
  readonly synced: LogEnd;
  /** The file may hold zeros from `end.position` up to here; 0 = none. */
  zeroedTo = 0;
  /** Its size when the next segment was planned. `end` gets there once all is written. */
  finalBytes = 0;
  /** Sequence of the mark's newest slot. */
  markSequence = FIRST_MARK_SEQUENCE;
  /** The last entry of the last mark that this process has written. It is below `synced` if that write failed. */
  markedIndex: number;
  /** What its next marks say about the write journal. */
  tag: JournalTag = NO_JOURNAL;
  /** Whether its next marks say that another segment follows (successor-flag.ts). */
  hasSuccessor = false;
  /** Null while it is not open. */
  file: DiskFile | null = null;
  /** Null while it is not open, or has no batch yet. */
  index: OffsetIndex | null = null;
  /** Set while a truncation changes the files, which must not be opened meanwhile. */
  busy: Promise<void> | null = null;
  /** The stored index is damaged, and the next opening builds it again. */
  indexDamaged = false;
  /** The open index was made by this process from the batches, not read from disk. */
  indexBuilt = false;
  /** Terms of its entries; set only for a sealed segment with several terms, at the first question. Those in `hidden` are guesses. */
  terms: { readonly table: TermTable; readonly hidden: readonly DamageRange[] } | null = null;
  /** Damage found so far. */
  damage: DamageRange[] = [];
  #pins = 0;
  readonly #retired: Array<{ close(): Promise<void> }> = [];
  readonly #unpinned = new Latch();

  constructor(directory: string, head: Omit<SegmentHead, 'logUid'>) {
    this.directory = directory;
    this.firstIndex = head.firstIndex;
    this.firstOffset = head.firstOffset;
    this.termBefore = head.termBefore;
    this.appendTimeBefore = head.appendTimeBefore;
    this.end = endBefore(head);
    this.synced = endBefore(head);
    this.markedIndex = head.firstIndex - 1;
  }

  get path(): string {
    return `${this.directory}/${segmentName(this.firstIndex)}`;
  }

  get indexPath(): string {
    return `${this.directory}/${indexName(this.firstIndex)}`;
  }

  /** Batches in the file. */
  get count(): number {
    return this.end.index - this.firstIndex + 1;
  }

  get pinned(): boolean {
    return this.#pins > 0;
  }

  /** The files, open now or later, are not closed before the matching unpin. */
  pin(): void {
    this.#pins++;
  }

  unpin(): void {
    assert(this.#pins > 0, 'unpinned as often as pinned');
    if (--this.#pins > 0) return;
    void this.#closeRetired();
    this.#unpinned.release();
  }

  /** Resolves when the segment is not pinned. */
  async whenUnpinned(): Promise<void> {
    while (this.#pins > 0) await this.#unpinned.wait();
  }

  /** Drops the open files, which are closed now or at the last unpin. */
  async dropFiles(): Promise<void> {
    if (this.file !== null) this.#retired.push(this.file);
    if (this.index !== null) this.#retired.push(this.index);
    this.file = null;
    this.index = null;
    if (this.#pins === 0) await this.#closeRetired();
  }

  /** Continues in a copy of its file. The previous file is closed at the last unpin. */
  replaceFile(copy: DiskFile): void {
    assert(this.pinned && this.file !== null, 'only an open and pinned file is replaced');
    this.#retired.push(this.file);
    this.file = copy;
  }

  /** Whether a written entry can have this term. A misdirected write leaves valid batches of another log. */
  mayHaveTerm(term: number): boolean {
    return term >= this.termBefore && (term <= this.end.term || this.end.term === 0);
  }

  /** The same for an append time. */
  mayHaveTime(ms: number): boolean {
    return ms <= this.end.appendTime || this.end.appendTime === 0;
  }

  /** Adds a range to `damage`, once. */
  noteDamage(range: DamageRange): void {
    const known = this.damage.some((other) => other.position === range.position && other.firstIndex === range.firstIndex);
    if (!known) this.damage.push(range);
  }

  /** Forgets terms, and the damage above `index`, because of a truncation. */
  forgetAfter(index: number): void {
    this.terms = null;
    this.damage = this.damage.filter((range) => range.firstIndex <= index);
  }

  /** Drops the index alone, to replace it. */
  async dropIndex(): Promise<void> {
    if (this.index !== null) this.#retired.push(this.index);
    this.index = null;
    if (this.#pins === 0) await this.#closeRetired();
  }

  async #closeRetired(): Promise<void> {
    for (const file of this.#retired.splice(0)) {
      // An error here does not matter: everything that must be durable was synced before.
      await file.close().catch(() => {});
    }
  }

  /**
   * Writes `synced` into the mark's next slot, unsynced. `scratch` is 512 bytes of memory to work in. Throws DiskError.
   */
  writeMark(scratch: Buffer, commitIndex: number): void {
    assert(this.synced.index <= this.end.index, 'a mark never names what is not written');
    const sequence = this.markSequence + 1;
    encodeMark(scratch, 0, sequence, this.synced, commitIndex, this.firstIndex, this.tag, this.hasSuccessor);
    this.file!.writeNow(scratch, 0, MARK_SLOT_SIZE, MARK_POSITIONS[sequence % 2]!);
    this.markSequence = sequence;
    this.markedIndex = this.synced.index;
  }

  /** Writes `synced` into both slots, unsynced, so that damage to one cannot bring back an older mark. */
  writeBothMarks(scratch: Buffer, commitIndex: number): void {
    this.writeMark(scratch, commitIndex);
    this.writeMark(scratch, commitIndex);
  }

  /** Its next marks void its copies in the write journal. All of its bytes must be synced. */
  leaveJournal(): void {
    if (this.tag.member !== 0) this.tag = { journalId: this.tag.journalId, member: 0 };
  }

  /** Writes the last mark again with another commit index. The other slot stays: it may be the only synced one. */
  rewriteMark(scratch: Buffer, commitIndex: number): void {
    encodeMark(scratch, 0, this.markSequence, this.synced, commitIndex, this.firstIndex, this.tag, this.hasSuccessor);
    this.file!.writeNow(scratch, 0, MARK_SLOT_SIZE, MARK_POSITIONS[this.markSequence % 2]!);
  }
}
