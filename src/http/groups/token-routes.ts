// /v1/logs/NAME/groups/GROUP/settle and /extend. The body is one object with a token, or a list of such
// objects. The response to a list has one outcome per item. For a single object, the HTTP status also
// reflects the outcome, which suits `curl -f`.
import { compactText, kindOf, membersOf, parsed, partsOf } from '../../text/json.ts';
import type { JsonValue } from '../../text/json.ts';
import { ACTIONS, OUTCOME_NAMES, OUTCOME_SENTENCES, shortError } from '../../wire/groups/described-groups.ts';
import type { SettleAction, TokenOutcome } from '../../wire/groups/described-groups.ts';
import { CLAIM_RECORDS_MAX, DELAY_MS_MAX, ERROR_SIZE_MAX } from '../../wire/groups/groups.ts';
import { tokenOfText } from '../../wire/groups/tokens.ts';
import type { Outcome, Settlement } from '../../wire/groups/groups.ts';
import {
  type JobResult,
  limitedResult,
  RESULT_SIZE_MAX,
  ResultKind,
} from '../../wire/groups/job-outcomes.ts';
import { settleWithResults } from '../../wire/groups/job-status.ts';
import { NONE } from '../../wire/limits.ts';
import * as ops from '../../wire/operations/groups.ts';
import { COMPLETE } from '../../wire/operations/outcomes.ts';
import { answerJson } from '../answer.ts';
import type { Call, Methods } from '../call.ts';
import { oneOf, queryOf, text, whole } from '../fields.ts';
import type { Field, Fields, Values } from '../fields.ts';
import { HttpError, quoted } from '../http-error.ts';
import { jsonOf } from '../json-body.ts';
import { LOG_QUERY } from '../logs/log-routes.ts';
import { afterByteOrderMark } from '../new-batch.ts';
import { leaseField, WORKER_NAME } from './claim-routes.ts';
import { groupOf } from './group-routes.ts';

/** Large enough for a full list in which every error text has the maximum stored size. */
const BODY_SIZE_MAX = 2 * CLAIM_RECORDS_MAX * ERROR_SIZE_MAX;

const ERROR_TEXT: Field<string> = {
  schema: {
    type: 'string',
    description:
      'With again and dead: why. Its beginning and its end go into the dead letter. With snooze: the reason.',
  },
  expected: 'a string',
  read: (value) => (typeof value === 'string' ? shortError(value) : undefined),
};

/** `itemOf` gives this field the JSON as it was written, because parsing would round large numbers. */
const JSON_RESULT: Field<JobResult> = {
  schema: {
    description: `With done: the result, as any JSON of up to ${RESULT_SIZE_MAX} bytes. A larger one is not stored.`,
  },
  expected: 'JSON',
  read: (json) => ({ resultKind: ResultKind.JSON, result: compactText(json as JsonValue) }),
};

const BYTES_RESULT: Field<JobResult> = {
  schema: { type: 'string', contentEncoding: 'base64', description: 'With done: the result, as bytes.' },
  expected: 'base64 with padding',
  read(text) {
    const result = Buffer.from(typeof text === 'string' ? text : '', 'base64');
    return result.toString('base64') === text ? { resultKind: ResultKind.BYTES, result } : undefined;
  },
};

export const EXTENSION_FIELDS = {
  token: text(
    'Of a claimed record.',
    /^[0-9a-f]{80}$/,
    'the token of a claimed record',
    (hex) => tokenOfText(hex)!,
  ),
};

export const SETTLEMENT_FIELDS = {
  ...EXTENSION_FIELDS,
  action: oneOf(
    'done (default); again: it failed, and is retried after a delay; release: it was never started, and ' +
      'the attempt does not count; dead: it becomes a dead letter now; snooze: it is redelivered after a ' +
      'delay, and the attempt does not count.',
    Object.keys(ACTIONS) as SettleAction[],
  ),
  delayMs: whole(
    "With again and snooze: how long the record waits. By default the group's delay.",
    0,
    DELAY_MS_MAX,
  ),
  error: ERROR_TEXT,
  result: JSON_RESULT,
  resultBase64: BYTES_RESULT,
};

export const EXTEND_QUERY = {
  lease: leaseField('Another length for these leases, from now on.'),
  worker: WORKER_NAME,
  ...LOG_QUERY,
};

export const SETTLE: Methods = { POST: settle };
export const EXTEND: Methods = { POST: extend };

