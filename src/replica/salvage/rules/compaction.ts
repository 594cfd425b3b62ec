// The salvage of a compacted log: its definition, its start and the progress of its passes.
//
// Invariant: each key keeps the value of its last intact record from the log's start on. A trim that may have relied
// on lost copies is undone, as far as its records are still on disk.
import { baseOffset, batchCount, batchIndex, batchSize, isControl, isCopy } from '../../../wire/batch.ts';
import { BATCH_HEADER_SIZE } from '../../../wire/limits.ts';
import { ControlType, decodeControl, StateError } from '../../control.ts';
import type { AcceptedRange } from '../../modules/accepted-loss.ts';
import { COMPACTION_TAIL } from '../../modules/compaction/compaction-tail.ts';
import {
  COMPACTION,
  type Compaction,
  compactionOf,
  firstState,
} from '../../modules/compaction/compaction.ts';
import { COMPACTION_LAG, lagOf, NOT_PREPARED } from '../../modules/kafka/compaction-lag.ts';
import { KAFKA_TOPIC_MARK } from '../../modules/kafka/kafka-topic.ts';
import { type OrderChange, RECORD_ORDER } from '../../modules/kafka/record-order.ts';
import { KEY_INDEX } from '../../modules/key-index.ts';
import { decodeChange } from '../../modules/states.ts';
import type { FeatureSalvage, LostRange, SalvageContext, SalvageRule } from '../rule.ts';
import { BlockMapSalvage } from './block-map.ts';

export const COMPACTION_RULE: SalvageRule = {
  modules: [COMPACTION, COMPACTION_TAIL, KAFKA_TOPIC_MARK, RECORD_ORDER, COMPACTION_LAG],
  start: (context: SalvageContext): FeatureSalvage => new CompactionSalvage(context),
};

class CompactionSalvage implements FeatureSalvage {
  readonly #context: SalvageContext;
  readonly #blockMap: BlockMapSalvage;
  readonly #trims: { readonly index: number; readonly offset: number }[] = [];
  /** The log's start when compaction was enabled. The records below it were deleted on purpose. */
  #enabledStart = 0;
  #hasCopies = false;
  /** Where intact records follow lost ones. Unlike `losses`, this includes the trimmed part of the log. */
  readonly #gapEnds: number[] = [];
  #observedEnd = 0;

  constructor(context: SalvageContext) {
    this.#context = context;
    this.#blockMap = new BlockMapSalvage(context);
  }

  observe(buffer: Buffer, at: number): void {
    this.#blockMap.observe(buffer, at);
    this.#hasCopies ||= isCopy(buffer, at);
    const offset = baseOffset(buffer, at);
    if (offset > this.#observedEnd) this.#gapEnds.push(offset);
    this.#observedEnd = offset + batchCount(buffer, at);
    try {
      if (isControl(buffer, at)) this.#observeControl(buffer, at);
    } catch (error) {
      // The replay reports an entry that cannot be decoded.
      if (!(error instanceof StateError)) throw error;
    }
  }

  finish(): void {
    const { state, log, losses } = this.#context;
    const compaction = this.#restoreDefinition();
    this.#restoreLag();
    this.#restoreMark();
    if (compaction === null) return;
    const trimEnd = Math.max(state.logStart, compaction.trimEnd);
    const keptStart = Math.max(trimEnd, log.firstOffset);
    const gaps = losses.filter((loss) => !loss.isEnd && hasRecords(loss) && loss.endOffset > keptStart);
    const isMapIntact = this.#blockMap.isIntact(keptStart);
    // An intact block map proves that no needed copy is lost.
    const start = gaps.length === 0 || isMapIntact ? keptStart : this.#startBefore(gaps[0]!, keptStart);
    state.logStart = start;
    state.modules.trimmed(start);
    this.#blockMap.repair(isMapIntact, gaps);
    this.#resetProgress(compaction);
    const lacksRecords = (loss: LostRange): boolean =>
      loss.isEnd || (hasRecords(loss) && loss.endOffset > compaction.trimEnd);
    if (keptStart > compaction.trimEnd || losses.some(lacksRecords)) this.#announceKeys();
    if (gaps.length > 0) this.#announceGaps(keptStart);
  }

  #observeControl(buffer: Buffer, at: number): void {
    const index = batchIndex(buffer, at);
    const control = decodeControl(buffer, at + BATCH_HEADER_SIZE, at + batchSize(buffer, at));
    if (control.type === ControlType.TRIM && control.offset > 0)
      this.#trims.push({ index, offset: control.offset });
    if (control.type !== ControlType.MODULES) return;
    for (const encoded of control.changes) {
      if (encoded.moduleId === RECORD_ORDER.id) {
        this.#blockMap.observeChange(index, decodeChange(encoded).change as OrderChange);
      } else if (encoded.moduleId === COMPACTION.id) {
        const { countedMs, trimEnd } = decodeChange(encoded).change as Compaction;
        if (countedMs === 0) this.#enabledStart = trimEnd;
      }
    }
  }

