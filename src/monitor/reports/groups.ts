// The report of groups. Only the leader of a log reports its groups.
import type { LogGroupStats } from '../../features/groups/service.ts';
import type { LossWatch } from '../../node/loss-watch.ts';
import { duration } from '../../page/format.ts';
import { stoppedPushOf } from '../../page/push-state.ts';
import type { GroupView } from '../../page/sight.ts';
import type { GroupDetails } from '../../wire/groups/jobs.ts';
import { ReadAheadPause, type ReadAheadPauseName, readAheadPauseName } from '../../wire/groups/lanes.ts';
import { INSPECT_GROUPS } from '../../wire/operations/groups.ts';
import type { Logs } from '../../wire/session/logs.ts';
import { GROUP_STATISTICS, monitored, type Statistics } from '../../wire/statistics.ts';
import { metricsOf, secondsOf } from '../metrics/table.ts';
import { type ClusterView, PerLogQuery, queryLog } from '../remote.ts';
import type { Report, Warning } from '../report.ts';
import type { SidecarFacts } from '../status.ts';
import { ageOf, formatOldest } from './backlog.ts';

/** The maximum number of groups in a scrape. */
const GROUPS_MAX = 1000;
/** The maximum number of groups in /status and on the dashboard. */
const GROUPS_SHOWN = 200;
/** A worker that restarts or looks for a new leader reconnects within this time. */
const UNATTENDED_MS_MIN = 10_000;

export interface GroupWork {
  readonly groups: { stats(): LogGroupStats[]; names(): Map<string, string[]> };
  readonly losses: Pick<LossWatch, 'ageMs'>;
}

export interface GroupFields {
  /** The groups with the largest backlogs, of the logs that this node leads. */
  readonly groups: readonly GroupView[];
}

interface GroupStatus extends GroupView {
  readonly readAheadPaused: ReadAheadPauseName | null;
}

const METRICS = metricsOf(({ work }: SidecarFacts) =>
  busiest(localGroups(work), GROUPS_MAX).map((view) => ({
    ...view,
    lostAgoMs: work.losses.ageMs(view.log, 'group', view.group, view.lost),
  })),
)
  .per(['log', 'group'], (groups) => groups)
  .statistics('sidelog_group_', GROUP_STATISTICS, (group, field) => group[field])
  .gauge(
    'sidelog_group_last_loss_age_seconds',
    "Time since a group last lost a record, if this process was its log's leader then.",
    ({ lostAgoMs }) => secondsOf(lostAgoMs),
  )
  .gauge('sidelog_group_in_work_records', 'Jobs that are running.', ({ inWork }) => inWork)
  .gauge(
    'sidelog_group_failed_records',
    'Jobs that are retrying, or whose dead letters are being written.',
    ({ failed }) => failed,
  )
  .gauge(
    'sidelog_group_blocked',
    '1 while a failure or a built-in limit holds back jobs of the group.',
    ({ blockedReason }) => blockedReason !== '',
  )
  .gauge('sidelog_group_paused', '1 while the group is paused.', ({ paused }) => paused)
  .gauge(
    'sidelog_group_read_ahead_paused',
    '1 while a limit keeps the group from sorting more jobs by key.',
    ({ readAheadPaused }) => readAheadPaused !== null,
  );

const lineOf = ({ log, group }: GroupView, message: string): string => `group ${group} of ${log}: ${message}`;
const isBlocked = ({ blockedReason }: GroupView): boolean => blockedReason !== '';

const WARNINGS: readonly Warning[] = [
  {
    phrases: ['NO WORKER', 'without a worker'],
    explanation: 'Jobs are waiting, and no worker is claiming them. Start a worker, or pause the group.',
    lines: ({ groups = [] }, format) =>
      groups
        .filter((view) => view.isUnattended)
        .map((view) => {
          const age = format.age(view.unattendedMs);
          return lineOf(view, `NO WORKER for ${age}, and jobs wait: start one, or pause the group`);
        }),
    // A stopped push is reported separately, with the actual cause.
    findings: (snapshot) =>
      snapshot.groups
        .filter((view) => view.isUnattended && !view.isStale && stoppedPushOf(snapshot, view) === undefined)
        .map(({ log, group, unattendedMs }) => ({
          subject: { log, group },
          message: `jobs have waited ${duration(unattendedMs)} without a worker → start a worker, or pause the queue`,
        })),
  },
  {
    phrases: ['paused until'],
    explanation: 'The group delivers no jobs until you run `sidelog group resume`.',
    lines: ({ groups = [] }) =>
      groups
        .filter((view) => view.paused)
        .map((view) => lineOf(view, `paused until sidelog group resume ${view.log} ${view.group}`)),
  },
  {
    phrases: [
      'dead letters cannot be written',
      'records cannot be read',
      'which is the limit',
      'later jobs cannot be read',
      'needs an idle worker',
      'deleted messages on disk',
    ],
    explanation:
      'The group is blocked. Fix the log that the message names, or finish or cancel the oldest jobs.',
    lines: ({ groups = [] }) => groups.filter(isBlocked).map((view) => lineOf(view, view.blockedReason)),
    findings: ({ groups }) =>
      groups.filter(isBlocked).map(({ log, group, blockedReason }) => ({
        subject: { log, group },
        message: blockedReason,
        isNote: true,
      })),
  },
  {
    phrases: ['too many keys or jobs to sort'],
    explanation: 'The group has reached a read-ahead limit, so later jobs wait in log order. Add workers.',
  },
];

