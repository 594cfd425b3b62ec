// The leader task of a compacted log. It takes the place of retention: when records expire, it decides whether to
// count the log's keys and whether to run a pass. It also moves the table start.
// docs/internals/compaction.md describes the design.
//
// Invariant: an error leaves the expired records in the log, and is reported until a later run succeeds.
import { DiskError } from '../../index/disk.ts';
import type { LeaderTask } from '../../node/leader-work.ts';
import { isAtBudget } from '../../replica/budget.ts';
import { COMPACTION, type Compaction, compactionOf } from '../../replica/modules/compaction/compaction.ts';
import { KAFKA_TOPIC_MARK } from '../../replica/modules/kafka/kafka-topic.ts';
import {
  kafkaRangeOf,
  orderOf,
  RECORD_ORDER,
  type RecordOrder,
  withBounds,
} from '../../replica/modules/kafka/record-order.ts';
import { indexToRead } from '../../replica/read.ts';
import { acceptedGapsEnd, skipAcceptedGaps } from '../../replica/records/accepted-gaps.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { DamageError, messageOf } from '../../segment/damage.ts';
import type { SyncGate } from '../../segment/gates.ts';
import { TrimmedError } from '../../segment/reader.ts';
import { ProtocolError } from '../../wire/errors.ts';
import { KeyHasher, SALT_SIZE } from '../key-index/hash.ts';
import type { KeyIndexes } from '../key-index/indexes.ts';
import { copyEarly, hasRoomForCopies } from './early-copies.ts';
import { ErasureWatch } from './erasure-watch.ts';
import { NewlyExpired } from './expired.ts';
import type { CompactionLimits } from './limits.ts';
import { BlockWriter } from './order/block-writer.ts';
import { isPurgeDue, withExpiry } from './order/tombstones.ts';
import { Pass } from './pass.ts';
import * as policy from './policy.ts';
import { LiveKeyScan, type ScanRange } from './live-key-scan.ts';
import { InterruptedError, CompactionRun } from './run.ts';
import type { InheritedAges } from './tail/inherited-ages.ts';
import { moveTableStart, moveTableStartPastGaps } from './tail/table-start.ts';
import { TailKeeper } from './tail/tail-keeper.ts';
import { TrimDelay } from './trim-delay.ts';

const CHECK_EVERY_MS = 500;
const RETRY_MS = 1_000;
const RETRY_MS_MAX = 60_000;
export const EXPECTED_ERRORS = [ProtocolError, DiskError, DamageError, TrimmedError];

/** What the compactors of one node share. */
export interface SharedResources {
  readonly indexes: KeyIndexes;
  readonly limits: CompactionLimits;
  /** Only one log at a time scans its keys, because the scan's table may take all of compaction's memory. */
  readonly keyScanGate: SyncGate;
  liveKeys: LiveKeyScan | null;
  nodeNameOf(nodeId: string): string;
  /** Returns null unless the log is a partition. An unavailable head counts as unmarked. */
  isHeadMarked(replica: LogReplica): Promise<boolean> | null;
}

export class Compactor implements LeaderTask {
  /** Why the last run failed, or '' if it did not. */
  failure = '';
  readonly #replica: LogReplica;
  readonly #shared: SharedResources;
  readonly #erasure: ErasureWatch;
  readonly #trimDelay: TrimDelay;
  readonly #ages: InheritedAges;
  /** Null until the first check, and after `stop`. */
  #tail: TailKeeper | null = null;
  #run: CompactionRun | null = null;
  #newlyExpired = new NewlyExpired(0);
  #checkAtMs = 0;
  #retryAtMs = 0;
  #failures = 0;

  constructor(replica: LogReplica, shared: SharedResources, ages: InheritedAges) {
    this.#ages = ages;
    this.#trimDelay = new TrimDelay(replica);
    this.#replica = replica;
    this.#shared = shared;
    this.#erasure = new ErasureWatch(replica, shared.nodeNameOf);
  }

  get isIdle(): boolean {
    return this.#run === null;
  }

  get isScanBehind(): boolean {
    return this.#replica.condition.writes === 0 && this.#tail?.scan.isBehind === true;
  }

  stop(): void {
    this.#tail = null;
    this.#trimDelay.release();
    this.#run?.stop();
    this.#setFailure('');
  }

