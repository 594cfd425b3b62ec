// The summary that a node keeps of an idle schedule log, so that the log can be closed.
import type { NodeService } from '../../serve/service.ts';
import { NONE } from '../../wire/limits.ts';
import { targetOf } from '../../wire/schedules/schedule-log.ts';
import type { ScheduleStats } from '../../wire/schedules/schedules.ts';

/** A closed log is opened this long before its next record is due. */
export const DUE_SOON_MS = 60_000;

export interface IdleSummary {
  readonly pending: number;
  /** Infinity if no record is pending. */
  readonly nextDue: number;
  readonly targetUid: string;
}

/**
 * Returns the uid of the log that has the target's name, as far as this node knows, or '' if there is none.
 */
export function targetUidOf(service: NodeService, scheduleLog: string): string {
  return service.parts.directory.find(targetOf(scheduleLog))?.log.uid ?? '';
}

export function statsOf(
  service: NodeService,
  { pending, nextDue }: Omit<IdleSummary, 'targetUid'>,
): ScheduleStats {
  if (nextDue === Infinity) return { pending, nextDue: NONE, lateMs: 0, blocked: '' };
  const nowMs = service.parts.context.dueClock.nowMs();
  if (nowMs === null) return { pending, nextDue, lateMs: 0, blocked: "the server's clock was never set" };
  return { pending, nextDue, lateMs: Math.max(0, Math.floor(nowMs - nextDue)), blocked: '' };
}
