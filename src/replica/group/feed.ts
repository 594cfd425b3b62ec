// What a group passes to its replica: entries of the log (`RaftFeed`), and confirmations of leadership for linearizable
// reads (`RaftReads`). Neither decides what is committed or who leads (group.ts).
import type { Index } from '../../raft/types.ts';
import type { SegmentedLog } from '../../segment/log.ts';
import { batchSize, isControl } from '../../wire/batch.ts';
import type { ReplicaState } from '../state.ts';
import type { RaftLogPort } from './log-port.ts';
import type { GroupEvents } from './ports.ts';

/** Bytes read from disk at once to be applied. */
const APPLY_BYTES_MAX = 1024 * 1024;

/** How long it waits after a failed read before it reads again. */
const READ_AGAIN_MS = 1_000;

/** A tail that was read from disk. It counts only while the log has the same generation. */
interface ReadTail {
  readonly from: Index;
  readonly to: Index;
  readonly generation: number;
  readonly buffers: readonly Buffer[];
}

/**
 * Feeds a replica from its log: committed entries while another replica leads, and the uncommitted tail when this one
 * is elected. Entries in memory are passed on at once. Others are read first, one read at a time, and then the group
 * goes on.
 *
 * Invariant: entries come in order, each once; a tail is shown whole or not at all.
 */
export class RaftFeed {
  /** Null until the replica is ready to be told. */
  events: GroupEvents | null = null;
  /** Nothing more is passed on, because the group was closed or its state cannot be trusted. */
  ended = false;
  readonly #log: SegmentedLog;
  readonly #port: RaftLogPort;
  readonly #state: ReplicaState;
  /** Called when a read has ended: false = it failed. */
  readonly #goOn: (read: boolean) => void;
  #reading = false;
  /** The last read has failed. */
  #unread = false;
  #readAgainMs = 0;
  #tail: ReadTail | null = null;

  constructor(log: SegmentedLog, port: RaftLogPort, state: ReplicaState, goOn: (read: boolean) => void) {
    this.#log = log;
    this.#port = port;
    this.#state = state;
    this.#goOn = goOn;
  }

