// The status and the cancellation of a job on a server, by id.
import { ErrorCode, nullIf, ProtocolError, tryOr } from '../../wire/errors.ts';
import { decodeJobId, type JobRef } from '../../wire/groups/job-id.ts';
import { TASK_GROUP } from '../../wire/groups/task-format.ts';
import { sleep } from '../groups/timeout.ts';
import type { JobStatus, WaitForJobOptions } from '../groups/types.ts';
import { performance } from '../timers.ts';
import { NO_RESULTS } from './backend.ts';
import { permanentId } from './runner.ts';
import type { Session } from './session.ts';
import type { TaskState, TaskStatus } from './types.ts';

const POLL_MS_MIN = 25;
const POLL_MS_MAX = 1_000;
/** How long `cancel` waits for a due job that is being appended. */
const TRANSIT_WAIT_MS = 30_000;

const STATES: Readonly<Record<JobStatus['state'], TaskState | 'unknown'>> = {
  'not-reached': 'waiting',
  waiting: 'waiting',
  held: 'running',
  delayed: 'retrying',
  // The job cannot be retried by hand until its dead letter is stored.
  dying: 'running',
  dead: 'dead',
  finished: 'unknown',
};

/** Returns null if the id is malformed or belongs to another log. */
async function refOf(session: Session, id: string): Promise<JobRef | null> {
  const ref = tryOr(() => decodeJobId(id), null);
  if (ref === null) return null;
  if (ref.logUid !== session.logUid) await session.describe().catch(nullIf('LOG_NOT_FOUND'));
  return ref.logUid === session.logUid ? ref : null;
}

/** Returns the job's offset, or the status of a delayed job that was not appended in time, or null if unknown. */
export async function locate(
  session: Session,
  id: string,
  untilMs: number,
  signal?: AbortSignal,
): Promise<number | TaskStatus | null> {
  const { client, queue } = session;
  const ref = await refOf(session, id);
  if (ref?.kind !== 'delayed') return ref?.offset ?? null;
  const status = { id, attempts: 0, error: null, dueAt: null, resultError: null };
  for (let pollMs = POLL_MS_MIN; !signal?.aborted; pollMs = Math.min(POLL_MS_MAX, pollMs * 1.5)) {
    const { state, offset } = await client.schedules.status(queue.name, ref.scheduleId);
    if (state !== 'pending') return state === 'canceled' ? { ...status, state } : offset;
    if (performance.now() >= untilMs) {
      const record = await client.schedules.get(queue.name, ref.scheduleId).catch(nullIf('FORBIDDEN'));
      return { ...status, state: 'scheduled', dueAt: record?.due ?? null };
    }
    await sleep(Math.max(1, Math.min(pollMs, untilMs - performance.now())), signal);
  }
  throw new ProtocolError(ErrorCode.CANCELED);
}

export async function statusOf(
  session: Session,
  id: string,
  { maxWaitMs, signal }: WaitForJobOptions,
): Promise<TaskStatus | null> {
  const untilMs = performance.now() + (maxWaitMs ?? Infinity);
  const offset = await locate(session, id, untilMs, signal);
  if (typeof offset !== 'number') return offset;
  const leftMs = maxWaitMs && Math.max(0, Math.ceil(untilMs - performance.now()));
  const job = await session.client.groups.waitForJob(session.queue.name, TASK_GROUP, offset, {
    maxWaitMs: leftMs,
    signal,
  });
  const state = job.outcome ?? STATES[job.state];
  if (state === 'unknown') return null;
  return {
    id: permanentId(session.logUid!, offset),
    state,
    attempts: job.attempts,
    error: job.error || job.reason,
    dueAt: job.dueAt,
    ...(job.resultState === 'present' && { result: job.result }),
    resultError: state === 'done' ? resultErrorOf(job) : null,
  };
}

function resultErrorOf({ resultState, resultError }: JobStatus): string | null {
  if (resultState === 'forbidden') return 'reading results needs the permission read or consume';
  return resultState === null ? NO_RESULTS : resultError;
}

export async function cancelJob(session: Session, id: string): Promise<boolean> {
  const { client, queue } = session;
  const ref = await refOf(session, id);
  if (ref === null) return false;
  const outcome = ref.kind === 'delayed' && (await client.schedules.cancel(queue.name, ref.scheduleId));
  if (outcome === 'ok') return true;
  if (outcome === 'not-yours') {
    const message = 'canceling a delayed job of another identity needs the permission jobs or admin';
    throw new ProtocolError(ErrorCode.FORBIDDEN, { message });
  }
  const place = await locate(session, id, performance.now() + TRANSIT_WAIT_MS);
  if (typeof place === 'number')
    return (
      (await client.groups.cancelJob(queue.name, TASK_GROUP, place).catch(nullIf('WRONG_STATE'))) !== null
    );
  if (place?.state !== 'scheduled') return false;
  throw new ProtocolError(ErrorCode.WRONG_STATE, {
    message: 'the job is being appended to its queue; try again',
  });
}
