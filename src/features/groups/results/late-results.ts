// Tracks the jobs of one group whose result may still arrive in the results log. For these jobs, finding no record
// in that log does not prove that there is nothing to void.
import type { GroupRows } from '../../../replica/modules/groups/group-rows.ts';
import type { Leader } from '../leader.ts';

const PRUNE_EVERY_MS = 10_000;

export class LateResults {
  readonly #group: GroupRows;
  readonly #offsets = new Set<number>();
  #pruneAtMs = 0;

  /** Must be constructed before this leader hands out a job of the group. */
  constructor({ service }: Leader, group: GroupRows) {
    this.#group = group;
    const { resultsMs, voids } = group;
    // An earlier leader may be a paused node that resumes its write at any time. On a single node, the writes of
    // the earlier leader ended with its process.
    if (service.parts.directory.cluster === null) return;
    if (resultsMs === 0 && !voids?.trackedBelow) return;
    for (const { offset, claim } of group.rows()) if (claim > 0) this.#offsets.add(offset);
    for (const { offset } of voids?.oldest(Infinity) ?? []) this.#offsets.add(offset);
  }

  has(offset: number): boolean {
    return this.#offsets.has(offset);
  }

  /** Called when a write of the job's result has ended with an unknown outcome. */
  add(offset: number): void {
    this.#offsets.add(offset);
  }

  /** Forgets the jobs that have ended and need no further void. */
  prune(nowMs: number): void {
    if (this.#offsets.size === 0 || nowMs < this.#pruneAtMs) return;
    this.#pruneAtMs = nowMs + PRUNE_EVERY_MS;
    const group = this.#group;
    for (const offset of this.#offsets) {
      if (group.get(offset) === undefined && group.voids?.get(offset) === undefined)
        this.#offsets.delete(offset);
    }
  }
}