  /** Whether to read again what could not be read: it may be repaired by now, or the failure may have passed. */
  readsAgain(nowMs: number): boolean {
    if (!this.#unread || nowMs < this.#readAgainMs) return false;
    this.#unread = false;
    this.#readAgainMs = nowMs + READ_AGAIN_MS;
    return true;
  }

  /** Applies up to `commitIndex`. False when that needs a read; the group calls again after it. */
  apply(commitIndex: Index): boolean {
    while (this.#state.appliedIndex < commitIndex && !this.ended) {
      if (this.#reading || this.#unread) return false;
      const from = this.#state.appliedIndex + 1;
      const range = this.#log.borrowCached(from, APPLY_BYTES_MAX, commitIndex);
      if (range === null) {
        void this.#readAndApply(from, commitIndex);
        return false;
      }
      this.#applyAll(range.buffers);
    }
    return !this.ended;
  }

  /** Reports a commit to a replica that leads, and so knows the entries. */
  commit(commitIndex: Index): void {
    if (commitIndex > this.#state.appliedIndex) this.events!.committed(commitIndex);
  }

  /** Tells the replica that it is elected, and shows it the uncommitted tail. False when that needs a read first. */
  showTail(): boolean {
    if (this.#reading || this.#unread || this.ended) return false;
    const from = this.#state.appliedIndex + 1;
    const to = this.#log.lastIndex;
    const tail = from > to ? [] : this.#tailOf(from, to);
    if (tail === null) {
      void this.#readTail(from, to);
      return false;
    }
    this.#tail = null;
    const events = this.events!;
    events.elected();
    for (const buffer of tail) {
      for (let at = 0; at < buffer.length; at += batchSize(buffer, at)) events.replay(buffer, at);
    }
    return true;
  }

  /** Shows the entry that the group itself has just appended, while the replica leads. */
  showOwnEntry(): void {
    const index = this.#log.lastIndex;
    for (const buffer of this.#log.readCached(index, 1, index)!.buffers) this.events!.replay(buffer, 0);
  }

  #tailOf(from: Index, to: Index): readonly Buffer[] | null {
    const tail = this.#tail;
    if (tail !== null && tail.from === from && tail.to === to && tail.generation === this.#log.generation) return tail.buffers;
    return this.#port.read(from, to);
  }

  #applyAll(buffers: readonly Buffer[]): void {
    for (const buffer of buffers) {
      for (let start = 0; start < buffer.length && !this.ended; ) {
        // Data goes in runs, so that readers get it together.
        let end = start + batchSize(buffer, start);
        if (!isControl(buffer, start)) while (end < buffer.length && !isControl(buffer, end)) end += batchSize(buffer, end);
        this.events!.apply(buffer, start, end);
        start = end;
      }
    }
  }

  async #readAndApply(from: Index, to: Index): Promise<void> {
    this.#reading = true;
    const range = await this.#port.loadSome(from, APPLY_BYTES_MAX, to);
    this.#reading = false;
    if (this.ended) return;
    if (range !== null) this.#applyAll(range);
    else this.#unread = true;
    this.#goOn(range !== null);
  }

  async #readTail(from: Index, to: Index): Promise<void> {
    this.#reading = true;
    const { generation } = this.#log;
    const buffers = await this.#port.load(from, to);
    this.#reading = false;
    if (this.ended) return;
    // The tail was truncated during the read, so there is another one now.
    const stale = buffers === null && this.#log.generation !== generation;
    this.#tail = buffers === null ? null : { from, to, generation, buffers };
    this.#unread = buffers === null && !stale;
    this.#goOn(!this.#unread);
  }
}

/**
 * Tickets for linearizable reads, from the core's confirmation (ReadIndex, thesis §6.4) until the confirmed index is
 * applied here. Tickets and confirmations come in order, so each step is a short queue of numbers.
 *
 * Invariant: `confirmed` only rises. It reaches a ticket only once everything that was committed when the ticket was
 * taken is applied.
 */
export class RaftReads {
  /** Highest ticket whose answer may be given. */
  confirmed = 0;
  #ticket = 0;
  /** Asked, not yet confirmed: tickets and the core's sequences. */
  readonly #asked: Array<{ readonly ticket: number; readonly sequence: number }> = [];
  /** Confirmed as of an index that is not applied yet. */
  readonly #confirmedAt: Array<{ readonly ticket: number; readonly index: Index }> = [];

  get undecided(): boolean {
    return this.#asked.length > 0 || this.#confirmedAt.length > 0;
  }

  /** The leader has named its commit index, and the entries up to there are not applied here yet. */
  get awaitsEntries(): boolean {
    return this.#confirmedAt.length > 0;
  }

  get lastTicket(): number {
    return this.#ticket;
  }

  /** A ticket that is confirmed at once. */
  takeConfirmed(): number {
    this.confirmed = ++this.#ticket;
    return this.#ticket;
  }

  /** A ticket that the core does not confirm. The caller raises `confirmed`. */
  takeUnconfirmed(): number {
    return ++this.#ticket;
  }

  take(sequence: number): number {
    this.#asked.push({ ticket: ++this.#ticket, sequence });
    return this.#ticket;
  }

  /** Leadership was confirmed after the reads up to `sequence` came. They may be answered once `index` is applied. */
  settle(sequence: number, index: Index): void {
    let ticket = 0;
    while (this.#asked.length > 0 && this.#asked[0]!.sequence <= sequence) ticket = this.#asked.shift()!.ticket;
    if (ticket > 0) this.#confirmedAt.push({ ticket, index });
  }

  /** True when more tickets are confirmed than before. */
  applied(index: Index): boolean {
    const before = this.confirmed;
    while (this.#confirmedAt.length > 0 && this.#confirmedAt[0]!.index <= index) {
      this.confirmed = this.#confirmedAt.shift()!.ticket;
    }
    return this.confirmed > before;
  }

  /** Reads up to `sequence` will not be confirmed. `GroupEvents.lost` tells those who wait. */
  fail(sequence: number): void {
    while (this.#asked.length > 0 && this.#asked[0]!.sequence <= sequence) this.#asked.shift();
    this.#confirmedAt.length = 0;
  }
}
