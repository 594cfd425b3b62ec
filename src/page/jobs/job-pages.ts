// The counts on a queue's tabs, and the plain list of jobs for viewers who cannot use the search. A list
// contains every job that the count on its tab includes.
import { Failure, logPath, request } from '../api.ts';
import { queryOf } from '../route.ts';
import { pathOf } from './group-changes.ts';
import { LIST_LENGTH } from './list.ts';
import type { Group, Job, JobPage } from './responses.ts';

export const LISTED_STATES = ['waiting', 'held', 'delayed', 'dead'] as const;
export type ListedState = (typeof LISTED_STATES)[number];

const UNREAD_JOB: Omit<Job, 'offset'> = {
  state: 'not-reached',
  attempts: 0,
  leftMs: 0,
  blocks: 0,
  worker: null,
  heldSince: null,
  dueAt: null,
  diedAt: null,
  letterOffset: null,
  reason: null,
  error: '',
};

/** The number of waiting jobs that the group has not read from its log yet. The API does not list them. */
function unreadCount({ backlog, waiting, held, delayed, dying }: Group): number {
  return backlog - waiting - held - delayed - dying;
}

export function countOf(group: Group, state: ListedState): number {
  if (state === 'waiting') return group.waiting + unreadCount(group);
  return state === 'dead' ? group.deadWaiting + group.dying : group[state];
}

export async function loadJobs(group: Group, state: ListedState, from = 0): Promise<JobPage | Failure> {
  const list = (listed: string, start: number): Promise<JobPage | Failure> =>
    request(`${pathOf(group)}/jobs?${queryOf({ state: listed, from: start, limit: LIST_LENGTH })}`);
  const page = await list(state, from);
  if (page instanceof Failure) return page;
  if (state === 'waiting' && page.next === null && unreadCount(group) > 0)
    return addUnread(group, page, from);
  if (state !== 'dead' || from > 0 || group.dying === 0) return page;
  const dying = await list('dying', 0);
  if (dying instanceof Failure) return dying;
  const added = dying.jobs.filter(({ offset }) => !page.jobs.some((job) => job.offset === offset));
  return { jobs: [...added, ...page.jobs], next: page.next };
}

/** Fills the rest of a page with the records that follow the group's position in the log. */
async function addUnread(group: Group, { jobs }: JobPage, from: number): Promise<JobPage | Failure> {
  const log = await request<{ logStart: number; committedEnd: number }>(logPath(group.log));
  if (log instanceof Failure) return log;
  const start = Math.max(group.nextOffset, log.logStart, from, (jobs.at(-1)?.offset ?? -1) + 1);
  const end = Math.min(log.committedEnd, start + LIST_LENGTH - jobs.length);
  const offsets = Array.from({ length: end - start }, (_, i) => start + i);
  // A job can be canceled before the group reads it. Only the job's own status shows that.
  // The unread count of a group with lanes includes skipped jobs, so it cannot rule that out.
  const mayHaveGaps = group.laneCount > 0 || unreadCount(group) < log.committedEnd - group.nextOffset;
  const mayHaveCanceled = group.canceled > 0 && mayHaveGaps;
  const statuses = await Promise.all(
    offsets.map((offset) =>
      mayHaveCanceled ? request<Job>(`${pathOf(group)}/jobs/${offset}`) : { ...UNREAD_JOB, offset },
    ),
  );
  const unread: Job[] = [];
  for (const job of statuses) {
    if (job instanceof Failure) return job;
    if (job.state === 'not-reached' || job.state === 'waiting') unread.push(job);
  }
  return { jobs: [...jobs, ...unread], next: end < log.committedEnd ? end : null };
}
