// A FETCH_KEY that waits for records at a local replica.
//
// Invariant: the key has no record from the request's `from` up to `#cursor`. The cursor moves past the records of
// other keys, so a trim of those does not fail the read.
import { hasKeyIndex } from '../../../replica/modules/key-index.ts';
import type { LogReplica } from '../../../replica/replica.ts';
import type { Writer } from '../../../wire/bytes.ts';
import { ErrorCode } from '../../../wire/errors.ts';
import { fetchKeyRequest } from '../../../wire/keys.ts';
import { NONE } from '../../../wire/limits.ts';
import type { KeyIndex } from '../key-index.ts';
import type { Page } from '../page.ts';
import { KeyRead } from '../read.ts';
import { KeySearch } from '../search.ts';
import type { KeyWait } from './wait.ts';
import type { Watcher } from './watchers.ts';

export class LocalFollow extends KeyRead {
  readonly #wait: KeyWait;
  #cursor: number;
  /** Set while the read waits for records. */
  #watcher: (Watcher & { readonly index: KeyIndex }) | null = null;

  constructor(wait: KeyWait, replica: LogReplica, indexOf: () => KeyIndex | null) {
    super(wait.client, replica, wait.id, wait.request, indexOf);
    this.#wait = wait;
    this.#cursor = Math.max(0, wait.request.from);
  }

  override get deadlineMs(): number {
    return this.#watcher === null ? super.deadlineMs : this.#wait.deadlineMs;
  }

  override get waiting(): boolean {
    return this.#watcher !== null || super.waiting;
  }

  protected override get searchStart(): number {
    return this.#cursor;
  }

  override advance(): void {
    if (this.done || this.reading) return;
    const { logStart, committedEnd, log } = this.replica;
    if (this.#watcher !== null) {
      const { index } = this.#watcher;
      index.catchUp();
      const absentEnd = Math.min(index.endOffset, this.#watcher.candidate, committedEnd);
      this.#cursor = Math.max(this.#cursor, absentEnd);
      this.restart();
    }
    if (this.isFromCompactedStart) this.#cursor = Math.max(this.#cursor, logStart);
    const isWholeHistory = this.#wait.request.from === NONE && this.#cursor === 0;
    if (!isWholeHistory && this.#cursor < logStart) this.#skipTrimmed();
    // Trimmed records can be searched until their segment is deleted. `finish` fails if the key is among them.
    const maySearchTrimmed = !isWholeHistory && this.#cursor >= log.firstOffset;
    this.offset = maySearchTrimmed ? Math.max(this.#cursor, logStart) : this.#cursor;
    super.advance();
  }

  /** The newest rows outlive their segments, so memory can often prove that only other keys were trimmed. */
  #skipTrimmed(): void {
    const { state, logStart } = this.replica;
    const index = hasKeyIndex(state.modules) ? this.indexOf() : null;
    if (index?.parts == null) return;
    this.#cursor = new KeySearch(index, this.#wait.request.key, 'history').absentUntil(
      this.#cursor,
      logStart,
    );
  }

  override drop(): void {
    super.drop();
    this.#wait.end();
  }

  /** Waits for a leader or for the index do not count as in flight, so they cannot block the connection. */
  protected override wait(bytes: number): void {
    if (this.#wait.admit(this)) super.wait(bytes);
  }

  protected override waitForIndex(index: KeyIndex): void {
    if (this.#wait.admit(this)) super.waitForIndex(index, false);
  }

  protected override writeRequest(w: Writer): void {
    const { request, leftMs } = this.#wait;
    const maxWaitMs = this.final ? 1 : Math.max(1, leftMs);
    // The cursor is valid only in this log, so a request that does not name the log's uid starts over.
    // So does a read from the start of a compacted log, because a read from any other offset skips copies.
    const startsOver = request.logUid === undefined || this.#cursor === 0 || this.isFromCompactedStart;
    const from = startsOver ? request.from : this.#cursor;
    fetchKeyRequest.write(w, { ...request, from, maxWaitMs });
  }

  protected override finish(page: Page, index: KeyIndex): void {
    const [first] = page.records;
    // After a trim the client needs a newer offset, or it could not resume on another connection.
    const isOffsetTrimmed = Math.max(0, this.#wait.request.from) < this.replica.logStart;
    if (first !== undefined && first.offset < this.offset) this.fail(ErrorCode.OFFSET_OUT_OF_RANGE);
    else if (first !== undefined || this.final || isOffsetTrimmed || this.#wait.leftMs === 0)
      this.respond(page);
    else if (this.replica.group.isCutOff) this.fail(ErrorCode.NO_LEADER);
    else if (this.#wait.admit(this)) this.#watch(index, page.nextOffset);
  }

  #watch(index: KeyIndex, from: number): void {
    const { replica } = this;
    this.#cursor = from;
    if (index.parts !== null && replica.condition.reads === 0) {
      const search = new KeySearch(index, this.#wait.request.key, 'history');
      const absentEnd = search.absentUntil(from, index.endOffset);
      const candidate = absentEnd < index.endOffset ? absentEnd : Infinity;
      if (candidate >= replica.committedEnd) {
        this.#watcher = { read: this, index, hash: search.hash, from, candidate };
        index.watchers.add(this.#watcher);
        this.client.deadlines.add(this);
        return;
      }
    }
    // The log or its index has changed during the search.
    this.restart();
    this.advance();
  }

  protected override stopWaiting(): void {
    super.stopWaiting();
    if (this.#watcher === null) return;
    this.#watcher.index.watchers.remove(this.#watcher);
    this.#watcher = null;
    this.client.deadlines.remove(this);
  }
}
