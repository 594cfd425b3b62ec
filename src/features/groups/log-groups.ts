// The leader task for a log's groups. It keeps one dispatcher per group, ticks the dispatchers, and wakes
// them when records are appended.
import type { LeaderTask } from '../../node/leader-work.ts';
import type { GroupRows } from '../../replica/modules/groups/group-rows.ts';
import { QUEUE_GROUP } from '../../wire/groups/groups.ts';
import type { GroupDetails } from '../../wire/groups/jobs.ts';
import { Dispatcher } from './dispatcher.ts';
import { GroupStats } from './stats.ts';
import { Jobs } from './jobs.ts';
import type { Leader } from './leader.ts';
import { MoveTasks } from './dead-letters/move-tasks.ts';

const STATS_EVERY_MS = 1_000;

export interface LedGroup {
  readonly dispatcher: Dispatcher;
  readonly stats: GroupStats;
  readonly jobs: Jobs;
  readonly moves: MoveTasks;
}

export class LogGroups implements LeaderTask {
  readonly leader: Leader;
  readonly #stopped: (last: GroupDetails[]) => void;
  readonly #groups = new Map<GroupRows, LedGroup>();
  /** For each group, how many lost records have already been reported in the server log. */
  readonly #lostTold = new WeakMap<GroupRows, number>();
  #isPinned = false;
  #isDeferred = false;
  #statsAtMs = 0;

  /**
   * `before` is what the log's previous task passed to `stopped`. It is needed because a trim may have opened
   * the log before this task started.
   */
  constructor(leader: Leader, before: readonly GroupDetails[], stopped: (last: GroupDetails[]) => void) {
    this.leader = leader;
    this.#stopped = stopped;
    for (const group of leader.table.groups()) this.#led(group);
    for (const { group: name, lost, unattendedMs } of before) {
      const group = leader.table.get(name);
      if (group === undefined) continue;
      if (lost < group.totals.lost) this.#lostTold.set(group, lost);
      this.#led(group).dispatcher.roster.attendedMs -= unattendedMs;
    }
    leader.replica.modules.onRecords = this.#onRecords;
  }

  get(name: string): LedGroup | null {
    const group = this.leader.table.get(name);
    return group === undefined ? null : this.#led(group);
  }

  /** Returns all groups, sorted by name. */
  all(): LedGroup[] {
    const groups = [...this.leader.table.groups()].sort((a, b) => (a.name < b.name ? -1 : 1));
    return groups.map((group) => this.#led(group));
  }

  /** Stops a group's dispatcher. Call this once the group's deletion is staged. */
  forget({ dispatcher }: LedGroup): void {
    this.#groups.delete(dispatcher.group);
    dispatcher.end();
  }

  /**
   * Keeps the log open until the next tick reevaluates it. Closing the log would lose its leases and claims.
   */
  keepOpen(): void {
    this.#setPinned(true);
  }

  /** Dispatches at the end of this event-loop turn, which is before the log starts its write. */
  readonly dispatchSoon = (): void => {
    if (this.#isDeferred || this.leader.isStopped) return;
    this.#isDeferred = true;
    this.leader.context.defer(() => {
      this.#isDeferred = false;
      if (!this.leader.leads) return;
      for (const { dispatcher } of this.#groups.values()) dispatcher.dispatch();
      this.leader.replica.modules.flushNow();
    });
  };

  readonly #onRecords = (): void => {
    if (this.#isPinned) this.dispatchSoon();
  };

  get isIdle(): boolean {
    return [...this.#groups.values()].every(({ dispatcher, moves }) => dispatcher.isIdle && !moves.isRunning);
  }

  tick(nowMs: number): void {
    let isBusy = false;
    for (const { dispatcher, moves, jobs } of this.#groups.values()) {
      if (!dispatcher.isBusy && !moves.isRunning && !jobs.results.hasVoids) continue;
      isBusy = true;
      moves.tick();
      jobs.results.tick();
      dispatcher.tick(nowMs);
    }
    this.#setPinned(isBusy);
    if (nowMs >= this.#statsAtMs) {
      this.#statsAtMs = nowMs + STATS_EVERY_MS;
      for (const { stats, dispatcher } of this.#groups.values()) {
        void stats.refresh();
        if (this.leader.leads) stats.checkDemand();
        dispatcher.forgetSilentWorkers();
        if (this.leader.leads) dispatcher.letters.hold.tick();
        if (this.leader.mayStage) dispatcher.waitingLetters.expiry.tick();
        if (dispatcher.group.outcomes?.pages.size && this.leader.mayStage) dispatcher.forgetOldOutcomes();
      }
      this.#warnOfLosses();
      // Switch even an idle SQS queue to the active version's rules, because they decide who may read it.
      if (this.leader.mayStage) this.get(QUEUE_GROUP)?.dispatcher.upgrade();
    }
  }

  stop(): void {
    const { modules } = this.leader.replica;
    this.#stopped(this.all().map(({ stats }) => stats.info()));
    this.leader.isStopped = true;
    if (modules.onRecords === this.#onRecords) modules.onRecords = null;
    this.#setPinned(false);
    for (const { dispatcher } of this.#groups.values()) dispatcher.end();
  }

  #led(group: GroupRows): LedGroup {
    let led = this.#groups.get(group);
    if (led === undefined) {
      const dispatcher = new Dispatcher(this.leader, group, this.dispatchSoon);
      led = {
        dispatcher,
        stats: new GroupStats(this.leader, dispatcher),
        jobs: new Jobs(this.leader, dispatcher),
        moves: new MoveTasks(this.leader, dispatcher),
      };
      this.#groups.set(group, led);
      this.#lostTold.set(group, group.totals.lost);
    }
    return led;
  }

  #warnOfLosses(): void {
    const { context, replica } = this.leader;
    for (const group of this.#groups.keys()) {
      const records = group.totals.lost - this.#lostTold.get(group)!;
      if (records === 0) continue;
      this.#lostTold.set(group, group.totals.lost);
      context.logEvent('warn', 'group lost records', {
        log: replica.name,
        group: group.name,
        records,
        reason: 'they were trimmed before they were done, are unreadable, or are too large for a dead letter',
        effect: 'no worker gets them',
        remedy: `check the retention, and the letters with dead-record=lost in ${group.settings.deadLog}`,
      });
    }
  }

  #setPinned(isPinned: boolean): void {
    if (isPinned === this.#isPinned) return;
    this.#isPinned = isPinned;
    if (isPinned) this.leader.replica.pin();
    else this.leader.replica.unpin();
  }
}
