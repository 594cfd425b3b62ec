// The metric of the partitions in which a Kafka group has no position. Its rows need a request to the coordinator.
import type { UnreadRecords } from '../../wire/operations/consumers.ts';
import { metricsOf } from './table.ts';

export const UNREAD_METRICS = metricsOf((rows: readonly UnreadRecords[]) => rows)
  .per(['log', 'position', 'state', 'from'], (rows) =>
    rows.map((row) => ({
      ...row,
      state: row.isRunning ? 'running' : 'stopped',
      from: row.isStartKnown ? 'first_fetch' : 'log_start',
    })),
  )
  .gauge(
    'sidelog_kafka_unread_records',
    'Records in a partition in which a Kafka group has not committed. They are counted from the first fetch of ' +
      "the group's member, or else from the log's start, which gives an upper bound.",
    ({ unread }) => unread,
  );
