// /v1/logs/NAME/groups/GROUP/jobs: list a group's jobs by state, look at one, and run, cancel, retry or discard it.
import { JOB_ACTIONS, jobPageOf } from '../../wire/groups/described-groups.ts';
import { requestStatus, statusJson } from '../../wire/groups/described-status.ts';
import { STATE_WORDS } from '../../wire/groups/job-search/described.ts';
import { JOBS_LISTED_DEFAULT, JOBS_LISTED_MAX } from '../../wire/groups/jobs.ts';
import { NONE } from '../../wire/limits.ts';
import type { FieldsOf } from '../../wire/operation.ts';
import { CHANGE_JOB, type DESCRIBE_JOB, LIST_JOBS } from '../../wire/operations/groups.ts';
import { JOB_STATUS } from '../../wire/operations/outcomes.ts';
import { answer, answerJson, JSON_TYPE } from '../answer.ts';
import type { Call, Methods } from '../call.ts';
import { LOG_UID, oneOf, queryOf, type Values, whole } from '../fields.ts';
import { HttpError, quoted } from '../http-error.ts';
import { READ_QUERY } from '../logs/record-routes.ts';
import { groupOf, refuseOptionsInBody } from './group-routes.ts';

export const JOB_OFFSET = whole('The offset of the record in its log.');

export const JOBS_QUERY = {
  state: oneOf('Which jobs. Required.', Object.keys(STATE_WORDS) as (keyof typeof STATE_WORDS)[]),
  from: whole('The `next` of an earlier answer.'),
  limit: whole(`Jobs at most; ${JOBS_LISTED_DEFAULT} by default.`, 1, JOBS_LISTED_MAX),
  logUid: LOG_UID,
};

export const JOB_QUERY = {
  letterOffset: whole('The value from the list of dead jobs, which avoids a search.'),
  logUid: LOG_UID,
};

const WAIT_MEANING =
  'How long to wait for the outcome, such as 30s; at most a minute. A plain number is seconds.';

export const STATUS_QUERY = {
  ...JOB_QUERY,
  wait: { ...READ_QUERY.wait, schema: { ...READ_QUERY.wait.schema, description: WAIT_MEANING } },
};

export const JOBS: Methods = { GET: list, HEAD: list };
export const JOB: Methods = { GET: get, HEAD: get };

export function jobChange(action: keyof typeof JOB_ACTIONS): Methods {
  return {
    async POST(call) {
      const job = jobIn(call, queryOf(call, JOB_QUERY));
      await refuseOptionsInBody(call);
      await call.logs.invoke(CHANGE_JOB, { ...job, action: JOB_ACTIONS[action] });
      answer(call.response, 204);
    },
  };
}

async function list(call: Call): Promise<void> {
  const { state, from = 0, limit = 0, logUid } = queryOf(call, JOBS_QUERY);
  if (state === undefined)
    throw new HttpError(400, `state is missing; expected ${JOBS_QUERY.state.expected}`);
  const query = { log: call.log, logUid, group: groupOf(call), state: STATE_WORDS[state], from, limit };
  const page = await call.logs.invoke(LIST_JOBS, query);
  answerJson(call.response, 200, jobPageOf(page));
}

async function get(call: Call): Promise<void> {
  const { logs } = call;
  const { wait = 0, ...query } = queryOf(call, STATUS_QUERY);
  const job = jobIn(call, query);
  const untilMs = performance.now() + wait;
  if (wait > 0) call.willWait(wait);
  const status = await requestStatus({
    status: (waitMs) => logs.invoke(JOB_STATUS, { ...job, waitMs }),
    leftMs: () => (logs.draining ? 0 : untilMs - performance.now()),
  });
  if (wait > 0) call.identifyAgain();
  call.requireRoomToSend(status.result.length);
  call.answerRecords({ 'Content-Type': JSON_TYPE }, Buffer.from(`${statusJson(status)}\n`));
}

/** Identifies the job from the request's path and query. Throws HttpError 400. */
function jobIn(
  call: Call,
  { letterOffset = NONE, logUid }: Values<typeof JOB_QUERY>,
): FieldsOf<typeof DESCRIBE_JOB> {
  const written = call.names['offset']!;
  const offset = /^\d+$/.test(written) ? JOB_OFFSET.read(Number(written)) : undefined;
  if (offset === undefined) {
    throw new HttpError(
      400,
      `a job is named by its offset, and ${quoted(written)} is not ${JOB_OFFSET.expected}`,
    );
  }
  return { log: call.log, logUid, group: groupOf(call), offset, letterOffset };
}