async function settle(call: Call): Promise<void> {
  const { logUid } = queryOf(call, LOG_QUERY);
  const { items, isList } = await itemsOf(call, SETTLEMENT_FIELDS);
  const names = { log: call.log, logUid, group: groupOf(call) };
  const outcomes = await settleWithResults(items.map(settlementOf), {
    settle: async (settlements) => (await call.logs.invoke(ops.SETTLE, { ...names, settlements })).outcomes,
    complete: async (completions) => (await call.logs.invoke(COMPLETE, { ...names, completions })).outcomes,
  });
  // Treat `already-settled` as success, so that a retry after a lost response does not fail.
  answerOutcomes(call, outcomes, isList, 'already-settled');
}

async function extend(call: Call): Promise<void> {
  const { lease, worker, logUid } = queryOf(call, EXTEND_QUERY);
  const { items, isList } = await itemsOf(call, EXTENSION_FIELDS);
  const tokens = items.map(({ token }) => token!);
  const fields = { log: call.log, logUid, group: groupOf(call), tokens, leaseMs: lease, workerName: worker };
  const outcomes = items.length === 0 ? [] : (await call.logs.invoke(ops.EXTEND, fields)).outcomes;
  answerOutcomes(call, outcomes, isList);
}

function settlementOf(item: Values<typeof SETTLEMENT_FIELDS>): Settlement {
  const { token, action = 'done', delayMs = NONE, error = '' } = item;
  // Without these checks, omitting the action would mark a failed job as done.
  if (delayMs !== NONE && action !== 'again' && action !== 'snooze') {
    throw new HttpError(400, 'delayMs needs "action":"again" or "action":"snooze"');
  }
  if (error !== '' && action !== 'again' && action !== 'dead' && action !== 'snooze') {
    throw new HttpError(400, 'error needs "action":"again", "action":"dead" or "action":"snooze"');
  }
  if (item.result && item.resultBase64) throw new HttpError(400, 'give either result or resultBase64');
  const result = item.result ?? item.resultBase64;
  if (result && action !== 'done') throw new HttpError(400, 'a result needs "action":"done"');
  return { token: token!, action: ACTIONS[action], delayMs, error, result: result && limitedResult(result) };
}

function answerOutcomes(
  call: Call,
  codes: readonly Outcome[],
  isList: boolean,
  harmless?: TokenOutcome,
): void {
  const outcomes = codes.map((code) => OUTCOME_NAMES[code]);
  const outcome = outcomes[0]!;
  if (isList) answerJson(call.response, 200, { outcomes });
  else if (outcome === 'ok' || outcome === harmless) answerJson(call.response, 200, { outcome });
  else {
    const [status, code] = outcome === 'unknown-token' ? [400, 'INVALID_ARGUMENT'] : [409, 'FENCED'];
    throw new HttpError(status, OUTCOME_SENTENCES[outcome], {}, { code, details: { outcome } });
  }
}

/** Parses the body into items, each of which has a token. Rejects with HttpError. */
async function itemsOf<F extends Fields>(
  call: Call,
  fields: F,
): Promise<{ items: Values<F>[]; isList: boolean }> {
  const body = await call.body(BODY_SIZE_MAX);
  if (body.length === 0) throw new HttpError(400, NO_TOKEN);
  const json = jsonOf(body.subarray(afterByteOrderMark(body)), 'the body');
  const isList = kindOf(json) === 'array';
  const parts = isList ? partsOf(json, CLAIM_RECORDS_MAX) : [json];
  if (parts.length > CLAIM_RECORDS_MAX) {
    throw new HttpError(413, `a request carries at most ${CLAIM_RECORDS_MAX} tokens: send several`);
  }
  return { items: parts.map((part, i) => itemOf(part, fields, isList ? `item ${i + 1}: ` : '')), isList };
}

const NO_TOKEN = 'expected {"token":"…"} with the token of a claimed record, or a list of such objects';

function itemOf<F extends Fields>(json: JsonValue, fields: F, where: string): Values<F> {
  const refusal = (why: string): HttpError => new HttpError(400, where + why);
  const names = Object.keys(fields);
  const values: Record<string, unknown> = {};
  for (const [written, given] of kindOf(json) === 'object' ? membersOf(json, names.length) : []) {
    const name = parsed(written) as string;
    if (!names.includes(name))
      throw refusal(`there is no field ${quoted(name)}; expected ${names.join(', ')}`);
    if (name in values) throw refusal(`${name} is given twice`);
    const { read, expected } = fields[name]!;
    // No other field is a list or an object, and parsing a large one would take much memory.
    const isNested = kindOf(given) === 'array' || kindOf(given) === 'object';
    if (fields[name] === JSON_RESULT) values[name] = read(given);
    else values[name] = isNested ? undefined : read(parsed(given));
    if (values[name] === undefined) throw refusal(`${name} is not accepted; expected ${expected}`);
  }
  if (values['token'] === undefined) throw refusal(NO_TOKEN);
  return values as Values<F>;
}
