// Resolves a job id to an offset or a scheduled record, for the command, the HTTP API and the dashboard.
import type { ScheduledStatus } from '../schedules/described-schedules.ts';
import { ErrorCode, hasCode } from '../errors.ts';
import { decodeJobId, JobIdError } from './job-id.ts';
import { TASK_GROUP } from './task-format.ts';

/** The log in which an id is resolved. */
export interface JobLog {
  readonly log: string;
  /** The log's uid, in hex. Every request about the job must carry it, in case the log is replaced meanwhile. */
  readonly logUid: string;
  scheduleStatus(scheduleId: number): Promise<ScheduledStatus>;
}

export type JobLocation =
  | { readonly state: 'appended'; readonly offset: number }
  | { readonly state: 'pending' | 'canceled'; readonly scheduleId: number };

/** The response of `GET /v1/jobs/{id}`. */
export interface ResolvedJobId {
  readonly log: string;
  readonly logUid: string;
  readonly group: string | null;
  readonly state: JobLocation['state'];
  readonly offset: number | null;
  readonly scheduleId: number | null;
}

/** @throws JobIdError */
export async function locateJob(id: string, source: JobLog): Promise<JobLocation> {
  const ref = decodeJobId(id);
  if (ref.logUid !== source.logUid) throw foreignJobId(id, source.log);
  if (ref.kind === 'appended') return { state: 'appended', offset: ref.offset };
  const { state, offset } = await source.scheduleStatus(ref.scheduleId).catch((error: unknown) => {
    throw hasCode(error, ErrorCode.LOG_CHANGED) ? foreignJobId(id, source.log) : error;
  });
  if (state === 'appended') return { state, offset: offset! };
  if (state !== 'unknown') return { state, scheduleId: ref.scheduleId };
  throw new JobIdError(
    'forgotten',
    `the server no longer remembers the delayed job ${id}; use the job's permanent id or its offset`,
  );
}

/** `log` is null if all logs that the caller may access were searched. */
export function foreignJobId(id: string, log: string | null): JobIdError {
  const [place, origin] =
    log === null ? ['any log that you can access', 'server'] : [`the log "${log}"`, 'queue'];
  const causes = `it is from another ${origin}, or its log has since been deleted or restored`;
  return new JobIdError('foreign', `the job id ${id} does not belong to ${place}: ${causes}`);
}

/** An id names no group. It refers to the task queue's group, or else to the log's only group. */
export function groupOfJobIds(groups: readonly { readonly group: string }[]): string | null {
  if (groups.length === 1) return groups[0]!.group;
  return groups.some(({ group }) => group === TASK_GROUP) ? TASK_GROUP : null;
}
