// The report of the node's bucket. Without a bucket, its metrics have no samples.
import type { BucketStatus } from '../../features/bucket/status.ts';
import { counted } from '../../page/format.ts';
import { formatSize } from '../../text/units.ts';
import { ifEnabled, metricsOf } from '../metrics/table.ts';
import type { Report, Warning } from '../report.ts';

export interface BucketFields {
  /** Null without `--bucket`. */
  readonly bucket: BucketStatus | null;
}

/** A standby has no node, and reports these metrics too. */
export const BUCKET_METRICS = metricsOf((fields: BucketFields) => fields)
  .per([], ({ bucket }) => ifEnabled(bucket))
  .gauge(
    'sidelog_bucket_lag_seconds',
    'How long the oldest write has waited for its upload.',
    ({ lagSeconds }) => lagSeconds,
  )
  .gauge(
    'sidelog_bucket_fenced',
    '1 once another node has taken the bucket over.',
    ({ state }) => state === 'fenced',
  )
  .gauge(
    'sidelog_bucket_standby',
    '1 while the node waits for the owner to release the prefix.',
    ({ standby }) => standby !== null,
  )
  .gauge(
    'sidelog_bucket_standby_blocked',
    '1 while the owner is unresponsive, and only an operator may replace it.',
    ({ standby }) => standby === 'blocked',
  )
  .gauge(
    'sidelog_bucket_missing_objects',
    'Missing objects that a startup would need.',
    ({ missingObjects }) => missingObjects,
  )
  .counter(
    'sidelog_bucket_repairs_total',
    'Uploads of all logs because objects were missing.',
    ({ repairs }) => repairs,
  )
  .gauge(
    'sidelog_bucket_undeleted_objects',
    'Obsolete objects that the last cleanup could not delete.',
    ({ undeletedObjects }) => undeletedObjects,
  )
  .gauge(
    'sidelog_bucket_packs_since_base',
    'Packs that a startup would read after the newest base.',
    ({ lastPack, lastBase }) => lastPack - lastBase,
  )
  .counter('sidelog_bucket_errors_total', 'Requests to the bucket that failed.', ({ errors }) => errors)
  .counter('sidelog_bucket_sent_bytes_total', 'Bytes sent to the bucket.', ({ sentBytes }) => sentBytes)
  .per(['kind'], ({ bucket }) =>
    Object.entries(bucket?.requests ?? {}).map(([kind, count]) => ({ kind, count })),
  )
  .counter(
    'sidelog_bucket_requests_total',
    'Requests to the bucket, by kind: create, get, list or delete.',
    ({ count }) => count,
  );

const WARNINGS: readonly Warning[] = [
  {
    phrases: ['UNREACHABLE', 'the bucket is behind', 'the bucket has not stored the last writes'],
    explanation:
      'Uploads are failing or slow, so recent records are only on this disk. The server log has the cause.',
    findings({ status: { bucket, node } }) {
      // A node that acknowledges from its bucket is already reported as not ready.
      if (bucket?.state !== 'away' || bucket.ack !== 'disk') return [];
      const reason = bucket.problem || 'uploads are slower than appends';
      const message = `acknowledged records are only on this disk, because the bucket is behind: ${reason}`;
      return [{ subject: node, message }];
    },
  },
  {
    phrases: ['FENCED', 'it is a standby', 'it is becoming a standby'],
    explanation: 'Another node has taken over the bucket. Send clients to that node.',
  },
  {
    phrases: ['standby BLOCKED'],
    explanation:
      'The owner is unresponsive, but an automatic takeover is unsafe. The server log says how to proceed.',
  },
  {
    phrases: ['REPAIRING missing objects'],
    explanation:
      "Objects were deleted, so the node is uploading its logs again. Check the bucket's lifecycle rules.",
  },
];

export const BUCKET_REPORT: Report<BucketFields> = {
  metrics: BUCKET_METRICS,
  warnings: WARNINGS,
  fields: ({ bucket }) => ({ bucket }),
  summary({ bucket }, format) {
    if (!bucket) return [];
    const { url, ack, state, lagSeconds, lastPack, requests, errors, sentBytes, problem } = bucket;
    const lag = `${format.age(lagSeconds * 1000)} behind`;
    const standing = { ok: lagSeconds < 1 ? 'in sync' : lag, away: `UNREACHABLE, ${lag}`, fenced: 'FENCED' }[
      state
    ];
    const standby =
      bucket.standby && { waiting: ', standing by', blocked: ', standby BLOCKED' }[bucket.standby];
    const role = standby ?? (bucket.missingObjects > 0 ? ', REPAIRING missing objects' : '');
    const total = Object.values(requests).reduce((sum, count) => sum + count, 0);
    return [
      ['bucket', `${url}, acks from the ${ack}: ${standing}${role}${problem && ` (${problem})`}`],
      ['', `pack ${lastPack}; ${counted(total, 'request')}, ${errors} failed, ${formatSize(sentBytes)} sent`],
    ];
  },
};
