// The settings of a group: their defaults, how a change is applied to them, and DEFINE_GROUP and ALTER_GROUP,
// which carry all of them. CREATE_GROUP (groups.ts) carries only the basic ones.
import { ErrorCode, FieldError } from '../errors.ts';
import { GROUP_SETTING_TABLE as TABLE } from './group-setting-table.ts';
import type { GroupSettingValues, NumericSetting } from './group-setting-table.ts';
import type { CreateGroupRequest, GroupSettings } from './groups.ts';
import { defaultStartTlv, GROUP_BY_KEY, groupStart, nameOrEmpty } from './groups.ts';
import { idSalt } from './id-salt.ts';
import { defaultDeadLog } from './log-names.ts';
import type { Field, Layout, Values } from '../layout.ts';
import {
  answer,
  checked,
  id16,
  layout,
  list,
  marker,
  name,
  oneOf,
  str,
  struct,
  tlv,
  u16,
  u32,
} from '../layout.ts';
import { NAME_SIZE_MAX } from '../limits.ts';
import { logUidTlv } from '../messages.ts';

export const LABELS_MAX = 100;
/** The maximum total size of a group's label keys and values, in bytes. */
export const LABELS_SIZE_MAX = 4_096;
/** Marks a group that an added partition got from its topic. */
export const COPIED_LABEL = 'sidelog.copied';
/** On such a copy, the settings that its group was created with and has since changed, as a JSON object. */
export const ORIGINAL_LABEL = 'sidelog.original';

/** The settings that were added after the layout of the others was released. Each travels in a TLV. */
const TLV_SETTINGS = ['resultsMs', 'fair', 'maxHeldPerKey'] as const;
type TlvSetting = (typeof TLV_SETTINGS)[number];

/** The settings that CREATE_GROUP cannot carry. */
export type GroupControls = Omit<GroupSettingValues, keyof GroupSettings | TlvSetting>;

export type Labels = Readonly<Record<string, string>>;
/** Null removes a label. Omitted labels are kept. */
export type LabelChanges = Readonly<Record<string, string | null>>;

type Changeable = GroupSettingValues & { labels: LabelChanges };

/** Omitted settings are unchanged. An empty `deadLog` selects the default name, and `delayMs` may be 0. */
export type GroupChanges = { readonly [Key in keyof Changeable]?: Changeable[Key] | undefined };

// Fields

const zeroOrOne = oneOf(0, 1);

export const flag: Field<boolean> = {
  write: (w, value) => w.u8(Number(value)),
  read: (r, field, sofar) => zeroOrOne.read(r, field, sofar) === 1,
};

/** Encodes an optional field as a `u8` flag, followed by the value if the flag is 1. */
export function optional<T>(value: Field<T>): Field<T | undefined> {
  return {
    write(w, given) {
      flag.write(w, given !== undefined);
      if (given !== undefined) value.write(w, given);
    },
    read: (r, field, sofar) => (flag.read(r, field, sofar) ? value.read(r, field, sofar) : undefined),
  };
}

/** Adds the range check of a setting to its field. */
function within(field: Field<number>, setting: NumericSetting): Field<number> {
  const { noun, max, allowsZero } = setting;
  const min = allowsZero ? 0 : setting.min;
  const unit = setting.kind === 'duration' ? ' ms' : '';
  return checked(field, (value) => {
    if (value < min || value > max) {
      return { message: `${noun} is ${min} to ${max}${unit}, not ${value}`, limit: value < min ? min : max };
    }
    if (value === 0 || value >= setting.min) return null;
    return { message: `${noun} is 0 for none, or at least ${setting.min}${unit}`, limit: setting.min };
  });
}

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
} satisfies Record<keyof GroupControls, unknown>;

export const CONTROL_NAMES = Object.keys(controlFields) as (keyof GroupControls)[];

export const DEFAULT_CONTROLS = Object.fromEntries(
  CONTROL_NAMES.map((key) => [key, TABLE[key].default]),
) as GroupControls;

const changeFields = struct({
  leaseMs: optional(within(u32, TABLE.leaseMs)),
  maxAttempts: optional(within(u16, TABLE.maxAttempts)),
  delayMs: optional(within(u32, TABLE.delayMs)),
  maxDelayMs: optional(within(u32, TABLE.maxDelayMs)),
  deadLog: optional(nameOrEmpty),
  paused: optional(flag),
  maxHeld: optional(within(u32, TABLE.maxHeld)),
  rateLimit: optional(within(u32, TABLE.rateLimit)),
  ratePerMs: optional(within(u32, TABLE.ratePerMs)),
  timeoutMs: optional(within(u32, TABLE.timeoutMs)),
  isolation: optional(flag),
  sharesDeadLog: optional(flag),
  labels: optional(labelChanges),
} satisfies Record<Exclude<keyof Changeable, TlvSetting>, unknown>);

