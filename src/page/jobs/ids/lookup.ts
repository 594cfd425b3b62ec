// Finds the parts of a job id that a list does not show.
import type { ScheduledStatus } from '../../../wire/schedules/described-schedules.ts';
import { Failure, logPath, request } from '../../api.ts';
import { hrefOf } from '../../route.ts';
import { delayedJobId } from './format.ts';

/** Returns null if the log cannot be described. */
export async function loadLogUid(log: string): Promise<string | null> {
  const described = await request<{ logUid: string }>(logPath(log));
  return described instanceof Failure ? null : described.logUid;
}

export const scheduledHref = (logUid: string, id: number): string =>
  hrefOf({ log: '', job: delayedJobId(logUid, id) });

/** Returns the page of a scheduled record, or null if the log does not know the id. */
export async function findScheduled(log: string, id: string): Promise<string | null> {
  const status = await request<ScheduledStatus>(`${logPath(log)}/scheduled/${id}/status`);
  const logUid = status instanceof Failure || status.state === 'unknown' ? null : await loadLogUid(log);
  return logUid === null ? null : scheduledHref(logUid, Number(id));
}
