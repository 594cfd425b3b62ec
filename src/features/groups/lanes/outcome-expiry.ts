// Decides when a group stops keeping the outcomes of a page in which it skipped jobs. See OutcomePages.
import type { GroupRows } from '../../../replica/modules/groups/group-rows.ts';
import { PAGE_JOBS } from '../../../replica/modules/groups/skipped-jobs.ts';

export const OUTCOMES_KEPT_MS = 10 * 60_000;
const CHECK_EVERY_MS = 30_000;
/** Further finished pages expire early. This bounds the state even if no leader lasts for OUTCOMES_KEPT_MS. */
const FINISHED_PAGES_MAX = 10_000;
/** The number of pages that fit one change. */
const EXPIRED_MAX = 4_096;

export class OutcomeExpiry {
  readonly #group: GroupRows;
  /** When this leader first saw that all jobs of each page were finished, the earliest first. */
  readonly #finishedAtMs = new Map<number, number>();
  #checkAtMs = 0;

  constructor(group: GroupRows) {
    this.#group = group;
  }

  /** Returns the pages that the caller must now delete. */
  takeExpired(nowMs: number): number[] {
    const group = this.#group;
    const finished = this.#finishedAtMs;
    if (nowMs < this.#checkAtMs || group.outcomes === null) return [];
    this.#checkAtMs = nowMs + CHECK_EVERY_MS;
    for (const page of group.outcomes.pages.numbers()) {
      if (finished.has(page)) continue;
      const finishedTo = Math.min(group.next, group.nextUnfinished(page * PAGE_JOBS));
      if (finishedTo >= (page + 1) * PAGE_JOBS) finished.set(page, nowMs);
    }
    const expired: number[] = [];
    for (const [page, atMs] of finished) {
      if (nowMs - atMs < OUTCOMES_KEPT_MS && finished.size <= FINISHED_PAGES_MAX) break;
      finished.delete(page);
      if (expired.push(page) === EXPIRED_MAX) break;
    }
    return expired;
  }
}
