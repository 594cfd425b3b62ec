// The report of the scrubber, which reads all stored data again to find damage.
import { metricsOf } from '../metrics/table.ts';
import type { Report } from '../report.ts';
import type { SidecarFacts } from '../status.ts';

export interface ScrubFields {
  /** The age of the last complete pass, or null before the first one. */
  readonly scrubAgeMs: number | null;
}

/** A pass takes at most a week. The alert SidelogScrubOverdue has the same limit. */
const OVERDUE_MS = 8 * 86_400_000;

const METRICS = metricsOf(({ node }: SidecarFacts) => node.scrub).gauge(
  'sidelog_scrub_age_seconds',
  'Time since the background check last completed a pass over all logs, or since it began its first pass.',
  ({ ageMs }) => Math.floor(ageMs / 1000),
);

export const SCRUB_REPORT: Report<ScrubFields> = {
  metrics: METRICS,
  fields: ({ node: { scrub } }) => ({ scrubAgeMs: scrub.hasCompleted ? scrub.ageMs : null }),
  summary: ({ scrubAgeMs }, format) =>
    typeof scrubAgeMs === 'number' ? [['scrub', `all data was checked ${format.age(scrubAgeMs)} ago`]] : [],
  warnings: [
    {
      phrases: ['has not checked all data'],
      explanation:
        'The background check should complete a pass over all logs within a week. Look for `scrub failed` in ' +
        'the server log, and check the disk. After a long downtime, wait for the current pass.',
      notes: ({ node }) =>
        node.scrub.ageMs > OVERDUE_MS ? ['this node has not checked all data for over eight days'] : [],
    },
  ],
};
