// /v1/logs/NAME/positions: where the readers of a log are, and how far behind.
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import { NONE } from '../../wire/limits.ts';
import { withSoftFlag } from '../../wire/operations/position-list.ts';
import { From } from '../../wire/ops.ts';
import type { LogState } from '../../wire/session/logs.ts';
import { answer, answerJson } from '../answer.ts';
import type { Call, Methods } from '../call.ts';
import { refuseConditions } from '../conditions.ts';
import { bodyOf, LOG_UID, queryOf, refuseBody, whole } from '../fields.ts';
import { HttpError } from '../http-error.ts';
import { LOG_QUERY } from './log-routes.ts';

export const POSITION_CONDITIONS = {
  expected: whole('Only if the position is at this offset. One that does not exist counts as 0.'),
  logUid: LOG_UID,
};

export const POSITION_FIELDS = {
  offset: whole('The next offset to read.'),
  prevTerm: whole(
    'The lastTerm of the read that ended at this offset. The request gets 410 after a rollback.',
    1,
  ),
  ...POSITION_CONDITIONS,
};

export const POSITIONS: Methods = { GET: list, HEAD: list };
export const POSITION: Methods = { GET: get, HEAD: get, PUT: put, DELETE: remove };

async function list(call: Call): Promise<void> {
  const { logs, log } = call;
  const known = await logs.state({ log, ...queryOf(call, LOG_QUERY) });
  const stored = await logs.positions(known, { withSoft: true });
  // Read the state after the positions, which the leader confirmed, so that the log end is not older than
  // they are.
  const state = await logs.state(known);
  const positions = stored.map(withSoftFlag).map(({ kafka, ...position }) => ({
    ...position,
    lag: lagOf(position.offset, { ...state, ...kafka }),
  }));
  answerJson(call.response, 200, { positions, ...endOf(state) });
}

async function get(call: Call): Promise<void> {
  const { logs, log, position } = call;
  const known = await logs.state({ log, ...queryOf(call, LOG_QUERY) });
  const offset = await logs.position(known, position);
  answerPosition(call, offset, await logs.state(known));
}

async function put(call: Call): Promise<void> {
  const { logs, log, position, request } = call;
  refuseConditions(request.headers, 'expected');
  const conditions = queryOf(call, POSITION_CONDITIONS);
  const fields = await bodyOf(call, POSITION_FIELDS);
  const repeated = Object.keys(conditions).find((name) => name in fields);
  if (repeated !== undefined)
    throw new HttpError(400, `${repeated} is in the query and in the body: give one`);
  const { offset, expected = NONE, logUid, prevTerm } = { ...conditions, ...fields };
  if (offset === undefined)
    throw new HttpError(400, 'the body needs the next offset to read, as in {"offset":12}');
  let state = await logs.state({ log, logUid });
  if (offset > state.nextOffset) state = await logs.confirmedState({ log, logUid });
  // With a position beyond the end, later records would count as read, and dropRead would delete them.
  if (offset > state.nextOffset) throw beyondEndError(offset, state);
  // If the log ends in the reader's term, it still has the reader's records.
  if (prevTerm !== undefined && prevTerm !== state.lastTerm) await checkTerm(call, state, offset, prevTerm);
  await logs.putPosition(state, position, offset, expected, prevTerm);
  answerPosition(call, offset, state);
}

/**
 * Rejects with LOG_CHANGED if the record before `offset` has another term. It uses a read, because PUT_POSITION checks
 * the term only in a log without fsync.
 */
async function checkTerm({ logs }: Call, state: LogState, offset: number, prevTerm: number): Promise<void> {
  try {
    await logs.read(state, { from: From.OFFSET, value: offset, prevTerm }, { maxBytes: 1, waitMs: 0 });
  } catch (error) {
    // A position may point at records that are trimmed or damaged.
    if (!(error instanceof ProtocolError) || error.retriable || error.status === ErrorCode.LOG_CHANGED)
      throw error;
  }
}

export function beyondEndError(offset: number, { nextOffset }: LogState): HttpError {
  const message = `offset ${offset} is beyond the end of the log, which is ${nextOffset}`;
  return new HttpError(
    409,
    message,
    {},
    { code: 'OFFSET_OUT_OF_RANGE', details: { committedEnd: nextOffset } },
  );
}

async function remove(call: Call): Promise<void> {
  const { logs, log, position, request, response } = call;
  refuseConditions(request.headers, 'expected');
  const { expected = NONE, logUid } = queryOf(call, POSITION_CONDITIONS);
  await refuseBody(call);
  await logs.putPosition({ log, logUid }, position, NONE, expected);
  answer(response, 204);
}

function answerPosition({ response, position }: Call, offset: number, state: LogState): void {
  answerJson(response, 200, { name: position, offset, lag: lagOf(offset, state), ...endOf(state) });
}

/** The number of retained records that have not been read yet. */
export function lagOf(offset: number, { logStart, nextOffset }: LogState): number {
  return Math.max(0, nextOffset - Math.max(offset, logStart));
}

function endOf({ logStart, nextOffset, logUid }: LogState): object {
  return { logStart, committedEnd: nextOffset, logUid: logUid.toString('hex') };
}
