// /v1/jobs/ID resolves a job id to the parameters of the job and schedule routes. Those routes do not accept an id
// themselves, because generated clients declare their parameter as an integer.
import { statusOf } from '../../wire/described-schedules.ts';
import { ErrorCode, errorName } from '../../wire/errors.ts';
import { decodeJobId, JobIdError } from '../../wire/job-id.ts';
import { foreignJobId, groupOfJobIds, locateJob } from '../../wire/job-locator.ts';
import { INSPECT_GROUPS } from '../../wire/operations/groups.ts';
import { DESCRIBE_SCHEDULED } from '../../wire/operations/schedules.ts';
import type { Logs } from '../../wire/session/logs.ts';
import { answerJson } from '../answer.ts';
import type { Call } from '../call.ts';
import { queryOf } from '../fields.ts';
import { HttpError } from '../http-error.ts';
import { inPath, OF_READS, ok, responses } from '../openapi/parts.ts';
import { answerOf, count, LOG_UID, NAME, orNull, STRING } from '../openapi/schemas.ts';
import type { RouteTable } from '../route-table.ts';

/** A malformed id also gets 404, because a schema cannot express the checksum. */
const ERROR_CODES = {
  malformed: ErrorCode.INVALID_ARGUMENT,
  foreign: ErrorCode.LOG_NOT_FOUND,
  forgotten: ErrorCode.WRONG_STATE,
} as const;

async function get(call: Call): Promise<void> {
  queryOf(call, {});
  try {
    answerJson(call.response, 200, await resolve(call.logs, call.names['id']!));
  } catch (error) {
    if (!(error instanceof JobIdError)) throw error;
    throw new HttpError(404, error.message, {}, { code: errorName(ERROR_CODES[error.reason]) });
  }
}

async function resolve(logs: Logs, id: string): Promise<object> {
  const { logUid } = decodeJobId(id);
  const uid = Buffer.from(logUid, 'hex');
  const log = logs.list('', '', Infinity).find((one) => one.logUid.equals(uid))?.log;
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

export const JOB_ID_ROUTES: RouteTable = {
  routes: { '/v1/jobs/{id}': { methods: { GET: get, HEAD: get }, document: DOCUMENT } },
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
