// The layouts of docs/protocol.md as data: every operation's request and response, field by field.
// One table drives the encoder, the strict decoder, the trace, the generic cases and the proxy, so
// that no layout is written twice. Knows nothing of sockets or of what a field means.
import { CHANGE_FIELDS, COMPLETION_FIELDS, INSPECTED_FIELDS, JOB_FIELDS } from './job-layouts.ts';
import type { LABEL_CHANGE_FIELDS, LABEL_FIELDS, WORKER_FIELDS } from './job-layouts.ts';
import { type CAUSE_FIELDS, type FOUND_JOB_FIELDS, SEARCH_FIELDS, SEARCH_PAGE_FIELDS } from './job-search-layouts.ts';

export type Scalar = 'u8' | 'u16' | 'u32' | 'u64' | 'u64n' | 'id16' | 'str' | 'bytes' | 'reserved' | 'token';
/** `u64n` is "u64 or NONE"; `batch` and `batches` run to the end of the frame; `strings` is a list of str. */
export type FieldType =
  | Scalar | 'strings' | 'tokens' | 'outcomes' | 'ids' | 'ext' | 'batch' | 'batches'
  | 'logs' | 'nodes' | 'replicas' | 'positions' | 'groups' | 'open' | 'claimed' | 'settlements' | 'completions' | 'fairness' | 'lanes' | 'scheduled' | 'crons'
  | 'details' | 'workers' | 'labels' | 'label-changes' | 'jobs' | 'found' | 'causes' | 'conditions' | 'keyed' | Optional;
export type Optional = `${'u8' | 'u16' | 'u32' | 'str' | 'bytes' | 'label-changes'}?`;
export type Field = readonly [name: string, type: FieldType];
export type Profile =
  | 'core' | 'tls' | 'idempotence' | 'conditional' | 'streaming' | 'durability' | 'http' | 'peer-refusal' | 'auth' | 'cluster'
  | Feature;

/** The profiles of version 1.1, with the feature bit that makes their ops known. */
export const FEATURE_BITS = { origin: 1n, groups: 2n, jobs: 4n, schedules: 8n, idempotency: 16n, keys: 32n, outcomes: 128n, cron: 64n, 'schedule-ids': 256n, budget: 512n, 'append-id-check': 1024n, attempts: 2048n, 'follow-key': 4096n, fair: 8192n, 'job-search': 16384n, compaction: 32768n, 'table-start': 65536n, 'prev-term': 131072n } as const;
export type Feature = keyof typeof FEATURE_BITS;
export const FEATURES = Object.keys(FEATURE_BITS) as Feature[];
export const ALL_FEATURE_BITS = FEATURES.reduce((bits, feature) => bits | FEATURE_BITS[feature], 0n);

/** The `features` of a target that has all extensions, or none. */
export function everyFeature(isOffered: boolean): Record<string, boolean> {
  return Object.fromEntries(FEATURES.map((feature) => [feature, isOffered]));
}

export function isFeature(profile: Profile): profile is Feature {
  return profile in FEATURE_BITS;
}

export const TOKEN_SIZE = 40;

export interface OpLayout {
  readonly op: number;
  readonly profile: Profile;
  readonly request: readonly Field[];
  readonly response: readonly Field[];
  /** Known TLV types of the request: number → name and value kind. */
  readonly tlvs: Readonly<Record<number, readonly [name: string, kind: 'id16' | 'u8' | 'u64' | 'bytes' | 'empty']>>;
  /** The OK answer carries the TLV log_uid when the request did not (SL-LOG-7). */
  readonly answersUid?: true;
}

const UID = { 2: ['log_uid', 'id16'] } as const;
const READ_TLVS = { 1: ['after', 'u64'], 2: ['log_uid', 'id16'], 3: ['prev_term', 'u64'] } as const;
const EXT = ['ext', 'ext'] as const;
const LOG = ['log', 'str'] as const;
const GROUP = ['group', 'str'] as const;

