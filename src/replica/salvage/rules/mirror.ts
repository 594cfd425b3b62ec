// The salvage of a mirror. It keeps its role, and reads again what it may have lost.
//
// Invariant: the progress never counts a record beyond the log's end.
import { isControl, isCopy, LINKED_PRODUCER, producerId } from '../../../wire/batch.ts';
import { MirrorRole } from '../../../wire/operations/mirrors.ts';
import { isScheduleLog } from '../../../wire/schedules/schedule-log.ts';
import { COPIED_POSITIONS, MIRROR, MIRROR_ID, type Progress } from '../../modules/mirror.ts';
import { MIRROR_HISTORY } from '../../modules/mirror-history.ts';
import { currentOf } from '../../modules/whole-state.ts';
import type { FeatureSalvage, SalvageContext, SalvageRule } from '../rule.ts';

export const MIRROR_RULE: SalvageRule = {
  modules: [MIRROR, COPIED_POSITIONS, MIRROR_HISTORY, MIRROR_ID],
  start: (context) => new MirrorSalvage(context),
};

class MirrorSalvage implements FeatureSalvage {
  readonly #context: SalvageContext;
  /** A mirror appends only linked batches and compaction's copies, so any other batch proves a promotion. */
  #hasLocalRecords = false;

  constructor(context: SalvageContext) {
    this.#context = context;
  }

  observe(buffer: Buffer, at: number): void {
    this.#hasLocalRecords ||=
      !isControl(buffer, at) && !isCopy(buffer, at) && producerId(buffer, at) !== LINKED_PRODUCER;
  }

  finish(): void {
    const context = this.#context;
    const { state, ahead } = context;
    const newest = currentOf((ahead ?? state).modules, MIRROR);
    if (newest === null) return;
    if (ahead !== null) state.modules.replace(COPIED_POSITIONS, ahead.modules.of(COPIED_POSITIONS));
    if (ahead !== null) state.modules.replace(MIRROR_HISTORY, ahead.modules.of(MIRROR_HISTORY));
    if (ahead !== null) state.modules.replace(MIRROR_ID, ahead.modules.of(MIRROR_ID));
    const mirror = state.modules.of(MIRROR);
    if (newest.role === MirrorRole.PROMOTED || this.#hasLocalRecords) {
      mirror.apply({ ...newest, role: MirrorRole.PROMOTED });
      return;
    }
    if (isScheduleLog(context.log.name)) {
      mirror.apply(this.#scheduleProgress(newest));
      return;
    }
    mirror.apply(newest.isTable ? this.#tableProgress(newest) : this.#plainProgress(newest));
    if (!context.isInDoubt) return;
    context.announce('mirror', 'the log remains a mirror: if it was promoted, promote it again');
    if (state.modules.has(COPIED_POSITIONS))
      context.announce(
        'mirror',
        "a recently copied position may stop following the source's: delete it to have it copied again",
      );
  }

  /** The copy of a schedule log reads its source's entries again, which replace those that it has. */
  #scheduleProgress(newest: Progress): Progress {
    const { isInDoubt, losses } = this.#context;
    return isInDoubt || losses.length > 0 ? { ...newest, sourceUid: '' } : newest;
  }

  #plainProgress(newest: Progress): Progress {
    const context = this.#context;
    const { nextOffset } = context.log;
    const intact = currentOf(context.state.modules, MIRROR);
    const endOf = ({ localBase, next, sourceBase }: Progress): number => localBase + next - sourceBase;
    if (intact !== null && endOf(intact) === nextOffset) return intact;
    if (endOf(newest) === nextOffset) return newest;
    if (endOf(newest) < nextOffset) {
      context.announce(
        'mirror',
        `the mirror copies the records from its offset ${endOf(newest)} on a second time`,
      );
      return newest;
    }
    const next = Math.max(0, newest.next - (endOf(newest) - nextOffset));
    return { ...newest, next, sourceBase: next, localBase: nextOffset, lastTime: intact?.lastTime ?? 0 };
  }

  /** Returns an unfinished load, which the mirror starts over when it connects (features/mirrors/resume.ts). */
  #tableProgress(newest: Progress): Progress {
    const context = this.#context;
    const { losses, log } = context;
    if (!context.isInDoubt && losses.every(({ firstOffset, endOffset }) => firstOffset === endOffset))
      return newest;
    context.announce(
      'mirror',
      'the mirror loads the table again from its source, which restores the lost keys',
    );
    const { next } = newest;
    // A load continues only if it began at or before the source's table start. One that has read nothing may do so.
    const sourceBase = next === newest.sourceBase ? next : Number.MAX_SAFE_INTEGER;
    return { ...newest, sourceBase, localBase: log.nextOffset, loadEnd: next + 1 };
  }
}
