// Handles JOB_STATUS: reports how a job ended, and waits for that if the request asks to.
import { Errand } from '../../serve/client.ts';
import { READ_OVERHEAD_SIZE } from '../../serve/reads/fetch.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import { FEATURE } from '../../wire/features.ts';
import {
  JobOutcome,
  type JobResult,
  missingResult,
  NO_RESULT,
  ResultKind,
} from '../../wire/groups/job-outcomes.ts';
import { type JobStatusResponse, STATUS_WAIT_MS_MAX } from '../../wire/groups/job-status.ts';
import { JOB_STATUS } from '../../wire/operations/outcomes.ts';
import type { Leader } from './leader.ts';
import type { LedGroup } from './log-groups.ts';
import type { RequestOf } from './requests.ts';
import { readResult } from './results/result-reader.ts';
import { StatusWait } from './status-wait.ts';

type Request = RequestOf<typeof JOB_STATUS>;

/** A settlement wakes a waiting request at once. Other outcomes, such as a cancel, are seen within this time. */
const CHECK_EVERY_MS = 200;
/**
 * A forwarded request that waits occupies one of the calls between two nodes, which writes also need. While
 * this many claims and status requests wait, further status requests poll.
 */
const WAITS_ELSEWHERE_MAX = 128;

const FORBIDDEN_RESULT: JobResult = { ...NO_RESULT, resultKind: ResultKind.FORBIDDEN };

export function jobStatus(request: Request): void {
  const { group, offset, waitMs } = request.fields;
  if (request.placeElsewhere() !== null) {
    request.respond(waitElsewhere(request));
    return;
  }
  request.atGroup(group, null, async (led, { leader }) => {
    leader.replica.pin();
    try {
      const mustWait = waitMs > 0 && led.jobs.isUnfinished(offset);
      return mustWait && !(await waitHere(request, led, leader))
        ? undefined
        : await statusOf(request, led, leader);
    } finally {
      leader.replica.unpin();
    }
  });
}

/** Resolves with false if the request has been answered in the meantime. */
async function waitHere(request: Request, { jobs, dispatcher }: LedGroup, leader: Leader): Promise<boolean> {
  const { offset, waitMs } = request.fields;
  const wait = new StatusWait(request, Math.min(waitMs, STATUS_WAIT_MS_MAX));
  jobs.waits.add(offset, wait);
  while (wait.leftMs > 0 && leader.leads && leader.has(dispatcher.group) && jobs.isUnfinished(offset)) {
    await wait.pause(CHECK_EVERY_MS);
  }
  jobs.waits.remove(offset, wait);
  wait.end();
  // The policy may have changed during the wait.
  return !wait.isAbandoned && request.allow(request.fields.log);
}

async function statusOf(request: Request, led: LedGroup, leader: Leader): Promise<JobStatusResponse> {
  const { offset, letterOffset } = request.fields;
  const { replica, service } = leader;
  const { job, outcome } = await led.jobs.status(offset, letterOffset);
  const snoozeReason = led.dispatcher.group.snoozeReasonOf(offset);
  // Fail if leadership was lost during the read. The status may be stale even if this node was reelected.
  if (!leader.leads) throw new ProtocolError(ErrorCode.LEADERSHIP_LOST);
  if (!leader.has(led.dispatcher.group))
    return leader.refuseByState(new ProtocolError(ErrorCode.GROUP_NOT_FOUND));
  await replica.modules.confirmed(service.deadline());
  const status = await withResult(request, led, leader, { job, outcome, ...NO_RESULT });
  // The permission is checked last, because the policy may have changed during the reads.
  if (request.mayRead(replica)) return forClient(request, { ...status, snoozeReason });
  const hasResult = status.outcome === JobOutcome.DONE && led.dispatcher.group.resultsMs > 0;
  return forClient(request, {
    ...status,
    job: { ...status.job, error: '' },
    ...(hasResult ? FORBIDDEN_RESULT : NO_RESULT),
  });
}

/** Adds what the results log knows about the job. A result can show that a forgotten job is done. */
async function withResult(
  request: Request,
  { dispatcher: { group } }: LedGroup,
  leader: Leader,
  status: JobStatusResponse,
): Promise<JobStatusResponse> {
  if (group.resultsMs === 0) return status;
  const { job, outcome } = status;
  const done = await readResult(leader, group, job.offset, outcome).catch((error: unknown) => {
    // A client that may not see the result can still learn that the job is done.
    const isOptional = outcome === JobOutcome.DONE && !request.mayRead(leader.replica);
    if (error instanceof ProtocolError && isOptional) return null;
    throw error;
  });
  // A forgotten dead job may have been retried during the read. The result of a running attempt proves nothing.
  if (done === null || group.get(job.offset) !== undefined) return status;
  return { job: { ...job, attempts: done.completion?.attempts ?? 0 }, outcome: JobOutcome.DONE, ...done };
}

/** Replaces a result that does not fit the client's frame. */
function fitted({ client }: Request, status: JobStatusResponse): JobStatusResponse {
  const frameSize = READ_OVERHEAD_SIZE + status.result.length;
  if (frameSize <= client.session.peerMaxFrame) return status;
  return {
    ...status,
    ...missingResult(`the result does not fit a frame: connect with a max_frame of ${frameSize}`),
  };
}

/** Adapts the response to the features and the frame limit of the client's connection. */
function forClient(request: Request, status: JobStatusResponse): JobStatusResponse {
  const lacksAttempts = request.client.session.lacksFeature?.(FEATURE.attempts);
  return fitted(
    request,
    lacksAttempts ? { ...status, completion: undefined, snoozeReason: undefined } : status,
  );
}

async function waitElsewhere(request: Request): Promise<JobStatusResponse | undefined> {
  const { groups, service, client, fields } = request;
  const wait = new StatusWait(request, Math.min(fields.waitMs, STATUS_WAIT_MS_MAX));
  const errand = new Errand(service, client.session.identity);
  try {
    for (;;) {
      const mayWait = groups.waitsElsewhere < WAITS_ELSEWHERE_MAX;
      // The leader does not learn of a CANCEL or of this node's shutdown, so each wait there is short.
      const waitMs = mayWait ? Math.min(wait.leftMs, 1_000) : 0;
      groups.waitsElsewhere++;
      const status = await errand
        .invoke(JOB_STATUS, { ...fields, waitMs })
        .finally(() => groups.waitsElsewhere--);
      if (wait.isAbandoned) return undefined;
      if (status.outcome !== JobOutcome.NONE || wait.leftMs === 0) return forClient(request, status);
      if (!mayWait) await wait.pause(CHECK_EVERY_MS);
    }
  } catch (error) {
    if (wait.isAbandoned && error instanceof ProtocolError) return undefined;
    throw error;
  } finally {
    wait.end();
    errand.end();
  }
}
