// /v1/logs/NAME/groups: create, change, list, describe, purge and delete groups, and retry or discard all their
// dead letters.
import { descriptionOf, summaryOf } from '../../wire/groups/described-groups.ts';
import { U32_MAX } from '../../wire/limits.ts';
import { explainRefusedBound } from '../../wire/operations/bounds.ts';
import * as ops from '../../wire/operations/groups.ts';
import type { FieldsOf, Operation } from '../../wire/operation.ts';
import { answer, answerJson } from '../answer.ts';
import type { Call, Methods } from '../call.ts';
import { refuseConditions } from '../conditions.ts';
import { bodyOf, LOG_UID, queryOf, refuseBody, whole } from '../fields.ts';
import { HttpError } from '../http-error.ts';
import { LOG_QUERY } from '../logs/log-routes.ts';
import { createGroup, describeGroup } from './calls.ts';
import { CHANGE_FIELDS, GROUP_FIELDS } from './settings.ts';

const BODY_SIZE_MAX = 1024;

export const DEAD_QUERY = {
  limit: whole('Maximum number of dead letters, oldest first; all by default.', 1, U32_MAX),
  logUid: LOG_UID,
  deathsSeen: whole("The group's dead plus lost, as read earlier. Jobs that have died since are left alone."),
};

export const GROUPS: Methods = { GET: list, HEAD: list };
export const GROUP: Methods = { GET: get, HEAD: get, PUT: create, PATCH: alter, DELETE: remove };
export const RETRY_DEAD: Methods = { POST: (call) => changeDead(call, ops.RETRY_DEAD) };
export const DISCARD_DEAD: Methods = { POST: (call) => changeDead(call, ops.DISCARD_DEAD) };
export const PURGE: Methods = { POST: purge };

export function groupOf({ names }: Call): string {
  return names['group']!;
}

async function list(call: Call): Promise<void> {
  const { logs, log } = call;
  const { groups } = await logs.invoke(ops.INSPECT_GROUPS, { log, group: '', ...queryOf(call, LOG_QUERY) });
  answerJson(call.response, 200, { groups: groups.map((info) => summaryOf(log, info)) });
}

async function get(call: Call): Promise<void> {
  const { logs, log } = call;
  const info = await describeGroup(logs, { log, ...queryOf(call, LOG_QUERY) }, groupOf(call));
  answerJson(call.response, 200, descriptionOf(log, info));
}

async function create(call: Call): Promise<void> {
  const { logs, log, request } = call;
  refuseConditions(request.headers, 'logUid');
  const ref = { log, ...queryOf(call, LOG_QUERY) };
  const { from, ...settings } = await bodyOf(call, GROUP_FIELDS);
  const isNew = await createGroup(logs, ref, groupOf(call), { ...settings, ...from });
  const info = await describeGroup(logs, ref, groupOf(call));
  answerJson(call.response, isNew ? 201 : 200, descriptionOf(log, info));
}

async function alter(call: Call): Promise<void> {
  const { logs, log, request } = call;
  refuseConditions(request.headers, 'logUid');
  const ref = { log, ...queryOf(call, LOG_QUERY) };
  const changes = await bodyOf(call, CHANGE_FIELDS);
  await logs.invoke(ops.ALTER_GROUP, { ...ref, group: groupOf(call), changes });
  answerJson(call.response, 200, descriptionOf(log, await describeGroup(logs, ref, groupOf(call))));
}

async function remove(call: Call): Promise<void> {
  const { logs, log, request } = call;
  refuseConditions(request.headers, 'logUid');
  const ref = { log, ...queryOf(call, LOG_QUERY) };
  await refuseBody(call);
  await logs.invoke(ops.DELETE_GROUP, { ...ref, group: groupOf(call) });
  answer(call.response, 204);
}

async function changeDead(call: Call, op: Operation<FieldsOf<typeof ops.RETRY_DEAD>, object>): Promise<void> {
  const { logs, log } = call;
  const { limit = 0, logUid, deathsSeen } = queryOf(call, DEAD_QUERY);
  await refuseOptionsInBody(call);
  const fields = { log, logUid, group: groupOf(call), maxRecords: limit, deathsSeen };
  answerJson(
    call.response,
    200,
    await explainRefusedBound('deathsSeen', deathsSeen, logs.invoke(op, fields)),
  );
}

async function purge(call: Call): Promise<void> {
  const ref = { log: call.log, ...queryOf(call, LOG_QUERY) };
  await refuseOptionsInBody(call);
  answerJson(call.response, 200, await call.logs.invoke(ops.PURGE_GROUP, { ...ref, group: groupOf(call) }));
}

/**
 * Accepts only an empty body or `{}`, which many libraries send with a POST. Anything else would be options,
 * which must not be ignored.
 */
export async function refuseOptionsInBody(call: Call): Promise<void> {
  const body = await call.body(BODY_SIZE_MAX);
  if (/^\s*(\{\s*\}\s*)?$/.test(body.toString())) return;
  throw new HttpError(400, 'this request must have no body: put its options in the query, as in ?limit=10');
}