/** The entry LOG of DESCRIBE_LOG and LIST_LOGS. */
export const LOG_FIELDS = [
  LOG, ['log_uid', 'id16'], ['log_start', 'u64'], ['committed_end', 'u64'], ['fence', 'u64'], ['bytes', 'u64'],
  ['created', 'u64'], ['term', 'u64'], ['leader', 'str'], ['replicas', 'replicas'], ['durability', 'u8'],
  ['replication', 'u8'], ['interval_ms', 'u32'], ['retain_bytes', 'u64'], ['retain_ms', 'u64'],
  ['segment_bytes', 'u64'], ['compressions', 'u8'],
] as const;
export const NODE_FIELDS = [
  ['node', 'str'], ['node_id', 'id16'], ['address', 'str'], ['state', 'u8'], ['role', 'u8'], ['zone', 'str'], ['version', 'str'],
] as const;
export const REPLICA_FIELDS = [['node', 'str'], ['role', 'u8']] as const;
export const POSITION_FIELDS = [['name', 'str'], ['offset', 'u64'], ['updated', 'u64']] as const;
export const GROUP_FIELDS = [
  ['group', 'str'], ['flags', 'u8'], ['lease_ms', 'u32'], ['max_attempts', 'u16'], ['delay_ms', 'u32'],
  ['max_delay_ms', 'u32'], ['dead_log', 'str'], ['lowest_offset', 'u64'], ['next_offset', 'u64'],
  ['backlog', 'u64'], ['waiting', 'u32'], ['held', 'u32'], ['delayed', 'u32'], ['dying', 'u32'],
  ['waiting_claims', 'u32'], ['oldest_age_ms', 'u64'], ['attempts', 'u64'], ['redeliveries', 'u64'],
  ['expired_leases', 'u64'], ['done', 'u64'], ['dead', 'u64'], ['lost', 'u64'], ['retried', 'u64'],
  ['blocked', 'u8'], ['blocked_reason', 'str'], ['open', 'open'],
] as const;
export const DETAILS_FIELDS = [...GROUP_FIELDS, ...INSPECTED_FIELDS] as const;
export const OPEN_FIELDS = [
  ['offset', 'u64'], ['state', 'u8'], ['attempts', 'u16'], ['left_ms', 'u32'], ['blocks', 'u32'],
  ['error', 'str'],
] as const;
export const CLAIMED_FIELDS = [
  ['token', 'token'], ['offset', 'u64'], ['append_time', 'u64'], ['term', 'u64'], ['attempt', 'u16'],
  ['flags', 'u8'], ['record', 'bytes'],
] as const;
export const SETTLEMENT_FIELDS = [
  ['token', 'token'], ['action', 'u8'], ['delay_ms', 'u64n'], ['error', 'str'],
] as const;
export const CONDITION_FIELDS = [['key', 'bytes'], ['since', 'u64']] as const;
export const KEYED_FIELDS = [['offset', 'u64'], ['append_time', 'u64'], ['term', 'u64'], ['record', 'bytes']] as const;
export const SCHEDULED_FIELDS = [['id', 'u64'], ['due', 'u64'], ['scheduled_by', 'str'], ['record', 'bytes']] as const;
const CRON_DEFINITION = [['name', 'str'], ['expression', 'str'], ['every_ms', 'u64'], ['zone', 'str'], ['skip_while', 'str']] as const;
export const CRON_FIELDS = [
  ...CRON_DEFINITION, ['next_due', 'u64'], ['last_due', 'u64n'], ['last_offset', 'u64n'], ['runs', 'u64'], ['missed', 'u64'],
  ['skipped', 'u64'], ['late_ms', 'u64'], ['blocked', 'str'], ['record', 'bytes'],
] as const;
/** The payload of every answer whose status is not 0 (§11). */
export const ERROR_FIELDS = [
  ['class', 'u8'], ['reserved', 'reserved'], ['retry_after_ms', 'u32'], ['message', 'str'], EXT,
] as const;

