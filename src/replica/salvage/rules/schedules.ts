// The salvage of scheduled records, in a schedule log and in its target.
//
// Invariant: a target keeps its series, because a schedule log without a target deletes itself.
import { batchIndex, bodyLen, isControl } from '../../../wire/batch.ts';
import { tryOr } from '../../../wire/errors.ts';
import { BATCH_HEADER_SIZE } from '../../../wire/limits.ts';
import { isScheduleLog, seriesOf, targetOf } from '../../../wire/schedules/schedule-log.ts';
import { ControlType, decodeControl, StateError } from '../../control.ts';
import { acceptedRangesOf } from '../../modules/accepted-loss.ts';
import type { AnyModule } from '../../modules/module.ts';
import { SCHEDULE } from '../../modules/schedules/schedule.ts';
import { CANCELED_KEYS, SCHEDULE_HISTORY } from '../../modules/schedules/schedule-history.ts';
import type { FeatureSalvage, LogFacts, LostRange, SalvageContext, SalvageRule } from '../rule.ts';

export const SCHEDULES_RULE: SalvageRule = {
  modules: [SCHEDULE, SCHEDULE_HISTORY, CANCELED_KEYS],
  start: (context) => new ScheduleSalvage(context),
};

class ScheduleSalvage implements FeatureSalvage {
  readonly #context: SalvageContext;
  /** The intact trims of a schedule log. */
  readonly #trims: { readonly index: number; readonly offset: number }[] = [];

  constructor(context: SalvageContext) {
    this.#context = context;
  }

  observe(buffer: Buffer, at: number): void {
    if (!isControl(buffer, at) || !isScheduleLog(this.#context.log.name)) return;
    const start = at + BATCH_HEADER_SIZE;
    const control = tryOr(() => decodeControl(buffer, start, start + bodyLen(buffer, at)), null, StateError);
    if (control?.type === ControlType.TRIM)
      this.#trims.push({ index: batchIndex(buffer, at), offset: control.offset });
  }

  apply(module: AnyModule, change: object): void {
    const { state, isInDoubt } = this.#context;
    // After a gap, `dropped` may count rows that this state never had. The next leader drops the expired rows.
    state.modules.of(module).apply(isInDoubt && module !== SCHEDULE ? { ...change, dropped: 0 } : change);
  }

  finish(): void {
    if (isScheduleLog(this.#context.log.name)) this.#finishScheduleLog();
    else this.#finishTarget();
  }

  #finishTarget(): void {
    const context = this.#context;
    const { state, ahead, log } = context;
    if (!context.isInDoubt) return;
    const schedule = state.modules.of(SCHEDULE);
    schedule.series ||= ahead?.modules.of(SCHEDULE).series || seriesOfSibling(log);
    if (schedule.isEmpty) return;
    if (ahead !== null) state.modules.replace(SCHEDULE_HISTORY, ahead.modules.of(SCHEDULE_HISTORY));
    state.modules.of(SCHEDULE_HISTORY).truncate(log.nextOffset);
    context.announce(
      'scheduled records',
      'pending records are kept, but those that were due last may be appended again',
    );
  }

  #finishScheduleLog(): void {
    const context = this.#context;
    const { state, ahead, log, losses } = context;
    // A checkpoint describes the target and the assigned ids, so it stays true without the entries before it.
    if (ahead !== null) state.modules.replace(SCHEDULE, ahead.modules.of(SCHEDULE));
    // The next leader repeats the cancellations in the history.
    if (ahead !== null) state.modules.replace(SCHEDULE_HISTORY, ahead.modules.of(SCHEDULE_HISTORY));
    const loss = losses.find(
      ({ isEnd, firstOffset, endOffset }) => isEnd || endOffset > Math.max(firstOffset, state.logStart),
    );
    if (loss !== undefined) this.#undoTrimsAfter(loss);
    if (!losses.some(({ isEnd, firstOffset, endOffset }) => isEnd || endOffset > firstOffset)) return;
    const target = targetOf(log.name);
    context.announce(
      'scheduled records',
      `the records that the lost entries scheduled for ${target} are lost, and those that they canceled or delivered ` +
        `may be pending again: check "sidelog schedule list ${target}"`,
    );
  }

  /** The lost entries may be copies of pending records whose originals are trimmed, but still on disk. */
  #undoTrimsAfter(loss: LostRange): void {
    const { state, log, losses } = this.#context;
    const trims = this.#trims.filter(({ index }) => index < loss.firstIndex).map(({ offset }) => offset);
    // An earlier gap may have had the entries that finished the records before it.
    const gapEnds = [...acceptedRangesOf(state.modules), ...losses]
      .filter(
        ({ firstIndex, firstOffset, endOffset }) => firstIndex < loss.firstIndex && firstOffset < endOffset,
      )
      .map(({ endOffset }) => endOffset);
    state.logStart = Math.min(state.logStart, Math.max(log.firstOffset, ...trims, ...gapEnds));
  }
}

/** Returns '' if the log has no schedule log. Earlier and later logs of the same name may have their own. */
function seriesOfSibling({ name, createdMs, siblings }: LogFacts): string {
  const successors = siblings.filter((log) => log.name === name && log.createdMs > createdMs);
  const [first] = siblings
    .filter((log) => successors.every((successor) => log.createdMs < successor.createdMs))
    .filter((log) => isScheduleLog(log.name) && targetOf(log.name) === name && log.createdMs >= createdMs)
    .sort((a, b) => a.createdMs - b.createdMs);
  return first === undefined ? '' : seriesOf(first.name);
}
