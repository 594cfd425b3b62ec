// Decides what happens to a job whose attempt ends without success: it is retried, snoozed, released or dead.
//
// Invariant: each method stages at most one change, and moves the job's slot to match it.
import { type GroupChange, GroupChangeType } from '../../replica/modules/groups/group-changes.ts';
import { Ending, type GroupRows } from '../../replica/modules/groups/group-rows.ts';
import type { GroupTable } from '../../replica/modules/groups/groups.ts';
import { ATTEMPTS_MAX, Outcome, Settle } from '../../wire/groups/groups.ts';
import type { TokenParts } from '../../wire/groups/tokens.ts';
import { NONE } from '../../wire/limits.ts';
import { backoffMs, keptError } from './failures.ts';
import type { Slot, Slots } from './slots.ts';

export interface SettleRequest {
  /** Null if the token does not belong to this log. */
  readonly token: TokenParts | null;
  readonly action: Settle;
  /** NONE selects the group's default delay. */
  readonly delayMs: number;
  readonly error: string;
  /** With AGAIN: the attempt failed together with other jobs, so any of them may be the cause. */
  readonly isInterrupted?: boolean | undefined;
}

export interface Delay {
  readonly delayMs: number;
  /** When the delay ends, in Unix milliseconds, or 0 if the clock is not set. */
  readonly dueAt: number;
}

interface Queue {
  readonly group: GroupRows;
  readonly slots: Slots;
  canDeadLetter(): boolean;
}

export class UnfinishedAttempts {
  readonly #queue: Queue;
  readonly #table: GroupTable;
  readonly #stage: (change: GroupChange) => void;
  readonly #delayOf: (delayMs: number, nowMs: number) => Delay;

  constructor(
    queue: Queue,
    table: GroupTable,
    stage: (change: GroupChange) => void,
    delayOf: (delayMs: number, nowMs: number) => Delay,
  ) {
    this.#queue = queue;
    this.#table = table;
    this.#stage = stage;
    this.#delayOf = delayOf;
  }

  giveBack(slot: Slot, request: SettleRequest, nowMs: number): Outcome {
    const { action, delayMs, error, isInterrupted } = request;
    const { id: groupId, settings } = this.#queue.group;
    const { offset, ending, isGivenBack } = slot.row;
    if (ending !== Ending.NONE) {
      this.#end(slot);
    } else if (action === Settle.DEAD) {
      this.die(slot, false, error);
    } else if (isGivenBack) {
      return Outcome.ALREADY_SETTLED;
    } else if (action === Settle.AGAIN) {
      const isRefunded = isInterrupted && this.#table.isV5 && !slot.row.wasInterrupted;
      if (isRefunded) this.#interrupt(slot, error, delayMs, nowMs);
      else this.fail(slot, false, error, delayMs, nowMs);
    } else if (action === Settle.SNOOZE) {
      const delay = this.#delayOf(delayMs === NONE ? settings.delayMs : delayMs, nowMs);
      const reason = keptError(this.#table, error, false);
      if (reason === '') this.#stage({ type: GroupChangeType.SNOOZE, groupId, offset, ...delay });
      else this.#stage({ type: GroupChangeType.SNOOZE_WITH_REASON, groupId, offset, ...delay, reason });
      this.#rest(slot, delay.delayMs, nowMs);
    } else {
      this.#stage({ type: GroupChangeType.RELEASE, groupId, offsets: [offset] });
      this.#rest(slot, 0, nowMs);
    }
    return Outcome.OK;
  }

  fail(slot: Slot, isExpiry: boolean, error: string, askedMs: number, nowMs: number): void {
    const { id: groupId, settings } = this.#queue.group;
    const { row } = slot;
    if (row.ending !== Ending.NONE) {
      this.#end(slot);
    } else if (row.attempts >= (this.#queue.canDeadLetter() ? settings.maxAttempts : ATTEMPTS_MAX)) {
      this.die(slot, isExpiry, error);
    } else {
      const type = this.#table.isUpgraded ? GroupChangeType.DELAY_UNTIL : GroupChangeType.DELAY;
      const failure = { offset: row.offset, isExpiry, error: keptError(this.#table, error, false) };
      const delay = this.#delayOf(askedMs === NONE ? backoffMs(settings, row) : askedMs, nowMs);
      this.#stage({ type, groupId, ...failure, ...delay });
      this.#rest(slot, delay.delayMs, nowMs);
    }
  }

  #interrupt(slot: Slot, error: string, askedMs: number, nowMs: number): void {
    const { id: groupId, settings } = this.#queue.group;
    const failure = { offset: slot.row.offset, error: keptError(this.#table, error, false) };
    const delay = this.#delayOf(askedMs === NONE ? backoffMs(settings, slot.row) : askedMs, nowMs);
    this.#stage({ type: GroupChangeType.INTERRUPT, groupId, ...failure, ...delay });
    this.#rest(slot, delay.delayMs, nowMs);
  }

  die(slot: Slot, isExpiry: boolean, error: string): void {
    const failure = { offset: slot.row.offset, isExpiry, error: keptError(this.#table, error, true) };
    this.#stage({ type: GroupChangeType.DIE, groupId: this.#queue.group.id, ...failure });
    this.#queue.slots.setAside(slot);
  }

  #end(slot: Slot): void {
    this.#stage({ type: GroupChangeType.END, groupId: this.#queue.group.id, offset: slot.row.offset });
    this.#queue.slots.drop(slot);
  }

  #rest(slot: Slot, delayMs: number, nowMs: number): void {
    this.#queue.slots.setAside(slot);
    if (delayMs === 0) this.#queue.slots.makeDue(slot);
    else this.#queue.slots.delay(slot, nowMs + delayMs);
  }
}
