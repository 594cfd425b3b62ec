// /v1/logs/NAME/groups: create, list, describe and delete groups, and bring back their dead letters.
import { descriptionOf, summaryOf } from '../../wire/described-groups.ts';
import { ATTEMPTS_MAX, DELAY_MS_MAX, LEASE_MS_MAX, LEASE_MS_MIN } from '../../wire/groups.ts';
import { NAME_SIZE_MAX, U32_MAX } from '../../wire/limits.ts';
import { From } from '../../wire/ops.ts';
import type { NewGroup } from '../../wire/session/logs.ts';
import { answer, answerJson } from '../answer.ts';
import type { Call, Methods } from '../call.ts';
import { refuseConditions } from '../conditions.ts';
import { bodyOf, flag, LOG_UID, oneOf, queryOf, refuseBody, text, whole } from '../fields.ts';
import type { Field } from '../fields.ts';
import { HttpError } from '../http-error.ts';
import { LOG_QUERY } from '../logs/log-routes.ts';

const BODY_SIZE_MAX = 1024;

const OFFSET = whole('An offset.');
const END = oneOf('The first record that the log has, or the next one to come.', ['earliest', 'next']);

const START: Field<Pick<NewGroup, 'from' | 'value'>> = {
  schema: {
    description: 'Where a new group starts; earliest by default.',
    oneOf: [END.schema, OFFSET.schema],
  },
  expected: '"earliest", "next" or an offset',
  read(given) {
    if (END.read(given) !== undefined) return { from: given === 'next' ? From.NEXT : From.EARLIEST };
    const value = OFFSET.read(given);
    return value === undefined ? undefined : { from: From.OFFSET, value };
  },
};

export const GROUP_SETTINGS = {
  byKey: flag('Records with the same key are worked one at a time, in order. False by default.'),
  leaseMs: whole(
    'How long a claim holds unless it is extended; 30,000 by default.',
    LEASE_MS_MIN,
    LEASE_MS_MAX,
  ),
  maxAttempts: whole('After so many a record becomes a dead letter; 10 by default.', 1, ATTEMPTS_MAX),
  delayMs: whole(
    'The wait before the second attempt, which then doubles; 1,000 by default.',
    1,
    DELAY_MS_MAX,
  ),
  maxDelayMs: whole('The longest wait between attempts; 300,000 by default.', 1, DELAY_MS_MAX),
  deadLog: text(
    'The log that takes the dead letters; LOG.GROUP.dead by default.',
    new RegExp(`^[A-Za-z0-9_-][A-Za-z0-9._-]{0,${NAME_SIZE_MAX - 1}}$`),
    'the name of a log',
    String,
  ),
};

export const GROUP_FIELDS = { ...GROUP_SETTINGS, from: START };

export const RETRY_QUERY = {
  limit: whole('Dead letters to bring back; all by default.', 1, U32_MAX),
  logUid: LOG_UID,
};

export const GROUPS: Methods = { GET: list, HEAD: list };
export const GROUP: Methods = { GET: get, HEAD: get, PUT: create, DELETE: remove };
export const RETRY_DEAD: Methods = { POST: retryDead };

export function groupOf({ names }: Call): string {
  return names['group']!;
}

async function list(call: Call): Promise<void> {
  const { logs, log } = call;
  const groups = await logs.groups.list({ log, ...queryOf(call, LOG_QUERY) });
  answerJson(call.response, 200, { groups: groups.map((info) => summaryOf(log, info)) });
}

async function get(call: Call): Promise<void> {
  const { logs, log } = call;
  const info = await logs.groups.describe({ log, ...queryOf(call, LOG_QUERY) }, groupOf(call));
  answerJson(call.response, 200, descriptionOf(log, info));
}

async function create(call: Call): Promise<void> {
  const { logs, log, request } = call;
  refuseConditions(request.headers, 'logUid');
  const ref = { log, ...queryOf(call, LOG_QUERY) };
  const { from, ...settings } = await bodyOf(call, GROUP_FIELDS);
  const isNew = await logs.groups.create(ref, groupOf(call), { ...settings, ...from });
  const info = await logs.groups.describe(ref, groupOf(call));
  answerJson(call.response, isNew ? 201 : 200, descriptionOf(log, info));
}

async function remove(call: Call): Promise<void> {
  const { logs, log, request } = call;
  refuseConditions(request.headers, 'logUid');
  const ref = { log, ...queryOf(call, LOG_QUERY) };
  await refuseBody(call);
  await logs.groups.delete(ref, groupOf(call));
  answer(call.response, 204);
}

async function retryDead(call: Call): Promise<void> {
  const { logs, log } = call;
  const { limit = 0, logUid } = queryOf(call, RETRY_QUERY);
  await refuseOptionsInBody(call);
  answerJson(call.response, 200, await logs.groups.retryDead({ log, logUid }, groupOf(call), limit));
}

/** Many libraries send `{}` with a POST. Anything more would be options, which must not be ignored. */
export async function refuseOptionsInBody(call: Call): Promise<void> {
  const body = await call.body(BODY_SIZE_MAX);
  if (/^\s*(\{\s*\}\s*)?$/.test(body.toString())) return;
  throw new HttpError(400, 'this request takes no body: give its options in the query, as in ?limit=10');
}