  /** Returns null unless the log is compacted. */
  #restoreDefinition(): Compaction | null {
    const { state, ahead, log } = this.#context;
    const { modules } = state;
    const hasState = [COMPACTION, COMPACTION_TAIL, RECORD_ORDER].some(
      (module) => modules.has(module) || ahead?.modules.has(module),
    );
    if (!hasState && !log.isCompacted && !this.#hasCopies) return null;
    modules.of(KEY_INDEX).apply(true);
    // The next leader fills in the retention time.
    if (!modules.has(COMPACTION)) modules.of(COMPACTION).apply(firstState(0, 0, state.appliedTime));
    return compactionOf(modules);
  }

  /** The blocks of a waiting pass may be lost, so that pass begins again. */
  #restoreLag(): void {
    const { state, ahead } = this.#context;
    const { modules } = ahead ?? state;
    if (modules.has(COMPACTION_LAG))
      state.modules.of(COMPACTION_LAG).apply({ ...lagOf(modules), ...NOT_PREPARED });
  }

  #restoreMark(): void {
    const { state, ahead, isInDoubt } = this.#context;
    const { modules } = state;
    if (modules.has(RECORD_ORDER) || ahead?.modules.has(KAFKA_TOPIC_MARK))
      modules.of(KAFKA_TOPIC_MARK).apply(true);
    if (modules.has(KAFKA_TOPIC_MARK) || !modules.has(COMPACTION)) return;
    if (!isInDoubt) return;
    this.#context.announce(
      'definitions',
      'if this log is a compacted Kafka topic, set cleanup.policy=compact again',
    );
  }

  /** Returns the log's start without the trims that follow `gap`. */
  #startBefore(gap: LostRange, keptStart: number): number {
    const { log } = this.#context;
    const trimEnd = this.#trims.findLast(({ index }) => index < gap.firstIndex)?.offset ?? 0;
    // A gap among the trimmed records may have had the tombstones of the values before it.
    const gapEnd = this.#gapEnds.findLast((end) => end <= keptStart) ?? 0;
    return Math.min(keptStart, Math.max(log.firstOffset, this.#enabledStart, trimEnd, gapEnd));
  }

  /** The next leader counts the keys again. Expired records stay expired, so erasures keep their deadlines. */
  #resetProgress(compaction: Compaction): void {
    const { modules, logStart } = this.#context.state;
    modules.of(COMPACTION).apply({
      ...compaction,
      trimEnd: logStart,
      countedEnd: logStart,
      countedMs: 0,
      expiredEnd: Math.max(compaction.expiredEnd, logStart),
      tombstoneEnd: Math.min(compaction.tombstoneEnd, logStart),
    });
    // The table start relies on copies too.
    modules.replace(COMPACTION_TAIL, COMPACTION_TAIL.create());
  }

  #announceKeys(): void {
    this.#context.announce(
      'keys',
      'a key whose latest record is lost returns to an older value or has none, even if that record deleted it: ' +
        'repeat those writes and deletions, and restart table readers without their checkpoints ' +
        'once "sidelog log describe" shows a table start after all unreadable offsets',
    );
  }

  #announceGaps(keptStart: number): void {
    const context = this.#context;
    const { logStart } = context.state;
    if (logStart < keptStart) {
      const offsets = `offsets ${logStart} to ${keptStart - 1}`;
      context.announce(
        'compaction',
        `the trimmed ${offsets} are readable again, because their copies may be lost`,
      );
    }
  }
}

function hasRecords({ firstOffset, endOffset }: AcceptedRange): boolean {
  return endOffset > firstOffset;
}
