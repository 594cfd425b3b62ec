// Formats the fields of a decoded frame for a trace, with names for enumerations, flags and TLV types.
import { show } from '../engine/failure.ts';
import { errorTlvName, statusName } from '../wire/errors.ts';
import { CRITICAL, FEATURE_BITS, type OpName, type Tlv } from '../wire/layouts.ts';
import * as names from '../wire/names.ts';
import { tlvName } from '../wire/tlvs.ts';

export interface Message {
  readonly op: OpName;
  readonly kind: 'request' | 'response' | 'error';
}

type Format = (value: number | bigint) => string;
/** `messages` is matched against the op and the kind, for example `CLAIM response`. The first matching row applies. */
type Row = readonly [field: string, messages: RegExp, format: Format];

const enumeration =
  (table: names.Names): Format =>
  (value) =>
    names.nameOf(table, value);
const flags =
  (table: names.Names): Format =>
  (value) =>
    names.flagNames(table, value);

const ANY = /./;
const STATE_BITS = Object.fromEntries(
  Object.entries(names.JOB_STATE).map(([name, state]) => [name, 1 << (state - 1)]),
);

const FORMATS: readonly Row[] = [
  ['features', ANY, flags(FEATURE_BITS)],
  ['class', ANY, flags(names.ERROR_CLASS)],
  ['code', ANY, (code) => statusName(Number(code))],
  ['durability', ANY, enumeration({ fsync: 1, interval: 2, memory: 3 })],
  ['compressions', ANY, flags({ uncompressed: 1, gzip: 2, zstd: 4 })],
  ['role', ANY, enumeration({ voter: 1, learner: 2 })],
  ['drop_read', ANY, enumeration(names.DROP_READ)],
  [
    'from',
    /^(FETCH|SUBSCRIBE|\w+_GROUP) /,
    enumeration({ offset: 0, earliest: 1, next: 2, time: 3, position: 4 }),
  ],
  ['state', /CLUSTER/, enumeration({ alive: 1, suspect: 2, dead: 3, left: 4 })],
  ['state', /SCHEDULED/, enumeration(names.SCHEDULED_STATE)],
  ['state', ANY, enumeration(names.JOB_STATE)],
  ['states', ANY, flags(STATE_BITS)],
  ['action', /SETTLE/, enumeration(names.SETTLE_ACTION)],
  ['action', ANY, enumeration(names.JOB_ACTION)],
  ['outcomes', /SCHEDULED/, enumeration(names.SCHEDULED_OUTCOME)],
  ['outcomes', ANY, enumeration(names.TOKEN_OUTCOME)],
  ['outcome', ANY, enumeration(names.JOB_OUTCOME)],
  ['result_kind', ANY, enumeration(names.RESULT_KIND)],
  ['order', ANY, enumeration({ oldestFirst: 0, newestFirst: 1 })],
  ['blocked', /GROUPS/, enumeration({ no: 0, groupFull: 1, logFull: 2, deadLetters: 3, unreadable: 4 })],
  ['flags', /PRODUCE request/, flags({ noForward: 1 })],
  ['flags', /PRODUCE|APPEND/, flags(names.RECEIPT_FLAGS)],
  ['flags', /FETCH/, flags(names.READ_FLAGS)],
  ['flags', /CLAIM/, flags(names.CLAIM_FLAGS)],
  ['flags', /GROUP/, flags({ byKey: 1 })],
  ['flags', /FIND_JOBS/, flags({ hasKey: 1, truncated: 2 })],
  ['flags', /SCHEDULE request/, flags({ after: 1, replace: 2 })],
  ['flags', /SCHEDULE response/, flags({ duplicate: 1, canceled: 2, replaced: 4 })],
  ['flags', /CANCEL_SCHEDULED/, flags({ all: 1 })],
  ['flags', /SET_CRON/, flags({ created: 1, changed: 2 })],
  ['flags', /LIST_CRONS request/, flags({ records: 1 })],
  ['flags', /LIST_/, flags({ hasMore: 1 })],
  ['flags', /REMOVE_NODE/, flags({ force: 1 })],
];

const ELEMENTS_SHOWN_MAX = 10;

export function fieldText(message: Message, field: string, value: unknown): string {
  if (field === 'ext') return (value as Tlv[]).map((tlv) => tlvText(message, tlv)).join(', ') || 'empty';
  if (typeof value === 'number' || typeof value === 'bigint') {
    const row = FORMATS.find(
      ([name, messages]) => name === field && messages.test(`${message.op} ${message.kind}`),
    );
    return row?.[2](value) ?? show(value);
  }
  if (Array.isArray(value)) {
    const shown = value.slice(0, ELEMENTS_SHOWN_MAX).map((element) => fieldText(message, field, element));
    if (shown.length < value.length) shown.push(`… ${value.length - shown.length} more`);
    return `[${shown.join(', ')}]`;
  }
  if (value === null || typeof value !== 'object' || Buffer.isBuffer(value)) return show(value);
  const fields = Object.entries(value).map(([name, inner]) => `${name}: ${fieldText(message, name, inner)}`);
  return `{ ${fields.join(', ')} }`;
}

function tlvText({ op, kind }: Message, { type, value }: Tlv): string {
  const number = type & ~CRITICAL;
  const name =
    kind === 'error' || op === 'GOAWAY' ? errorTlvName(number) : tlvName(op, number, kind === 'response');
  const content = name === 'field' || name === 'reason' ? value.toString() : value;
  return `${name ?? 'unassigned'} (${number}${type === number ? '' : ', critical'}) = ${show(content)}`;
}
