// The arguments of the methods for groups, with what each accepts. Meanings and defaults are in types.ts.
import { ACTIONS, shortError } from '../../wire/described-groups.ts';
import * as wire from '../../wire/groups.ts';
import { NONE, TIMEOUT_MS_MAX, U32_MAX } from '../../wire/limits.ts';
import { From } from '../../wire/ops.ts';
import { refused } from '../../wire/record.ts';
import { callback, checkOptions, name, oneOf, readStart, whole, yesOrNo } from '../options.ts';
import type { Check, Checks } from '../options.ts';
import type { ClaimOptions, GroupOptions, JobErrorOptions, Settlement, WorkOptions } from './types.ts';

const leaseMs = whole(wire.LEASE_MS_MIN, wire.LEASE_MS_MAX);
const delayMs = whole(0, wire.DELAY_MS_MAX);

const signal: Check = (field, value) => {
  if (!(value instanceof AbortSignal)) throw refused(field, value, 'an AbortSignal');
};

export const GROUP: Checks<GroupOptions> = {
  byKey: yesOrNo,
  leaseMs,
  maxAttempts: whole(1, wire.ATTEMPTS_MAX),
  delayMs: whole(1, wire.DELAY_MS_MAX),
  maxDelayMs: whole(1, wire.DELAY_MS_MAX),
  deadLog: name,
  from(field, value) {
    if (readStart(value as GroupOptions['from']).from !== From.POSITION) return;
    throw refused(field, value, "'earliest', 'next', {offset} or {time}");
  },
};

export const RETRY_DEAD: Checks<{ limit?: number | undefined }> = { limit: whole(1, U32_MAX) };

export const CLAIM: Checks<ClaimOptions> = {
  limit: whole(1, wire.CLAIM_RECORDS_MAX),
  maxBytes: whole(1, U32_MAX),
  maxWaitMs: whole(0, TIMEOUT_MS_MAX),
  leaseMs,
  signal,
};

export const WORK: Checks<WorkOptions> = {
  parallel: whole(1, wire.OPEN_PER_GROUP_MAX),
  signal,
  untilEmpty: yesOrNo,
  leaseMs,
  onError: callback,
};

export const JOB_ERROR: Checks<JobErrorOptions> = {
  action: oneOf('again', 'release', 'dead'),
  delayMs,
  cause: () => undefined,
};

const SETTLEMENT: Checks<Settlement> = {
  token: () => undefined,
  action: oneOf(...Object.keys(ACTIONS)),
  delayMs,
  error(field, value) {
    if (typeof value !== 'string') throw refused(field, value, 'a string');
  },
};

/** Each takes one of the waiting requests of a connection. */
export const LOGS_PER_WORKER_MAX = 32;

/** @throws TypeError */
export function parseLogs(given: string | readonly string[]): readonly string[] {
  if (!Array.isArray(given)) return [given as string];
  const { length } = given;
  if (length >= 1 && length <= LOGS_PER_WORKER_MAX && new Set(given).size === length) return given;
  throw refused('log', given, `a name, or a list of 1 to ${LOGS_PER_WORKER_MAX} different names`);
}

/** @throws TypeError */
export function parseToken(text: unknown): Buffer {
  const token = typeof text === 'string' ? wire.tokenOfText(text) : null;
  if (token === null) throw refused('token', text, 'the token of a claim');
  return token;
}

/** @throws TypeError */
export function parseSettlement(given: Settlement): wire.Settlement {
  const { token, action = 'done', delayMs, error = '' } = checkOptions('settlement', given, SETTLEMENT);
  if (delayMs !== undefined && action !== 'again') throw new TypeError("delayMs needs action: 'again'");
  if (error !== '' && action !== 'again' && action !== 'dead') {
    throw new TypeError("error needs action: 'again' or 'dead'");
  }
  return {
    token: parseToken(token),
    action: ACTIONS[action],
    delayMs: delayMs ?? NONE,
    error: shortError(error),
  };
}
