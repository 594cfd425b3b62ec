// /v1/logs/NAME/groups/GROUP/jobs: list a group's jobs by state, look at one, and run, cancel, retry or discard it.
import { JOB_ACTIONS, jobOf, jobPageOf, LISTED_STATES } from '../../wire/described-groups.ts';
import { JOBS_LISTED_DEFAULT, JOBS_LISTED_MAX } from '../../wire/jobs.ts';
import type { JobRef, LogRef } from '../../wire/session/logs.ts';
import { answer, answerJson } from '../answer.ts';
import type { Call, Methods } from '../call.ts';
import { LOG_UID, oneOf, queryOf, whole } from '../fields.ts';
import { HttpError, quoted } from '../http-error.ts';
import { groupOf, refuseOptionsInBody } from './group-routes.ts';

export const JOB_OFFSET = whole('The offset of the record in its log.');

export const JOBS_QUERY = {
  state: oneOf('Which jobs. Required.', Object.keys(LISTED_STATES) as (keyof typeof LISTED_STATES)[]),
  from: whole('The `next` of an earlier answer.'),
  limit: whole(`Jobs at most; ${JOBS_LISTED_DEFAULT} by default.`, 1, JOBS_LISTED_MAX),
  logUid: LOG_UID,
};

export const JOB_QUERY = {
  letterOffset: whole('As the list gave it for a dead job, which spares a search.'),
  logUid: LOG_UID,
};

export const JOBS: Methods = { GET: list, HEAD: list };
export const JOB: Methods = { GET: get, HEAD: get };

export function jobChange(action: keyof typeof JOB_ACTIONS): Methods {
  return {
    async POST(call) {
      const { ref, job } = jobIn(call);
      await refuseOptionsInBody(call);
      await call.logs.groups.changeJob(ref, groupOf(call), job, JOB_ACTIONS[action]);
      answer(call.response, 204);
    },
  };
}

async function list(call: Call): Promise<void> {
  const { state, from, limit, logUid } = queryOf(call, JOBS_QUERY);
  if (state === undefined)
    throw new HttpError(400, `state is missing; expected ${JOBS_QUERY.state.expected}`);
  const query = { state: LISTED_STATES[state], from, limit };
  const page = await call.logs.groups.listJobs({ log: call.log, logUid }, groupOf(call), query);
  answerJson(call.response, 200, jobPageOf(page));
}

async function get(call: Call): Promise<void> {
  const { ref, job } = jobIn(call);
  answerJson(call.response, 200, jobOf(await call.logs.groups.describeJob(ref, groupOf(call), job)));
}

/** Throws HttpError 400. */
function jobIn(call: Call): { ref: LogRef; job: JobRef } {
  const written = call.names['offset']!;
  const offset = /^\d+$/.test(written) ? JOB_OFFSET.read(Number(written)) : undefined;
  if (offset === undefined) {
    throw new HttpError(
      400,
      `a job is named by its offset, and ${quoted(written)} is not ${JOB_OFFSET.expected}`,
    );
  }
  const { letterOffset, logUid } = queryOf(call, JOB_QUERY);
  return { ref: { log: call.log, logUid }, job: { offset, letterOffset } };
}
