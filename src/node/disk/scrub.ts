// Slowly reads all logs again, so that damage is found before a reader needs the data. A *pass* scrubs each log once, up
// to the end that it had at its first turn. The logs take turns. Those that have finished are scrubbed again with up to
// half of the rate, so that a small log does not wait for the pass over a large one.
//
// Invariant: one step runs at a time, and the stored progress is only a hint: without it, a new pass begins.
import type { ScrubCursor } from '../../segment/recovery/scrubber.ts';
import type { NodeContext } from '../context.ts';
import type { LogSlot } from '../logs/opener.ts';
import type { Replicas } from '../logs/replicas.ts';
import { LogScrub } from './scrub-log.ts';

/** The rate of a node with up to 270 GB. */
const BYTES_PER_SECOND = 512 * 1024;
/** A node with more data reads faster, to finish in this time. The seventh day of the week is a margin. */
const PASS_SECONDS = 6 * 86_400;
/** The most that a log reads in one turn, unless a batch or a snapshot is larger. */
const TURN_BYTES_MAX = 4 * 1024 * 1024;
/** The most turns in a second at the usual rate. Opening the files of a small log costs more than reading them. */
const TURNS_PER_SECOND = 8;
/** The pause after startup, between two passes, and between two scrubs of one log. */
const PAUSE_MS = 10_000;
/** The least time between two steps. Each step must open files again, so longer steps use less CPU time per byte. */
const STEP_MS = 2_000;
/** After a delay, the scrubber catches up for at most this time. */
const CATCH_UP_MS = 5_000;

/** The progress in time.json. Its times are those of `TrustedClock.passedMs`. */
export interface StoredScrub {
  /** When the last complete pass ended or, before the first one, when the node began to scrub. */
  readonly sinceMs: number;
  readonly hasCompleted: boolean;
  readonly pass: (PassProgress & { readonly cursors: Record<string, ScrubCursor | null> }) | null;
}

interface PassProgress {
  /** Logs get their first turn in the order of their uids. This is the last one that has had it. */
  lastUid: string;
  /** The size of the logs that have been reached. */
  bytes: number;
  hasFailed: boolean;
}

export class Scrub {
  readonly #context: NodeContext;
  readonly #replicas: Replicas;
  readonly #rate: number;
  readonly #turnCostMin: number;
  /** Null between two passes. */
  #pass: PassProgress | null = null;
  /** The logs that this pass has not finished, in the order of their next turns. */
  readonly #pending = new Map<string, LogScrub>();
  /** The other logs in the same order, each with the monotonic time from which it may have a turn. */
  readonly #repeated = new Map<string, { readonly scrub: LogScrub; readonly fromMs: number }>();
  /** The list of logs that the two queues were last compared with. */
  #slots: readonly LogSlot[] | null = null;
  /** The stored pass, until it is resumed. */
  #stored: StoredScrub['pass'];
  #sinceMs: number;
  #hasCompleted: boolean;
  #pausedUntilMs: number;
  #steppedMs = 0;
  /** The bytes that the two queues may still read. A turn that reads more leaves a debt. */
  #pendingCredit = 0;
  #repeatedCredit = 0;
  #step: Promise<void> | null = null;
  #isClosed = false;

  /** A `rate` of 0 turns the scrubber off. */
  constructor(context: NodeContext, replicas: Replicas, stored?: StoredScrub, rate = BYTES_PER_SECOND) {
    this.#context = context;
    this.#replicas = replicas;
    this.#rate = rate;
    this.#turnCostMin = rate / TURNS_PER_SECOND;
    this.#stored = stored?.pass ?? null;
    this.#sinceMs = stored?.sinceMs ?? context.clock.passedMs();
    this.#hasCompleted = stored?.hasCompleted ?? false;
    this.#pausedUntilMs = context.clock.monotonicMs() + PAUSE_MS;
  }

