// Writes bases, and deletes the objects that they have replaced. One job runs at a time. A base is planned when a
// consistent cut is captured, and written once the bucket has that cut. If objects are missing, the next base is
// written from the disk alone, which repairs the bucket.
//
// Invariant: the objects that a base replaces are deleted only after this node has confirmed that it still
// owned the bucket after writing that base. Otherwise a fenced owner could delete runs that its successor
// references.
import type { TimeKept } from '../../../node/time/ages.ts';
import { Latch } from '../../../segment/gates.ts';
import { assert } from '../../../wire/assert.ts';
import { ProtocolError } from '../../../wire/errors.ts';
import { Alarm } from '../alarm.ts';
import { BucketError, EndedError, LocalReadError, unlessStoreError } from '../errors.ts';
import { type Base, descriptorOf } from '../format/contents.ts';
import { isDeleted, type Ledger } from '../ledger.ts';
import type { BucketLimits, BucketPorts } from '../ports.ts';
import { RETRY_BRIEFLY, RETRY_FOREVER, Requests, type Traffic } from '../requests.ts';
import { deletePermissionOf, StoreError } from '../store.ts';
import type { Hold, Tracker } from '../write/tracker.ts';
import { findMissing, unsweptSinceMs } from './audit.ts';
import { gapsOf, type LogPlan, planBase } from './base-plan.ts';
import { type AsOf, asOf, writeBase } from './base-writer.ts';
import { Deletion } from './deletion.ts';
import { type ErasureWork, VersionEraser } from './erasure.ts';
import { Renewal } from './renewal.ts';
import { Sweeper } from './sweep.ts';

/**
 * The number of consecutive failures that indicates damage. A single failure is normal: a base is also
 * abandoned when a log's files disappear while it is being written, as after an undelete.
 */
const FAILURES_BEFORE_WARNING = 3;
const RETRY_MS = 1_000;
const RETRY_MS_MAX = 60_000;
/** Margin for the store's clock, which has a resolution of one second. */
const DATE_SLACK_MS = 2_000;

interface CompactorParts {
  readonly ports: BucketPorts;
  readonly limits: BucketLimits;
  readonly traffic: Traffic;
  readonly tracker: Tracker;
  readonly ledger: Ledger;
  /** The newest base in the bucket once this node's fence was written. */
  readonly base: Base | null;
}

/** A base that is planned but not yet written. The caller must call exactly one of `write` and `giveUp`. */
interface PlannedBase {
  /**
   * Whether a new pack (upload) must precede this base (compacted state). True if the last pack already has a
   * base. Also true for a repair, because writing a pack proves that no other node has taken over.
   */
  readonly needsPack: boolean;
  write(): void;
  giveUp(): void;
}

/** Rethrows the error, unless it means that this node was fenced or is shutting down. */
function unlessStopped(error: unknown): void {
  if (!(error instanceof EndedError || error instanceof ProtocolError)) throw error;
}

export class BucketCompactor {
  /** Called when `dueAtMs` may have moved earlier. */
  onWork: () => void = () => {};
  /** Called when a base could not be written. */
  onFailure: () => void = () => {};
  /** Returns the state that the node stores in `time.json`. No base is written until this is set. */
  time: (() => TimeKept) | null = null;
  base: Base | null;
  /** The number of missing objects that the next base must replace. */
  missingObjects = 0;
  repairs = 0;
  /** The number of obsolete objects that the last sweep could not delete. */
  undeletedObjects = 0;
  readonly #parts: CompactorParts;
  readonly #sweeper: Sweeper;
  readonly #renewal: Renewal;
  readonly #eraser: VersionEraser;
  readonly #jobEnded = new Latch();
  #isBusy = false;
  #isWanted = false;
  /** True if an audit has found objects missing, and has not yet confirmed that this node is the owner. */
  #suspectsLoss = false;
  /** After a failed deletion, new bases trigger no sweep until the sweep timer fires. */
  #isSweepDeferred = false;
  /** The value of `ledger.packBytes` as of the last base. */
  #bytesAtBase = 0;
  /** When the ages of records that no base covers must be stored, in monotonic milliseconds. */
  #agesDueAtMs = Infinity;
  #failures = 0;
  /** The failures among them that were reads of live logs. */
  #readFailures = 0;
  #retryAtMs = -Infinity;
  /** The newest base after which ownership was confirmed. The objects that it replaces may be deleted. */
  #confirmed: Base | null = null;
  #cancelSweep: () => void = () => {};
  #cancelAudit: () => void = () => {};

