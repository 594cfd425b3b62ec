// A log as a buffer (`BufferRules` of wire/streams/stream.ts): whether its budget has room, and which records all readers have
// passed. Only rules: replica.ts and writes.ts refuse, upkeep.ts trims.
//
// Invariant: the budget refuses records and nothing else, so a full log can always be read, passed and trimmed.
import { RoomFor } from './context.ts';
import { isArchive } from './modules/described-rules.ts';
import { FORWARDS } from './modules/forwards/forwards.ts';
import { SKIPPED_RANGES } from './modules/skipped-ranges.ts';
import type { LogReplica } from './replica.ts';
import { bytesKeptForSoftPositions, limitBySoftPositions, startOfNewest } from './soft-positions/holding.ts';

/** Room comes back by whole segments, so a budget is cut into at least so many. */
export const BUDGET_SEGMENTS = 8;

/** Whether disk and budget take a batch of `size` bytes. */
export function admitsRecords(replica: LogReplica, size: number): boolean {
  return replica.context.space.admits(RoomFor.RECORDS, size) && !isAtBudget(replica);
}

/**
 * Whether the segments have reached the budget. The size of the next batch does not matter: else small batches would
 * overtake a refused one, and a large one might never fit.
 */
export function isAtBudget(replica: LogReplica): boolean {
  const { budgetBytes } = replica.state.stream.rules;
  if (budgetBytes === 0) return false;
  const excess = replica.log.sizeBytes - budgetBytes;
  return excess >= 0 && excess >= bytesKeptForOthers(replica) && excess >= bytesKeptForSoftPositions(replica);
}

/** Trimmed segments that another replica still needs. They do not count, or one slow node would stop the log. */
function bytesKeptForOthers({ log, logStart, group: { neededFromIndex } }: LogReplica): number {
  const segments = log.segmentSummaries();
  let bytes = 0;
  for (let i = 1; i < segments.length && segments[i]!.firstOffset <= logStart; i++) {
    if (segments[i]!.firstIndex > neededFromIndex) bytes += segments[i - 1]!.bytes;
  }
  return bytes;
}

/** Whether the log refuses records for lack of space. It then stops waiting for a missing segment file. */
export function needsSpace(replica: LogReplica): boolean {
  return replica.context.space.full || isAtBudget(replica);
}

function lowestSkipped(replica: LogReplica): number {
  const { modules } = replica.overlay;
  if (!modules.has(SKIPPED_RANGES) || needsSpace(replica)) return Infinity;
  return Math.min(...modules.of(SKIPPED_RANGES).list().map(({ firstOffset }) => firstOffset));
}

/** For a leader: the offset below which records may go because they were read. The end of the log or of a segment; 0 = none. */
export function passedOffset(replica: LogReplica): number {
  const { context, state, overlay, log, committedEnd } = replica;
  if (!overlay.stream.rules.dropRead || context.awaitsPosition?.(replica) === true) return 0;
  const committedLowest = state.modules.lowestOffset;
  // Without a committed reader nothing counts as read.
  if (state.positions.size === 0 && committedLowest === Infinity) return 0;
  const read = Math.min(overlay.positions.lowest, committedLowest, overlay.modules.lowestOffset, lowestSkipped(replica));
  const lowest = limitBySoftPositions(replica, read);
  if (lowest >= committedEnd) return committedEnd;
  return log.segmentSummaries().findLast(({ nextOffset }) => nextOffset <= lowest)?.nextOffset ?? 0;
}

/** From this share of its budget, a forwarded log deletes delivered records that its retention would keep. */
const RETAINED_SHARE = 0.75;

/**
 * For a leader: the offset up to which drop-read may delete records despite the log's retention. A forward turns on
 * drop-read without being asked, so a retention that the application declares takes precedence until room is needed.
 * A mirror that only its source's readers have read also keeps its records until then.
 */
export function droppableOffset(replica: LogReplica): number {
  const { context, descriptor, overlay, state, log, logStart } = replica;
  const { retainMs, retainBytes } = descriptor.settings;
  const hasRetention = retainMs !== 0 || retainBytes !== 0;
  const keepsRead = (hasRetention && overlay.modules.has(FORWARDS)) || isArchive(state.modules, state.positions.size);
  if (!keepsRead || context.space.isLow === true) return Infinity;
  const bytesMax = RETAINED_SHARE * (overlay.stream.rules.budgetBytes || Infinity);
  const retained = log.segmentSummaries().filter(({ nextOffset }) => nextOffset > logStart);
  return startOfNewest(retained, bytesMax);
}
