// The node's bucket, on the overview.
import { badge, heading, numberColumn, row, show, stacked, table, textColumn } from './dom.ts';
import { duration, number, size, sum, visible } from './format.ts';
import type { BucketView, Sight } from './sight.ts';

const COLUMNS = [
  textColumn('Bucket'),
  textColumn('State'),
  numberColumn('Behind'),
  numberColumn('Requests'),
  numberColumn('Failed'),
  numberColumn('Sent'),
];

export function showBucket({ status: { bucket } }: Sight, log: string): void {
  if (bucket && log === '') show('bucket', heading('Bucket'), table(COLUMNS, [rowOf(bucket)]));
  else show('bucket');
}

function rowOf({ url, ack, state, lagSeconds, requests, errors, sentBytes }: BucketView): Element {
  return row(COLUMNS, [
    stacked(visible(url), `acks from the ${ack}`),
    state === 'ok' ? badge('good', 'in use') : badge('warn', state),
    lagSeconds < 1 ? '< 1 s' : duration(lagSeconds * 1000),
    number(sum(Object.values(requests))),
    number(errors),
    size(sentBytes),
  ]);
}

/** A node that acks from its bucket is not ready then, which is told already. */
export function problemOfBucket(bucket: BucketView | null | undefined): string | null {
  if (bucket?.state !== 'away' || bucket.ack !== 'disk') return null;
  const reason = bucket.problem || 'uploads are slower than appends';
  return `acknowledged records are only on this disk, because the bucket is behind: ${reason}`;
}
