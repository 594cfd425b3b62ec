// One run of compaction on a log's leader: what its steps share, and the pauses between them.
//
// Invariant: every method that waits throws InterruptedError afterwards unless this node still leads the log in the
// same term. What a step has learned about uncommitted records holds only within that term.
import { COMPACTION, type Compaction, compactionOf } from '../../replica/modules/compaction/compaction.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { Latch } from '../../segment/gates.ts';
import { ProtocolError } from '../../wire/errors.ts';
import type { KeyIndex } from '../key-index/key-index.ts';
import type { CompactionLimits } from './limits.ts';
import { LogScan, type ScannedBatch } from './scan.ts';

/** While clients append, compaction runs for this long and then waits for the next tick. */
const SLICE_MS = 12;
/** It stops yielding to clients once they have appended this much and doubled the log, or it might never finish. */
const BACKLOG_BYTES_MIN = 64 * 1024 * 1024;
const COMMIT_WAIT_MS = 30_000;

/** The node no longer leads the log, or its writes are paused. The next leader task starts over. */
export class InterruptedError extends Error {
  override name = 'InterruptedError';
}

export class CompactionRun {
  readonly replica: LogReplica;
  readonly index: KeyIndex;
  readonly limits: CompactionLimits;
  /** The size of the copies that this run has appended. */
  copiedBytes = 0;
  readonly #ticked = new Latch();
  readonly #term: number;
  readonly #generation: number;
  readonly #appendedBytes: number;
  readonly #backlogBytesMax: number;
  #isStopped = false;
  #sliceStartMs: number;
  #recordsProduced: number;

  constructor(index: KeyIndex, limits: CompactionLimits) {
    const { replica } = index;
    this.replica = replica;
    this.index = index;
    this.limits = limits;
    this.#term = replica.group.term;
    this.#generation = replica.log.generation;
    this.#appendedBytes = replica.appendedBytes;
    this.#backlogBytesMax = Math.max(BACKLOG_BYTES_MIN, replica.log.sizeBytes);
    this.#sliceStartMs = replica.context.clock.monotonicMs();
    this.#recordsProduced = replica.context.counters.recordsProduced;
  }

  /** The leader's view of the state. */
  get state(): Compaction {
    this.requireLeading();
    return compactionOf(this.replica.overlay.modules)!;
  }

  get isLeading(): boolean {
    const { group, log, condition } = this.replica;
    const isSameLog = group.term === this.#term && log.generation === this.#generation;
    return isSameLog && condition.writes === 0 && !this.#isStopped && !this.index.isClosed;
  }

  requireLeading(): void {
    if (!this.isLeading) throw new InterruptedError();
  }

  store(state: Compaction): void {
    if (state !== this.state) this.replica.modules.stage(COMPACTION, state);
  }

  tick(): void {
    this.#ticked.release();
  }

  stop(): void {
    this.#isStopped = true;
    this.#ticked.release();
  }

  scanFrom(start: number): LogScan {
    return new LogScan(this.index, start, this.limits.windowBytes);
  }

  /** Visits the next window of a scan, and then lets other work run. */
  async step(scan: LogScan, end: number, visit: (batch: ScannedBatch) => void): Promise<void> {
    this.requireLeading();
    await scan.step(end, visit);
    await this.pause();
  }

  /** Waits until everything in the log is committed. */
  async committed(): Promise<void> {
    const { modules, context } = this.replica;
    this.requireLeading();
    await modules.committed(context.clock.monotonicMs() + COMMIT_WAIT_MS).catch((error: unknown) => {
      throw error instanceof ProtocolError ? new InterruptedError() : error;
    });
    this.requireLeading();
  }

  async nextTick(): Promise<void> {
    this.requireLeading();
    await this.#ticked.wait();
    this.requireLeading();
  }

  /** Lets other work run. */
  async pause(): Promise<void> {
    const { context, appendedBytes } = this.replica;
    await context.yieldTurn();
    this.requireLeading();
    if (context.clock.monotonicMs() - this.#sliceStartMs < SLICE_MS) return;
    const { recordsProduced } = context.counters;
    const isBehind = appendedBytes - this.#appendedBytes - this.copiedBytes > this.#backlogBytesMax;
    if (recordsProduced !== this.#recordsProduced && !isBehind) await this.nextTick();
    this.#recordsProduced = recordsProduced;
    this.#sliceStartMs = context.clock.monotonicMs();
  }
}
