// The owner's loop: one round at a time takes a cut of all logs, ships it, and reports it. A round without
// anything to ship asks whether the next pack exists, if somebody waits. An idle node has no round.
//
// Invariant: a cut is reported only after a request that started after its capture has shown that this node
// still owned the bucket. The exception is a cut with no new data and no waiters.
import { DiskError } from '../../../index/disk.ts';
import { assert } from '../../../wire/assert.ts';
import { ignoreError } from '../../../wire/errors.ts';
import { Alarm } from '../alarm.ts';
import { LocalReadError } from '../errors.ts';
import type { NoteFile } from '../local/note.ts';
import type { BucketOptions, BucketPorts } from '../ports.ts';
import type { Traffic } from '../requests.ts';
import type { BucketCompactor } from '../compaction/compactor.ts';
import { isExplainedByTrim, startsOver, shipCut } from './consistent-cut.ts';
import type { PackWriter } from './pack-writer.ts';
import type { Hold, ConsistentCut, Tracker } from './tracker.ts';

/**
 * The owner pauses after this many back-to-back packs. Otherwise a successor's fence might never win the race
 * for the next pack number.
 */
const PACKS_IN_A_ROW_MAX = 50;
const GAP_MS_MAX = 2_000;
/**
 * The number of read failures since the last upload that indicates damage. A read of a file that was trimmed, or
 * removed with its log, does not count, because no file is held while the bucket's requests fail.
 */
const READ_FAILURES_BEFORE_WARNING = 4;
/** The retries take a few seconds, because an undelete also makes a deleted log unreadable for a moment. */
const TRASH_READ_FAILURES_MAX = 9;

interface ShipperParts {
  readonly ports: BucketPorts;
  readonly options: BucketOptions;
  readonly traffic: Traffic;
  readonly tracker: Tracker;
  readonly writer: PackWriter;
  readonly compactor: BucketCompactor;
  readonly note: NoteFile;
  readonly nodeId: string;
  readonly activeVersion: () => number;
}

export class Shipper {
  /** The reason why the log files cannot be uploaded, or null if they can. */
  readError: string | null = null;
  readonly #parts: ShipperParts;
  readonly #alarm: Alarm;
  /**
   * The earliest time for the next upload and, below, the time when the last upload completed. Both are
   * monotonic.
   */
  #nextAtMs = -Infinity;
  #answeredAtMs = -Infinity;
  #sleepsUntilMs = Infinity;
  #pausedUntilMs = -Infinity;
  #packsInARow = 0;
  #readFailures = 0;
  /** The read failures that no trim or removal explains. */
  #suspectFailures = 0;
  #trashFailures = 0;
  #wasReadExcused = false;
  #isHurried = false;
  /** The next round must end with a pack above this number, even an empty one. */
  #forcedAfterPack = -1;
  /**
   * A pack number that still has to be saved as `changedAt` in `bucket.json` because the write failed, or 0
   * if there is none.
   */
  #unnotedChange = 0;

  constructor(parts: ShipperParts) {
    this.#parts = parts;
    this.#alarm = new Alarm(parts.ports);
    parts.tracker.onWork = () => this.#wakeIfSooner();
    parts.compactor.onWork = () => this.#wakeIfSooner();
  }

  /** Runs rounds until it rejects with FencedError or EndedError. It never resolves. */
  async run(): Promise<never> {
    const { traffic, ports } = this.#parts;
    for (;;) {
      traffic.throwIfEnded();
      this.#sleepsUntilMs = this.#dueAtMs();
      const waitMs = this.#sleepsUntilMs - ports.clock.monotonicMs();
      if (waitMs > 0) await this.#alarm.sleep(waitMs);
      else await this.#round().catch((error: unknown) => this.#readFailed(error));
    }
  }

  /** Ignores the upload interval from now on. */
  hurry(): void {
    this.#isHurried = true;
    this.#alarm.ring();
  }

  /** Starts no upload before the monotonic time `untilMs`, except at shutdown. Replaces an earlier pause. */
  pauseUntil(untilMs: number): void {
    this.#pausedUntilMs = untilMs;
    this.#wakeIfSooner();
  }

  /** Writes a pack even if there is nothing to upload. */
  forcePack(): void {
    this.#forcedAfterPack = this.#parts.writer.ledger.number;
    this.#wakeIfSooner();
  }

  /** Uploads the backlog before the node starts. Rejects like `#round`, but not because of a deleted log. */
  async firstRound(): Promise<void> {
    const { tracker } = this.#parts;
    for (;;) {
      try {
        return await this.#round();
      } catch (error) {
        if (!tracker.isAboutTrash(error)) throw error;
        tracker.dropFromTrash(error);
      }
    }
  }

