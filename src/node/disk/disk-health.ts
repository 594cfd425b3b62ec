// Tracks whether the data directory's disk works: the age of its oldest unfinished operation, and whether it
// accepts writes. A stalled disk returns no error, so only that age can reveal it.
//
// Invariant: ages exclude pauses of this process. After a pause, finished operations may still be waiting for
// their callbacks, so the pause says nothing about the disk.
import { DiskError, isShortage } from '../../index/disk.ts';
import type { LogEvent } from '../../replica/context.ts';
import { explainCode } from '../../segment/damage.ts';
import { DIRECTORY_LOST } from '../../segment/lock/ownership.ts';
import { Impairment, RECOVERY_MS } from '../impairments.ts';

/** What follows when the oldest unfinished operation reaches each age. */
export const AFTER_MS = {
  /** The recovery period of a suspect disk restarts. */
  extendSuspicion: 1_000,
  /** The disk is stuck: the node passes requests to other nodes, and its peers do not count on its disk. */
  passRequestsOn: 3_000,
  /** The status and the server log report the disk. */
  report: 5_000,
  /** The node's replicas are no longer in sync. */
  leaveSync: 15_000,
} as const;
/** A disk counts as stuck for this much longer, so that a series of slow operations is one incident. */
const SETTLE_MS = 5_000;
/** A late tick counts as at most this. */
const TICK_MS_MAX = 100;

/** These errors concern a name or the directory's lock, and not the disk. */
const HARMLESS_CODES: ReadonlySet<string> = new Set(['ENOENT', 'EEXIST', 'ENOTEMPTY', DIRECTORY_LOST]);

interface Operation {
  readonly call: string;
  readonly path: string;
  readonly sinceMs: number;
}

export class DiskHealth {
  /** A monotonic time that excludes pauses of this process. */
  nowMs = 0;
  /** True once any operation has failed. Replicas may have stopped, even if the disk works again. */
  hadError = false;
  /** The number of operations that have succeeded. */
  finishedCount = 0;
  readonly #logEvent: LogEvent;
  /** Oldest first. */
  readonly #unfinished = new Set<Operation>();
  /** When the operation that was then the oldest last succeeded. */
  #advancedAtMs = 0;
  #tickedMs: number | null = null;
  #stuckAtMs = -Infinity;
  #suspectAtMs = -Infinity;
  /** The longest operation of the current incident, if it has reached `AFTER_MS.report`. */
  #stall: { readonly operation: Operation; readonly ageMs: number } | null = null;
  /** The error of the last failed probe in the current incident. */
  #failure: DiskError | null = null;
  #isFailing = false;

  constructor(logEvent: LogEvent) {
    this.#logEvent = logEvent;
  }

  /** Counts an operation as unfinished until `result` settles, and returns `result`. */
  watch<T>(call: string, path: string, result: Promise<T>): Promise<T> {
    const operation = { call, path, sinceMs: this.nowMs };
    this.#unfinished.add(operation);
    result.then(
      () => {
        if (operation === this.#oldest) this.#advancedAtMs = this.nowMs;
        this.#unfinished.delete(operation);
        this.finishedCount++;
      },
      (error: unknown) => {
        this.#unfinished.delete(operation);
        this.noteError(error);
      },
    );
    return result;
  }

  /** One error may concern only one file, so it merely starts the probes, which decide about the disk. */
  noteError(error: unknown): void {
    if (!isDiskFault(error)) return;
    this.hadError = true;
    this.#suspectAtMs = this.nowMs;
  }

  /** Records that this disk has held up a commit which the other replicas had synced. */
  noteLag(): void {
    this.#suspectAtMs = this.nowMs;
  }

  /** Runs `writeAndSync`, and records whether the disk has accepted it. A full disk has not failed. */
  async probe(writeAndSync: () => Promise<void>): Promise<void> {
    try {
      await writeAndSync();
      this.#isFailing = false;
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      this.#isFailing = isDiskFault(error);
      if (!this.#isFailing) return;
      if (this.#failure === null) this.#logEvent('error', 'disk failed', { reason: explainCode(error.code) });
      this.#failure = error;
      this.#stuckAtMs = this.nowMs;
    }
  }

  tick(monotonicMs: number): void {
    this.nowMs += Math.min(monotonicMs - (this.#tickedMs ?? monotonicMs), TICK_MS_MAX);
    this.#tickedMs = monotonicMs;
    const { oldestMs } = this;
    if (oldestMs >= AFTER_MS.passRequestsOn || this.#isFailing)
      this.#stuckAtMs = this.#suspectAtMs = this.nowMs;
    else if (oldestMs >= AFTER_MS.extendSuspicion && this.isSuspect) this.#suspectAtMs = this.nowMs;
    if (oldestMs >= (this.#stall?.ageMs ?? AFTER_MS.report)) this.#noteStall(oldestMs);
    if (this.isStuck || (this.#stall === null && this.#failure === null)) return;
    this.#stall = this.#failure = null;
    this.#logEvent('info', 'disk works again');
  }

  #noteStall(ageMs: number): void {
    const operation = this.#oldest as Operation;
    const { call, path } = operation;
    if (this.#stall === null) this.#logEvent('error', 'disk stalled', { call, path, ms: Math.round(ageMs) });
    this.#stall = { operation, ageMs };
  }

  get #oldest(): Operation | undefined {
    return this.#unfinished.values().next().value;
  }

  /** The age of the oldest unfinished operation as of the last tick, or 0 if there is none. */
  get oldestMs(): number {
    return this.nowMs - (this.#oldest?.sinceMs ?? this.nowMs);
  }

  /** Like `oldestMs`, but without the time in which that operation was queued behind earlier ones. */
  get blockedMs(): number {
    return Math.min(this.oldestMs, this.nowMs - this.#advancedAtMs);
  }

  /** Whether the last probe has failed. */
  get isFailing(): boolean {
    return this.#isFailing;
  }

  /** See `Impairment.DISK_STUCK`. */
  get isStuck(): boolean {
    return this.nowMs - this.#stuckAtMs < SETTLE_MS;
  }

  /** See `Impairment.DISK_SUSPECT`. */
  get isSuspect(): boolean {
    return this.nowMs - this.#suspectAtMs < RECOVERY_MS;
  }

  /** Whether the disk is failing, or has been stalled for so long that nobody should wait for it. */
  get isBroken(): boolean {
    return this.#isFailing || this.oldestMs >= AFTER_MS.leaveSync;
  }

  /** Whether the disk has not been stuck for a minute. */
  get hasRecovered(): boolean {
    return this.nowMs - this.#stuckAtMs >= RECOVERY_MS;
  }

  get impairments(): number {
    return (this.isStuck ? Impairment.DISK_STUCK : 0) | (this.isSuspect ? Impairment.DISK_SUSPECT : 0);
  }

  /** Describes the current incident for people, or returns '' if there is none. */
  get problem(): string {
    if (this.#failure !== null) return `its disk has failed: ${explainCode(this.#failure.code)}`;
    if (this.#stall === null) return '';
    const { operation, ageMs } = this.#stall;
    const path = operation.path || 'the data directory';
    return `its disk is stalled: "${operation.call}" on ${path} has taken ${Math.floor(ageMs / 1000)} s`;
  }
}

function isDiskFault(error: unknown): boolean {
  return error instanceof DiskError && !isShortage(error) && !HARMLESS_CODES.has(error.code);
}
