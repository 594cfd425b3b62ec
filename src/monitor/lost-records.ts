// The warning about a consumer whose unread records were deleted. Groups and forwards skip such records and
// count them as lost, but a named position stays where it is, and its consumer cannot continue.
import type { OvertakenPosition } from '../page/sight.ts';
import type { Warning } from './report.ts';

export function describeLoss(overtaken: OvertakenPosition): string {
  const { position, offset, logStart, mayHaveMissedDeletions } = overtaken;
  if (mayHaveMissedDeletions)
    return (
      `position ${position} may have missed deletions, because tombstones after offset ${offset} have expired → ` +
      reloadAdvice(overtaken)
    );
  const records = logStart - offset === 1 ? `offset ${offset}` : `offsets ${offset} to ${logStart - 1}`;
  return `position ${position} has lost unread records (${records}) → ${adviceFor(overtaken)}`;
}

/** A consumer that skips the lost records of a compacted log would keep the keys that they deleted. */
function adviceFor(overtaken: OvertakenPosition): string {
  const { log, position, logStart, compact } = overtaken;
  if (compact) return `they may include tombstones, so ${reloadAdvice(overtaken)}`;
  return `to skip them, run sidelog position put ${log} ${position} ${logStart}`;
}

function reloadAdvice({ log, position }: OvertakenPosition): string {
  return `clear the consumer's state, and let it load the table again: sidelog position put ${log} ${position} none`;
}

export const LOST_RECORDS: Warning = {
  phrases: ['has lost unread records', 'may have missed deletions'],
  explanation:
    'Retention or a trim deleted records before a consumer read them, so its reads fail with ' +
    '`OFFSET_OUT_OF_RANGE`. Move or delete its position with `sidelog position put`. On a compacted log, ' +
    'the consumer may have missed tombstones, so it must clear its state and load the table again. ' +
    'A Kafka group on a compacted topic gets no error, and keeps the keys whose tombstones it has missed.',
  findings: ({ status: { overtakenPositions = [] } }) =>
    overtakenPositions.map((one) => ({ subject: one.log, message: describeLoss(one) })),
};
