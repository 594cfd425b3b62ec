// The report of compacted logs. Every replica reports them, but only the leader knows that compaction has stopped.
import type { CompactionStats } from '../../features/compaction/stats.ts';
import { size } from '../../page/format.ts';
import type { CompactionView } from '../../page/sight.ts';
import { DESCRIBE_COMPACTION } from '../../wire/operations/compaction.ts';
import type { Logs } from '../../wire/session/logs.ts';
import { isHiddenLog } from '../../wire/hidden-logs.ts';
import { metricsOf } from '../metrics/table.ts';
import { type ClusterView, LOGS_SHOWN, PerLogQuery, queryLog } from '../remote.ts';
import type { Report, Warning } from '../report.ts';
import type { SidecarFacts } from '../status.ts';
import { UNKNOWN } from './backlog.ts';

export interface CompactionWork {
  readonly compaction: { stats(): CompactionStats[] };
}

export interface CompactionFields {
  /** The compacted logs of which this node has a replica. */
  readonly compactedLogs: readonly CompactionView[];
}

function viewOf(stats: CompactionStats): CompactionView {
  const { log, countedMs, keylessExpired, overdueNodes, failure, retainMs, retainBytes } = stats;
  const ifCounted = (value: number): number | null => (countedMs === 0 ? null : value);
  return {
    log,
    countedMs: ifCounted(countedMs),
    liveKeys: ifCounted(stats.liveKeys),
    liveBytes: ifCounted(stats.liveBytes),
    garbageBytes: ifCounted(stats.garbageBytes),
    keylessExpired,
    keylessRetained: stats.keylessRetained ?? 0,
    overdueNodes,
    otherCopies: stats.otherCopies,
    failure,
    retainMs,
    retainBytes,
    ...(stats.unmetLag && { unmetLag: stats.unmetLag }),
  };
}

const byName = (a: CompactionView, b: CompactionView): number => a.log.localeCompare(b.log);
/** A hidden log is shown only while it needs an operator. */
const isShown = ({ log, failure, overdueNodes }: CompactionView): boolean =>
  !isHiddenLog(log) || failure !== '' || overdueNodes.length > 0;
const localViews = ({ work }: SidecarFacts): CompactionView[] =>
  work.compaction.stats().map(viewOf).filter(isShown).sort(byName);

const METRICS = metricsOf((facts: SidecarFacts) => ({
  logs: localViews(facts),
  self: facts.settings.nodeName,
}))
  .per(['log'], ({ logs }) => logs)
  .gauge('sidelog_compaction_live_keys', 'Keys of a compacted log that have a value.', (row) => row.liveKeys)
  .gauge('sidelog_compaction_live_bytes', 'Size of the latest records of those keys.', (row) => row.liveBytes)
  .gauge('sidelog_compaction_garbage_bytes', 'Size of all other retained records.', (row) => row.garbageBytes)
  .gauge(
    'sidelog_compaction_counted_timestamp_seconds',
    'When the leader counted the live keys and the garbage, in Unix time.',
    ({ countedMs }) => countedMs && countedMs / 1000,
  )
  .counter(
    'sidelog_compaction_keyless_expired_records_total',
    'Records that compaction has deleted because they had no key.',
    ({ keylessExpired }) => keylessExpired,
  )
  .gauge(
    'sidelog_compaction_keyless_records',
    'Records without a key that a compacted log has, and will delete when they expire.',
    ({ keylessRetained = 0 }) => keylessRetained,
  )
  .gauge(
    'sidelog_compaction_stopped',
    '1 on the leader if compaction cannot continue.',
    (row) => row.failure !== '',
  )
  .gauge(
    'sidelog_compaction_retention_missing',
    '1 if a compacted log has no retention time, so that nothing is compacted or erased.',
    ({ retainMs }) => retainMs === 0,
  )
  .gauge(
    'sidelog_compaction_size_limit_ignored',
    '1 if a compacted log has a size limit, which has no effect.',
    ({ retainBytes }) => retainBytes > 0,
  )
  .per(['log', 'replica'], ({ logs, self }) =>
    logs.flatMap(({ log, overdueNodes }) =>
      [...new Set([self, ...overdueNodes])].map((replica) => ({ log, replica, overdueNodes })),
    ),
  )
  .gauge(
    'sidelog_compaction_erasure_overdue',
    '1 if the node that the label replica names may still have erased values after the deadline.',
    ({ replica, overdueNodes }) => overdueNodes.includes(replica),
  );

