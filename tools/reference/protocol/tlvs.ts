// The TLVs of protocol.json. The suite's tables have their numbers and names, and this file adds their types.
import { errorTlvName } from '../../../conformance/wire/errors.ts';
import { layoutOf, type OpName } from '../../../conformance/wire/layouts.ts';
import { IN_REQUESTS, IN_RESPONSES } from '../../../conformance/wire/tlvs.ts';
import { annotationOf } from './annotations.ts';
import type { JsonField, JsonTlv } from './notation.ts';

/** The types of the TLVs that extensions add, by `name` or by `place name`. */
const ADDED_TYPES: Readonly<Record<string, Pick<JsonField, 'type' | 'of'>>> = {
  prev_term: { type: 'u64' },
  max_wait_ms: { type: 'u32' },
  backlog: { type: 'u64' },
  'CREATE_GROUP backlog': { type: 'empty' },
  default_start: { type: 'empty' },
  wants_resume_offset: { type: 'empty' },
  resume_offset: { type: 'u64' },
  worker_name: { type: 'str' },
  lease_ms: { type: 'u32' },
  failed_together: { type: 'empty' },
  results_ms: { type: 'u32' },
  fair: { type: 'u8' },
  max_held_per_key: { type: 'u32' },
  partitions: { type: 'u16' },
  timeout_ms: { type: 'u32' },
  result_size_max: { type: 'u32' },
  'INSPECT_GROUPS.response results_ms': { type: 'list', of: 'u32' },
  fairness: { type: 'list', of: 'Fairness' },
  lanes: { type: 'list', of: 'Lane' },
  completion: { type: 'CompletedAttempt' },
  snooze_reason: { type: 'str' },
  kafka_groups: { type: 'KafkaGroups' },
  with_soft: { type: 'empty' },
  soft_positions: { type: 'list', of: 'SoftPosition' },
  compacted: { type: 'empty' },
  mirror_loading: { type: 'u8' },
  with_replication: { type: 'empty' },
  current: { type: 'empty' },
  requested_replication: { type: 'u8' },
  first_is_copy: { type: 'empty' },
  table_start: { type: 'u64' },
  keyless_retained: { type: 'u64' },
};

/** The specification's name, where the suite's reports use another. */
const SPECIFIED_NAMES: Readonly<Record<string, string>> = { interrupted: 'failed_together' };
/** Clients send these without the critical bit, so that a server may ignore them. */
const NOT_CRITICAL = [
  'after',
  'current',
  'prev_term',
  'accepts_canceled',
  'max_wait_ms',
  'backlog',
  'default_start',
  'wants_resume_offset',
  'worker_name',
  'failed_together',
];

export function tlvsOf(op: OpName, isResponse: boolean): JsonTlv[] {
  const place = isResponse ? `${op}.response` : op;
  const { tlvs, answersUid } = layoutOf(op);
  const own: JsonTlv[] = isResponse
    ? []
    : Object.entries(tlvs).map(([tlv, [name, type]]) => ({ tlv: Number(tlv), name, type }));
  if (isResponse && answersUid)
    own.push({ tlv: 2, name: 'log_uid', type: 'id16', doc: 'Unless the request had it.' });
  const added = (isResponse ? IN_RESPONSES : IN_REQUESTS)
    .filter((row) => row[0] === op)
    .map(([, tlv, suiteName, feature]): JsonTlv => {
      const name = SPECIFIED_NAMES[suiteName] ?? suiteName;
      const type = ADDED_TYPES[`${place} ${name}`] ?? ADDED_TYPES[name];
      if (type === undefined) throw new Error(`the TLV ${name} of ${place} must have a type`);
      return { tlv, name, ...type, feature: feature ?? undefined };
    });
  const byNumber = new Map([...own, ...added].map((entry) => [entry.tlv, entry]));
  return [...byNumber.values()].map((entry) => ({
    ...entry,
    critical: isResponse ? undefined : !NOT_CRITICAL.includes(entry.name),
    ...annotationOf(place, entry.name),
  }));
}

const DETAILS: Readonly<Record<string, Omit<JsonField, 'name'>>> = {
  leader: { type: 'Leader', doc: 'The node to use instead. Its address is HOST:PORT.' },
  log_uid: { type: 'id16', doc: 'The uid of the log that now has the name.' },
  fence: { type: 'u64' },
  range: {
    type: 'Range',
    doc:
      'The readable offsets of the log. With DATA_LOSS the fields are the damaged range instead: log_start is ' +
      'its first offset, and committed_end the offset after it.',
  },
  expected_seq: { type: 'u64' },
  limit: { type: 'u64' },
  field: { type: 'rest_str', doc: 'The name of the invalid field, or "end" for bytes after the last field.' },
  supported: { type: 'u64', flags: 'compressions' },
  next_offset: { type: 'u64' },
  check: { type: 'rest_bytes' },
  reason: {
    type: 'rest_str',
    doc: 'A word that distinguishes causes with the same code. Ignore unknown words.',
  },
  conflict: { type: 'Conflict' },
};

export function errorDetails(): JsonTlv[] {
  const details: JsonTlv[] = [];
  for (let tlv = 1, name = errorTlvName(tlv); name !== undefined; name = errorTlvName(++tlv)) {
    if (DETAILS[name] === undefined) throw new Error(`the error detail ${name} must have a type`);
    details.push({ tlv, name, ...DETAILS[name] });
  }
  return details;
}

const fields = (types: Readonly<Record<string, string>>): JsonField[] =>
  Object.entries(types).map(([name, type]) => ({ name, type }));

/** The structs that occur only in TLVs, and have no layout in the suite. */
export const TLV_STRUCTS: Readonly<Record<string, readonly JsonField[]>> = {
  Leader: fields({ node: 'str', term: 'u64', address: 'str' }),
  Range: fields({ log_start: 'u64', committed_end: 'u64' }),
  Conflict: fields({ condition: 'u16', offset: 'u64' }),
  CompletedAttempt: fields({ attempts: 'u16', claimed_at: 'u64', settled_at: 'u64' }),
  KafkaGroups: [
    ...fields({ log_start: 'u64', next_offset: 'u64' }),
    { name: 'groups', type: 'list', of: 'KafkaGroup' },
  ],
  KafkaGroup: fields({ index: 'u16', may_have_missed_deletions: 'u8' }),
  SoftPosition: fields({ index: 'u16', reader: 'u8' }),
};
