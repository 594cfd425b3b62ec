// The salvage of groups. A finished job stays finished unless the entry that finished it is lost.
//
// Invariants: an unfinished job with an intact record stays unfinished. No claim number is used twice.
import { batchIndex } from '../../../wire/batch.ts';
import { RowState } from '../../../wire/groups/groups.ts';
import type { GroupChange } from '../../modules/groups/group-changes.ts';
import { Ending, type GroupRows, NO_KEY } from '../../modules/groups/group-rows.ts';
import { GROUPS, type GroupTable } from '../../modules/groups/groups.ts';
import { describeList, describeOffsets } from '../describe.ts';
import { deadLogsOf, LateReplay, unexplainedGroups } from '../groups/late-replay.ts';
import { adoptLetters, restoreKeys } from '../groups/stored-jobs.ts';
import type { FeatureSalvage, LostRange, SalvageContext, SalvageRule, ScanRequest } from '../rule.ts';

/** Exceeds the number of claims that lost entries can have made. */
const LOST_CLAIMS = 2 ** 32;

export const GROUPS_RULE: SalvageRule = { modules: [GROUPS], start: (context) => new GroupSalvage(context) };

class GroupSalvage implements FeatureSalvage {
  readonly #context: SalvageContext;
  /** Null until an intact entry follows a gap. */
  #late: LateReplay | null = null;

  constructor(context: SalvageContext) {
    this.#context = context;
  }

  get #table(): GroupTable {
    const { ahead, state } = this.#context;
    return ahead?.modules.of(GROUPS) ?? this.#late?.table ?? state.modules.of(GROUPS);
  }

  get #deadLogs(): Set<string> {
    return this.#late?.deadLogs ?? deadLogsOf(this.#table);
  }

  observe(buffer: Buffer, at: number): void {
    const { state, log, isInDoubt, ahead } = this.#context;
    if (!isInDoubt || ahead !== null || this.#late !== null) return;
    this.#late = new LateReplay(log, this.#table, batchIndex(buffer, at));
    this.#table.lastClaim += LOST_CLAIMS;
    // The table must see each trim only in the second pass, in order with its changes.
    state.modules.replace(GROUPS, GROUPS.create());
  }

  skip({ mayHaveControl }: LostRange): void {
    if (mayHaveControl) this.#late?.ids.noteGap();
  }

  apply(_module: unknown, change: unknown): void {
    if (this.#late !== null) this.#late.note(change as GroupChange);
    else if (this.#context.ahead === null) this.#table.apply(change as GroupChange);
  }

  requestScans(): ScanRequest[] {
    const { state, log, isInDoubt } = this.#context;
    const late = this.#late;
    const table = this.#table;
    if (!isInDoubt || (late?.ids.lastId ?? table.lastGroupId) === 0) return [];
    const logUid = state.logUid.toString('hex');
    const perGroup = (
      name: string,
      visit: (group: GroupRows, buffer: Buffer, at: number) => void,
    ): ScanRequest => ({
      name,
      visit(buffer, at): void {
        for (const group of table.groups()) visit(group, buffer, at);
      },
    });
    const ofLetters = Array.from(this.#deadLogs, (name) =>
      perGroup(name, (group, buffer, at) => {
        if (group.settings.deadLog === name) adoptLetters(group, logUid, buffer, at);
      }),
    );
    if (late === null) return ofLetters;
    return [
      { name: log.name, visit: (buffer, at) => late.visit(buffer, at) },
      perGroup(log.name, restoreKeys),
      ...ofLetters,
    ];
  }

  finish(): void {
    const { state, isInDoubt } = this.#context;
    const table = this.#table;
    state.modules.replace(GROUPS, table);
    for (const group of table.groups()) this.#announceLostJobs(group);
    if (!isInDoubt) return;
    table.lastGroupId = this.#late?.ids.lastId ?? table.lastGroupId;
    table.lastClaim = table.isEmpty ? 0 : table.lastClaim + LOST_CLAIMS;
    table.deleted.rewind(state.nextOffset);
    for (const group of table.groups()) this.#settle(group);
    this.#announceUnknownGroups();
  }

  #announceLostJobs(group: GroupRows): void {
    const hit = this.#context.losses.filter(
      ({ firstOffset, endOffset }) => group.nextUnfinished(firstOffset) < endOffset,
    );
    if (hit.length === 0) return;
    this.#context.announce('groups', `${group.name} loses its unfinished jobs at ${describeOffsets(hit)}`);
  }

  #settle(group: GroupRows): void {
    const context = this.#context;
    const { state, log } = context;
    const { letters, name, settings } = group;
    group.rewind(state.nextOffset);
    group.trimmed(state.logStart, this.#table.isUpgraded);
    if (this.#late !== null && settings.byKey) releaseOvertaken(group);
    letters.written = Math.max(
      letters.written,
      letters.progress.number,
      ...[...letters.outOfTurn].map((one) => one + 1),
    );
    const backlog = group.backlog(state.nextOffset);
    const repeats =
      'jobs that only a lost entry finished or canceled run again, and dead letters that it handled wait again';
    context.announce('groups', `${name} continues with a backlog of ${backlog}; ${repeats}`);
    if (letters.written > 0 && context.losses.some(({ isEnd }) => isEnd)) {
      context.announce(
        'groups',
        `${name} may be unable to retry the dead letters of the jobs from offset ${state.nextOffset} on; ` +
          `read any such jobs from ${settings.deadLog}, and append them again`,
      );
    }
    if (!log.siblings.some((sibling) => sibling.name === settings.deadLog) && backlog > 0) {
      // Each of these jobs may have a dead letter on another node, whose number must not be used again.
      letters.written += backlog;
      context.announce(
        'groups',
        `${name} may count too many dead letters, because ${settings.deadLog} is not on this node`,
      );
    }
    if (this.#late?.restartedIds.has(group.id)) {
      context.announce(
        'groups',
        `${name} runs all its jobs again, because its progress cannot be told from a lost group's`,
      );
    } else if (this.#late?.assumedIds.has(group.id) && group.totals.attempts > 0) {
      const advice =
        'if it has never had a worker, its progress is that of a lost group, and you must create it again';
      context.announce('groups', `${name} was created after the lost entries; ${advice}`);
    }
  }

  #announceUnknownGroups(): void {
    const context = this.#context;
    const isCertain = (this.#late?.unknownIds.size ?? 0) > 0;
    const unexplained = unexplainedGroups(context.log, this.#deadLogs);
    if (!isCertain && unexplained.length === 0) return;
    const names = unexplained.length === 0 ? '' : ` (${describeList(unexplained)})`;
    const lost = `the definition of a group${names} ${isCertain ? 'is' : 'may be'} lost with its progress`;
    context.announce(
      'groups',
      `${lost}; if you create it again from the log's start, all its retained jobs run again`,
    );
  }
}

/** Leaves only the latest claim of each key running. The ends of the earlier ones are lost. */
function releaseOvertaken(group: GroupRows): void {
  const running = [...group.rows()].filter(({ state, key }) => state === RowState.HELD && key !== NO_KEY);
  const keys = new Set<number>();
  for (const { offset, key, ending } of running.sort((a, b) => b.claim - a.claim)) {
    if (!keys.has(key)) keys.add(key);
    else if (ending === Ending.NONE) group.release(offset);
    else group.end(offset);
  }
}
