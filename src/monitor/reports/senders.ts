// The report of senders. Every replica of a log reports them.
import type { SenderStats, SenderWatch } from '../../node/sender-watch.ts';
import { metricsOf } from '../metrics/table.ts';
import type { Report, Warning } from '../report.ts';
import type { SidecarFacts } from '../status.ts';

/** Limits the size of a scrape. An alert needs only the senders that have been silent longest. */
const SENDERS_MAX = 1000;
/** The maximum number of senders in /status. */
const SENDERS_SHOWN = 100;

export interface SenderWork {
  readonly senders: Pick<SenderWatch, 'stats'>;
}

export interface SenderFields {
  /** The senders that have been inactive the longest. */
  readonly senders: SenderStats['silent'];
  readonly senderCounts: SenderStats['counts'];
}

const METRICS = metricsOf(({ work }: SidecarFacts) => work.senders.stats(SENDERS_MAX))
  .per(['log'], ({ counts }) => counts)
  .gauge('sidelog_senders', 'Known senders of a log.', ({ count }) => count)
  .per(['log', 'origin', 'identity'], ({ silent }) => silent)
  .gauge(
    'sidelog_sender_silent_seconds',
    `How long a sender has been inactive, for the ${SENDERS_MAX} senders inactive the longest.`,
    ({ silentMs }) => silentMs / 1000,
  );

/** A refused forward retries within this time. */
const REFUSAL_SHOWN_MS = 120_000;

const FENCED: Warning = {
  phrases: ['the fence of … refuses senders'],
  explanation:
    'A client has fenced the log, and forwards have no token. They continue after `sidelog log unfence`.',
  notes: ({ node }) =>
    [...node.replicas.slots()].flatMap(({ name, replica }) => {
      if (!replica?.fencedSender || replica.figures.fence === 0) return [];
      const { identity, atMs } = replica.fencedSender;
      if (node.context.clock.monotonicMs() - atMs > REFUSAL_SHOWN_MS) return [];
      return `the fence of ${name} refuses senders, most recently ${identity}: run "sidelog log unfence ${name}"`;
    }),
};

export const SENDER_REPORT: Report<SenderFields> = {
  metrics: METRICS,
  warnings: [FENCED],
  fields({ work }) {
    const { silent, counts } = work.senders.stats(SENDERS_SHOWN);
    return { senders: silent, senderCounts: counts };
  },
};
