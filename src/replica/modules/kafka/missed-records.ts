// The rule for what a Kafka group has missed in an ordered log. Listings, status, metrics and warnings all use it.
import type { KafkaPosition } from '../../../wire/operations/position-list.ts';
import type { CommitDetails } from '../../commit-details.ts';
import type { Position } from '../../positions.ts';
import type { ReplicaState } from '../../state.ts';
import { type Bounds, kafkaRangeOf, orderOf } from './record-order.ts';

/**
 * Below Kafka's start, a group has lost records. Between that start and `tombstoneStart`, it may have read a value
 * whose tombstone has expired, unless it began loading after that expiry.
 */
export function missedAt(
  { start, tombstoneStart, purgeMs }: Bounds,
  offset: number,
  details: CommitDetails | undefined,
): 'records' | 'deletions' | null {
  if (offset < start) return 'records';
  if (offset === start || offset >= tombstoneStart) return null;
  const { safeTombstoneStart, committedMs = 0 } = details ?? {};
  // For a commit that was stored below active version 9, its time is the only sign of a new load.
  const isLoading =
    safeTombstoneStart === undefined ? committedMs > purgeMs : safeTombstoneStart >= tombstoneStart;
  return isLoading ? null : 'deletions';
}

/** Returns undefined unless the log is ordered and a Kafka client has committed the position. */
export function kafkaPositionOf(
  state: ReplicaState,
  { offset, details }: Position,
): KafkaPosition | undefined {
  const range = details && kafkaRangeOf(state);
  if (range === undefined) return undefined;
  const missed = missedAt(orderOf(state.modules)!.bounds!, offset, details);
  return { ...range, mayHaveMissedDeletions: missed === 'deletions' };
}
