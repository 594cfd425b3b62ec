// The node's bucket, on the overview.
import type { BucketStatus } from '../features/bucket/status.ts';
import { badge, heading, numberColumn, row, show, stacked, table, textColumn } from './dom.ts';
import { duration, number, size, sum, visible } from './format.ts';
import type { Snapshot } from './sight.ts';

const COLUMNS = [
  textColumn('Bucket'),
  textColumn('State'),
  numberColumn('Behind'),
  numberColumn('Requests'),
  numberColumn('Failed'),
  numberColumn('Sent'),
];

export function showBucket({ status: { bucket } }: Snapshot, log: string): void {
  if (bucket && log === '') show('bucket', heading('Bucket'), table(COLUMNS, [rowOf(bucket)]));
  else show('bucket');
}

function rowOf({ url, ack, state, lagSeconds, requests, errors, sentBytes }: BucketStatus): Element {
  return row(COLUMNS, [
    stacked(visible(url), `appends are acknowledged from the ${ack}`),
    state === 'ok' ? badge('good', 'ok') : badge('warn', state === 'away' ? 'unreachable' : state),
    lagSeconds < 1 ? '< 1 s' : duration(lagSeconds * 1000),
    number(sum(Object.values(requests))),
    number(errors),
    size(sentBytes),
  ]);
}
