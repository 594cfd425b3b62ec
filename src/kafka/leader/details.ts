// How a leader sets the details of a committed offset (replica/commit-details.ts).
import { type CommitDetails, LOG_METADATA_SIZE_MAX, metadataSizeOf } from '../../replica/commit-details.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { NONE } from '../../wire/limits.ts';

/** The replicas that have warned of their limit. */
const WARNED = new WeakSet<LogReplica>();

/** Returns the details of a new commit. They have no metadata if the log has no room for it. */
export function newDetails(replica: LogReplica, group: string, metadata: string): CommitDetails {
  const { positions } = replica.overlay;
  const details = { committedMs: replica.nextAppendTime, unusedSinceMs: NONE, metadata };
  const growth = metadataSizeOf(details) - metadataSizeOf(positions.detailsOf(group));
  if (positions.metadataBytes + growth <= LOG_METADATA_SIZE_MAX) return details;
  if (!WARNED.has(replica)) {
    const reason = `the commit metadata of a partition's groups must fit ${LOG_METADATA_SIZE_MAX} bytes: delete unused groups`;
    replica.context.logEvent('warn', 'kafka commit metadata dropped', { reason, log: replica.name });
    WARNED.add(replica);
  }
  return { ...details, metadata: '' };
}

/** Marks a committed offset as unused, or clears its mark with NONE. The replica must accept writes. */
export function setUnusedSince({ overlay, writes }: LogReplica, group: string, unusedSinceMs: number): void {
  const details = overlay.positions.detailsOf(group);
  if (details === undefined || details.unusedSinceMs === unusedSinceMs) return;
  writes.maintainPosition(group, overlay.positions.get(group), { ...details, unusedSinceMs });
}