/** `describe` returns false for a log without the condition. */
function shownAs(
  describe: (view: CompactionView) => string | false,
  isNote = false,
): Pick<Warning, 'lines' | 'findings'> {
  const found = (views: readonly CompactionView[]) =>
    views.flatMap((view) => {
      const message = describe(view);
      return message === false ? [] : [{ subject: view.log, message, isNote }];
    });
  return {
    lines: ({ compactedLogs = [] }) =>
      found(compactedLogs).map(({ subject, message }) => `log ${subject}: ${message}`),
    findings: ({ compactedLogs = [] }) => found(compactedLogs),
  };
}

const UNMET_LAGS = {
  inactive:
    'min.compaction.lag.ms is not in effect for replaced values → if erasures may take longer, ' +
    'set that config again',
  shortened:
    'max.compaction.lag.ms shortens min.compaction.lag.ms → ' +
    'raise it to twice the sum of the minimum lag and the larger of that lag and delete.retention.ms',
} as const;

const WARNINGS: readonly Warning[] = [
  {
    phrases: ['erasure is overdue on'],
    explanation:
      'A replica of a compacted log may still have erased values after the deadline. Start or repair the ' +
      'named node. If you remove it instead, wipe its disk. Downtime does not count toward the age of a ' +
      'tombstone in a cluster; shorten the retention time to erase the values now.',
    ...shownAs(
      ({ overdueNodes }) =>
        overdueNodes.length > 0 &&
        `erasure is overdue on ${overdueNodes.join(', ')}, where erased values may still be on disk → ` +
          'check that the node runs and that compaction has not stopped',
    ),
  },
  {
    phrases: ['erasure has not reached'],
    explanation:
      'Another copy on this node may have erased values of a compacted log. Delete a folder in set-aside/ ' +
      'after you have saved the records that you need. A schedule log is erased once its due records are delivered. ' +
      'A write journal that a disk error has stopped is removed at the next restart. ' +
      'For old versions in the bucket, the log event "old versions not deleted" gives the reason.',
    ...shownAs(
      ({ otherCopies = [] }) =>
        otherCopies.length > 0 &&
        `erasure has not reached ${otherCopies.join(', ')} → delete what is in set-aside/, and make room for ` +
          'scheduled records that are due; for the write journal, restart the node; for the bucket, allow listing ' +
          'and deleting versions, and turn soft delete off',
    ),
  },
  {
    phrases: ['without a key'],
    explanation:
      'A compacted log keeps the latest record of each key. Records without a key change no table, and are ' +
      'deleted after the retention time. Send them again with keys.',
    ...shownAs(
      ({ keylessRetained = 0 }) =>
        keylessRetained > 0 &&
        `compaction will delete ${keylessRetained === 1 ? '1 record' : `${keylessRetained} records`} without a key → ` +
          'give each record a key, for example with sidelog produce --key-field NAME',
      true,
    ),
  },
  {
    phrases: ['compaction has stopped'],
    explanation: 'The log grows and erases nothing until you fix the cause that the message names.',
    ...shownAs(
      ({ failure }) =>
        failure !== '' && `compaction has stopped, so the log grows and erases nothing: ${failure}`,
    ),
  },
  {
    phrases: ['the compacted log has no retention time'],
    explanation: 'Only expired records are compacted or erased. Set a retention time.',
    ...shownAs(
      ({ log, retainMs }) =>
        retainMs === 0 &&
        'the compacted log has no retention time, so it grows and erases nothing → ' +
          `run sidelog log alter ${log} --retain-time TIME`,
    ),
  },
  {
    phrases: ['the size limit of … is ignored'],
    explanation: 'A size limit would delete current values of a compacted log. Use a budget instead.',
    ...shownAs(
      ({ log, retainBytes }) =>
        retainBytes > 0 &&
        `the size limit of ${size(retainBytes)} is ignored, because the log is compacted → ` +
          `run sidelog log alter ${log} --retain-bytes 0, and use --budget`,
      true,
    ),
  },
  {
    phrases: ['min.compaction.lag.ms is not in effect', 'max.compaction.lag.ms shortens'],
    explanation:
      'A topic may lose a replaced value before its successor is as old as min.compaction.lag.ms. That lag adds ' +
      'twice its length to the deadline of erasures, so it applies only if it was set at active version 9, and only ' +
      'as far as max.compaction.lag.ms allows.',
    ...shownAs(({ unmetLag }) => unmetLag !== undefined && UNMET_LAGS[unmetLag], true),
  },
];

