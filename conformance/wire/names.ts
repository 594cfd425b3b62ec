// The names of the protocol's enumerations and flags, for failure messages and traces.

/** Maps each name of an enumeration, or of a set of flags, to its value on the wire. */
export type Names = Readonly<Record<string, number | bigint>>;

export const JOB_STATE = {
  waiting: 1,
  held: 2,
  delayed: 3,
  dying: 4,
  dead: 5,
  notReached: 6,
  finished: 7,
} as const;
export const JOB_ACTION = { run: 1, cancel: 2, retry: 3, discard: 4 } as const;
export const JOB_OUTCOME = {
  none: 0,
  done: 1,
  dead: 2,
  canceled: 3,
  discarded: 4,
  lost: 5,
  unknown: 6,
} as const;
export const RESULT_KIND = { none: 0, empty: 1, json: 2, bytes: 3, missing: 4, forbidden: 5 } as const;
export const SETTLE_ACTION = { done: 1, again: 2, release: 3, dead: 4, snooze: 5 } as const;
export const TOKEN_OUTCOME = { ok: 0, alreadySettled: 1, takenOver: 2, expired: 3, unknownToken: 4 } as const;
export const CLAIM_FLAGS = { alone: 1, retried: 2 } as const;
export const SCHEDULED_STATE = { unknown: 0, pending: 1, appended: 2, canceled: 3 } as const;
export const SCHEDULED_OUTCOME = { ok: 0, notPending: 1, notYours: 2 } as const;
export const RECEIPT_FLAGS = { duplicate: 1 } as const;
export const DROP_READ = { off: 0, on: 1, unchanged: 2 } as const;
export const READ_FLAGS = { linearizable: 1, last: 2 } as const;
export const ERROR_CLASS = { retriable: 1, outcomeUnknown: 2, connectionFatal: 4, redirect: 8 } as const;

function upperSnakeCase(name: string): string {
  return name.replace(/(?<=[a-z])(?=[A-Z])|-/g, '_').toUpperCase();
}

/** Formats a value of an enumeration, for example `ALREADY_SETTLED (1)`. */
export function nameOf(names: Names, value: number | bigint): string {
  const name = Object.keys(names).find((key) => BigInt(names[key]!) === BigInt(value));
  return `${name === undefined ? 'unassigned' : upperSnakeCase(name)} (${value})`;
}

/** Formats a set of flags, for example `ALONE | RETRIED (0x03)`. */
export function flagNames(names: Names, value: number | bigint): string {
  const set = Object.entries(names).filter(([, bit]) => (BigInt(value) & BigInt(bit)) !== 0n);
  const parts = set.map(([name]) => upperSnakeCase(name));
  const named = set.reduce((bits, [, bit]) => bits | BigInt(bit), 0n);
  if (named !== BigInt(value)) parts.push('unassigned');
  return `${parts.join(' | ') || 'none'} (0x${value.toString(16).padStart(2, '0')})`;
}
