// /v1/forwards: monitors and controls forwards. Their targets can only be set in the node's settings.
import type { ForwardControl } from '../../features/forwards/control.ts';
import { LETTERS_LISTED_MAX, LETTERS_NAMED_MAX, whyNotDone } from '../../wire/forwards/forward-control.ts';
import { answer, answerJson } from '../answer.ts';
import type { Call, Methods } from '../call.ts';
import { refuseConditions } from '../conditions.ts';
import { bodyOf, type Field, flag, queryOf, refuseBody, whole } from '../fields.ts';
import { HttpError, notNow } from '../http-error.ts';
import { secondsField } from '../time-fields.ts';

const WAIT_MS_DEFAULT = 30_000;
const WAIT_MS_MAX = 600_000;

export const WAIT_QUERY = {
  timeout: secondsField(
    'How long to wait, as 500ms, 30s (default) or 5m; a plain number is seconds. Cut to ten minutes.',
    'a time like 500ms, 30s or 5m',
    (ms) => Math.min(WAIT_MS_MAX, ms),
  ),
};

export const SKIP_FIELDS = {
  offset: whole('Only if this is the next record to send, which makes a repeated request harmless.'),
  discard: flag('Write no dead letter.'),
};

const OFFSET = whole('An offset.');
const PLACE: Field<number | 'earliest' | 'next'> = {
  schema: { anyOf: [OFFSET.schema, { enum: ['earliest', 'next'] }], description: 'The next record to send.' },
  expected: 'an offset, "earliest" or "next"',
  read: (value) => (value === 'earliest' || value === 'next' ? value : OFFSET.read(value)),
};
export const MOVE_FIELDS = { offset: PLACE };

export const DEAD_LETTER_QUERY = {
  from: whole('The first dead letter to list: the `next` of the previous page.'),
  limit: whole('Maximum number of dead letters.', 1, LETTERS_LISTED_MAX),
};

const LETTER = whole('An offset of the dead-letter log.');
const LETTERS: Field<number[]> = {
  schema: { type: 'array', items: LETTER.schema, maxItems: LETTERS_NAMED_MAX, description: 'Only these.' },
  expected: `an array of at most ${LETTERS_NAMED_MAX} offsets of the dead-letter log`,
  read(value) {
    if (!Array.isArray(value) || value.length > LETTERS_NAMED_MAX) return undefined;
    const letters = value.map((each) => LETTER.read(each));
    return letters.every((letter) => letter !== undefined) ? letters : undefined;
  },
};
export const RETRY_FIELDS = {
  letters: LETTERS,
  limit: whole('Maximum number of dead letters, oldest first.', 1),
  before: whole('Without letters: the position of an earlier status. Later records keep their dead letters.'),
};

const LETTERS_OR_ALL: Field<number[] | 'all'> = {
  schema: { anyOf: [LETTERS.schema, { enum: ['all'] }], description: 'The letters to discard.' },
  expected: `"all" or ${LETTERS.expected}`,
  read: (value) => (value === 'all' ? value : LETTERS.read(value)),
};
export const DISCARD_FIELDS = {
  letters: LETTERS_OR_ALL,
  before: whole('With "all": the position of an earlier status. Later records keep their dead letters.'),
};

export const FORWARDS: Methods = { GET: list, HEAD: list };
export const FORWARD: Methods = { GET: status, HEAD: status, DELETE: forget };
export const WAIT: Methods = { GET: wait, POST: wait };
export const SKIP: Methods = { POST: skip };
export const NEW_ORIGIN: Methods = { POST: newOrigin };
export const MOVE: Methods = { POST: move };
export const DEAD_LETTERS: Methods = { GET: deadLetters, HEAD: deadLetters };
export const RETRY_DEAD: Methods = { POST: retryDead };
export const DISCARD_DEAD: Methods = { POST: discardDead };

function controlOf({ ports }: Call): ForwardControl {
  if (ports.forwards === undefined) throw notNow('forwards are not running yet: try again');
  return ports.forwards;
}

async function list(call: Call): Promise<void> {
  queryOf(call, {});
  answerJson(call.response, 200, { forwards: await controlOf(call).list(call.identity) });
}

async function status(call: Call): Promise<void> {
  queryOf(call, {});
  answerJson(call.response, 200, await controlOf(call).status(call.identity, call.names.forward!));
}

/** A timeout returns an error status, so that `curl -f … && shutdown` is safe. */
async function wait(call: Call): Promise<void> {
  const { response, logs, identity, names } = call;
  const { timeout: timeoutMs = WAIT_MS_DEFAULT } = queryOf(call, WAIT_QUERY);
  if (call.request.method === 'POST') await refuseBody(call);
  call.willWait(timeoutMs);
  const isAbandoned = (): boolean => response.destroyed || logs.draining;
  const result = await controlOf(call).wait(identity, names.forward!, { timeoutMs, isAbandoned });
  call.identifyAgain();
  if (result.isDone) return answerJson(response, 200, result.status);
  if (logs.draining) throw notNow('the wait was ended early: try again');
  const behind = Math.max(0, result.until - result.status.position);
  const message = whyNotDone(result.status, result.until);
  throw new HttpError(504, message, {}, { outcomeUnknown: false, details: { behind } });
}

/** Rejects conditions in the headers or query of a write, so that they are not silently ignored. */
function refuseStrayConditions(call: Call): void {
  refuseConditions(call.request.headers, 'offset');
  queryOf(call, {});
}

async function skip(call: Call): Promise<void> {
  refuseStrayConditions(call);
  const { offset, discard = false } = await bodyOf(call, SKIP_FIELDS);
  const result = await controlOf(call).skip(call.identity, call.names.forward!, { offset, discard });
  answerJson(call.response, 200, { ...result.status, skipped: result.offset });
}

async function newOrigin(call: Call): Promise<void> {
  refuseStrayConditions(call);
  await bodyOf(call, {});
  answerJson(call.response, 200, await controlOf(call).newOrigin(call.identity, call.names.forward!));
}

async function move(call: Call): Promise<void> {
  refuseStrayConditions(call);
  const { offset } = await bodyOf(call, MOVE_FIELDS);
  if (offset === undefined) throw new HttpError(400, 'the body needs the next offset to send: {"offset":12}');
  answerJson(call.response, 200, await controlOf(call).move(call.identity, call.names.forward!, offset));
}

async function forget(call: Call): Promise<void> {
  refuseStrayConditions(call);
  await bodyOf(call, {});
  await controlOf(call).forget(call.identity, call.names.forward!);
  answer(call.response, 204);
}

async function deadLetters(call: Call): Promise<void> {
  const { from, limit } = queryOf(call, DEAD_LETTER_QUERY);
  answerJson(
    call.response,
    200,
    await controlOf(call).deadLetters(call.identity, call.names.forward!, from, limit),
  );
}

async function retryDead(call: Call): Promise<void> {
  refuseStrayConditions(call);
  const choice = await bodyOf(call, RETRY_FIELDS);
  answerJson(call.response, 200, await controlOf(call).retryDead(call.identity, call.names.forward!, choice));
}

async function discardDead(call: Call): Promise<void> {
  refuseStrayConditions(call);
  const { letters, before } = await bodyOf(call, DISCARD_FIELDS);
  if (letters === undefined) {
    throw new HttpError(400, 'the body needs the letters to discard: {"letters":[3,4]} or {"letters":"all"}');
  }
  answerJson(
    call.response,
    200,
    await controlOf(call).discardDead(call.identity, call.names.forward!, letters, before),
  );
}
