// Collects the records of one FETCH_KEY response. It runs synchronously as long as blocks and records are in
// memory, so such a read creates no promise and is answered in the turn in which it arrived.
import type { FetchKeyRequest, KeyedRecord } from '../../wire/keys.ts';
import * as wire from '../../wire/keys.ts';
import type { KeyIndex } from './key-index.ts';
import type { Candidates } from './part.ts';
import type { Candidate } from './rows.ts';
import { KeySearch, NOT_IN_MEMORY } from './search.ts';

/** A page ends early once this many bytes of batches were read for it. */
const PAGE_READ_BYTES_MAX = 16 * 1024 * 1024;

/** A page of more than this many bytes needs a turn at the node's page gate, even if its records are in memory. */
const LARGE_PAGE_SIZE = 32 * 1024;

export interface Page {
  readonly records: KeyedRecord[];
  readonly nextOffset: number;
}

export class PageSearch implements Page {
  readonly records: KeyedRecord[] = [];
  nextOffset: number;
  readonly #index: KeyIndex;
  readonly #search: KeySearch;
  /** A record that was read across a truncation of the log is not cached. */
  readonly #generation: number;
  readonly #isLast: boolean;
  /** A copy changes nothing, so it is returned only where it stands in for the key's trimmed records. */
  readonly #mayBeginWithCopy: boolean;
  readonly #recordsMax: number;
  readonly #bytesMax: number;
  #bytes = 0;
  #hasTurn = false;
  /** The range whose candidates are not known yet. */
  #from: number;
  #end: number;
  #rows: readonly Candidate[] = [];
  #nextRow = 0;
  /** The batches of the rows before this one were read ahead. */
  #aheadEnd = 0;
  #isComplete = false;

  /** The range [from, end) must be committed and indexed. */
  constructor(index: KeyIndex, request: FetchKeyRequest, from: number, end: number) {
    this.nextOffset = end;
    this.#index = index;
    this.#search = new KeySearch(index, request.key, 'history');
    this.#generation = index.replica.log.generation;
    this.#isLast = isLast(request);
    this.#mayBeginWithCopy = this.#isLast || request.from === 0;
    this.#recordsMax = this.#isLast ? 1 : request.maxRecords || wire.KEY_PAGE_RECORDS_DEFAULT;
    this.#bytesMax = Math.min(request.maxBytes || Infinity, wire.KEY_PAGE_BYTES_MAX);
    this.#from = from;
    this.#end = end;
  }

  /**
   * Returns null if the page is complete. Otherwise, call it again when the returned promise has resolved. It throws
   * or rejects with the errors of KeySearch. Call `release` afterwards in any case.
   */
  advance(): Promise<void> | null {
    const search = this.#search;
    while (!this.#isComplete) {
      const row = this.#rows[this.#nextRow];
      const count = this.records.length;
      if (row === undefined) {
        if (this.#from >= this.#end) break;
        if (count > 0 && search.reportsAcceptedLossAt(this.#from)) {
          // The client gets the intact records first, and the error with its next request.
          this.#endBefore(this.#from);
          break;
        }
        const step = this.#isLast
          ? search.stepBackward(this.#from, this.#end)
          : search.stepForward(this.#from, this.#end);
        if (step instanceof Promise) return step.then((candidates) => this.#setRows(candidates));
        this.#setRows(step);
      } else if (count === this.#recordsMax || (count > 0 && this.#isFull)) {
        this.#endBefore(row.offset);
      } else {
        const turn = this.#takeTurnIfLarge();
        if (turn !== null) return turn;
        const record = search.recordInMemory(row);
        if (record === NOT_IN_MEMORY) return this.#takeTurn() ?? this.#load(row);
        this.#add(record);
      }
    }
    return this.#takeTurnIfLarge();
  }

  /** Gives up the page's turn. A large page keeps it for this turn of the event loop, in which it is sent. */
  release(): void {
    if (!this.#hasTurn) return;
    const { pageGate, replica } = this.#index;
    if (this.#bytes > LARGE_PAGE_SIZE) void replica.context.yieldTurn().then(() => pageGate.leave());
    else pageGate.leave();
  }

  get #isFull(): boolean {
    return this.#bytes >= this.#bytesMax || this.#search.bytesRead >= PAGE_READ_BYTES_MAX;
  }

  #takeTurnIfLarge(): Promise<void> | null {
    return this.#bytes > LARGE_PAGE_SIZE ? this.#takeTurn() : null;
  }

  /** Returns null if the page has its turn now. */
  #takeTurn(): Promise<void> | null {
    if (this.#hasTurn) return null;
    this.#hasTurn = true;
    return this.#index.pageGate.enter();
  }

  #setRows({ rows, reached }: Candidates): void {
    this.#rows = rows;
    this.#nextRow = 0;
    this.#aheadEnd = 0;
    if (this.#isLast) this.#end = reached;
    else this.#from = reached;
  }

  async #load(row: Candidate): Promise<void> {
    const count = Math.min(this.#recordsMax - this.records.length, this.#rows.length - this.#nextRow);
    if (count > 1 && this.#nextRow >= this.#aheadEnd) {
      this.#aheadEnd = await this.#search.readAhead(this.#rows, this.#nextRow, count);
    }
    const match = await this.#search.verify(row);
    if (match !== null && this.#generation === this.#index.replica.log.generation)
      this.#index.records.add(match.record);
    this.#add(match?.record ?? null);
  }

  /** Null stands for a hash collision. */
  #add(record: KeyedRecord | null): void {
    this.#nextRow++;
    if (record === null) return;
    if (record.isCopy && (!this.#mayBeginWithCopy || this.records.length > 0)) return;
    this.#bytes += wire.KEYED_RECORD_OVERHEAD_SIZE + record.record.length;
    if (this.#bytes > this.#bytesMax && this.records.length > 0) this.#endBefore(record.offset);
    else this.records.push(record);
    this.#isComplete ||= this.#isLast;
  }

  #endBefore(offset: number): void {
    this.nextOffset = offset;
    this.#isComplete = true;
  }
}

export function isLast({ flags }: FetchKeyRequest): boolean {
  return (flags & wire.FETCH_KEY_LAST) !== 0;
}
