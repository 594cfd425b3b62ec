// What people see of a group: in DESCRIBE_GROUPS, on the status page and in the metrics.
import type { Row } from '../replica/modules/group-rows.ts';
import { ProtocolError } from '../wire/errors.ts';
import type { GroupInfo, OpenRecordInfo } from '../wire/groups.ts';
import {
  Blocked,
  GROUP_BY_KEY,
  OPEN_PER_GROUP_MAX,
  OPEN_PER_LOG_MAX,
  OPEN_SHOWN_MAX,
  RowState,
} from '../wire/groups.ts';
import { NONE } from '../wire/limits.ts';
import type { Dispatcher } from './dispatcher.ts';
import type { Leader } from './leader.ts';
import { READ_ONE_SIZE } from '../replica/records/log-records.ts';
import type { StoredRecord } from '../replica/records/chunk.ts';

/** Each read that finds damage is logged, so one that has failed is not repeated at once. */
const READ_AGAIN_MS = 30_000;

export class GroupStats {
  readonly #leader: Leader;
  readonly #dispatcher: Dispatcher;
  /** The oldest record of the backlog, when it was last looked up. */
  #oldest = { offset: NONE, appendTime: 0 };
  #reading: Promise<void> | null = null;
  #readAtMs = 0;

  constructor(leader: Leader, dispatcher: Dispatcher) {
    this.#leader = leader;
    this.#dispatcher = dispatcher;
  }

  /** Looks up the time of the oldest record. Null = there is nothing to wait for. Never rejects. */
  refresh(): Promise<void> | null {
    const { group, letters } = this.#dispatcher;
    const { records, replica, leads } = this.#leader;
    if (!leads) return null;
    const row: Row | undefined = group.rows().next().value;
    const offset = row?.offset ?? (group.next < replica.overlay.nextOffset ? group.next : NONE);
    if (offset === NONE) this.#oldest = { offset, appendTime: 0 };
    if (offset === this.#oldest.offset) return null;
    const note = ({ appendTime }: StoredRecord): void => {
      this.#oldest = { offset, appendTime };
    };
    const known = row === undefined ? records.peek(offset, READ_ONE_SIZE) : letters.peek(row);
    if (known !== null) {
      note(known);
      return null;
    }
    if (this.#leader.nowMs < this.#readAtMs) return null;
    this.#reading ??= (row === undefined ? records.load(offset, READ_ONE_SIZE) : letters.load(row))
      .then(note, (error: unknown) => {
        if (!(error instanceof ProtocolError)) throw error;
        this.#readAtMs = this.#leader.nowMs + READ_AGAIN_MS;
      })
      .finally(() => {
        this.#reading = null;
      });
    // A dead-letter log may be out of reach, and that is when people ask.
    return row === undefined || row.letterOffset === NONE ? this.#reading : null;
  }

  /** Reads nothing. */
  info(): GroupInfo {
    const { group, waitingClaims } = this.#dispatcher;
    const { replica, context } = this.#leader;
    const { byKey, ...settings } = group.settings;
    const { counts } = group;
    const backlog = group.backlog(replica.overlay.nextOffset);
    const { appendTime } = this.#oldest;
    const hasAge = backlog > 0 && appendTime > 0;
    const [blocked, blockedReason] = this.#blocked();
    return {
      group: group.name,
      flags: byKey ? GROUP_BY_KEY : 0,
      ...settings,
      lowestOffset: group.lowestOffset,
      nextOffset: group.next,
      backlog,
      waiting: counts[RowState.WAITING]!,
      held: counts[RowState.HELD]!,
      delayed: counts[RowState.DELAYED]!,
      dying: counts[RowState.DYING]!,
      waitingClaims,
      oldestAgeMs: hasAge ? Math.max(1, Math.floor(context.clock.nowMs() - appendTime)) : 0,
      ...group.totals,
      blocked,
      blockedReason,
      open: [],
    };
  }

  /** The lowest open records. An error text may quote its record, so not everybody sees it. */
  open(withErrors: boolean): OpenRecordInfo[] {
    const { group, schedule } = this.#dispatcher;
    schedule.noticeTrims();
    const lowest = [...group.rows()].sort((a, b) => a.offset - b.offset).slice(0, OPEN_SHOWN_MAX);
    return lowest.map((row) => ({
      offset: row.offset,
      state: row.state,
      attempts: row.attempts,
      ...schedule.standingOf(row, this.#leader.nowMs),
      error: withErrors ? row.error : '',
    }));
  }

  #blocked(): [Blocked, string] {
    const { group, letters, readFailure, schedule } = this.#dispatcher;
    const leader = this.#leader;
    if (letters.failure !== '' && group.deaths.length > 0) {
      const reason = `dead letters cannot be written to ${group.settings.deadLog}: ${letters.failure}`;
      return [Blocked.DEAD_LETTERS, reason];
    }
    const { nextOffset } = leader.replica.overlay;
    if (readFailure !== '' && group.backlog(nextOffset) > 0) {
      return [Blocked.UNREADABLE, `records cannot be read: ${readFailure}`];
    }
    if (group.next >= nextOffset || leader.roomFor(group.size) > 0) return [Blocked.NO, ''];
    if (group.size < OPEN_PER_GROUP_MAX) {
      const full = `the groups of this log have ${OPEN_PER_LOG_MAX} open records, which is the limit`;
      return [Blocked.LOG_FULL, `${full}: work them off, or delete a group that is not needed`];
    }
    schedule.noticeTrims();
    const blocker = schedule.worstBlocker();
    const cause =
      blocker === null
        ? 'newer records wait until some of them are settled'
        : `${blocker.blocks} of them wait for offset ${blocker.offset}, which has their key`;
    return [Blocked.GROUP_FULL, `${OPEN_PER_GROUP_MAX} records are open, which is the limit: ${cause}`];
  }
}