const changes: Field<GroupChanges> = changeFields as Field<GroupChanges>;

// DEFINE_GROUP, ALTER_GROUP

/** The TLVs are critical, so that a server that lacks a setting refuses the request instead of ignoring it. */
const changeTlvs = {
  logUid: logUidTlv,
  resultsMs: tlv(0x10, true, within(u32, TABLE.resultsMs)),
  fair: tlv(0x11, true, flag),
  maxHeldPerKey: tlv(0x12, true, within(u32, TABLE.maxHeldPerKey)),
};

/** Moves the `TLV_SETTINGS` between `changes` and the request's TLVs. */
function withTlvSettings<T extends { changes: GroupChanges } & Pick<GroupChanges, TlvSetting>>(
  inner: Layout<T>,
): Layout<Omit<T, TlvSetting>> {
  return {
    write: (w, value, grease) => inner.write(w, { ...value, ...tlvSettingsOf(value.changes) } as T, grease),
    read(r) {
      const { resultsMs, fair, maxHeldPerKey, ...value } = inner.read(r);
      const given = tlvSettingsOf({ resultsMs, fair, maxHeldPerKey });
      return { ...value, changes: { ...value.changes, ...given } };
    },
  };
}

function tlvSettingsOf(changes: GroupChanges): GroupChanges {
  const given = TLV_SETTINGS.filter((key) => changes[key] !== undefined);
  return Object.fromEntries(given.map((key) => [key, changes[key]]));
}

export type DefineGroupRequest = Values<typeof defineGroupRequest>;
/**
 * Like CREATE_GROUP, but carries any setting as a change to the defaults. The response is
 * `createGroupResponse`.
 */
export const defineGroupRequest = withTlvSettings(
  layout(
    { log: name, group: name, ...groupStart, changes },
    { ...changeTlvs, isDefaultStart: defaultStartTlv },
  ),
);

export type AlterGroupRequest = Values<typeof alterGroupRequest>;
/**
 * The request is safe to repeat, and the response is `emptyResponse`. Open records keep their attempts,
 * leases and delays.
 */
export const alterGroupRequest = withTlvSettings(layout({ log: name, group: name, changes }, changeTlvs));

/** The request of the private op GET_GROUP_CONFIG. */
export const groupConfigRequest = layout(
  { log: name, group: name },
  { logUid: logUidTlv, wantsOriginal: marker(3, false), wantsReaders: marker(4, false) },
);
export const groupConfigResponse = answer(
  {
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
  },
  {
    /** With `wantsOriginal`: the value of ORIGINAL_LABEL for a copy of this group, if it needs one. */
    original: tlv(1, false, str),
    idSalt: tlv(3, false, idSalt),
    /** With `wantsReaders`: whether the log has another group, a position or a forward. Release 0.10 omits it. */
    hasOtherReaders: tlv(4, false, flag),
  },
);

/**
 * Returns the equivalent CREATE_GROUP request, or null if there is none. Prefer CREATE_GROUP, because older
 * servers support it too.
 */
export function asCreateGroup({ changes, ...start }: DefineGroupRequest): CreateGroupRequest | null {
  const hasControls = CONTROL_NAMES.some((key) => changes[key] !== undefined) || changes.labels !== undefined;
  const hasTlvs = TLV_SETTINGS.some((key) => changes[key] !== undefined);
  if (hasControls || hasTlvs || changes.delayMs === 0 || changes.maxDelayMs === 0) return null;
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

/** The complete configuration of a group. */
export interface GroupConfig {
  readonly settings: GroupSettings;
  readonly controls: GroupControls;
  readonly labels: Labels;
}

/** @throws FieldError */
export function newConfig(request: DefineGroupRequest): GroupConfig {
  const settings = {
    byKey: (request.flags & GROUP_BY_KEY) !== 0,
    leaseMs: TABLE.leaseMs.default,
    maxAttempts: TABLE.maxAttempts.default,
    delayMs: TABLE.delayMs.default,
    maxDelayMs: TABLE.maxDelayMs.default,
    deadLog: '',
  };
  return changedConfig({ settings, controls: DEFAULT_CONTROLS, labels: {} }, request);
}

/**
 * Applies changes to a configuration. If only one of the two delays is given, the other is adjusted to fit
 * it. @throws FieldError
 */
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
  if (deadLog === log) throw invalid('dead_log', 'a log cannot store its own dead letters: name another log');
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
