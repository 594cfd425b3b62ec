// /v1/jobs/ID resolves a job id to the parameters of the job and schedule routes, and /v1/jobs/ID/ACTION changes the
// job. The other routes do not accept an id, because generated clients declare their parameter as an integer.
import { JOB_ACTIONS } from '../../wire/groups/described-groups.ts';
import { statusOf } from '../../wire/schedules/described-schedules.ts';
import { ErrorCode, errorName } from '../../wire/errors.ts';
import { decodeJobId, JobIdError } from '../../wire/groups/job-id.ts';
import { foreignJobId, groupOfJobIds, locateJob, type ResolvedJobId } from '../../wire/groups/job-locator.ts';
import { NONE } from '../../wire/limits.ts';
import { CHANGE_JOB, INSPECT_GROUPS } from '../../wire/operations/groups.ts';
import { CANCEL_SCHEDULED, DESCRIBE_SCHEDULED, RUN_SCHEDULED } from '../../wire/operations/schedules.ts';
import { ScheduledOutcome } from '../../wire/schedules/schedules.ts';
import type { Logs } from '../../wire/session/logs.ts';
import { answer, answerJson } from '../answer.ts';
import type { Call } from '../call.ts';
import { queryOf } from '../fields.ts';
import { HttpError } from '../http-error.ts';
import { inPath, OF_BODIES, OF_READS, ok, responses } from '../openapi/parts.ts';
import { answerOf, count, LOG_UID, NAME, orNull, STRING } from '../openapi/schemas.ts';
import type { RouteEntry, RouteTable } from '../route-table.ts';
import { refuseOptionsInBody } from './group-routes.ts';

type Action = keyof typeof JOB_ACTIONS;

/** A malformed id also gets 404, because a schema cannot express the checksum. */
const ERROR_CODES = {
  malformed: ErrorCode.INVALID_ARGUMENT,
  foreign: ErrorCode.LOG_NOT_FOUND,
  forgotten: ErrorCode.WRONG_STATE,
} as const;

async function get(call: Call): Promise<void> {
  queryOf(call, {});
  answerJson(call.response, 200, await locationOf(call));
}

async function change(call: Call, action: Action): Promise<void> {
  queryOf(call, {});
  await refuseOptionsInBody(call);
  let job = await locationOf(call);
  if (job.state === 'pending') {
    if (await changeScheduled(call.logs, job, action)) return answer(call.response, 204);
    // The job has become due, or was canceled, since it was located.
    job = await locationOf(call);
  }
  const { log, logUid, group, state, offset } = job;
  if (state === 'canceled') throw wrongState('the job was canceled');
  if (offset === null) throw wrongState('the job is being appended to its log; try again');
  if (group === null)
    throw wrongState(`the log ${log} is not a task queue; use the route that names the group`);
  const ref = { log, logUid: Buffer.from(logUid, 'hex'), group, offset, letterOffset: NONE };
  await call.logs.invoke(CHANGE_JOB, { ...ref, action: JOB_ACTIONS[action] });
  answer(call.response, 204);
}

/** Returns false if the record is no longer pending. */
async function changeScheduled(logs: Logs, job: ResolvedJobId, action: Action): Promise<boolean> {
  if (action !== 'cancel' && action !== 'run') throw wrongState('the job is scheduled, not dead');
  const request = { log: job.log, logUid: Buffer.from(job.logUid, 'hex'), ids: [job.scheduleId!] };
  const { outcomes } = await (action === 'run'
    ? logs.invoke(RUN_SCHEDULED, request)
    : logs.invoke(CANCEL_SCHEDULED, { ...request, flags: 0 }));
  if (outcomes[0] !== ScheduledOutcome.NOT_YOURS) return outcomes[0] === ScheduledOutcome.OK;
  throw new HttpError(403, 'another identity scheduled the job, so this needs the permission jobs or admin');
}

function wrongState(message: string): HttpError {
  return new HttpError(409, message, {}, { code: errorName(ErrorCode.WRONG_STATE) });
}

async function locationOf(call: Call): Promise<ResolvedJobId> {
  try {
    return await resolve(call.logs, call.names['id']!);
  } catch (error) {
    if (!(error instanceof JobIdError)) throw error;
    throw new HttpError(404, error.message, {}, { code: errorName(ERROR_CODES[error.reason]) });
  }
}

async function resolve(logs: Logs, id: string): Promise<ResolvedJobId> {
  const { logUid } = decodeJobId(id);
  const uid = Buffer.from(logUid, 'hex');
  // A grown log is listed twice, and its later name has the jobs.
  const log = logs.list('', '', Infinity).findLast((one) => one.logUid.equals(uid))?.log;
  if (log === undefined) throw foreignJobId(id, null);
  const ref = { log, logUid: uid };
  const location = await locateJob(id, {
    log,
    logUid,
    scheduleStatus: (scheduleId) =>
      logs.invoke(DESCRIBE_SCHEDULED, { ...ref, id: scheduleId }).then(statusOf),
  });
  const { groups } = await logs.invoke(INSPECT_GROUPS, { ...ref, group: '' });
  const [offset, scheduleId] =
    location.state === 'appended' ? [location.offset, null] : [null, location.scheduleId];
  return { log, logUid, group: groupOfJobIds(groups), state: location.state, offset, scheduleId };
}

const DOCUMENT = {
  parameters: [inPath('id', NAME, 'job_AQARIjNEVWZ3iJmqu8zd7v8AAAAAAAAAAACrwSnT')],
  get: {
    operationId: 'resolveJobId',
    summary: "Find the log, group and offset of a task's job. Needs any permission on the log",
    responses: responses({ 200: ok('Where the job is.', 'JobLocation') }, OF_READS),
  },
};

function changeById(action: Action, summary: string): Record<string, RouteEntry> {
  const post = {
    operationId: `${action}JobById`,
    summary,
    description: '409 WRONG_STATE if the state of the job does not allow it.',
    responses: responses({ 204: { description: 'The change is committed.' } }, OF_BODIES),
  };
  const methods = { POST: (call: Call) => change(call, action) };
  return { [`/v1/jobs/{id}/${action}`]: { methods, document: { parameters: DOCUMENT.parameters, post } } };
}

export const JOB_ID_ROUTES: RouteTable = {
  routes: {
    '/v1/jobs/{id}': { methods: { GET: get, HEAD: get }, document: DOCUMENT },
    ...changeById('run', "Run a task's scheduled or delayed job now. Needs jobs"),
    ...changeById('cancel', "Cancel a task's job. Needs jobs"),
    ...changeById('retry', "Retry a task's dead job. Needs jobs"),
    ...changeById('discard', "Discard a task's dead job. Needs admin"),
  },
  schemas: {
    JobLocation: answerOf({
      log: NAME,
      logUid: LOG_UID,
      group: orNull({ ...STRING, description: "The task queue's group, or else the log's only group." }),
      state: {
        ...STRING,
        enum: ['pending', 'appended', 'canceled'],
        description: "The state of the job's record.",
      },
      offset: orNull(count('Null unless the state is `appended`.')),
      scheduleId: orNull(count('The id of the scheduled record. Null if the state is `appended`.')),
    }),
  },
};