  /** The time since the last complete pass ended or, before the first one, since the node began to scrub. */
  get ageMs(): number {
    return Math.max(0, Math.round(this.#context.clock.passedMs() - this.#sinceMs));
  }

  get hasCompleted(): boolean {
    return this.#hasCompleted;
  }

  store(): StoredScrub {
    const pass = this.#pass;
    const begun = [...this.#pending].filter(([uid]) => uid <= pass!.lastUid);
    const cursors = Object.fromEntries(begun.map(([uid, { cursor }]) => [uid, cursor]));
    const stored = pass === null ? this.#stored : { ...pass, cursors };
    return { sinceMs: this.#sinceMs, hasCompleted: this.#hasCompleted, pass: stored };
  }

  /** Begins the next step unless one is running. Call it about once a second. */
  tick(nowMs: number): void {
    if (this.#step !== null || this.#rate === 0 || nowMs - this.#steppedMs < STEP_MS) return;
    const seconds = Math.min(nowMs - this.#steppedMs, CATCH_UP_MS) / 1000;
    this.#steppedMs = nowMs;
    if (nowMs < this.#pausedUntilMs) return;
    this.#step = this.#runStep(this.#pass ?? this.#beginPass(), nowMs, seconds).finally(() => {
      this.#step = null;
    });
  }

  #beginPass(): PassProgress {
    const { cursors = {}, lastUid = '', bytes = 0, hasFailed = false } = this.#stored ?? {};
    this.#stored = this.#slots = null;
    this.#repeated.clear();
    for (const slot of [...this.#replicas.slots()].sort((a, b) => (a.uid < b.uid ? -1 : 1))) {
      const cursor = cursors[slot.uid];
      if (slot.uid > lastUid || cursor !== undefined)
        this.#pending.set(slot.uid, this.#scrubOf(slot, cursor));
    }
    this.#pass = { lastUid, bytes, hasFailed };
    return this.#pass;
  }

  #scrubOf(slot: LogSlot, cursor: ScrubCursor | null = null): LogScrub {
    return new LogScrub(this.#context, this.#replicas, slot, cursor);
  }

  async #runStep(pass: PassProgress, nowMs: number, seconds: number): Promise<void> {
    this.#addNewLogs(nowMs);
    const allowance = this.#rate * seconds;
    const repeatedBytes = await this.#repeat(allowance / 2, nowMs);
    const credit = Math.max(allowance - repeatedBytes, allowance / 2, (pass.bytes / PASS_SECONDS) * seconds);
    this.#pendingCredit = Math.min(this.#pendingCredit, this.#turnCostMin) + credit;
    // The iterator also visits the entries that are added again.
    for (const [uid, scrub] of this.#pending) {
      if (this.#pendingCredit < this.#turnCostMin || this.#isClosed) return;
      const { sizeBytes } = scrub;
      this.#pendingCredit -= await this.#giveTurn(scrub, this.#pendingCredit, this.#pending.size);
      pass.bytes += scrub.sizeBytes - sizeBytes;
      // A log cannot be opened during a shutdown, which is no failure of the pass.
      if (this.#isClosed) return;
      pass.hasFailed ||= scrub.state === 'failed';
      if (uid > pass.lastUid) pass.lastUid = uid;
      this.#pending.delete(uid);
      if (scrub.state === 'unfinished') this.#pending.set(uid, scrub);
      else this.#repeatLater(scrub.slot, nowMs);
    }
    this.#pass = null;
    this.#pausedUntilMs = nowMs + PAUSE_MS;
    if (pass.hasFailed) return;
    this.#sinceMs = this.#context.clock.passedMs();
    this.#hasCompleted = true;
  }

  /** Gives turns to the logs that the pass does not wait for. Returns the bytes that they cost. */
  async #repeat(allowance: number, nowMs: number): Promise<number> {
    const credit = Math.min(this.#repeatedCredit, this.#turnCostMin) + allowance;
    this.#repeatedCredit = credit;
    for (const [uid, turn] of this.#repeated) {
      if (this.#repeatedCredit < this.#turnCostMin || this.#isClosed) break;
      if (turn.fromMs > nowMs) continue;
      this.#repeatedCredit -= await this.#giveTurn(turn.scrub, this.#repeatedCredit, this.#repeated.size);
      this.#repeated.delete(uid);
      if (turn.scrub.state === 'unfinished') this.#repeated.set(uid, turn);
      else this.#repeatLater(turn.scrub.slot, nowMs);
    }
    return credit - this.#repeatedCredit;
  }

  /** Returns what the turn has cost. The `logCount` logs of a queue share its credit. */
  async #giveTurn(scrub: LogScrub, credit: number, logCount: number): Promise<number> {
    const share = Math.max(credit / logCount, Math.min(credit, this.#rate / 2));
    const bytes = await scrub.takeTurn(Math.ceil(Math.min(share, TURN_BYTES_MAX)));
    return Math.max(bytes, this.#turnCostMin);
  }

  #repeatLater(slot: LogSlot, nowMs: number): void {
    // A slot that has ended may have a successor with the same uid.
    if (slot.ended !== null) this.#slots = null;
    else this.#repeated.set(slot.uid, { scrub: this.#scrubOf(slot), fromMs: nowMs + PAUSE_MS });
  }

  /** The pass does not wait for logs that are created after its beginning. */
  #addNewLogs(nowMs: number): void {
    const slots = this.#replicas.slots();
    if (slots === this.#slots) return;
    this.#slots = slots;
    for (const slot of slots) {
      if (!this.#pending.has(slot.uid) && !this.#repeated.has(slot.uid)) this.#repeatLater(slot, nowMs);
    }
  }

  /** Resolves when the current step has ended. That step may be waiting for a log to open. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#step;
  }
}
