// The sizes, consumer lags and failures of the logs that have a replica on this node.
import type { Node } from '../node/node.ts';
import type { LogSlot } from '../node/logs/opener.ts';
import type { OvertakenPosition } from '../page/sight.ts';
import { isCompacted } from '../replica/modules/compaction/compaction.ts';
import { furthestBehind, readerLags } from '../replica/read.ts';
import type { ReaderLag } from '../replica/read.ts';
import { ErrorCode } from '../wire/errors.ts';
import { lostRecordsOf } from '../wire/operations/position-list.ts';

/** The replicas of this node. */
export function slotsByName({ replicas }: Node): LogSlot[] {
  return [...replicas.slots()].sort((a, b) => (a.name < b.name ? -1 : 1));
}

/** Bytes of a log; 0 if they are unknown without opening it. */
export function slotBytes(slot: LogSlot): number {
  return (slot.replica?.figures ?? slot.figures)?.bytes ?? 0;
}

/** At most `most` readers of all logs that were open since the start, furthest behind first. */
export function nodeLags(node: Node, most: number): ReaderLag[] {
  return furthestBehind(
    slotsByName(node).flatMap((slot) => (slot.replica === null ? slot.lags : readerLags(slot.replica, most))),
    most,
  );
}

/** At most `most` named positions that have lost records. Those that lost the most records come first. */
export function overtakenPositions(node: Node, most: number): OvertakenPosition[] {
  const all = slotsByName(node).flatMap(({ replica, figures, lags, descriptor }) => {
    const logStart = (replica ?? figures)?.logStart ?? 0;
    if (logStart === 0) return [];
    const compact = replica === null ? descriptor.isCompacted === true : isCompacted(replica);
    return (replica === null ? lags : readerLags(replica, most)).flatMap((reader): OvertakenPosition[] => {
      const { log, position, offset, kafkaStart = logStart, mayHaveMissedDeletions } = reader;
      const lost = lostRecordsOf(offset, { logStart: kafkaStart, mayHaveMissedDeletions });
      // The names with a colon belong to groups and forwards, which count their own lost records.
      if (lost === 0 || position.includes(':')) return [];
      const cause = mayHaveMissedDeletions ? { logStart, mayHaveMissedDeletions } : { logStart: kafkaStart };
      return [{ log, position, offset, ...cause, lost, compact }];
    });
  });
  return all.sort((a, b) => b.lost - a.lost).slice(0, most);
}

/** Logs whose replica on this node accepts no records, by name. A log that is not served at all is named by its folder. */
export function stoppedLogs(node: Node): { log: string; reason: string }[] {
  const leftOut = node.replicas.leftOut().map(({ folder, reason }) => ({ log: folder, reason }));
  return [...slotsByName(node).flatMap(stoppedReason), ...leftOut];
}

function stoppedReason(slot: LogSlot): { log: string; reason: string }[] {
  if (slot.failure !== '') return [{ log: slot.name, reason: slot.failure }];
  if (slot.replica === null) return [];
  const { condition, group } = slot.replica;
  if (condition.writes === ErrorCode.LOG_STOPPED) return [{ log: slot.name, reason: condition.message }];
  // A failed follower needs a restart too, although its node passes the log's requests to the leader.
  const hasFailed = !group.core.isSoleVoter && group.failure !== '';
  return hasFailed ? [{ log: slot.name, reason: group.failure }] : [];
}
