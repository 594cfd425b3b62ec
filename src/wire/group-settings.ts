// The settings of a group: their defaults, how a change is applied to them, and DEFINE_GROUP and ALTER_GROUP,
// which carry all of them. CREATE_GROUP (groups.ts) carries only those that active version 2 can store.
import { ErrorCode, FieldError } from './errors.ts';
import type { CreateGroupRequest, GroupSettings } from './groups.ts';
import {
  ATTEMPTS_DEFAULT,
  ATTEMPTS_MAX,
  DELAY_MS_DEFAULT,
  DELAY_MS_MAX,
  defaultDeadLog,
  GROUP_BY_KEY,
  groupStart,
  LEASE_MS_DEFAULT,
  LEASE_MS_MAX,
  LEASE_MS_MIN,
  MAX_DELAY_MS_DEFAULT,
  nameOrEmpty,
  OPEN_PER_GROUP_MAX,
} from './groups.ts';
import type { Field, Values } from './layout.ts';
import { answer, checked, id16, layout, list, name, oneOf, str, struct, u16, u32 } from './layout.ts';
import { NAME_SIZE_MAX } from './limits.ts';
import { logUidTlv } from './messages.ts';

export const RATE_LIMIT_MAX = 1_000_000;
export const RATE_PER_MS_MIN = 100;
export const RATE_PER_MS_MAX = 24 * 3_600_000;
export const ATTEMPT_TIMEOUT_MS_MAX = DELAY_MS_MAX;

export const LABELS_MAX = 100;
/** Bytes of all keys and values of a group together. */
export const LABELS_SIZE_MAX = 4_096;

/** The settings that need active version 3. */
export interface GroupControls {
  /** No record is handed out. Those in work can be extended and settled. */
  readonly paused: boolean;
  /** Records in work at once, over all workers; 0 = no limit. */
  readonly maxHeld: number;
  /** Attempts that may begin in any span of `ratePerMs`; 0 = no limit. */
  readonly rateLimit: number;
  readonly ratePerMs: number;
  /** So long after its claim a lease is not extended any more; 0 = never. */
  readonly timeoutMs: number;
  /** A record whose lease has expired is kept apart from others, since it may be what kills workers. */
  readonly isolation: boolean;
  /** Its dead-letter log may hold the letters of other logs too. Reading that takes `consume` on each. */
  readonly sharesDeadLog: boolean;
}

export const DEFAULT_CONTROLS: GroupControls = {
  paused: false,
  maxHeld: 0,
  rateLimit: 0,
  ratePerMs: 1_000,
  timeoutMs: 0,
  isolation: true,
  sharesDeadLog: false,
};

export const CONTROL_NAMES = Object.keys(DEFAULT_CONTROLS) as (keyof GroupControls)[];

export type Labels = Readonly<Record<string, string>>;
/** Null removes a label. Those that are not named stay. */
export type LabelChanges = Readonly<Record<string, string | null>>;

type Changeable = Omit<GroupSettings, 'byKey'> & GroupControls & { labels: LabelChanges };

/** What is left out stays as it is. `deadLog` '' = the default name; `delayMs` may be 0. */
export type GroupChanges = { readonly [Key in keyof Changeable]?: Changeable[Key] | undefined };

// Fields

const zeroOrOne = oneOf(0, 1);

export const flag: Field<boolean> = {
  write: (w, value) => w.u8(Number(value)),
  read: (r, field, sofar) => zeroOrOne.read(r, field, sofar) === 1,
};

/** `u8 given`, and the value if that is 1. */
function optional<T>(value: Field<T>): Field<T | undefined> {
  return {
    write(w, given) {
      flag.write(w, given !== undefined);
      if (given !== undefined) value.write(w, given);
    },
    read: (r, field, sofar) => (flag.read(r, field, sofar) ? value.read(r, field, sofar) : undefined),
  };
}

function within(field: Field<number>, what: string, min: number, max: number, unit = ''): Field<number> {
  return checked(field, (value) => {
    if (value >= min && value <= max) return null;
    return { message: `${what} is ${min} to ${max}${unit}, not ${value}`, limit: value < min ? min : max };
  });
}

