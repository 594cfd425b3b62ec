// Determines the ids of the groups that were created after a gap. A creation does not name its id, but takes the next
// one, and the gap may have taken some. The ids that later changes mention give a lower bound.
import { type GroupChange, GroupChangeType } from '../../modules/groups/group-changes.ts';

/** The entries between two gaps. The groups that they create have consecutive ids. */
interface Run {
  /** At least this many ids were taken before the run. */
  idsBefore: number;
  /** The number of groups that the earlier runs have created. */
  readonly createdBefore: number;
  created: number;
  isProven: boolean;
}

export interface LateId {
  readonly id: number;
  /** If false, the id is too low if the run's newest group had no change, but a group from a gap had one. */
  readonly isProven: boolean;
  /** A later run has revealed a lost group, which may be older than this one. */
  readonly isAmbiguous: boolean;
}

export type Creation = Extract<GroupChange, { series: string }>;

export function isCreation(change: GroupChange): change is Creation {
  return change.type === GroupChangeType.CREATE || change.type === GroupChangeType.DEFINE;
}

export class LateGroupIds {
  readonly #lastKnownId: number;
  #run: Run;
  readonly #bySeries = new Map<string, { readonly run: Run; readonly number: number }>();

  constructor(lastKnownId: number) {
    this.#lastKnownId = lastKnownId;
    this.#run = { idsBefore: lastKnownId, createdBefore: 0, created: 0, isProven: false };
  }

  get lastId(): number {
    return this.#run.idsBefore + this.#run.created;
  }

  /** The number of groups that are known to have been created in a gap. */
  get lostCount(): number {
    return this.lastId - this.#lastKnownId - this.#bySeries.size;
  }

  noteGap(): void {
    this.#run = { idsBefore: this.lastId, createdBefore: this.#bySeries.size, created: 0, isProven: false };
  }

  note(change: GroupChange): void {
    const run = this.#run;
    if (isCreation(change)) this.#bySeries.set(change.series, { run, number: ++run.created });
    if (!('groupId' in change)) return;
    run.idsBefore = Math.max(run.idsBefore, change.groupId - run.created);
    // Such a change directly follows the creation of its group.
    if ('isFirst' in change && change.isFirst) run.isProven = true;
  }

  /** Must be called only after all changes have been noted. */
  of({ series }: Creation): LateId {
    const { run, number } = this.#bySeries.get(series)!;
    const lostBefore = run.idsBefore - this.#lastKnownId - run.createdBefore;
    return { id: run.idsBefore + number, isProven: run.isProven, isAmbiguous: lostBefore < this.lostCount };
  }
}
