// The warning about a consumer whose unread records were deleted. Groups and forwards skip such records and
// count them as lost, but a named position stays where it is, and its consumer cannot continue.
import type { OvertakenPosition } from '../page/sight.ts';
import type { Warning } from './report.ts';

export function describeLoss({ log, position, offset, logStart }: OvertakenPosition): string {
  const records = logStart - offset === 1 ? `offset ${offset}` : `offsets ${offset} to ${logStart - 1}`;
  const command = `sidelog position put ${log} ${position} ${logStart}`;
  return `position ${position} has lost unread records (${records}) → to skip them, run ${command}`;
}

export const LOST_RECORDS: Warning = {
  phrases: ['has lost unread records'],
  explanation:
    'Retention or a trim deleted records before a consumer read them, so its reads fail with ' +
    '`OFFSET_OUT_OF_RANGE`. Move or delete its position with `sidelog position put`.',
  findings: ({ status: { overtakenPositions = [] } }) =>
    overtakenPositions.map((one) => ({ subject: one.log, message: describeLoss(one) })),
};