export const GROUP_REPORT: Report<GroupFields> = {
  metrics: METRICS,
  warnings: WARNINGS,
  fields: ({ work }) => ({ groups: busiest(localGroups(work), GROUPS_SHOWN) }),
  table({ groups = [], peers = [] }, format) {
    const table = format.table(groups, {
      GROUP: ({ group }) => group,
      LOG: ({ log }) => log,
      BACKLOG: ({ backlog }) => backlog,
      RUNNING: ({ inWork }) => inWork,
      OLDEST: ({ backlog, oldestAgeMs }) => formatOldest(backlog, oldestAgeMs, format),
      ATTEMPTS: ({ attempts }) => attempts,
      DONE: ({ done }) => done,
      DEAD: ({ deadWaiting }) => deadWaiting,
      LOST: ({ lost }) => lost,
    });
    if (table === '' || peers.length === 0) return table;
    return `${table}\nThese are the groups of logs that this node leads; sidelog group list shows all.\n`;
  },
  clusterView,
};

function clusterView(): ClusterView {
  const query = new PerLogQuery<GroupView>();
  return {
    refresh: (remote) =>
      query.refresh(
        remote.userLogs,
        (log) => queryLog(remote, log, groupsOf),
        (log) => remote.replicated(log).groups.map((group) => unknownGroup(log, group)),
      ),
    merge: ({ groups }) => ({ groups: busiest(query.merge(groups), GROUPS_SHOWN) }),
  };
}

/** A row that is always marked as stale, so the dashboard shows none of its numbers. */
function unknownGroup(log: string, group: string): GroupView {
  const zeros = Object.fromEntries(Object.keys(GROUP_STATISTICS).map((name) => [name, 0]));
  return {
    log,
    group,
    deadLetterLog: '',
    end: 0,
    ...monitored(GROUP_STATISTICS, zeros as Statistics<typeof GROUP_STATISTICS>),
    waiting: 0,
    inWork: 0,
    failed: 0,
    dying: 0,
    oldestAgeMs: null,
    paused: false,
    isUnattended: false,
    blockedReason: '',
  };
}

async function groupsOf(logs: Logs, log: string): Promise<GroupView[]> {
  const { groups } = await logs.invoke(INSPECT_GROUPS, { log, group: '' });
  if (groups.length === 0) return [];
  const { nextOffset } = await logs.confirmedState({ log });
  return groups.map((info) => groupViewOf(log, nextOffset, info));
}

function groupViewOf(log: string, end: number, info: GroupDetails): GroupStatus {
  const { group, backlog, held, blockedReason, laneCount = 0, readAheadPause = ReadAheadPause.NONE } = info;
  const failed = info.delayed + info.dying;
  const unread = backlog - info.waiting - held - failed;
  return {
    log,
    group,
    deadLetterLog: info.deadLog,
    end,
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

/** The groups of the logs that this node leads, by log and name. */
function localGroups(work: GroupWork): GroupStatus[] {
  const stats = work.groups.stats();
  return stats.flatMap(({ log, end, groups }) => groups.map((info) => groupViewOf(log, end, info)));
}

/** The `most` groups with the largest backlogs, in the order in which they were given. */
export function busiest<Group extends GroupView>(groups: readonly Group[], most: number): Group[] {
  const sorted = groups.toSorted((a, b) => b.backlog - a.backlog || b.deadWaiting - a.deadWaiting);
  const kept = new Set(sorted.slice(0, most));
  return groups.filter((group) => kept.has(group));
}
