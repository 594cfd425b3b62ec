// Handles operator requests for a group's jobs and dead letters (wire/groups/jobs.ts) on the log's leader.
import { RoomFor } from '../../replica/context.ts';
import * as wire from '../../wire/groups/jobs.ts';
import * as ops from '../../wire/operations/groups.ts';
import { JOB_STATUS } from '../../wire/operations/outcomes.ts';
import { jobStatus } from './job-status.ts';
import type { LedGroup, LogGroups } from './log-groups.ts';
import { hasRedrivePolicy, withRedrive } from './dead-letters/redrive.ts';
import type { AddHandler, GroupRequest, RequestOf } from './requests.ts';
import { addSearchHandlers } from './search/handlers.ts';
import { wrongState } from './dead-letters/waiting-letters.ts';

export function addJobHandlers(add: AddHandler): void {
  add(ops.LIST_JOBS, listJobs);
  add(ops.DESCRIBE_JOB, describeJob);
  add(JOB_STATUS, jobStatus);
  add(ops.CHANGE_JOB, changeJob);
  add(ops.PURGE_GROUP, purgeGroup);
  add(ops.RETRY_DEAD, retryDead);
  add(ops.DISCARD_DEAD, discardDead);
  addSearchHandlers(add);
}

function listJobs(request: RequestOf<typeof ops.LIST_JOBS>): void {
  const { group, state, from, limit } = request.fields;
  request.atGroup(group, null, async ({ jobs }, { leader: { replica, service } }) => {
    const page = await jobs.list(state, from, limit || wire.JOBS_LISTED_DEFAULT);
    await replica.modules.confirmed(service.deadline());
    const shown = request.mayRead(replica) ? page.jobs : page.jobs.map(withoutError);
    return { jobs: shown, next: page.next };
  });
}

function describeJob(request: RequestOf<typeof ops.DESCRIBE_JOB>): void {
  const { group, offset, letterOffset } = request.fields;
  request.atGroup(group, null, async ({ jobs }, { leader: { replica, service } }) => {
    const job = await jobs.describe(offset, letterOffset);
    await replica.modules.confirmed(service.deadline());
    const shown = request.mayRead(replica) ? job : withoutError(job);
    return { job: shown };
  });
}

function changeJob(request: RequestOf<typeof ops.CHANGE_JOB>): void {
  const { action, offset, letterOffset } = request.fields;
  change(request, async ({ jobs }, log) => {
    log.dispatchSoon();
    await jobs.change(action, offset, letterOffset);
    return {};
  });
}

const PASSED_PURGE =
  'workers have reached jobs that were added after the count, so nothing was canceled: pause the group first';

function purgeGroup(request: RequestOf<typeof ops.PURGE_GROUP>): void {
  change(request, async ({ jobs, dispatcher }, { leader }) => {
    const { replica, service } = leader;
    const { before = Infinity } = request.fields;
    if (dispatcher.group.next > before) await leader.refuseByState(wrongState(PASSED_PURGE));
    const canceled = jobs.purge(before);
    await replica.modules.committed(service.deadline());
    return { canceled };
  });
}

function retryDead(request: RequestOf<typeof ops.RETRY_DEAD>): void {
  change(request, async ({ dispatcher }, { leader }) => {
    const { maxRecords, deathsSeen } = request.fields;
    const moved = hasRedrivePolicy(leader, dispatcher)
      ? await withRedrive(leader, dispatcher, (redrive) => redrive.moveOldest(maxRecords, deathsSeen))
      : null;
    return moved ?? (await dispatcher.waitingLetters.handleOldest('retry', maxRecords, deathsSeen));
  });
}

function discardDead(request: RequestOf<typeof ops.DISCARD_DEAD>): void {
  change(request, async ({ dispatcher }) => {
    const { retried, left } = await dispatcher.waitingLetters.handleOldest(
      'discard',
      request.fields.maxRecords,
      request.fields.deathsSeen,
    );
    return { discarded: retried, left };
  });
}

function change<Response>(
  request: GroupRequest<{ log: string; group: string }, Response>,
  work: (group: LedGroup, log: LogGroups) => Promise<Response>,
): void {
  request.atGroup(request.fields.group, RoomFor.MAINTENANCE, work);
}

/** Removes the error text, which may quote the record. */
function withoutError(job: wire.JobInfo): wire.JobInfo {
  return { ...job, error: '' };
}
