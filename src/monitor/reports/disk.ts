// The report of a stalled or failed disk. A full disk is part of the node's own status.
import { metricsOf } from '../metrics/table.ts';
import type { Report } from '../report.ts';
import type { SidecarFacts } from '../status.ts';

export interface DiskFields {
  /** Describes a stalled or failed disk, or is '' if the disk works. */
  readonly diskProblem: string;
}

const METRICS = metricsOf(({ node }: SidecarFacts) => node.context.diskHealth)
  .gauge(
    'sidelog_disk_oldest_operation_seconds',
    'Age of the oldest unfinished disk operation, excluding pauses of the process.',
    ({ oldestMs }) => Math.round(oldestMs) / 1000,
  )
  .gauge(
    'sidelog_disk_failed',
    '1 while the disk rejects writes with an error other than a lack of space.',
    ({ isFailing }) => isFailing,
  );

export const DISK_REPORT: Report<DiskFields> = {
  metrics: METRICS,
  fields: ({ node }) => ({ diskProblem: node.context.diskHealth.problem }),
  summary: ({ diskProblem }) => (diskProblem ? [['problem', diskProblem]] : []),
  warnings: [
    {
      phrases: ['its disk is stalled', 'its disk has failed'],
      explanation:
        'A disk operation has taken over 5 s, or writes fail. A cluster moves its leaders to other nodes. ' +
        'Check the volume and the system log. After a failure, restart the node to resume its replicas.',
    },
    {
      phrases: ['its disk works again'],
      explanation: 'The node becomes ready when its disk has worked for a minute.',
    },
  ],
};
