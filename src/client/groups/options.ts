// Validates the arguments of the group methods. Their meanings and defaults are documented in types.ts.
import { ACTIONS, shortError } from '../../wire/groups/described-groups.ts';
import { mapGroupSettings, type Setting } from '../../wire/groups/group-setting-table.ts';
import * as limits from '../../wire/groups/group-settings.ts';
import * as wire from '../../wire/groups/groups.ts';
import { tokenOfText } from '../../wire/groups/tokens.ts';
import { STATE_WORDS } from '../../wire/groups/job-search/described.ts';
import { JOBS_LISTED_MAX } from '../../wire/groups/jobs.ts';
import { NONE, TIMEOUT_MS_MAX, U32_MAX } from '../../wire/limits.ts';
import { From } from '../../wire/ops.ts';
import { ArgumentSizeError, refused } from '../../wire/record.ts';
import {
  callback,
  checkOptions,
  name,
  oneOf,
  readStart,
  text,
  TIMER_MS_MAX,
  whole,
  yesOrNo,
} from '../options.ts';
import type { Check, Checks } from '../options.ts';
import { encodeResult } from './results.ts';
import type * as types from './types.ts';

type ListedState = (typeof STATE_WORDS)[keyof typeof STATE_WORDS];

const workerName = text(wire.WORKER_NAME_SIZE_MAX);
const leaseMs = whole(wire.LEASE_MS_MIN, wire.LEASE_MS_MAX);
const delayMs = whole(0, wire.DELAY_MS_MAX);

const signal: Check = (field, value) => {
  if (!(value instanceof AbortSignal)) throw refused(field, value, 'an AbortSignal');
};

const labels: Check = (field, value) => {
  const isPlain = typeof value === 'object' && value !== null && !(Symbol.iterator in value);
  if (!isPlain) throw refused(field, value, 'an object');
  const pairs = Object.entries(value);
  for (const [key, label] of pairs) {
    text(limits.LABELS_SIZE_MAX)(`a key of ${field}`, key);
    if (label !== null) text(limits.LABELS_SIZE_MAX)(`${field}.${key}`, label);
  }
  // Allow twice the limits, because one request may remove all labels and set as many new ones.
  const bytes = Buffer.byteLength(pairs.flat().join(''));
  if (pairs.length <= 2 * limits.LABELS_MAX && bytes <= 2 * limits.LABELS_SIZE_MAX) return;
  throw new ArgumentSizeError(
    `a group has at most ${limits.LABELS_MAX} labels, of ${limits.LABELS_SIZE_MAX} bytes together`,
  );
};

function checkOf(setting: Setting): Check {
  if (setting.kind === 'switch') return yesOrNo;
  if (setting.kind === 'log') return name;
  const inRange = whole(setting.min, setting.max);
  return (field, value) => {
    if (value !== 0 || !setting.allowsZero) inRange(field, value);
  };
}

export const GROUP_CHANGES: Checks<types.GroupChanges> = { ...mapGroupSettings(checkOf), labels };

export const GROUP: Checks<types.GroupOptions> = {
  byKey: yesOrNo,
  ...GROUP_CHANGES,
  from(field, value) {
    if (readStart(value as types.GroupOptions['from']).from !== From.POSITION) return;
    throw refused(field, value, "'earliest', 'next', {offset} or {time}");
  },
};

export const RETRY_DEAD: Checks<types.DeadLetterOptions> = {
  limit: whole(1, U32_MAX),
  deathsSeen: whole(0, Number.MAX_SAFE_INTEGER),
};
export const PURGE: Checks<{ before?: number | undefined }> = { before: whole(0, Number.MAX_SAFE_INTEGER) };

const JOB_QUERY: Checks<types.JobQuery> = {
  state: oneOf(...Object.keys(STATE_WORDS)),
  from: whole(),
  limit: whole(1, JOBS_LISTED_MAX),
};

/** @throws TypeError */
export function parseJobQuery(given: types.JobQuery): { state: ListedState; from: number; limit: number } {
  const { state, from = 0, limit = 0 } = checkOptions('query', given, JOB_QUERY);
  JOB_QUERY.state('state', state);
  return { state: STATE_WORDS[state], from, limit };
}

export const WAIT_FOR_JOB: Checks<types.WaitForJobOptions> = { maxWaitMs: whole(), signal };

export const EXTEND: Checks<types.ExtendOptions> = { leaseMs };

export const CLAIM: Checks<types.ClaimOptions> = {
  limit: whole(1, wire.CLAIM_RECORDS_MAX),
  maxBytes: whole(1, U32_MAX),
  maxWaitMs: whole(0, TIMEOUT_MS_MAX),
  leaseMs,
  name: workerName,
  signal,
};

export const WORK: Checks<types.WorkOptions> = {
  parallel: whole(1, wire.OPEN_PER_GROUP_MAX),
  signal,
  shutdownTimeoutMs: whole(0, TIMER_MS_MAX),
  untilEmpty: yesOrNo,
  leaseMs,
  name: workerName,
  onError: callback,
};

export const JOB_ERROR: Checks<types.JobErrorOptions> = {
  action: oneOf('again', 'release', 'dead', 'snooze'),
  delayMs,
  cause: () => undefined,
};

const SETTLEMENT: Checks<types.Settlement> = {
  token: () => undefined,
  result: () => undefined,
  action: oneOf(...Object.keys(ACTIONS)),
  delayMs,
  error(field, value) {
    if (typeof value !== 'string') throw refused(field, value, 'a string');
  },
};

/** Each log uses one of the connection's slots for waiting requests. */
export const LOGS_PER_WORKER_MAX = 32;

/** @throws TypeError */
export function parseLogs(given: string | readonly string[]): readonly string[] {
  if (!Array.isArray(given)) return [given as string];
  const { length } = given;
  if (length >= 1 && length <= LOGS_PER_WORKER_MAX && new Set(given).size === length) return given;
  throw refused('log', given, `a name, or a list of 1 to ${LOGS_PER_WORKER_MAX} different names`);
}

/** @throws TypeError */
export function parseToken(given: unknown): Buffer {
  const token = typeof given === 'string' ? tokenOfText(given) : null;
  if (token === null) throw refused('token', given, 'the token of a claim');
  return token;
}

/** @throws TypeError */
export function checkDelay(action: types.SettleAction, delayMs: number | undefined): void {
  if (delayMs === undefined || action === 'again' || action === 'snooze') return;
  throw new TypeError("delayMs needs action: 'again' or 'snooze'");
}

/** @throws TypeError */
export function parseSettlement(given: types.Settlement): wire.Settlement {
  const {
    token,
    action = 'done',
    delayMs,
    error = '',
    result,
  } = checkOptions('settlement', given, SETTLEMENT);
  checkDelay(action, delayMs);
  if (error !== '' && action !== 'again' && action !== 'dead' && action !== 'snooze') {
    throw new TypeError("error needs action: 'again', 'dead' or 'snooze'");
  }
  if (result !== undefined && action !== 'done') throw new TypeError("result needs action: 'done'");
  return {
    token: parseToken(token),
    action: ACTIONS[action],
    delayMs: delayMs ?? NONE,
    error: shortError(error),
    result: result === undefined ? undefined : encodeResult(result, () => 'a settled job'),
  };
}
