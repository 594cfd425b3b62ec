// The report of soft positions. Every replica of a log reports them.
import type { SoftPositionStatus, SoftPositionWatch } from '../../node/soft-position-watch.ts';
import { metricsOf } from '../metrics/table.ts';
import type { Report, Warning } from '../report.ts';
import type { SidecarFacts } from '../status.ts';

/** The maximum number of soft positions in /status, and in its notes. */
const POSITIONS_SHOWN = 100;
const NOTES_MAX = 10;

export interface SoftPositionWork {
  readonly softPositions: Pick<SoftPositionWatch, 'logs' | 'positions'>;
}

export interface SoftPositionFields {
  /** The soft positions that have yielded the most records, and then those that are furthest behind. */
  readonly softPositions: readonly SoftPositionStatus[];
}

const METRICS = metricsOf(({ work }: SidecarFacts) => work.softPositions.logs())
  .per(['log'], (logs) => logs)
  .gauge('sidelog_soft_positions', 'Soft positions of a drop-read log.', ({ count }) => count)
  .counter(
    'sidelog_soft_position_yielded_records_total',
    'Records that a log deleted before all of its soft positions had passed them.',
    ({ yieldedTotal }) => yieldedTotal,
  );

const YIELDED: Warning = {
  phrases: ['the soft position … has yielded'],
  explanation:
    'The log deleted records that this reader may not have read, because it needed the space, or because the reader ' +
    'was absent for seven days. Make the reader store a position, or delete the soft position if the reader is gone.',
  notes: ({ work }) =>
    work.softPositions.positions(NOTES_MAX).flatMap(({ log, position, yielded }) => {
      if (yielded === 0) return [];
      const records = yielded === 1 ? '1 record' : `${yielded} records`;
      return (
        `the soft position ${position} of ${log} has yielded ${records}, which its reader may have missed: ` +
        `if that reader is gone, run "sidelog position put ${log} ${position} none"`
      );
    }),
};

const AT_LIMIT: Warning = {
  phrases: ['has reached its limit of … soft positions'],
  explanation:
    'Drop-read does not wait for further readers that have stored no position. `sidelog position list` shows the ' +
    'soft positions. Delete those whose readers are gone.',
  notes: ({ work }) =>
    work.softPositions
      .logs()
      .filter(({ isAtLimit }) => isAtLimit)
      .slice(0, NOTES_MAX)
      .map(({ log, count }) => `${log} has reached its limit of ${count} soft positions: delete unused ones`),
};

export const SOFT_POSITION_REPORT: Report<SoftPositionFields> = {
  metrics: METRICS,
  warnings: [YIELDED, AT_LIMIT],
  fields: ({ work }) => ({ softPositions: work.softPositions.positions(POSITIONS_SHOWN) }),
};
