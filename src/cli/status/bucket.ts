// The bucket's rows in the table of `sidelog status`.
import type { BucketStatus } from '../../features/bucket/status.ts';
import { formatSize } from '../../text/units.ts';
import { counted, formatAge } from '../output.ts';

/** Returns no rows if the status has no bucket. Older servers omit the field. */
export function bucketRows(bucket: BucketStatus | null | undefined): string[][] {
  if (!bucket) return [];
  const { url, ack, state, lagSeconds, lastPack, requests, errors, sentBytes, problem } = bucket;
  const lag = `${formatAge(lagSeconds * 1000)} behind`;
  const standing = { ok: lagSeconds < 1 ? 'in sync' : lag, away: `AWAY, ${lag}`, fenced: 'FENCED' }[state];
  const standby =
    bucket.standby && { waiting: ', standing by', blocked: ', standby BLOCKED' }[bucket.standby];
  const role = standby ?? (bucket.missingObjects > 0 ? ', REPAIRING missing objects' : '');
  const total = Object.values(requests).reduce((sum, count) => sum + count, 0);
  return [
    ['bucket', `${url}, acks from the ${ack}: ${standing}${role}${problem && ` (${problem})`}`],
    ['', `pack ${lastPack}; ${counted(total, 'request')}, ${errors} failed, ${formatSize(sentBytes)} sent`],
  ];
}