const timeoutMs = checked(within(u32, 'a timeout', 0, ATTEMPT_TIMEOUT_MS_MAX, ' ms'), (ms) => {
  if (ms === 0 || ms >= LEASE_MS_MIN) return null;
  return { message: `a timeout is 0 for none, or at least ${LEASE_MS_MIN} ms`, limit: LEASE_MS_MIN };
});

const labelList = list(struct({ key: str, value: str }));

export const labels: Field<Labels> = {
  write(w, value) {
    const pairs = Object.entries(value).map(([key, text]) => ({ key, value: text }));
    labelList.write(w, pairs);
  },
  read: (r, field) => Object.fromEntries(labelList.read(r, field, {}).map(({ key, value }) => [key, value])),
};

const labelChangeList = list(struct({ key: str, value: optional(str) }));

const labelChanges: Field<LabelChanges> = {
  write(w, value) {
    const pairs = Object.entries(value).map(([key, text]) => ({ key, value: text ?? undefined }));
    labelChangeList.write(w, pairs);
  },
  read(r, field) {
    const pairs = labelChangeList.read(r, field, {});
    if (pairs.some(({ key }) => key === '')) throw invalid(field, 'a label needs a key');
    return Object.fromEntries(pairs.map(({ key, value }) => [key, value ?? null]));
  },
};

export const controlFields = {
  paused: flag,
  maxHeld: u32,
  rateLimit: u32,
  ratePerMs: u32,
  timeoutMs: u32,
  isolation: flag,
  sharesDeadLog: flag,
};

const changeFields = struct({
  leaseMs: optional(within(u32, 'a lease', LEASE_MS_MIN, LEASE_MS_MAX, ' ms')),
  maxAttempts: optional(within(u16, 'the number of attempts', 1, ATTEMPTS_MAX)),
  delayMs: optional(within(u32, 'a delay', 0, DELAY_MS_MAX, ' ms')),
  maxDelayMs: optional(within(u32, 'a delay', 0, DELAY_MS_MAX, ' ms')),
  deadLog: optional(nameOrEmpty),
  paused: optional(flag),
  maxHeld: optional(within(u32, 'the limit of records in work', 0, OPEN_PER_GROUP_MAX)),
  rateLimit: optional(within(u32, 'a rate', 0, RATE_LIMIT_MAX)),
  ratePerMs: optional(within(u32, 'the span of a rate', RATE_PER_MS_MIN, RATE_PER_MS_MAX, ' ms')),
  timeoutMs: optional(timeoutMs),
  isolation: optional(flag),
  sharesDeadLog: optional(flag),
  labels: optional(labelChanges),
});

const changes: Field<GroupChanges> = changeFields as Field<GroupChanges>;

// DEFINE_GROUP, ALTER_GROUP

export type DefineGroupRequest = Values<typeof defineGroupRequest>;
/** CREATE_GROUP with all settings, as changes to the defaults. Answered with `createGroupResponse`. */
export const defineGroupRequest = layout(
  { log: name, group: name, ...groupStart, changes },
  { logUid: logUidTlv },
);

export type AlterGroupRequest = Values<typeof alterGroupRequest>;
/** Safe to repeat. Answered with `emptyResponse`. Open records keep their attempts, leases and delays. */
export const alterGroupRequest = layout({ log: name, group: name, changes }, { logUid: logUidTlv });

/** Private: GET_GROUP_CONFIG. */
export const groupConfigRequest = layout({ log: name, group: name }, { logUid: logUidTlv });
export const groupConfigResponse = answer({
  logUid: id16,
  settings: struct({
    byKey: flag,
    leaseMs: u32,
    maxAttempts: u16,
    delayMs: u32,
    maxDelayMs: u32,
    deadLog: str,
  }),
  controls: struct(controlFields),
  labels,
});

