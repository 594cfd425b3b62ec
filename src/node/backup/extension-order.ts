// Decides which copies a backup must extend, so that it never has a consumer's progress without that consumer's
// output. An application can append to any log before it stores a position, and the files do not show which.
//
// Invariant: when no copy is due, each copy's records were read after the progress of all other copies.
import { isScheduleLog } from '../../wire/schedules/schedule-log.ts';
import { isJournalLog } from './progress.ts';

/**
 * The order of extension. The records of a journal log are progress, and a schedule log releases records to its target,
 * so the logs of the later stages must be extended after them.
 */
export const Stage = { JOURNALS: 0, SCHEDULES: 1, OTHERS: 2 } as const;
export type Stage = (typeof Stage)[keyof typeof Stage];

export function stageOf(name: string): Stage {
  return isJournalLog(name) ? Stage.JOURNALS : isScheduleLog(name) ? Stage.SCHEDULES : Stage.OTHERS;
}

export class ExtensionOrder {
  /** For each stage, the number of times that newer progress has made its copies due. */
  readonly #rounds = [0, 0, 0];
  /** For each log, the round of its stage in which its records were last read. */
  readonly #readIn = new Map<string, number>();

  /** Records that a log's copy has gained progress, or has released records. */
  progressed(uid: string, name: string): void {
    const own = stageOf(name);
    const wasCurrent = !this.isDue(uid, name);
    for (const stage of Object.values(Stage)) if (own === Stage.OTHERS || stage > own) this.#rounds[stage]!++;
    if (wasCurrent) this.extended(uid, name);
  }

  /** Records that a log's records were read after the node had received the output of all copied progress. */
  extended(uid: string, name: string): void {
    this.#readIn.set(uid, this.#rounds[stageOf(name)]!);
  }

  /** Whether the backup contains any progress that the logs of this stage must follow. */
  hasBegun(stage: Stage): boolean {
    return this.#rounds[stage]! > 0;
  }

  isDue(uid: string, name: string): boolean {
    return (this.#readIn.get(uid) ?? 0) < this.#rounds[stageOf(name)]!;
  }
}