export const LAYOUTS = {
  HELLO: {
    op: 0x01, profile: 'core', tlvs: {},
    request: [['minor', 'u16'], ['max_frame', 'u32'], ['idle_ms', 'u32'], ['features', 'u64'], ['cluster_id', 'id16'], ['client', 'str'], EXT],
    response: [['minor', 'u16'], ['max_frame', 'u32'], ['idle_ms', 'u32'], ['features', 'u64'], ['cluster_id', 'id16'], ['node', 'str'],
      ['max_batch', 'u32'], ['max_inflight', 'u16'], ['auth_required', 'u8'], ['server', 'str'], ['auth_mechs', 'strings'], EXT],
  },
  AUTH: {
    op: 0x02, profile: 'core', tlvs: {},
    request: [['mech', 'str'], ['data', 'bytes'], EXT],
    response: [['done', 'u8'], ['data', 'bytes'], EXT],
  },
  PING: { op: 0x03, profile: 'core', tlvs: {}, request: [['data', 'bytes'], EXT], response: [['data', 'bytes'], EXT] },
  GOAWAY: {
    op: 0x04, profile: 'core', tlvs: {},
    request: [['code', 'u16'], ['class', 'u8'], ['reserved', 'reserved'], ['grace_ms', 'u32'], ['message', 'str'], EXT],
    response: [],
  },
  CANCEL: { op: 0x05, profile: 'core', tlvs: {}, request: [EXT], response: [] },
  DESCRIBE_CLUSTER: {
    op: 0x10, profile: 'core', tlvs: {}, request: [EXT],
    response: [['cluster_id', 'id16'], ['term', 'u64'], ['catalog_leader', 'str'], ['nodes', 'nodes'], EXT],
  },
  CREATE_LOG: {
    op: 0x11, profile: 'core', tlvs: { 3: ['restore_uid', 'id16'] }, answersUid: true,
    request: [LOG, ['durability', 'u8'], ['replication', 'u8'], ['interval_ms', 'u32'], ['retain_bytes', 'u64'], ['retain_ms', 'u64'],
      ['segment_bytes', 'u64'], ['compressions', 'u8'], EXT],
    response: [['log_uid', 'id16'], EXT],
  },
  DELETE_LOG: { op: 0x12, profile: 'core', tlvs: UID, request: [LOG, EXT], response: [EXT] },
  DESCRIBE_LOG: { op: 0x13, profile: 'core', tlvs: UID, answersUid: true, request: [LOG, EXT], response: [...LOG_FIELDS, EXT] },
  LIST_LOGS: { op: 0x14, profile: 'core', tlvs: { 3: ['trash', 'empty'] }, request: [['prefix', 'str'], EXT], response: [['logs', 'logs'], EXT] },
  TRIM: { op: 0x15, profile: 'core', tlvs: UID, request: [LOG, ['offset', 'u64'], EXT], response: [['log_start', 'u64'], EXT] },
  ALTER_LOG: {
    op: 0x16, profile: 'core', tlvs: UID,
    request: [LOG, ['retain_bytes', 'u64n'], ['retain_ms', 'u64n'], ['replication', 'u8'], ['compressions', 'u8'], EXT],
    response: [EXT],
  },
  TRANSFER_LEADER: {
    op: 0x17, profile: 'cluster', tlvs: UID, request: [LOG, ['node', 'str'], EXT],
    response: [['leader', 'str'], ['term', 'u64'], EXT],
  },
  REMOVE_NODE: { op: 0x18, profile: 'cluster', tlvs: {}, request: [['node', 'str'], ['flags', 'u8'], EXT], response: [EXT] },
  PRODUCE: {
    op: 0x20, profile: 'core', tlvs: UID, answersUid: true,
    request: [LOG, ['flags', 'u8'], ['reserved', 'reserved'], ['timeout_ms', 'u32'], ['expected_offset', 'u64n'], ['fence', 'u64'], EXT, ['batch', 'batch']],
    response: [['base_offset', 'u64n'], ['next_offset', 'u64n'], ['append_time', 'u64'], ['term', 'u64'], ['durability', 'u8'], ['copies', 'u8'],
      ['flags', 'u8'], ['reserved', 'reserved'], EXT],
  },
  INIT_PRODUCER: {
    op: 0x21, profile: 'idempotence', tlvs: UID, answersUid: true, request: [LOG, ['name', 'str'], EXT],
    response: [['producer_id', 'u64'], ['epoch', 'u16'], ['next_seq', 'u64'], ['window', 'u16'], EXT],
  },
  FENCE: {
    op: 0x22, profile: 'conditional', tlvs: UID, answersUid: true, request: [LOG, ['token', 'u64'], EXT],
    response: [['token', 'u64'], ['next_offset', 'u64'], EXT],
  },
  FETCH: {
    op: 0x30, profile: 'core', tlvs: READ_TLVS, answersUid: true,
    request: [LOG, ['from', 'u8'], ['flags', 'u8'], ['value', 'u64'], ['position_name', 'str'], ['min_bytes', 'u32'], ['max_bytes', 'u32'],
      ['max_wait_ms', 'u32'], EXT],
    response: [['start_offset', 'u64'], ['log_start', 'u64'], ['committed_end', 'u64'], EXT, ['batches', 'batches']],
  },
  SUBSCRIBE: {
    op: 0x31, profile: 'streaming', tlvs: READ_TLVS, answersUid: true,
    request: [LOG, ['from', 'u8'], ['reserved', 'reserved'], ['value', 'u64'], ['position_name', 'str'], ['credit_bytes', 'u32'], EXT],
    response: [['start_offset', 'u64'], ['log_start', 'u64'], ['committed_end', 'u64'], EXT],
  },
  CREDIT: { op: 0x32, profile: 'streaming', tlvs: {}, request: [['add_bytes', 'u32'], EXT], response: [] },
  DELIVER: { op: 0x33, profile: 'streaming', tlvs: {}, request: [], response: [['committed_end', 'u64'], EXT, ['batches', 'batches']] },
  FIND_OFFSET: {
    op: 0x34, profile: 'core', tlvs: UID, request: [LOG, ['time', 'u64'], EXT],
    response: [['offset', 'u64'], ['log_start', 'u64'], ['committed_end', 'u64'], EXT],
  },
  PUT_POSITION: {
    op: 0x35, profile: 'conditional', tlvs: UID, request: [LOG, ['name', 'str'], ['offset', 'u64n'], ['expected', 'u64n'], EXT],
    response: [['offset', 'u64n'], EXT],
  },
  GET_POSITION: {
    op: 0x36, profile: 'conditional', tlvs: UID, answersUid: true, request: [LOG, ['name', 'str'], EXT],
    response: [['offset', 'u64'], EXT],
  },
  LIST_POSITIONS: {
    op: 0x37, profile: 'conditional', tlvs: UID, request: [LOG, EXT], response: [['positions', 'positions'], EXT],
  },
  APPEND_ORIGIN: {
    op: 0x23, profile: 'origin', tlvs: { ...UID, 4: ['fence', 'u64'] },
    request: [LOG, ['origin', 'str'], ['expected', 'u64n'], ['next', 'u64n'], ['check', 'bytes'], EXT,
      ['batch', 'batch']],
    response: [['cursor', 'u64n'], ['check', 'bytes'], ['base_offset', 'u64'], ['next_offset', 'u64'],
      ['log_uid', 'id16'], EXT],
  },
  SCHEDULE: {
    op: 0x24, profile: 'schedules',
    tlvs: { ...UID, 4: ['fence', 'u64'], 6: ['idempotency_key', 'bytes'], 8: ['fingerprint', 'id16'], 9: ['accepts_canceled', 'u8'] },
    request: [LOG, ['flags', 'u8'], ['time', 'u64'], EXT, ['batch', 'batch']],
    response: [['flags', 'u8'], ['first_id', 'u64'], ['count', 'u32'], ['due', 'u64'], ['log_uid', 'id16'], EXT],
  },
  CANCEL_SCHEDULED: {
    op: 0x25, profile: 'schedules', tlvs: UID, request: [LOG, ['flags', 'u8'], ['ids', 'ids'], EXT],
    response: [['count', 'u64'], ['outcomes', 'outcomes'], EXT],
  },
  RUN_SCHEDULED: {
    op: 0x26, profile: 'schedules', tlvs: UID, request: [LOG, ['ids', 'ids'], EXT],
    response: [['count', 'u64'], ['outcomes', 'outcomes'], EXT],
  },
  LIST_SCHEDULED: {
    op: 0x38, profile: 'schedules', tlvs: { ...UID, 8: ['id', 'u64'] },
    request: [LOG, ['after_due', 'u64'], ['after_id', 'u64'], ['max_records', 'u16'], EXT],
    response: [['flags', 'u8'], ['pending', 'u64'], ['next_due', 'u64n'], ['late_ms', 'u64'], ['blocked', 'str'],
      ['records', 'scheduled'], ['log_uid', 'id16'], EXT],
  },
  CANCEL_SCHEDULED_KEY: {
    op: 0x27, profile: 'schedule-ids', tlvs: UID, request: [LOG, ['idempotency_key', 'bytes'], EXT],
    response: [['count', 'u64'], ['outcomes', 'outcomes'], EXT],
  },
  DESCRIBE_SCHEDULED: {
    op: 0x3a, profile: 'schedule-ids', tlvs: UID, request: [LOG, ['id', 'u64'], EXT],
    response: [['state', 'u8'], ['offset', 'u64n'], EXT],
  },
  SET_CRON: {
    op: 0x19, profile: 'cron', tlvs: UID, request: [LOG, ...CRON_DEFINITION, ['record', 'bytes'], EXT],
    response: [['flags', 'u8'], ...CRON_FIELDS, ['log_uid', 'id16'], EXT],
  },
  DELETE_CRON: { op: 0x1a, profile: 'cron', tlvs: UID, request: [LOG, ['name', 'str'], EXT], response: [EXT] },
  RUN_CRON: { op: 0x1b, profile: 'cron', tlvs: UID, request: [LOG, ['name', 'str'], EXT], response: [['offset', 'u64'], EXT] },
  LIST_CRONS: {
    op: 0x1c, profile: 'cron', tlvs: UID, request: [LOG, ['flags', 'u8'], ['name', 'str'], ['after', 'str'], EXT],
    response: [['flags', 'u8'], ['crons', 'crons'], ['log_uid', 'id16'], EXT],
  },
  ENABLE_COMPACTION: {
    op: 0x1d, profile: 'compaction', tlvs: UID, request: [LOG, ['retain_ms', 'u64'], EXT], response: [['positions', 'u32'], EXT],
  },
  DESCRIBE_COMPACTION: {
    op: 0x1e, profile: 'compaction', tlvs: UID, request: [LOG, EXT],
    response: [['enabled', 'u8'], ['counted_ms', 'u64'], ['live_keys', 'u64'], ['live_bytes', 'u64'], ['garbage_bytes', 'u64'],
      ['keyless_expired', 'u64'], ['overdue_nodes', 'strings'], ['failure', 'str'], EXT],
  },
  APPEND_ONCE: {
    op: 0x28, profile: 'idempotency', tlvs: { ...UID, 4: ['fingerprint', 'id16'] }, answersUid: true,
    request: [LOG, ['idempotency_key', 'bytes'], ['expected_offset', 'u64n'], ['fence', 'u64'], EXT, ['batch', 'batch']],
    response: [['base_offset', 'u64n'], ['next_offset', 'u64n'], ['append_time', 'u64'], ['term', 'u64'],
      ['durability', 'u8'], ['copies', 'u8'], ['flags', 'u8'], ['reserved', 'reserved'], EXT],
  },
  SET_KEY_WINDOW: {
    op: 0x29, profile: 'idempotency', tlvs: UID, request: [LOG, ['window_ms', 'u64'], EXT], response: [EXT],
  },
  APPEND_IF: {
    op: 0x2a, profile: 'keys', tlvs: UID, answersUid: true,
    request: [LOG, ['append_id', 'u64'], ['fence', 'u64'], ['conditions', 'conditions'], EXT, ['batch', 'batch']],
    response: [['base_offset', 'u64n'], ['next_offset', 'u64n'], ['append_time', 'u64'], ['term', 'u64'],
      ['durability', 'u8'], ['copies', 'u8'], ['flags', 'u8'], ['reserved', 'reserved'], EXT],
  },
  SET_BUDGET: { op: 0x2d, profile: 'budget', tlvs: UID, request: [LOG, ['budget_bytes', 'u64n'], ['drop_read', 'u8'], EXT], response: [EXT] },
  DESCRIBE_BUDGET: {
    op: 0x2e, profile: 'budget', tlvs: UID, request: [LOG, EXT],
    response: [['budget_bytes', 'u64'], ['drop_read', 'u8'], ['bytes', 'u64'], ['idempotency_window_ms', 'u64'], ['key_index', 'u8'], ['log_uid', 'id16'], EXT],
  },
  SET_KEY_INDEX: { op: 0x2b, profile: 'keys', tlvs: UID, request: [LOG, ['enabled', 'u8'], EXT], response: [EXT] },
  DESCRIBE_KEY_INDEX: {
    op: 0x2c, profile: 'keys', tlvs: UID, request: [LOG, EXT],
    response: [['enabled', 'u8'], ['indexed_end', 'u64'], ['committed_end', 'u64'], ['records', 'u64'], ['disk_bytes', 'u64'], EXT],
  },
  FETCH_KEY: {
    op: 0x39, profile: 'keys', tlvs: { 1: ['after', 'u64'], ...UID }, answersUid: true,
    request: [LOG, ['key', 'bytes'], ['flags', 'u8'], ['from', 'u64n'], ['max_records', 'u16'], ['max_bytes', 'u32'], EXT],
    response: [['next_offset', 'u64'], ['log_start', 'u64'], ['committed_end', 'u64'], ['records', 'keyed'], EXT],
  },
  CREATE_GROUP: {
    op: 0x40, profile: 'groups', tlvs: UID,
    request: [LOG, GROUP, ['flags', 'u8'], ['from', 'u8'], ['value', 'u64'], ['lease_ms', 'u32'],
      ['max_attempts', 'u16'], ['delay_ms', 'u32'], ['max_delay_ms', 'u32'], ['dead_log', 'str'], EXT],
    response: [['created', 'u8'], EXT],
  },
  DELETE_GROUP: { op: 0x41, profile: 'groups', tlvs: UID, request: [LOG, GROUP, EXT], response: [EXT] },
  DESCRIBE_GROUPS: {
    op: 0x42, profile: 'groups', tlvs: UID, request: [LOG, GROUP, EXT],
    response: [['log_uid', 'id16'], ['groups', 'groups'], EXT],
  },
  CLAIM: {
    op: 0x43, profile: 'groups', tlvs: UID,
    request: [LOG, GROUP, ['max_records', 'u16'], ['max_bytes', 'u32'], ['wait_ms', 'u32'],
      ['lease_ms', 'u32'], EXT],
    response: [['lease_ms', 'u32'], ['max_attempts', 'u16'], ['backlog', 'u64'], ['records', 'claimed'], EXT],
  },
  SETTLE: {
    op: 0x44, profile: 'groups', tlvs: UID, request: [LOG, GROUP, ['settlements', 'settlements'], EXT],
    response: [['outcomes', 'outcomes'], EXT],
  },
  EXTEND: {
    op: 0x45, profile: 'groups', tlvs: UID, request: [LOG, GROUP, ['tokens', 'tokens'], EXT],
    response: [['outcomes', 'outcomes'], EXT],
  },
  RETRY_DEAD: {
    op: 0x46, profile: 'groups', tlvs: UID, request: [LOG, GROUP, ['max_records', 'u32'], EXT],
    response: [['retried', 'u32'], ['skipped', 'u32'], ['left', 'u64'], EXT],
  },
  JOB_STATUS: {
    op: 0x47, profile: 'outcomes', tlvs: UID,
    request: [LOG, GROUP, ['offset', 'u64'], ['letter_offset', 'u64n'], ['wait_ms', 'u32'], EXT],
    response: [...JOB_FIELDS, ['outcome', 'u8'], ['result_kind', 'u8'], ['result', 'bytes'], EXT],
  },
  COMPLETE: {
    op: 0x48, profile: 'outcomes', tlvs: UID, request: [LOG, GROUP, ['completions', 'completions'], EXT],
    response: [['outcomes', 'outcomes'], EXT],
  },
  DEFINE_GROUP: {
    op: 0x50, profile: 'jobs', tlvs: UID,
    request: [LOG, GROUP, ['flags', 'u8'], ['from', 'u8'], ['value', 'u64'], ...CHANGE_FIELDS, EXT],
    response: [['created', 'u8'], EXT],
  },
  ALTER_GROUP: { op: 0x51, profile: 'jobs', tlvs: UID, request: [LOG, GROUP, ...CHANGE_FIELDS, EXT], response: [EXT] },
  INSPECT_GROUPS: {
    op: 0x52, profile: 'jobs', tlvs: UID, request: [LOG, GROUP, EXT],
    response: [['log_uid', 'id16'], ['groups', 'details'], EXT],
  },
  PURGE_GROUP: {
    op: 0x53, profile: 'jobs', tlvs: UID,
    request: [LOG, GROUP, EXT], response: [['canceled', 'u64'], EXT],
  },
  LIST_JOBS: {
    op: 0x54, profile: 'jobs', tlvs: UID,
    request: [LOG, GROUP, ['state', 'u8'], ['from', 'u64'], ['limit', 'u16'], EXT],
    response: [['jobs', 'jobs'], ['next', 'u64n'], EXT],
  },
  FIND_JOBS: {
    op: 0x5b, profile: 'job-search', tlvs: UID,
    request: [LOG, GROUP, ...SEARCH_FIELDS, ['order', 'u8'], ['limit', 'u16'], EXT],
    response: [['jobs', 'found'], ...SEARCH_PAGE_FIELDS, EXT],
  },
  SUMMARIZE_JOBS: {
    op: 0x5c, profile: 'job-search', tlvs: UID, request: [LOG, GROUP, ...SEARCH_FIELDS, EXT],
    response: [['count', 'u32'], ['causes', 'causes'], ...SEARCH_PAGE_FIELDS, EXT],
  },
  CHANGE_JOBS: {
    op: 0x5d, profile: 'job-search', tlvs: UID, request: [LOG, GROUP, ['action', 'u8'], ['selection', 'bytes'], EXT],
    response: [['changed', 'u32'], ['skipped', 'u32'], ['left', 'u32'], ['rest', 'bytes'], ['blocked', 'str'], EXT],
  },
  DESCRIBE_JOB: {
    op: 0x55, profile: 'jobs', tlvs: UID, request: [LOG, GROUP, ['offset', 'u64'], ['letter_offset', 'u64n'], EXT],
    response: [...JOB_FIELDS, EXT],
  },
  CHANGE_JOB: {
    op: 0x56, profile: 'jobs', tlvs: UID,
    request: [LOG, GROUP, ['offset', 'u64'], ['letter_offset', 'u64n'], ['action', 'u8'], EXT], response: [EXT],
  },
  DISCARD_DEAD: {
    op: 0x57, profile: 'jobs', tlvs: UID, request: [LOG, GROUP, ['max_records', 'u32'], EXT],
    response: [['discarded', 'u32'], ['left', 'u64'], EXT],
  },
} as const satisfies Record<string, OpLayout>;

