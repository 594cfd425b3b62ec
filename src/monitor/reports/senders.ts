// The metrics of senders. Every replica of a log reports them.
import type { SenderWatch } from '../../node/sender-watch.ts';
import type { MetricsText } from '../metrics/text.ts';

/** Limits the size of a scrape. An alert needs only the senders that have been silent longest. */
const SENDERS_MAX = 1000;

export function addSenders(text: MetricsText, senders: Pick<SenderWatch, 'stats'>): void {
  const { counts, silent } = senders.stats(SENDERS_MAX);
  text.metric('sidelog_senders', 'gauge', 'Origins that have sent to a log, and are not forgotten.');
  for (const { log, count } of counts) text.sample('sidelog_senders', count, { log });
  const help = `Time since a sender sent last, for the ${SENDERS_MAX} that are silent longest.`;
  text.metric('sidelog_sender_silent_seconds', 'gauge', help);
  for (const { silentMs, ...labels } of silent) {
    text.sample('sidelog_sender_silent_seconds', silentMs / 1000, labels);
  }
}