/** The CREATE_GROUP that says the same; null if there is none. It works on older servers too, so prefer it. */
export function asCreateGroup({ changes, ...start }: DefineGroupRequest): CreateGroupRequest | null {
  const hasControls = CONTROL_NAMES.some((key) => changes[key] !== undefined) || changes.labels !== undefined;
  if (hasControls || changes.delayMs === 0 || changes.maxDelayMs === 0) return null;
  const { leaseMs = 0, maxAttempts = 0, delayMs = 0, maxDelayMs = 0, deadLog = '' } = changes;
  return { ...start, leaseMs, maxAttempts, delayMs, maxDelayMs, deadLog };
}

export function asDefineGroup(request: CreateGroupRequest): DefineGroupRequest {
  const { leaseMs, maxAttempts, delayMs, maxDelayMs, deadLog, ...start } = request;
  const given = Object.entries({ leaseMs, maxAttempts, delayMs, maxDelayMs }).filter(
    ([, value]) => value > 0,
  );
  return { ...start, changes: { ...Object.fromEntries(given), deadLog } };
}

// Applying changes

/** All that can be set for a group. */
export interface GroupConfig {
  readonly settings: GroupSettings;
  readonly controls: GroupControls;
  readonly labels: Labels;
}

/** @throws FieldError */
export function newConfig(request: DefineGroupRequest): GroupConfig {
  const settings = {
    byKey: (request.flags & GROUP_BY_KEY) !== 0,
    leaseMs: LEASE_MS_DEFAULT,
    maxAttempts: ATTEMPTS_DEFAULT,
    delayMs: DELAY_MS_DEFAULT,
    maxDelayMs: MAX_DELAY_MS_DEFAULT,
    deadLog: '',
  };
  return changedConfig({ settings, controls: DEFAULT_CONTROLS, labels: {} }, request);
}

/** A delay that is not named gives way to the other one. @throws FieldError */
export function changedConfig(before: GroupConfig, { log, group, changes }: AlterGroupRequest): GroupConfig {
  const { byKey, ...former } = before.settings;
  const { leaseMs = former.leaseMs, maxAttempts = former.maxAttempts } = changes;
  const delayMs = changes.delayMs ?? Math.min(former.delayMs, changes.maxDelayMs ?? Infinity);
  const maxDelayMs = changes.maxDelayMs ?? Math.max(former.maxDelayMs, delayMs);
  const deadLog = (changes.deadLog ?? former.deadLog) || defaultDeadLog(log, group);
  if (deadLog.length > NAME_SIZE_MAX) {
    const message = `LOG.GROUP.dead would have over ${NAME_SIZE_MAX} characters: name a dead-letter log`;
    throw invalid('dead_log', message);
  }
  if (deadLog === log) throw invalid('dead_log', 'a log cannot take its own dead letters: name another log');
  if (maxDelayMs < delayMs) {
    throw invalid('max_delay_ms', 'the longest delay cannot be shorter than the first');
  }
  const controls = CONTROL_NAMES.map((key) => [key, changes[key] ?? before.controls[key]]);
  return {
    settings: { byKey, leaseMs, maxAttempts, delayMs, maxDelayMs, deadLog },
    controls: Object.fromEntries(controls) as GroupControls,
    labels: changedLabels(before.labels, changes.labels ?? {}),
  };
}

function changedLabels(before: Labels, changes: LabelChanges): Labels {
  const all = Object.entries({ ...before, ...changes });
  const kept = all.filter((pair): pair is [string, string] => pair[1] !== null);
  const size = kept.reduce((sum, [key, value]) => sum + Buffer.byteLength(key + value), 0);
  if (kept.length > LABELS_MAX)
    throw invalid('labels', `a group has at most ${LABELS_MAX} labels`, LABELS_MAX);
  if (size > LABELS_SIZE_MAX) {
    const message = `the labels of a group have at most ${LABELS_SIZE_MAX} bytes together, not ${size}`;
    throw invalid('labels', message, LABELS_SIZE_MAX);
  }
  return Object.fromEntries(kept.sort(([a], [b]) => (a < b ? -1 : 1)));
}

function invalid(field: string, message: string, limit?: number): FieldError {
  return new FieldError(field, ErrorCode.INVALID_ARGUMENT, { message, limit });
}
