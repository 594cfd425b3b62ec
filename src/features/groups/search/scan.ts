// Scans for one page of a job search: first the waiting dead letters, then the unfinished jobs by offset.
//
// Invariant: the cursor passes a job only if the job is on the page or does not match, and every page that is
// not the last moves the cursor.
import type { Chunk, StoredRecord } from '../../../replica/records/chunk.ts';
import { LogRecords, READ_AHEAD_SIZE } from '../../../replica/records/log-records.ts';
import { ErrorCode, ProtocolError } from '../../../wire/errors.ts';
import { type JobInfo, JobState } from '../../../wire/groups/jobs.ts';
import { NONE } from '../../../wire/limits.ts';
import { deadJob } from '../jobs.ts';
import type { Leader } from '../leader.ts';
import type { LedGroup } from '../log-groups.ts';
import type { LetterView } from '../dead-letters/waiting-letters.ts';
import { factsOf, type JobFilter } from './filter.ts';
import type { Page } from './pages.ts';
import { CURSOR, type Cursor, NO_TOKEN, SELECTION } from '../../../wire/groups/job-search/tokens.ts';

/** A page ends when it has examined this many jobs, read this many bytes, or taken this long. */
export const SCANNED_MAX = 20_000;
const READ_SIZE_MAX = 16 * 1024 * 1024;
const PAGE_MS_MAX = 2_000;
/** The scan lets other requests run after this many jobs. */
const SLICE_LENGTH = 500;

export interface ScanResult {
  readonly scanned: number;
  readonly selection: Buffer;
  readonly next: Buffer;
}

export class PageScan {
  readonly #leader: Leader;
  readonly #led: LedGroup;
  readonly #filter: JobFilter;
  readonly #page: Page;
  readonly #cursor: Cursor;
  readonly #untilMs: number;
  readonly #letterOffsets: number[] = [];
  readonly #offsets: number[] = [];
  #scanned = 0;
  #readSize = 0;
  /** How many dead letters one read is expected to return. */
  #lettersPerRead = 256;

  /** The scan advances `cursor` in place. */
  constructor(leader: Leader, led: LedGroup, filter: JobFilter, page: Page, cursor: Cursor) {
    this.#leader = leader;
    this.#led = led;
    this.#filter = filter;
    this.#page = page;
    this.#cursor = cursor;
    this.#untilMs = leader.nowMs + PAGE_MS_MAX;
  }

  result(): ScanResult {
    const cursor = this.#cursor;
    const selection = { ...cursor, letterOffsets: this.#letterOffsets, offsets: this.#offsets };
    const isEmpty = this.#letterOffsets.length + this.#offsets.length === 0;
    const isLast = cursor.letterFrom >= cursor.letterEnd && cursor.from >= cursor.end;
    return {
      scanned: this.#scanned,
      selection: isEmpty ? NO_TOKEN : SELECTION.encode(selection),
      next: isLast ? NO_TOKEN : CURSOR.encode(cursor),
    };
  }

  async scanLetters(letters: LetterView, isNewestFirst: boolean): Promise<void> {
    const cursor = this.#cursor;
    cursor.letterFrom = Math.max(cursor.letterFrom, letters.start);
    cursor.letterEnd = Math.min(cursor.letterEnd, letters.end);
    let chunk: Chunk | null = null;
    while (cursor.letterFrom < cursor.letterEnd && this.#scanned < SCANNED_MAX) {
      const offset = isNewestFirst ? cursor.letterEnd - 1 : cursor.letterFrom;
      if (!contains(chunk, offset)) {
        if (!this.#mayRead) return;
        chunk = await (isNewestFirst ? this.#readBackward(letters, offset) : letters.read(offset));
        this.#readSize += chunk.bytes;
      }
      const letter = letters.waitingAt(chunk!, offset);
      if (letter !== null && !this.#offer(deadJob(letter), letter.record)) return;
      if (isNewestFirst) cursor.letterEnd--;
      else cursor.letterFrom++;
      if (++this.#scanned % SLICE_LENGTH === 0) await this.#leader.context.yieldTurn();
    }
  }

  /** Returns a chunk that ends near `offset` and contains it. A log can only be read forward. */
  async #readBackward(letters: LetterView, offset: number): Promise<Chunk> {
    for (let lowest = this.#cursor.letterFrom; ;) {
      const from = Math.max(lowest, offset + 1 - this.#lettersPerRead);
      const chunk = await letters.read(from);
      this.#lettersPerRead = chunk.end - from;
      if (offset < chunk.end) return chunk;
      this.#readSize += chunk.bytes;
      lowest = chunk.end;
    }
  }

  async scanUnfinished(): Promise<void> {
    const cursor = this.#cursor;
    const filter = this.#filter;
    const count = SCANNED_MAX - this.#scanned;
    this.#checkLeading();
    const offsets = this.#led.jobs.unfinishedOffsets(cursor, count, filter);
    const needsRecords = filter.needsRecord || this.#page.showsRecords;
    // The scan has its own reader, so that it does not replace the chunks that are cached for claims.
    const records = new LogRecords(this.#leader.replica, { chunksMax: 1 });
    let chunk: Chunk | null = null;
    for (const offset of offsets) {
      cursor.from = offset;
      this.#checkLeading();
      const job = this.#led.jobs.byState(offset);
      let record: StoredRecord | null = null;
      if (needsRecords && filter.matchesJob(job)) {
        const isRetried = job.letterOffset !== NONE;
        if (!this.#mayRead && (isRetried || !contains(chunk, offset))) return;
        if (!isRetried && !contains(chunk, offset)) {
          chunk = await records.loadChunk(offset, READ_AHEAD_SIZE);
          this.#readSize += chunk.bytes;
        }
        record = isRetried ? await this.#loadRetried(offset) : chunk!.at(offset);
      }
      if (!this.#offer(job, record)) return;
      cursor.from = offset + 1;
      if (++this.#scanned % SLICE_LENGTH === 0) await this.#leader.context.yieldTurn();
    }
    if (offsets.length < count) cursor.from = cursor.end;
  }

  /** A retried job is read from its dead letter, because the log may no longer have its record. */
  async #loadRetried(offset: number): Promise<StoredRecord> {
    const { group, letters } = this.#led.dispatcher;
    const row = group.get(offset)!;
    const cached = letters.peek(row);
    if (cached !== null) return cached;
    const record = await letters.load(row);
    this.#readSize += Math.max(READ_AHEAD_SIZE, record.end - record.start);
    return record;
  }

  /** Adds the job to the page if it matches. Returns false if the page has no room for it. */
  #offer(job: JobInfo, record: StoredRecord | null): boolean {
    const facts = factsOf(record);
    if (!this.#filter.matchesRecord(facts) || !this.#filter.matchesJob(job)) return true;
    if (!this.#page.add(job, facts)) return false;
    if (job.state === JobState.DEAD) this.#letterOffsets.push(job.letterOffset);
    else this.#offsets.push(job.offset);
    return true;
  }

  get #mayRead(): boolean {
    return this.#scanned === 0 || (this.#readSize < READ_SIZE_MAX && this.#leader.nowMs < this.#untilMs);
  }

  #checkLeading(): void {
    if (!this.#leader.leads) throw new ProtocolError(ErrorCode.LEADERSHIP_LOST);
    if (!this.#leader.has(this.#led.dispatcher.group)) throw new ProtocolError(ErrorCode.GROUP_NOT_FOUND);
  }
}

function contains(chunk: Chunk | null, offset: number): boolean {
  return chunk !== null && chunk.first <= offset && offset < chunk.end;
}