export const COMPACTION_REPORT: Report<CompactionFields> = {
  metrics: METRICS,
  warnings: WARNINGS,
  fields: (facts) => ({ compactedLogs: localViews(facts) }),
  table: ({ compactedLogs = [], timeMs = 0 }, format) =>
    format.table(compactedLogs, {
      'COMPACTED LOG': ({ log }) => log,
      'LIVE KEYS': ({ liveKeys }) => liveKeys ?? UNKNOWN,
      LIVE: ({ liveBytes }) => (liveBytes === null ? UNKNOWN : size(liveBytes)),
      GARBAGE: ({ garbageBytes }) => (garbageBytes === null ? UNKNOWN : size(garbageBytes)),
      'AGE OF COUNT': ({ countedMs }) => format.age(countedMs && Math.max(0, timeMs - countedMs)),
      'WITHOUT KEY': ({ keylessRetained = 0 }) => keylessRetained,
      'EXPIRED WITHOUT KEY': ({ keylessExpired }) => keylessExpired,
    }),
  clusterView,
};

function clusterView(): ClusterView {
  const query = new PerLogQuery<CompactionView>();
  return {
    refresh(remote) {
      const { directory } = remote.facts.node;
      // A local replica shows whether its log is compacted, so the leaders of plain logs are not queried.
      const candidates = remote.userLogs.filter((log) => {
        const here = directory.find(log)?.here;
        return here === null || here?.descriptor.isCompacted === true;
      });
      const ask = (log: string) => queryLog(remote, log, (logs) => describeAtLeader(logs, log, remote.facts));
      return query.refresh(candidates, ask, () => []);
    },
    merge({ compactedLogs: local }) {
      const views = new Map(query.merge([]).map((view): [string, CompactionView] => [view.log, view]));
      for (const own of local) {
        const leader = views.get(own.log);
        if (leader === undefined || leader.isStale) views.set(own.log, own);
        else views.set(own.log, withOwnErasures(leader, own));
      }
      const isTroubled = ({ failure, overdueNodes }: CompactionView): boolean =>
        failure !== '' || overdueNodes.length > 0;
      const all = [...views.values()].sort(byName);
      return { compactedLogs: all.filter((view, at) => at < LOGS_SHOWN || isTroubled(view)) };
    },
  };
}

async function describeAtLeader(logs: Logs, log: string, { node }: SidecarFacts): Promise<CompactionView[]> {
  const description = await logs.invoke(DESCRIBE_COMPACTION, { log });
  const settings = node.directory.find(log)?.log.settings;
  if (description.enabled === 0 || settings === undefined) return [];
  const { retainMs, retainBytes } = settings;
  return [viewOf({ ...description, log, otherCopies: [], retainMs, retainBytes })];
}

function withOwnErasures(leader: CompactionView, own: CompactionView): CompactionView {
  const overdueNodes = [...new Set([...leader.overdueNodes, ...own.overdueNodes])].sort();
  const { unmetLag, otherCopies = [] } = own;
  return { ...leader, overdueNodes, otherCopies, ...(unmetLag && { unmetLag }) };
}