  constructor(parts: CompactorParts) {
    this.#parts = parts;
    this.base = parts.base;
    const { traffic, limits, tracker } = parts;
    const requests = new Requests(traffic, RETRY_BRIEFLY);
    this.#sweeper = new Sweeper(requests);
    this.#renewal = new Renewal(requests, limits, () => this.base);
    this.#eraser = new VersionEraser({
      requests,
      retryMs: limits.keepMs + DATE_SLACK_MS,
      work: () => this.#erasureWork,
      onResult: (keepsErasedValues) => {
        tracker.keepsErasedValues = keepsErasedValues;
      },
    });
    tracker.hasErased ||= parts.base?.hasErased === true;
  }

  /** Checks the bucket, and resumes the cleanup that earlier owners did not finish. */
  begin(): void {
    void this.#jobInTurn(async () => {
      await this.#audit();
      this.#parts.tracker.onErasure = () => this.#eraser.wake();
      this.#eraser.wake();
      await this.#inheritGarbage().catch(unlessStoreError);
    });
  }

  /** When the next base is due, in monotonic milliseconds. */
  get dueAtMs(): number {
    const { ledger, limits, tracker } = this.#parts;
    // A base needs the files of every log.
    if (this.#isBusy || this.time === null || tracker.withholdsLogs) return Infinity;
    const isLong = ledger.number - (this.base?.number ?? 0) >= limits.basePacks;
    const isWanted = this.#isWanted || this.missingObjects > 0 || this.#renewal.isDue;
    if (isWanted || isLong || this.#newBytes >= limits.baseBytes) return this.#retryAtMs;
    const garbageDueAtMs = (tracker.garbageSinceMs ?? Infinity) + limits.keepMs;
    const agesDueAtMs = this.#isCovered ? Infinity : this.#agesDueAtMs;
    return Math.max(this.#retryAtMs, Math.min(garbageDueAtMs, agesDueAtMs));
  }

  /** Whether the bucket is known to lack objects that a successor needs. */
  get needsRepair(): boolean {
    return this.missingObjects > 0 || this.#suspectsLoss;
  }

  get #isCovered(): boolean {
    return this.#parts.ledger.cutNumber <= (this.base?.number ?? 0);
  }

  get #newBytes(): number {
    return this.#parts.ledger.packBytes - this.#bytesAtBase;
  }

  get #erasureWork(): ErasureWork | null {
    const base = this.#confirmed ?? this.#parts.base;
    if (base === null || !this.#parts.tracker.hasErased || this.needsRepair) return null;
    return { base, sweptNumber: this.#sweeper.sweptNumber };
  }

  get #reusableBase(): Base | null {
    return this.missingObjects > 0 ? null : this.base;
  }

  /**
   * Starts planning a base if one is due. Call it in the same event loop turn that captures a consistent cut.
   */
  beginIfDue(): PlannedBase | null {
    const { ports, limits, ledger, tracker } = this.#parts;
    if (this.#isCovered) this.#agesDueAtMs = Infinity;
    this.#scheduleAges();
    if (this.dueAtMs > ports.clock.monotonicMs()) return null;
    this.#isBusy = true;
    const logs = tracker.captureAll();
    const hold: Hold = new Map(logs.map(({ descriptor, firstIndex }) => [descriptor.uid, firstIndex]));
    const time = this.time!();
    // After repeated failures, stop merging runs. Merging rereads old local data, which may be what is
    // damaged.
    const objectSize = this.#failures < FAILURES_BEFORE_WARNING ? limits.objectSize : null;
    const plans = planBase({
      disk: ports.disk,
      before: this.#reusableBase,
      ledger,
      logs,
      newBytes: this.#newBytes,
      objectSize,
      agingRuns: this.#renewal.nextRuns(),
    });
    let decide: (state: AsOf | null) => void = () => {};
    const decided = new Promise<AsOf | null>((resolve) => {
      decide = resolve;
    });
    void this.#job(() => this.#writeBase(plans, decided, hold));
    return {
      needsPack: ledger.number === this.base?.number || this.missingObjects > 0,
      write: () => decide(asOf(ledger, time)),
      giveUp: () => decide(null),
    };
  }

  /**
   * Checks for missing objects for at most `auditMs`, and repairs the bucket if necessary. The check does not
   * wait for a running job. Resolves even if the repair fails.
   */
  async auditAndRepair(auditMs: number): Promise<void> {
    const alarm = new Alarm(this.#parts.ports);
    const audit = this.#audit().catch(unlessStopped);
    await Promise.race([audit, alarm.sleep(auditMs)]);
    alarm.ring();
    if (this.#suspectsLoss) await audit;
    while (this.#isBusy && this.missingObjects > 0) await this.#jobEnded.wait();
    if (this.missingObjects > 0) await this.#writeIfBehind();
  }

  /** Writes a base that covers everything uploaded so far, unless one exists. Resolves even if that fails. */
  async writeLast(): Promise<void> {
    await this.#writeIfBehind();
    // The audit that follows each base may have found objects missing.
    if (this.missingObjects > 0) await this.#writeIfBehind();
  }

  #scheduleAges(): void {
    const { ports, limits, tracker } = this.#parts;
    if (this.#agesDueAtMs < Infinity) return;
    const hasAges = [...tracker.logs.values()].some(({ descriptor }) => descriptor.settings.retainMs > 0);
    if (hasAges) this.#agesDueAtMs = ports.clock.monotonicMs() + limits.baseAfterMs;
  }

  async #writeIfBehind(): Promise<void> {
    while (this.#isBusy) await this.#jobEnded.wait();
    const { tracker } = this.#parts;
    const isCovered = this.#isCovered && this.missingObjects === 0 && !this.#renewal.isDue;
    if (isCovered || tracker.hasEnded || tracker.withholdsLogs || this.time === null) return;
    this.#isWanted = true;
    this.#retryAtMs = -Infinity;
    const ended = this.#jobEnded.wait();
    this.onWork();
    await ended;
  }

  end(): void {
    this.#cancelSweep();
    this.#cancelAudit();
    this.#eraser.end();
    this.#jobEnded.release();
  }

  async #writeBase(planning: Promise<LogPlan[]>, decided: Promise<AsOf | null>, hold: Hold): Promise<void> {
    const { traffic, limits, tracker, ledger } = this.#parts;
    const { garbageSinceMs } = tracker;
    tracker.garbageSinceMs = null;
    tracker.holds.add(hold);
    const bytesAtBase = decided.then(() => ledger.packBytes);
    const before = this.base;
    // A base that was planned before objects were found missing may reference them, so it is not a repair.
    const isRepair = this.missingObjects > 0;
    try {
      const plans = await planning;
      for (const plan of plans) hold.set(plan.uid, (gapsOf(plan)[0]?.[0] ?? Infinity) + 1);
      const state = await decided;
      if (state === null) return;
      const requests = new Requests(traffic, RETRY_FOREVER);
      const work = { requests, before, hasErased: tracker.hasErased, plans, objectSize: limits.objectSize };
      this.base = await writeBase(work, state);
    } finally {
      tracker.holds.delete(hold);
      if (this.base === before) tracker.garbageSinceMs = garbageSinceMs ?? tracker.garbageSinceMs;
    }
    this.#renewal.forgetReplaced();
    this.#bytesAtBase = await bytesAtBase;
    this.#agesDueAtMs = Infinity;
    this.#scheduleAges();
    this.#failures = this.#readFailures = 0;
    this.#isWanted = false;
    if (isRepair) this.#repaired();
    await tracker.confirm();
    this.#confirmed = this.base;
    await (this.#isSweepDeferred ? this.#audit() : this.#sweep());
  }

  async #sweep(): Promise<void> {
    const { ports, limits, traffic, ledger } = this.#parts;
    this.#cancelSweep();
    await this.#audit();
    assert(this.#confirmed?.writer === ledger.writer, 'a sweep follows a confirmed base of this owner');
    const deletion = new Deletion(new Requests(traffic, RETRY_BRIEFLY), () => this.needsRepair);
    const isDone = await this.#sweeper
      .sweep(this.#confirmed, limits.keepMs, deletion)
      .catch((error: unknown) => {
        if (!(error instanceof StoreError)) throw error;
        deletion.firstError ??= error;
        return false;
      });
    this.undeletedObjects = deletion.undeleted;
    this.#isSweepDeferred = deletion.undeleted > 0;
    if (deletion.firstError !== null) {
      ports.logEvent('warn', 'old objects not deleted', {
        count: deletion.undeleted,
        reason: deletion.firstError.message,
        effect: 'the bucket grows until a later attempt succeeds; writes continue',
        remedy: `allow ${deletePermissionOf(ports.store.url)} for the prefix, and check its retention policy`,
      });
    }
    traffic.throwIfEnded();
    this.#eraser.wake();
    if (isDone) return;
    this.#cancelSweep = ports.setTimer(
      limits.keepMs + DATE_SLACK_MS,
      () => void this.#jobInTurn(() => this.#sweep()),
    );
  }

  async #audit(): Promise<void> {
    const { ports, limits, traffic, tracker, ledger } = this.#parts;
    traffic.throwIfEnded();
    this.#cancelAudit();
    this.#cancelAudit = ports.setTimer(limits.auditMs, () => void this.#jobInTurn(() => this.#audit()));
    if (this.missingObjects > 0) return;
    const requests = new Requests(traffic, RETRY_BRIEFLY);
    const { base } = this;
    const missing = (await findMissing(requests, base, ledger.number).catch(unlessStoreError)) ?? [];
    if (missing.length === 0) return this.#renewal.check().catch(unlessStoreError);
    // At shutdown, a concurrent job may have replaced the base and deleted its objects.
    if (this.base !== base) return this.#audit();
    this.#suspectsLoss = true;
    // A node that has taken over the bucket may have deleted the objects, so confirm ownership first.
    await tracker.confirm();
    this.#suspectsLoss = false;
    this.repair(missing.map((key) => `${key} is missing or archived`));
  }

  /** Schedules a base that needs no existing object. `losses` has one message for each missing object. */
  repair(losses: readonly string[]): void {
    this.missingObjects = losses.length;
    this.#parts.ports.logEvent('error', 'bucket objects missing', {
      count: losses.length,
      reason: losses[0]!,
      effect:
        'this node uploads its logs again; until it has finished, no other node can start from the bucket',
      remedy:
        'exclude the prefix from lifecycle rules, and from anything else that deletes or archives objects',
    });
  }

  #repaired(): void {
    this.missingObjects = 0;
    this.repairs++;
    // A shutdown releases the prefix now, without waiting for the sweep.
    this.#jobEnded.release();
    this.#parts.ports.logEvent('info', 'bucket repaired', { base: this.base!.number });
  }

  /**
   * Schedules a compaction if earlier owners of the bucket left obsolete data. A node may delete objects only
   * after it has written a base (the compacted state) itself.
   */
  async #inheritGarbage(): Promise<void> {
    const { ports, traffic, tracker, ledger } = this.#parts;
    const { base } = this;
    const starts = new Map(
      base?.logs.map(({ descriptor, start }) => [descriptorOf(descriptor).uid, start.index]),
    );
    const isTrimmed = [...tracker.logs].some(
      ([uid, log]) => !log.lacksStart && log.firstIndex > (starts.get(uid) ?? 0) + 1,
    );
    // Nodes that each run only briefly would otherwise never find a deleted log old enough to remove it.
    const lacksAge = [...tracker.logs].some(
      ([uid, log]) => isDeleted(log) && base?.time?.ages.deleted?.[uid] === undefined,
    );
    this.#isWanted ||= ledger.hasDroppedEntries || isTrimmed || lacksAge;
    const sinceMs = base && (await unsweptSinceMs(new Requests(traffic, RETRY_BRIEFLY), base));
    if (sinceMs === null) return;
    const ageMs = Math.max(0, (ports.store.dateMs() ?? sinceMs) - sinceMs) - DATE_SLACK_MS;
    tracker.garbageSinceMs = Math.min(tracker.garbageSinceMs ?? Infinity, ports.clock.monotonicMs() - ageMs);
  }

  async #jobInTurn(work: () => Promise<void>): Promise<void> {
    while (this.#isBusy) await this.#jobEnded.wait();
    await this.#job(work);
  }

  async #job(work: () => Promise<void>): Promise<void> {
    this.#isBusy = true;
    try {
      await work();
    } catch (error) {
      if (error instanceof BucketError) this.#failed(error);
      else unlessStopped(error);
    } finally {
      this.#isBusy = false;
      this.#jobEnded.release();
      this.onWork();
    }
  }

  #failed(error: BucketError): void {
    const { tracker, ports } = this.#parts;
    const { clock, logEvent } = ports;
    this.#retryAtMs = clock.monotonicMs() + Math.min(RETRY_MS * this.#failures++, RETRY_MS_MAX);
    this.onFailure();
    if (tracker.isAboutTrash(error)) {
      if (this.#failures > FAILURES_BEFORE_WARNING) tracker.dropFromTrash(error);
      return;
    }
    // A log that has been removed since the capture says nothing about the disk.
    if (tracker.isAboutRemovedLog(error)) return;
    if (error instanceof LocalReadError && ++this.#readFailures !== FAILURES_BEFORE_WARNING) return;
    logEvent('warn', 'base not written', {
      reason: error.message,
      effect: 'the bucket keeps its packs, so it grows and startup takes longer; writes continue',
      remedy: 'check the disk; a node with an empty --data-dir restores from the bucket',
    });
  }
}
