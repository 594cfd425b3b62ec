// The metrics of this node's logs, with their positions and idempotency keys.
import { logLimitShare } from '../../node/logs/log-limit.ts';
import type { LogSlot } from '../../node/logs/opener.ts';
import { keyStatsOf } from '../../replica/idempotency.ts';
import { ErrorCode } from '../../wire/errors.ts';
import { overtakenPositions, slotBytes, slotsByName, stoppedLogs } from '../local-logs.ts';
import { type AgedPosition, isConsumer } from '../position-ages.ts';
import type { SidecarFacts } from '../status.ts';
import { metricsOf, secondsOf } from './table.ts';

/** A node may have millions of positions, and a scrape must stay small. */
export const LAGS_MAX = 1000;

export const LOG_METRICS = metricsOf(({ node }: SidecarFacts) => {
  const logs = slotsByName(node).map((slot) => ({
    log: slot.name,
    slot,
    keyStats: slot.replica && keyStatsOf(slot.replica),
  }));
  return { node, logs };
})
  .gauge('sidelog_logs', 'Logs with a replica on this node.', ({ logs }) => logs.length)
  .gauge('sidelog_logs_limit_used_ratio', 'Logs of the whole cluster, divided by --max-logs.', ({ node }) =>
    logLimitShare(node.directory, node.context),
  )
  .gauge('sidelog_logs_open', 'Logs that are open.', ({ node }) => node.replicas.opener.openCount)
  .gauge(
    'sidelog_logs_stopped',
    'Logs whose replica on this node refuses records until an operator intervenes.',
    ({ node }) => stoppedLogs(node).length,
  )
  .gauge(
    'sidelog_logs_leaderless',
    'Open logs whose leader this node does not know.',
    ({ logs }) => logs.filter(({ slot }) => slot.replica?.condition.writes === ErrorCode.NO_LEADER).length,
  )
  .gauge(
    'sidelog_logs_in_trash',
    'Deleted logs that can be undeleted.',
    ({ node }) => node.replicas.trash.size,
  )
  .counter('sidelog_log_opens_total', 'Logs opened.', ({ node }) => node.counters.logsOpened)
  .counter(
    'sidelog_snapshots_written_total',
    'Snapshots written.',
    ({ node }) => node.counters.snapshotsWritten,
  )
  .counter(
    'sidelog_segments_trimmed_total',
    'Segment files deleted by trims and retention.',
    ({ node }) => node.counters.segmentsTrimmed,
  )
  .counter(
    'sidelog_idempotency_repeats_total',
    'Appends that were deduplicated by their idempotency key.',
    ({ node }) => node.counters.keysRepeated,
  )
  .counter(
    'sidelog_idempotency_keys_refused_total',
    'New idempotency keys that were refused, because their log was at --max-idempotency-keys.',
    ({ node }) => node.counters.keysRefused,
  )
  .per(['log'], ({ logs }) => logs)
  .gauge(
    'sidelog_idempotency_keys',
    'Idempotency keys that an open log has in memory.',
    ({ keyStats }) => keyStats?.keys ?? null,
  )
  .gauge(
    'sidelog_idempotency_window_seconds',
    'How long an open log remembers idempotency keys.',
    ({ keyStats }) => keyStats && Math.round(keyStats.windowMs / 1000),
  )
  .gauge(
    'sidelog_log_bytes',
    'Size of each log that has been open since startup.',
    ({ slot }) => slotBytes(slot) || null,
  )
  .gauge(
    'sidelog_log_budget_bytes',
    'Size at which an open log refuses records.',
    ({ slot }) => slot.replica?.state.stream.rules.budgetBytes || null,
  )
  .gauge(
    'sidelog_log_records',
    'Records readable in each log that has been open since startup.',
    ({ slot }) => recordCount(slot),
  )
  .per(['log', 'position'], ({ node }) => overtakenPositions(node, LAGS_MAX))
  .gauge(
    'sidelog_position_lost_records',
    "Records that were deleted before a consumer read them, for the positions below their log's start. " +
      'It is 1 for a Kafka group that may have missed expired tombstones.',
    ({ lost }) => lost,
  );

export const POSITION_METRICS = metricsOf((positions: readonly AgedPosition[]) => positions)
  .per(['log', 'position'], (positions) => positions)
  .gauge(
    'sidelog_position_lag_records',
    `Records after a position, for the ${LAGS_MAX} positions furthest behind in logs opened since startup.`,
    ({ lag }) => lag,
  )
  .per(['log', 'position'], (positions) => positions.filter(isConsumer))
  .gauge(
    'sidelog_position_offset',
    "The next offset that a consumer reads, for the consumers' positions in sidelog_position_lag_records.",
    ({ offset }) => offset,
  )
  .gauge(
    'sidelog_position_oldest_age_seconds',
    'Age of the oldest record that such a consumer has not read, or 0 if it has read all records.',
    ({ oldestAgeMs }) => secondsOf(oldestAgeMs),
  );

function recordCount(slot: LogSlot): number | null {
  const offsets = slot.replica ?? slot.figures;
  return offsets && offsets.committedEnd - offsets.logStart;
}
