// Decides when records that a log's only replica cannot read count as lost. Consumers and forwards continue after lost
// records, so a read error that passes must not be reported as a loss.
import type { DamageRange } from '../segment/damage.ts';
import { UNREADABLE } from '../segment/unreadable.ts';
import type { ReplicaContext } from './context.ts';

const LOST_AFTER_MS = 60_000;
/** A failure after such a pause counts as a new one. */
const FORGOTTEN_AFTER_MS = 3_600_000;

export const STILL_TRYING =
  'the disk cannot read these records (EIO): try again; they are reported as lost if that lasts for a minute';

export const AWAITS_BUCKET =
  'these records are damaged on disk, and the node is fetching them from its bucket';

interface Failing {
  readonly sinceMs: number;
  readonly lastMs: number;
}

/** By replica and first index. The log's own list of damage bounds their number. */
const failures = new WeakMap<object, Map<number, Failing>>();

/** Records a failed read, and returns whether its range has been unreadable for too short a time to count as lost. */
export function mayBecomeReadable(
  replica: { readonly context: ReplicaContext },
  { reason, firstIndex }: DamageRange,
): boolean {
  if (reason !== UNREADABLE) return false;
  const nowMs = replica.context.clock.monotonicMs();
  const ranges = failures.get(replica) ?? new Map<number, Failing>();
  failures.set(replica, ranges);
  const last = ranges.get(firstIndex);
  const sinceMs = last !== undefined && nowMs - last.lastMs < FORGOTTEN_AFTER_MS ? last.sinceMs : nowMs;
  ranges.set(firstIndex, { sinceMs, lastMs: nowMs });
  return nowMs - sinceMs < LOST_AFTER_MS;
}
