// The metrics of a node's bucket. A node without a bucket declares the metrics but reports no samples.
import type { BucketStatus } from '../../features/bucket/status.ts';
import type { MetricsText } from '../metrics/text.ts';

type Row = readonly [
  name: string,
  type: 'gauge' | 'counter',
  help: string,
  of: (status: BucketStatus) => number,
];

const ROWS: readonly Row[] = [
  [
    'sidelog_bucket_lag_seconds',
    'gauge',
    'For how long the oldest write has waited for the bucket.',
    ({ lagSeconds }) => lagSeconds,
  ],
  [
    'sidelog_bucket_fenced',
    'gauge',
    '1 once another node has taken the bucket over.',
    ({ state }) => Number(state === 'fenced'),
  ],
  [
    'sidelog_bucket_standby',
    'gauge',
    '1 while the node waits for the owner to release the prefix.',
    ({ standby }) => Number(standby !== null),
  ],
  [
    'sidelog_bucket_standby_blocked',
    'gauge',
    '1 while the owner is silent, and only an operator may replace it.',
    ({ standby }) => Number(standby === 'blocked'),
  ],
  [
    'sidelog_bucket_missing_objects',
    'gauge',
    'Objects that a startup would need and that are gone.',
    ({ missingObjects }) => missingObjects,
  ],
  [
    'sidelog_bucket_repairs_total',
    'counter',
    'Uploads of all logs because objects were missing.',
    ({ repairs }) => repairs,
  ],
  [
    'sidelog_bucket_undeleted_objects',
    'gauge',
    'Obsolete objects that the last cleanup could not delete.',
    ({ undeletedObjects }) => undeletedObjects,
  ],
  [
    'sidelog_bucket_packs_since_base',
    'gauge',
    'Packs that a start would read after the newest base.',
    ({ lastPack, lastBase }) => lastPack - lastBase,
  ],
  ['sidelog_bucket_errors_total', 'counter', 'Requests to the bucket that failed.', ({ errors }) => errors],
  ['sidelog_bucket_sent_bytes_total', 'counter', 'Bytes sent to the bucket.', ({ sentBytes }) => sentBytes],
];

export function addBucket(text: MetricsText, status: BucketStatus | null): void {
  for (const [name, type, help, of] of ROWS) {
    text.metric(name, type, help);
    if (status !== null) text.sample(name, of(status));
  }
  const name = 'sidelog_bucket_requests_total';
  text.metric(name, 'counter', 'Requests to the bucket, by kind: create, get, list or delete.');
  for (const [kind, count] of Object.entries(status?.requests ?? {})) text.sample(name, count, { kind });
}