  /** Rejects with LocalReadError, FencedError or EndedError. */
  async #round(): Promise<void> {
    const { ports, options, tracker, writer, compactor, activeVersion } = this.#parts;
    const startedMs = ports.clock.monotonicMs();
    const cut = tracker.capture();
    const hold = this.#holdFor(cut);
    const base = compactor.beginIfDue();
    tracker.holds.add(hold);
    try {
      const hasWritten = await shipCut(writer, cut, {
        nodeId: this.#parts.nodeId,
        // The bucket may lack acknowledged records of a log that is left out.
        ack: tracker.withholdsAcked ? 'disk' : options.ack,
        activeVersion: activeVersion(),
        objectSize: options.limits.objectSize,
        isForced: base?.needsPack === true || this.#isForced,
        beforeChange: (first) => this.#noteChange(first),
      });
      if (hasWritten) this.#pace(startedMs);
      else if (cut.waiters !== null) await writer.probe();
    } catch (error) {
      this.#wasReadExcused = isExplainedByTrim(cut, error) || tracker.isAboutRemovedLog(error);
      base?.giveUp();
      tracker.giveBack(cut);
      throw error;
    } finally {
      tracker.holds.delete(hold);
    }
    for (const { descriptor, endIndex } of cut.logs) {
      const stored = writer.ledger.find(descriptor.uid);
      assert(
        stored !== undefined && stored.end.index >= endIndex,
        'the bucket has every entry of a reported cut',
      );
    }
    this.#readFailures = this.#suspectFailures = this.#trashFailures = 0;
    this.readError = null;
    base?.write();
    tracker.shipped(cut);
    if (this.#unnotedChange > 0) await this.#noteChange(this.#unnotedChange);
    if (base !== null) await this.#noteOwned();
  }

  /** Whether to upload an empty pack. Never at shutdown, when it would cancel the handover to a standby. */
  get #isForced(): boolean {
    return !this.#isHurried && this.#forcedAfterPack === this.#parts.writer.ledger.number;
  }

  #dueAtMs(): number {
    const { tracker, compactor } = this.#parts;
    const packAtMs = this.#isHurried ? -Infinity : Math.max(this.#nextAtMs, this.#pausedUntilMs);
    if (tracker.isDirty || this.#isForced) return packAtMs;
    return tracker.isAwaited ? -Infinity : Math.max(packAtMs, compactor.dueAtMs);
  }

  #wakeIfSooner(): void {
    if (this.#dueAtMs() < this.#sleepsUntilMs) this.#alarm.ring();
  }

  /**
   * Chooses the logs to protect from trimming and removal during the upload: those uploaded from their start, or
   * all of them after a read failure. Other logs may be trimmed while their entries are sent, and then start over
   * in the next cut. Always holding every log would fill the disk if the link is slower than the producers.
   */
  #holdFor({ logs }: ConsistentCut): Hold {
    const { ledger } = this.#parts.writer;
    const held = logs.filter((log) => this.#readFailures > 0 || startsOver(ledger, log));
    return new Map(held.map(({ descriptor, firstIndex }) => [descriptor.uid, firstIndex]));
  }

  #pace(startedMs: number): void {
    const nowMs = this.#parts.ports.clock.monotonicMs();
    const gapMs = Math.min(2 * (nowMs - startedMs), GAP_MS_MAX);
    this.#packsInARow = startedMs - this.#answeredAtMs < gapMs ? this.#packsInARow + 1 : 0;
    this.#answeredAtMs = nowMs;
    this.#nextAtMs = startedMs + this.#parts.options.intervalMs;
    if (this.#packsInARow < PACKS_IN_A_ROW_MAX) return;
    this.#packsInARow = 0;
    this.#nextAtMs = Math.max(this.#nextAtMs, nowMs + gapMs);
  }

  /**
   * Saves `changedAt` in `bucket.json`. If the disk is full, the change is uploaded anyway, because an
   * outdated note only forces a download at the next startup.
   */
  async #noteChange(changedAt: number): Promise<void> {
    this.#parts.traffic.throwIfEnded();
    try {
      await this.#parts.note.update({ changedAt });
      this.#unnotedChange = 0;
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      this.#unnotedChange = changedAt;
    }
  }

  /** Saves the last upload's number in `bucket.json`. A failure only makes a later takeover download more. */
  async #noteOwned(): Promise<void> {
    const { traffic, note, writer } = this.#parts;
    traffic.throwIfEnded();
    await note.update({ ownedAt: writer.ledger.number }).catch(ignoreError(DiskError));
  }

  async #readFailed(error: unknown): Promise<void> {
    if (!(error instanceof LocalReadError)) throw error;
    const { tracker } = this.#parts;
    this.#readFailures++;
    if (tracker.isAboutTrash(error)) {
      if (++this.#trashFailures >= TRASH_READ_FAILURES_MAX) return tracker.dropFromTrash(error);
    } else if (!this.#wasReadExcused && ++this.#suspectFailures === READ_FAILURES_BEFORE_WARNING) {
      this.readError = error.message;
      this.#parts.ports.logEvent('error', 'logs cannot be shipped', {
        reason: error.message,
        effect: 'no log is uploaded any more, and with --bucket-ack bucket no record is acknowledged',
        remedy: 'check the disk; a node with an empty --data-dir restores from the bucket',
      });
    }
    if (this.#readFailures > 1) await this.#parts.traffic.pause(this.#readFailures - 1);
  }
}