export type OpName = keyof typeof LAYOUTS;
export const OP_NAMES = Object.keys(LAYOUTS) as OpName[];

const BY_OP = new Map<number, OpName>(OP_NAMES.map((name) => [LAYOUTS[name].op, name]));

export function opName(op: number): OpName | undefined {
  return BY_OP.get(op);
}

/** The op's name, or its number if it has none. */
export function opLabel(op: number): string {
  return opName(op) ?? op.toString(16);
}

export function layoutOf(name: OpName): OpLayout {
  return LAYOUTS[name];
}

/** The feature bit that an op belongs to; 0 = none. */
export function featureBitOf(name: OpName): bigint {
  const { profile } = layoutOf(name);
  return isFeature(profile) ? FEATURE_BITS[profile] : 0n;
}

type ValueOf<T> =
  T extends 'u8' | 'u16' | 'u32' | 'reserved' ? number
  : T extends 'u64' | 'u64n' ? bigint
  : T extends 'id16' | 'bytes' | 'batch' | 'token' ? Buffer
  : T extends 'str' ? string
  : T extends 'strings' ? string[]
  : T extends 'ext' ? Tlv[]
  : T extends 'batches' ? Buffer
  : T extends 'logs' ? FieldsOf<typeof LOG_FIELDS>[]
  : T extends 'nodes' ? FieldsOf<typeof NODE_FIELDS>[]
  : T extends 'replicas' ? FieldsOf<typeof REPLICA_FIELDS>[]
  : T extends 'positions' ? FieldsOf<typeof POSITION_FIELDS>[]
  : T extends 'tokens' ? Buffer[]
  : T extends 'outcomes' ? number[]
  : T extends 'ids' ? bigint[]
  : T extends 'conditions' ? FieldsOf<typeof CONDITION_FIELDS>[]
  : T extends 'keyed' ? FieldsOf<typeof KEYED_FIELDS>[]
  : T extends 'scheduled' ? FieldsOf<typeof SCHEDULED_FIELDS>[]
  : T extends 'crons' ? FieldsOf<typeof CRON_FIELDS>[]
  : T extends 'groups' ? GroupEntry[]
  : T extends 'open' ? FieldsOf<typeof OPEN_FIELDS>[]
  : T extends 'claimed' ? ClaimedEntry[]
  : T extends 'settlements' ? Partial<FieldsOf<typeof SETTLEMENT_FIELDS>>[]
  : T extends 'details' ? GroupDetails[]
  : T extends 'workers' ? FieldsOf<typeof WORKER_FIELDS>[]
  : T extends 'labels' ? FieldsOf<typeof LABEL_FIELDS>[]
  : T extends 'label-changes' ? FieldsOf<typeof LABEL_CHANGE_FIELDS>[]
  : T extends 'completions' ? FieldsOf<typeof COMPLETION_FIELDS>[]
  : T extends 'jobs' ? FieldsOf<typeof JOB_FIELDS>[]
  : T extends 'found' ? FieldsOf<typeof FOUND_JOB_FIELDS>[]
  : T extends 'causes' ? FieldsOf<typeof CAUSE_FIELDS>[]
  : T extends `${infer Given}?` ? ValueOf<Given> | null
  : never;

