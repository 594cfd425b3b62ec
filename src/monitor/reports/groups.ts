// Forwards and groups as /status, the metrics and the dashboard show them.
//
// Invariant: an unknown value is null, never 0.
import type { ForwardControl, ForwardStatus } from '../../features/forwards/control.ts';
import { REFUSALS_IN_A_ROW } from '../../features/forwards/settings.ts';
import type { LogGroupStats } from '../../features/groups/service.ts';
import type { SenderWatch } from '../../node/sender-watch.ts';
import type { ForwardView, GroupView } from '../../page/sight.ts';
import type { GroupDetails } from '../../wire/jobs.ts';
import type { Identity } from '../../wire/session/ports.ts';
import { ReadAheadPause, type ReadAheadPauseName, readAheadPauseName } from '../../wire/lanes.ts';
import { FORWARD_STATISTICS, GROUP_STATISTICS, monitored } from '../../wire/statistics.ts';

/** A worker that restarts or looks for a new leader reconnects within this time. */
const UNATTENDED_MS_MIN = 10_000;

export interface Work {
  readonly forwards: Pick<ForwardControl, 'configured' | 'local' | 'list'>;
  readonly groups: { stats(): LogGroupStats[] };
  readonly senders: Pick<SenderWatch, 'stats'>;
  /**
   * An identity that every policy allows. Data fetched with it is shown only to clients that may describe all
   * logs.
   */
  readonly identity: Identity;
}

/**
 * If `isPublic`, anybody may see the result, so it omits the target and the upstream's response, which are
 * not statistics.
 */
export function forwardViewOf(status: ForwardStatus, isPublic: boolean): ForwardView {
  const { name, log, deadLetterLog, state, behind, oldestAgeMs } = status;
  // The state `held` with an end of 0 may mean that setup failed before the forward read its log, so the
  // backlog is unknown.
  const isKnown = state !== 'starting' && state !== 'unknown' && !(state === 'held' && status.end === 0);
  return {
    name,
    log,
    target: isPublic ? '' : status.target,
    deadLetterLog,
    state,
    end: status.end,
    ...monitored(FORWARD_STATISTICS, status),
    behind: isKnown ? behind : null,
    oldestAgeMs: isKnown ? ageOf(behind, oldestAgeMs) : null,
    isRefused: status.refusalsInARow >= REFUSALS_IN_A_ROW,
    lastError: isPublic ? '' : status.lastError,
  };
}

export interface GroupStatus extends GroupView {
  readonly readAheadPaused: ReadAheadPauseName | null;
}

export function groupViewOf(log: string, info: GroupDetails): GroupStatus {
  const { group, backlog, held, blockedReason, laneCount = 0, readAheadPause = ReadAheadPause.NONE } = info;
  const failed = info.delayed + info.dying;
  const unread = backlog - info.waiting - held - failed;
  return {
    log,
    group,
    deadLetterLog: info.deadLog,
    end: info.nextOffset + unread,
    ...monitored(GROUP_STATISTICS, { ...info, laneCount }),
    waiting: info.waiting + unread,
    inWork: held,
    failed,
    dying: info.dying,
    oldestAgeMs: ageOf(backlog, info.oldestAgeMs),
    paused: info.paused,
    isUnattended: info.unattendedMs >= UNATTENDED_MS_MIN,
    blockedReason,
    readAheadPaused: readAheadPauseName(readAheadPause),
  };
}

/**
 * Returns null if the age is unknown: with a backlog, 0 means that the oldest record has not been read yet.
 */
function ageOf(backlog: number, ageMs: number): number | null {
  return backlog > 0 && ageMs === 0 ? null : ageMs;
}

/** The groups of the logs that this node leads, by log and name. */
export function localGroups(work: Work): GroupStatus[] {
  const stats = work.groups.stats();
  return stats.flatMap(({ log, groups }) => groups.map((info) => groupViewOf(log, info)));
}

export function localForwards(work: Work, isPublic: boolean): ForwardView[] {
  return work.forwards.local().map((status) => forwardViewOf(status, isPublic));
}

/** The `most` groups with the largest backlogs, in the order in which they were given. */
export function busiest<Group extends GroupView>(groups: readonly Group[], most: number): Group[] {
  const sorted = groups.toSorted((a, b) => b.backlog - a.backlog || b.deadWaiting - a.deadWaiting);
  const kept = new Set(sorted.slice(0, most));
  return groups.filter((group) => kept.has(group));
}
