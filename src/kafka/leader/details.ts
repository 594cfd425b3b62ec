// How a leader sets the details of a committed offset (replica/commit-details.ts).
import { RESUMED_GROUP_VERSION } from '../../node/active-version.ts';
import { type CommitDetails, LOG_METADATA_SIZE_MAX, metadataSizeOf } from '../../replica/commit-details.ts';
import { missedAt } from '../../replica/modules/kafka/missed-records.ts';
import { orderOf } from '../../replica/modules/kafka/record-order.ts';
import type { LogReplica } from '../../replica/replica.ts';
import type { NodeService } from '../../serve/service.ts';
import { lacksVersion } from '../../serve/version.ts';
import { NONE } from '../../wire/limits.ts';
import { OVERTAKEN_EVERY_MS, ReportLimit } from '../notices.ts';

const MISSED_REPORTS = new WeakMap<LogReplica, ReportLimit>();

/** Returns the details of a new commit, or null if the log has no room for its metadata. */
export function newDetails(
  service: NodeService,
  replica: LogReplica,
  group: string,
  metadata: string,
): CommitDetails | null {
  const { positions } = replica.overlay;
  const former = positions.detailsOf(group);
  const details = { committedMs: replica.nextAppendTime, unusedSinceMs: NONE, metadata };
  const growth = metadataSizeOf(details) - metadataSizeOf(former);
  if (positions.metadataBytes + growth > LOG_METADATA_SIZE_MAX) return null;
  // A client that assigns its own partitions is never a member, so only its commit shows that it has returned.
  const isResumed = former !== undefined && (former.isResumed || former.unusedSinceMs !== NONE);
  return isResumed ? asResumed(service, details) : details;
}

/** Called when a member continues from its group's offset. The replica must accept writes. */
export function noteResumption(service: NodeService, { overlay, writes }: LogReplica, group: string): void {
  const former = overlay.positions.detailsOf(group);
  if (former === undefined) return;
  const details = asResumed(service, { ...former, unusedSinceMs: NONE });
  if (former.unusedSinceMs !== NONE || details.isResumed !== former.isResumed)
    writes.maintainPosition(group, overlay.positions.get(group), details);
}

function asResumed(service: NodeService, details: CommitDetails): CommitDetails {
  return lacksVersion(service, RESUMED_GROUP_VERSION) ? details : { ...details, isResumed: true };
}

/**
 * Warns if a group continues although it may have missed a tombstone. Returns the details with which its new commit
 * inherits that doubt, or records that there is none.
 */
export function checkExpiredTombstones(
  replica: LogReplica,
  group: string,
  offset: number,
): Pick<CommitDetails, 'safeTombstoneStart'> {
  const { positions, modules } = replica.overlay;
  const bounds = orderOf(modules)?.bounds;
  if (!bounds) return {};
  const former = positions.get(group);
  // A group without an offset, or at the offset 0, has read nothing.
  const hasMissed = former > 0 && missedAt(bounds, former, positions.detailsOf(group)) !== null;
  if (hasMissed && offset > former) warnOfMissedTombstones(replica, group, former);
  return { safeTombstoneStart: hasMissed ? 0 : bounds.tombstoneStart };
}

function warnOfMissedTombstones(replica: LogReplica, group: string, offset: number): void {
  const { context, name: log } = replica;
  const limit = MISSED_REPORTS.get(replica) ?? new ReportLimit(OVERTAKEN_EVERY_MS);
  MISSED_REPORTS.set(replica, limit);
  if (limit.isDue(group, context.clock.monotonicMs()))
    context.logEvent('warn', 'kafka consumer behind compaction', { log, offset, group });
}

/** Marks a committed offset as unused, or clears its mark with NONE. The replica must accept writes. */
export function setUnusedSince({ overlay, writes }: LogReplica, group: string, unusedSinceMs: number): void {
  const details = overlay.positions.detailsOf(group);
  if (details === undefined || details.unusedSinceMs === unusedSinceMs) return;
  writes.maintainPosition(group, overlay.positions.get(group), { ...details, unusedSinceMs });
}