export type FieldsOf<L extends readonly Field[]> = { [F in L[number] as F[0]]: ValueOf<F[1]> };
export type RequestOf<K extends OpName> = FieldsOf<(typeof LAYOUTS)[K]['request']>;
export type ResponseOf<K extends OpName> = FieldsOf<(typeof LAYOUTS)[K]['response']>;
/** What an encoder takes: missing fields are zero or empty; a str may be raw bytes, to send bad UTF-8. */
export type InputOf<K extends OpName> = { [F in keyof RequestOf<K>]?: RequestOf<K>[F] extends string ? string | Buffer : RequestOf<K>[F] };
export type LogEntry = FieldsOf<typeof LOG_FIELDS>;
export type NodeEntry = FieldsOf<typeof NODE_FIELDS>;
export type PositionEntry = FieldsOf<typeof POSITION_FIELDS>;
export type GroupEntry = FieldsOf<typeof GROUP_FIELDS>;
export type GroupDetails = FieldsOf<typeof DETAILS_FIELDS>;
export type ClaimedEntry = FieldsOf<typeof CLAIMED_FIELDS>;

export interface Tlv {
  /** As on the wire, bit 15 (critical) included. */
  readonly type: number;
  readonly value: Buffer;
}

export const CRITICAL = 0x8000;
/** "No value" in a field of the type `u64 or NONE`. */
export const NONE = 0xffff_ffff_ffff_ffffn;
export const U64_MAX = (1n << 53n) - 1n;
export const GREASE_TLVS = [0x0a0a, 0x1a1a, 0x2a2a, 0x3a3a, 0x4a4a, 0x5a5a, 0x6a6a, 0x7a7a] as const;
