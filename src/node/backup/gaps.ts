// Finds what the copies of one node's replicas lack. Each replica lags independently, so the copy of a source may
// have released a record that the copy of its target does not have yet. Pure.
//
// From active version 6, each source records the end of its targets, and the check is exact. cursor-gaps.ts
// checks what was handed off under earlier versions.
import { CLUSTER_LOG } from '../../catalog/types.ts';
import type { Handoff } from '../../replica/modules/handoffs.ts';
import { lacksGrowth } from '../../wire/partitions.ts';
import { isScheduleLog, seriesOf, targetOf } from '../../wire/schedules/schedule-log.ts';
import type { CopyFacts } from './copy-facts.ts';
import { type Copies, type Gap, lagging } from './copies.ts';
import { cursorGaps } from './cursor-gaps.ts';

/** `requiredUids` are the logs that existed when the backup began. */
export function findGaps(copies: Copies, requiredUids: readonly string[]): Gap[] {
  const gaps = requiredUids.flatMap((uid) => missingLog(copies, uid));
  if (!isFilled(copies, copies.catalogCopy)) gaps.push(unfilled(CLUSTER_LOG, null));
  for (const copy of copies.all) {
    const { uid, name, settings } = copy.descriptor;
    const isBehind =
      !isFilled(copies, copy) || lacksGrowth(settings, copies.catalog.logs.get(uid)?.settings ?? {});
    if (isBehind && !copies.isDeleted(uid)) gaps.push(unfilled(name, uid));
    for (const handoff of copy.handoffs) gaps.push(...handoffGaps(copies, name, handoff));
    if (isScheduleLog(name)) gaps.push(...seriesGaps(copies, copy));
    gaps.push(...cursorGaps(copies, copy));
  }
  return gaps;
}

/** Reports a log that the catalog lists, unless it was copied, is deleted, or has a fault of its own. */
function missingLog(copies: Copies, uid: string): Gap[] {
  const log = copies.catalog.logs.get(uid);
  if (log === undefined || copies.byUid(uid) || copies.isDeleted(uid) || copies.hasFailed(uid)) return [];
  if (log.members.some(({ nodeId }) => copies.isThisNode(nodeId))) {
    return [{ kind: 'lag', uid, message: `this node has not created its replica of log "${log.name}" yet` }];
  }
  return [{ kind: 'absent', uid: null, message: `log "${log.name}" is stored only on other nodes` }];
}

/**
 * A new replica is filled from the start of its log. Until it has the entry that added it, it may lack records of
 * any age, including those from before a restore, which no handoff describes.
 */
function isFilled(copies: Copies, { configuredNodeId }: Pick<CopyFacts, 'configuredNodeId'>): boolean {
  return configuredNodeId === undefined || (configuredNodeId !== null && copies.isThisNode(configuredNodeId));
}

function unfilled(log: string, uid: string | null): Gap {
  return { kind: 'lag', uid, message: `this node's replica of log "${log}" is not in sync yet` };
}

function handoffGaps(copies: Copies, source: string, handoff: Handoff): Gap[] {
  const { logUid, end, term } = handoff;
  if (copies.isDeleted(logUid)) return [];
  const target = copies.byUid(logUid);
  if (target !== undefined) {
    const hasRecords = target.nextOffset >= end && target.lastTerm >= term;
    return hasRecords ? [] : [lagging(target, source)];
  }
  const { catalog, catalogCopy } = copies;
  if (catalog.logs.has(logUid)) return missingLog(copies, logUid);
  // The catalog forgets a deleted log, and a restore gives every log a new uid in a new cluster.
  const isGone = handoff.clusterId !== catalog.clusterId || handoff.catalogIndex <= catalogCopy.lastIndex;
  if (isGone) return [];
  const message = `this node has not created its replica of log "${handoff.log}" yet`;
  return [{ kind: 'lag', uid: logUid, message }];
}

/** A restored server deletes a schedule log, with all of its pending records, if its target lacks the series. */
function seriesGaps(copies: Copies, { descriptor: { name, createdMs } }: CopyFacts): Gap[] {
  const target = copies.byName(targetOf(name));
  if (target === undefined || target.schedule.series === seriesOf(name)) return [];
  const isRecreated = target.schedule.series !== '' || target.descriptor.createdMs > createdMs;
  return isRecreated ? [] : [lagging(target, name)];
}