  tick(nowMs: number): void {
    const replica = this.#replica;
    this.#run?.tick();
    if (replica.condition.writes !== 0) return;
    const { retainMs } = replica.descriptor.settings;
    if (retainMs !== this.#state.retainMs) {
      this.#run?.stop();
      this.#trimDelay.cancel();
      this.#newlyExpired = new NewlyExpired(0);
      replica.modules.stage(COMPACTION, policy.withRetention(this.#state, retainMs, replica.nextAppendTime));
    }
    if (nowMs < this.#checkAtMs) return;
    this.#checkAtMs = nowMs + CHECK_EVERY_MS;
    // A crash or a backup can separate a trim from the state that announced it.
    if (this.#state.trimEnd > replica.overlay.logStart) this.#repeatTrim();
    this.#trimDelay.tick();
    this.#resumeErasure();
    this.#erasure.check(this.#newlyExpired.tombstoneMs > 0);
    this.#tail ??= new TailKeeper(replica, this.#ages, this.#shared.limits);
    this.#tail.storeIfDue();
    if (this.#run === null) this.#expireTombstones();
    if (this.#run === null && nowMs >= this.#retryAtMs && this.#hasWork()) this.#start(this.#tail);
  }

  get #state(): Compaction {
    return compactionOf(this.#replica.overlay.modules)!;
  }

  /** Null unless passes keep the order of the records. */
  get #order(): RecordOrder | null {
    const { modules } = this.#replica.overlay;
    return modules.has(KAFKA_TOPIC_MARK) ? modules.of(RECORD_ORDER) : orderOf(modules);
  }

  /** The copies of a move would be outside the map, so an ordered log's table start does not skip garbage. */
  get #isMoveDue(): boolean {
    return this.#order === null && this.#tail?.isMoveDue === true;
  }

  get #lacksRoom(): boolean {
    return this.#replica.context.space.full || isAtBudget(this.#replica);
  }

  /** The records below this offset are older than the retention time. */
  get #expiredEnd(): number {
    const { context, descriptor, committedEnd } = this.#replica;
    const { retainMs, expiredEnd } = this.#state;
    if (retainMs === 0 || this.#trimDelay.hasBegun) return expiredEnd;
    const own = context.ages.expired(descriptor.uid, context.clock.passedMs(), retainMs);
    const byAge = Math.max(own, this.#ages.expiredEnd(retainMs));
    return Math.max(expiredEnd, Math.min(byAge, committedEnd));
  }

  #repeatTrim(): void {
    this.#replica.writes.trimByRetention(this.#state.trimEnd);
    this.#erasure.trimmed();
  }

  /** Passes continue if a segment has retained records although its age should have ended it before them. */
  #resumeErasure(): void {
    const { log, logStart, modules, overlay } = this.#replica;
    const state = this.#state;
    if (log.firstOffset >= state.tombstoneEnd || state.sharedEnd > 0 || state.trimEnd > logStart) return;
    const first = log.segmentSummaries().find(({ nextOffset }) => nextOffset > logStart);
    if (first === undefined || first.firstOffset >= state.tombstoneEnd) return;
    modules.stage(COMPACTION, { ...state, sharedEnd: overlay.nextOffset });
  }

  #expireTombstones(): void {
    const { modules, context, logStart, committedEnd, state: committed } = this.#replica;
    const bounds = this.#order?.bounds ?? null;
    const state = this.#state;
    if (bounds === null || state.trimEnd > logStart) return;
    const kafkaEnd = kafkaRangeOf(committed)?.nextOffset ?? committedEnd;
    const next = withExpiry(bounds, state, kafkaEnd, context.clock);
    if (next !== bounds) modules.stage(RECORD_ORDER, withBounds(next));
    if (isPurgeDue(next, state, context.clock, this.#lacksRoom))
      modules.stage(COMPACTION, { ...state, sharedEnd: next.purgeEnd });
  }

  /** Release 0.8 marked only the head of a topic, and a crash can interrupt the marking of its partitions. */
  async #inheritMark(run: CompactionRun): Promise<void> {
    const { overlay, modules } = this.#replica;
    if (overlay.modules.has(KAFKA_TOPIC_MARK) || !(await this.#shared.isHeadMarked(this.#replica))) return;
    run.requireLeading();
    modules.stage(KAFKA_TOPIC_MARK, true);
    await run.committed();
  }

  #hasWork(): boolean {
    const { expiredEnd } = this.#state;
    if (this.#newlyExpired.start !== expiredEnd) this.#newlyExpired = new NewlyExpired(expiredEnd);
    if (this.isScanBehind || this.#isMoveDue || this.#tail?.isMovePastGapsDue) return true;
    return this.#expiredEnd > this.#newlyExpired.end || this.#isKeyScanDue();
  }

  #isKeyScanDue(): boolean {
    if (this.#trimDelay.hasBegun) return !this.#trimDelay.isWaiting || this.#lacksRoom;
    const { committedEnd, nextAppendTime, log } = this.#replica;
    const state = this.#state;
    const { tombstoneMs, originalBytes } = this.#newlyExpired;
    if (tombstoneMs > 0 || originalBytes >= policy.recountBytes(state, this.#lacksRoom)) return true;
    const hasChanged = committedEnd > state.countedEnd || originalBytes > 0;
    if (hasChanged && policy.isCountOld(state, nextAppendTime, log.sizeBytes)) return true;
    return policy.isPassDue(state, this.#lacksRoom);
  }

  #start(tail: TailKeeper): void {
    const replica = this.#replica;
    const index = this.#shared.indexes.indexOf(replica);
    if (index === null) return;
    const run = new CompactionRun(index, this.#shared.limits);
    this.#run = run;
    replica.pin();
    void this.#perform(run, tail)
      .then(
        () => this.#succeeded(run),
        (error: unknown) => this.#failed(run, error),
      )
      .finally(() => {
        replica.unpin();
        this.#run = null;
      });
  }

  async #perform(run: CompactionRun, tail: TailKeeper): Promise<void> {
    await run.committed();
    const expiredEnd = await this.#batchStartAt(this.#expiredEnd);
    await tail.scan.read(run, this.#replica.committedEnd);
    run.requireLeading();
    tail.storeIfDue();
    await this.#compactExpired(run, expiredEnd);
    if (tail.isMovePastGapsDue) return this.#movePastGaps(run, tail);
    if (this.#isMoveDue) await this.#inheritMark(run);
    if (!this.#isMoveDue) return;
    await withLiveKeys(
      this.#shared,
      run,
      () => tail.tableRange,
      (liveKeys) => moveTableStart(run, liveKeys, tail.scan),
    );
  }

  async #movePastGaps(run: CompactionRun, { scan }: TailKeeper): Promise<void> {
    await this.#inheritMark(run);
    const range = (): ScanRange => {
      const { state, logStart } = this.#replica;
      const order = this.#order;
      // The first ordered pass begins at the log's start.
      const start = order?.isEmpty ? logStart : Math.min(scan.tail.tableStart, order?.liveStart ?? Infinity);
      return { start, expiredEnd: run.state.expiredEnd, markedEnd: acceptedGapsEnd(state), order };
    };
    await withLiveKeys(this.#shared, run, range, (liveKeys) => moveTableStartPastGaps(run, liveKeys, scan));
    run.requireLeading();
    this.#trimDelay.noteBlocks();
  }

  async #compactExpired(run: CompactionRun, expiredEnd: number): Promise<void> {
    const expired = this.#newlyExpired;
    await expired.read(run, expiredEnd, policy.recountBytes(run.state, this.#lacksRoom));
    run.store(policy.withExpiredTombstone(run.state, expired.tombstoneMs));
    if (expired.originalBytes === 0 && expired.end > expired.start) {
      // Copies were live when they were appended. If a later record has superseded one, that record expires too.
      const expiredLiveBytes = run.state.expiredLiveBytes + expired.copyBytes;
      run.store({ ...run.state, expiredEnd: expired.end, expiredLiveBytes });
    }
    if (!this.#isKeyScanDue()) return;
    await this.#inheritMark(run);
    await withLiveKeys(
      this.#shared,
      run,
      () => ({
        start: this.#replica.logStart,
        expiredEnd,
        markedEnd: Math.min(expiredEnd, this.#trimDelay.passEndMax),
        order: this.#order,
      }),
      (liveKeys) => this.#countAndCompact(run, liveKeys),
    );
  }

  async #countAndCompact(run: CompactionRun, liveKeys: LiveKeyScan): Promise<void> {
    const { context, log, name } = this.#replica;
    const { expiredEnd, liveBytes } = liveKeys.count;
    this.#tail?.scan.update({ liveBytes });
    const segmentBytes = log
      .segmentSummaries()
      .filter(({ nextOffset }) => nextOffset > liveKeys.start && nextOffset <= expiredEnd)
      .reduce((sum, { bytes }) => sum + bytes, 0);
    run.store(policy.withCount(run.state, liveKeys.count, segmentBytes, this.#replica.nextAppendTime));
    this.#newlyExpired = new NewlyExpired(expiredEnd);
    const isDue = policy.isPassDue(run.state, this.#lacksRoom);
    const mayWait = isDue && hasRoomForCopies(this.#replica, liveKeys.count.expiredLiveBytes);
    if (mayWait && this.#trimDelay.isNeeded(run.state)) {
      if (liveKeys.order === null) await copyEarly(run, liveKeys, expiredEnd);
      else await new BlockWriter(run, liveKeys).prepareDelayedPass();
      run.requireLeading();
      return this.#trimDelay.begin(liveKeys.passEnd);
    }
    if (!isDue) return this.#trimDelay.cancel();
    const { order, passEnd } = liveKeys;
    const hasAllBlocks = order?.isEmpty === false && order.faultIn(passEnd, log.nextOffset) === null;
    this.#trimDelay.beforeTrims(hasAllBlocks);
    const cause = run.state.expiredTombstones > 0 || run.state.sharedEnd > 0 ? 'erasure' : 'space';
    const copies = await new Pass(run, liveKeys, () => this.#erasure.trimmed()).run();
    const records = this.#replica.logStart - liveKeys.start;
    context.logEvent('info', 'log compacted', { log: name, cause, records, copies, bytes: run.copiedBytes });
  }

  /** After a forced recovery, an offset whose age was noted may lie inside a batch. */
  async #batchStartAt(offset: number): Promise<number> {
    const { log, committedEnd } = this.#replica;
    const { expiredEnd } = this.#state;
    if (offset === expiredEnd || offset === committedEnd) return offset;
    if (skipAcceptedGaps(this.#replica.state, offset) > offset) return offset;
    return Math.max(expiredEnd, await log.ask(() => log.offsetAtIndex(indexToRead(log, offset))));
  }

  #succeeded(run: CompactionRun): void {
    this.#failures = 0;
    if (this.failure !== '' && run.isLeading)
      this.#replica.context.logEvent('info', 'compaction resumed', { log: this.#replica.name });
    this.#setFailure('');
  }

  #failed(run: CompactionRun, error: unknown): void {
    if (error instanceof InterruptedError) return;
    if (!EXPECTED_ERRORS.some((kind) => error instanceof kind)) throw error;
    if (!run.isLeading) return;
    const { context, name } = this.#replica;
    const reason = messageOf(error);
    if (reason !== this.failure) context.logEvent('error', 'compaction stopped', { log: name, reason });
    this.#setFailure(reason);
    const pauseMs = Math.min(RETRY_MS_MAX, RETRY_MS * 2 ** this.#failures++);
    this.#retryAtMs = context.clock.monotonicMs() + pauseMs;
  }

  /** The log stays open while it has a failure, so that the failure is reported. */
  #setFailure(reason: string): void {
    if (this.failure !== '') this.#replica.unpin();
    this.failure = reason;
    if (reason !== '') this.#replica.pin();
  }
}

/** Waits for the node's memory for keys, and counts the range as of that moment. */
export function withLiveKeys(
  shared: SharedResources,
  run: CompactionRun,
  range: () => ScanRange,
  use: (liveKeys: LiveKeyScan) => Promise<void>,
): Promise<void> {
  return shared.keyScanGate.run(async () => {
    run.requireLeading();
    const hasher = new KeyHasher(run.replica.context.randomBytes(SALT_SIZE), shared.indexes.limits.hashBits);
    const liveKeys = new LiveKeyScan(run, hasher, range());
    shared.liveKeys = liveKeys;
    try {
      await liveKeys.run();
      await use(liveKeys);
    } finally {
      shared.liveKeys = null;
    }
  });
}
