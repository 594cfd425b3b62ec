// When the tombstones in blocks expire, as functions of the replicated state.
//
// Invariant: a tombstone expires one retention time after the trim of its original, at the earliest. Until that trim,
// a consumer may still read a value that the tombstone deletes. The last record never expires, because some clients
// reach the end of a partition only by reading it.
import type { ReplicaClock } from '../../../replica/context.ts';
import type { Compaction } from '../../../replica/modules/compaction/compaction.ts';
import type { Bounds } from '../../../replica/modules/kafka/record-order.ts';

/** The times of trims are rounded up to this part of the retention time, which keeps their list short. */
const TRIMS_PER_RETENTION = 8;
/** A larger table waits this many retention times for a pass with another cause, because a purge copies all of it. */
const SMALL_TABLE_BYTES = 1024 * 1024;
const PURGE_RETENTIONS = 8;

/** Append times cannot serve here, because they stand still after a wrong clock was corrected. */
type Clock = Pick<ReplicaClock, 'stampMs' | 'ageMs'>;

/** Returns `bounds` itself unless tombstones were trimmed or have expired. `kafkaEnd` follows the last original. */
export function withExpiry(bounds: Bounds, state: Compaction, kafkaEnd: number, clock: Clock): Bounds {
  const { trims, tombstoneStart } = bounds;
  const { tombstoneEnd: end, retainMs, trimEnd } = state;
  const nowMs = clock.stampMs();
  const latest = { end, timeMs: nowMs + Math.ceil(retainMs / TRIMS_PER_RETENTION) };
  const last = trims.at(-1);
  // A time in the future comes from a wrong clock, or from a much longer retention time.
  if (last !== undefined && last.timeMs > latest.timeMs + retainMs) return { ...bounds, trims: [latest] };
  if (end > (last?.end ?? tombstoneStart)) {
    const joinsLast = last !== undefined && nowMs <= last.timeMs;
    return { ...bounds, trims: joinsLast ? trims.with(-1, { ...last, end }) : [...trims, latest] };
  }
  const [first, ...rest] = trims;
  if (first === undefined || retainMs === 0 || clock.ageMs(first.timeMs) < retainMs) return bounds;
  const keepsLast = first.end >= kafkaEnd;
  if (keepsLast && tombstoneStart >= kafkaEnd - 1) return bounds;
  const expiry = keepsLast ? { tombstoneStart: kafkaEnd - 1 } : { tombstoneStart: first.end, trims: rest };
  const purgeMs = bounds.purgeEnd > trimEnd ? bounds.purgeMs : nowMs;
  return { ...bounds, ...expiry, purgeEnd: bounds.copiesEnd, purgeMs };
}

/** Whether a pass must begin only to delete expired tombstones from disk. */
export function isPurgeDue(
  { purgeEnd, purgeMs }: Bounds,
  state: Compaction,
  clock: Clock,
  lacksRoom: boolean,
): boolean {
  const { trimEnd, expiredEnd, sharedEnd, liveBytes, retainMs } = state;
  if (purgeEnd <= trimEnd || purgeEnd > expiredEnd || sharedEnd > 0) return false;
  return lacksRoom || liveBytes <= SMALL_TABLE_BYTES || clock.ageMs(purgeMs) >= PURGE_RETENTIONS * retainMs;
}
