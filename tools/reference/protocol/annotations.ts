// What the layouts do not say about their fields: enumerations, flags, ranges and the meaning of special values.
// A row is [places, field names, annotation]. A place is `OP` for a request, `OP.response`, a struct, or `*` for
// every request. All matching rows apply, and a later one overrides an earlier one.
import type { Annotation } from './notation.ts';

type Row = readonly [places: string, fields: string, annotation: Annotation];

const WEEK_MS = 604_800_000;
const NAME = { pattern: 'name' } as const;
const BOOLEAN = { enum: 'boolean' } as const;
const READS = 'FETCH SUBSCRIBE';
const NEW_GROUP = 'CREATE_GROUP DEFINE_GROUP';
const SETTINGS = 'DEFINE_GROUP ALTER_GROUP';
const RECEIPTS = 'PRODUCE.response APPEND_ONCE.response APPEND_IF.response';
const LOG_ENTRIES = 'Log DESCRIBE_LOG.response';
const JOB_ENTRIES = 'Job FoundJob OpenJob DESCRIBE_JOB.response JOB_STATUS.response';

const SESSION: readonly Row[] = [
  ['HELLO', 'minor', { doc: 'The highest minor version of the client. Features need 1.' }],
  [
    'HELLO',
    'max_frame',
    { doc: "The largest length that the client accepts: at least the server's max_batch + 8192." },
  ],
  ['HELLO', 'idle_ms', { doc: "0 selects the server's value. 4294967295 means never, on loopback only." }],
  [
    'HELLO',
    'cluster_id',
    { doc: 'Zeros accept any cluster. Send the id of the first response in later HELLOs.' },
  ],
  [
    'HELLO.response',
    'max_frame',
    { doc: 'The largest length that the server accepts. It is 16384 until then.' },
  ],
  ['HELLO.response', 'idle_ms', { doc: 'The server closes a connection that sends nothing for this long.' }],
  ['HELLO.response', 'max_batch', { doc: 'The largest batch, including its header.' }],
  ['HELLO.response', 'max_inflight', { doc: 'The server stops reading while more requests are open.' }],
  ['HELLO.response', 'auth_required', { ...BOOLEAN, doc: 'If it is 1, AUTH must be the next request.' }],
  ['AUTH', 'mech', { doc: '"token", with the token in data. Without TLS, send it only to loopback.' }],
  ['AUTH.response', 'done', BOOLEAN],
  ['PING', 'data', { max: 64 }],
  ['GOAWAY error_body', 'class', { flags: 'error_class' }],
  ['GOAWAY', 'code', { doc: 'The code of an error, or 0.' }],
  ['error_body', 'retry_after_ms', { doc: '0 means that the client chooses the delay.' }],
  ['Node', 'state', { enum: 'node_state' }],
  ['Node Replica', 'role', { enum: 'role' }],
  ['REMOVE_NODE', 'flags', { flags: 'remove_node' }],
];

const LOGS: readonly Row[] = [
  ['*', 'log group', NAME],
  ['INIT_PRODUCER PUT_POSITION GET_POSITION SET_CRON DELETE_CRON RUN_CRON', 'name', NAME],
  [`CREATE_LOG ${LOG_ENTRIES} ${RECEIPTS}`, 'durability', { enum: 'durability' }],
  ['CREATE_LOG ALTER_LOG', 'replication', { values: [0, 1, 3, 5], doc: '0 is the default, or no change.' }],
  [`CREATE_LOG ALTER_LOG ${LOG_ENTRIES}`, 'compressions', { flags: 'compressions' }],
  ['CREATE_LOG', 'retain_bytes retain_ms', { doc: '0 means no limit.' }],
  ['ALTER_LOG', 'retain_bytes retain_ms', { doc: 'NONE leaves the setting unchanged.' }],
  ['LIST_LOGS', 'prefix', { max: 200 }],
  ['PRODUCE', 'flags', { flags: 'produce' }],
  ['PRODUCE', 'timeout_ms', { doc: '0 means 30000.' }],
  [
    'PRODUCE APPEND_ONCE',
    'expected_offset',
    { doc: 'The offset that the first record must get, or NONE for any.' },
  ],
  ['PRODUCE APPEND_ONCE APPEND_IF', 'fence', { doc: 'The token of FENCE, or 0 for none.' }],
  [RECEIPTS, 'flags', { flags: 'receipt' }],
  [
    RECEIPTS,
    'base_offset next_offset',
    { doc: 'NONE for a duplicate whose offsets the server has forgotten.' },
  ],
  ['*', 'idempotency_key', { min: 1, max: 256 }],
  [
    'APPEND_ONCE',
    'fingerprint',
    { doc: 'Identifies the content. Without it, a retry must have the same records.' },
  ],
  ['SET_KEY_WINDOW', 'window_ms', { min: 1_000, max: 2_592_000_000 }],
  ['APPEND_ORIGIN', 'origin', { pattern: 'origin' }],
  ['APPEND_ORIGIN', 'check', { max: 64 }],
  ['APPEND_IF', 'conditions', { min: 1, max: 100, unique: 'key' }],
  ['FETCH_KEY Condition', 'key', { max: 65_535 }],
  ['FETCH_KEY', 'flags', { flags: 'fetch_key' }],
  ['SET_KEY_INDEX DESCRIBE_KEY_INDEX.response DESCRIBE_COMPACTION.response', 'enabled', BOOLEAN],
  ['SET_BUDGET DESCRIBE_BUDGET.response', 'drop_read', { enum: 'drop_read' }],
  ['DESCRIBE_BUDGET.response', 'key_index', BOOLEAN],
];

const READING: readonly Row[] = [
  [`${READS} ${NEW_GROUP}`, 'from', { enum: 'from' }],
  [
    `${READS} ${NEW_GROUP}`,
    'value',
    { used_if: { field: 'from', in: [0, 3] }, doc: 'The offset or the time.' },
  ],
  [READS, 'position_name', { ...NAME, used_if: { field: 'from', in: [4] } }],
  [READS, 'after', { doc: 'The node waits until its committed_end has reached this offset.' }],
  [
    READS,
    'prev_term',
    { doc: 'The term of the batch with the record before the start. A mismatch is LOG_CHANGED.' },
  ],
  [
    'FETCH.response SUBSCRIBE.response',
    'prev_term',
    { doc: 'Only for a log that can roll back: the term of the record before start_offset, or 0 for none.' },
  ],
  [
    'PUT_POSITION',
    'prev_term',
    { doc: 'The term of the record before the offset. Send it only if reads of the log report prev_term.' },
  ],
  ['FETCH', 'flags', { flags: 'fetch' }],
  ['FETCH', 'max_bytes', { doc: 'The first batch is sent even if it is larger.' }],
  ['FETCH', 'max_wait_ms', { doc: 'How long to wait for min_bytes, or for one batch. 0 does not wait.' }],
  [
    'FETCH.response SUBSCRIBE.response',
    'start_offset',
    { doc: 'Skip the records of the first batch before it.' },
  ],
  [
    'FETCH.response SUBSCRIBE.response',
    'committed_end',
    { doc: 'The end of the log, not of this response.' },
  ],
  ['SUBSCRIBE', 'credit_bytes', { doc: 'Bytes of batches. The balance must stay below 2^31.' }],
  ['PUT_POSITION', 'offset', { doc: 'The next offset to read. NONE deletes the position.' }],
  ['PUT_POSITION', 'expected', { doc: 'The current value (0 for a missing position), or NONE for any.' }],
  [
    'Claimed KeyedRecord Scheduled Cron SET_CRON',
    'record',
    { doc: 'One "record", including its own length.' },
  ],
];

const GROUPS: readonly Row[] = [
  ['DESCRIBE_GROUPS INSPECT_GROUPS', 'group', { or_zero: true, doc: 'An empty name selects all groups.' }],
  [`${NEW_GROUP} Group GroupDetails`, 'flags', { flags: 'group' }],
  [NEW_GROUP, 'from', { values: [0, 1, 2, 3] }],
  [`CREATE_GROUP CLAIM ${SETTINGS}`, 'lease_ms', { min: 100, max: 43_200_000 }],
  [`CREATE_GROUP ${SETTINGS}`, 'max_attempts', { min: 1, max: 10_000 }],
  [`CREATE_GROUP Settlement ${SETTINGS}`, 'delay_ms max_delay_ms', { max: WEEK_MS }],
  [`CREATE_GROUP ${SETTINGS}`, 'dead_log', { ...NAME, or_zero: true }],
  ['CREATE_GROUP CLAIM', 'lease_ms max_attempts', { or_zero: true }],
  [`${SETTINGS} GroupDetails Fairness`, 'paused isolation shares_dead_log fair', BOOLEAN],
  [SETTINGS, 'max_held max_held_per_key', { max: 10_000 }],
  [SETTINGS, 'rate_limit', { max: 1_000_000 }],
  [SETTINGS, 'rate_per_ms', { min: 100, max: 86_400_000 }],
  [SETTINGS, 'timeout_ms', { min: 100, max: WEEK_MS, or_zero: true }],
  [SETTINGS, 'results_ms', { min: 1_000, max: 2_592_000_000, or_zero: true }],
  ['CREATE_GROUP.response DEFINE_GROUP.response', 'created', BOOLEAN],
  ['Group GroupDetails', 'blocked', { enum: 'group_blocked' }],
  ['Fairness', 'read_ahead_pause', { enum: 'read_ahead_pause' }],
  ['Lane FoundJob', 'flags', { flags: 'key' }],
  ['CLAIM', 'max_records', { max: 1_000, doc: '0 means 1.' }],
  ['CLAIM', 'max_bytes', { doc: '0 means 4 MiB.' }],
  ['CLAIM.response', 'lease_ms', { doc: 'The lease of these jobs. EXTEND renews it.' }],
  ['Claimed', 'flags', { flags: 'claimed' }],
  ['SETTLE EXTEND COMPLETE', 'settlements tokens completions', { min: 1, max: 1_000 }],
  ['Settlement', 'action', { enum: 'settle_action', doc: 'SNOOZE needs the feature jobs.' }],
  ['Settlement', 'delay_ms', { doc: "For AGAIN and SNOOZE. NONE selects the group's backoff." }],
  [
    'SETTLE.response EXTEND.response COMPLETE.response',
    'outcomes',
    { enum: 'token_outcome', doc: 'One per token.' },
  ],
];

const JOBS: readonly Row[] = [
  [`LIST_JOBS ${JOB_ENTRIES}`, 'state', { enum: 'job_state' }],
  ['LIST_JOBS', 'state', { values: [1, 2, 3, 4, 5] }],
  ['LIST_JOBS FIND_JOBS', 'limit', { max: 1_000 }],
  ['FIND_JOBS SUMMARIZE_JOBS', 'states', { flags: 'job_states', min: 1 }],
  ['FIND_JOBS', 'order', { enum: 'job_order' }],
  ['CHANGE_JOB CHANGE_JOBS', 'action', { enum: 'job_action' }],
  ['JOB_STATUS.response', 'outcome', { enum: 'job_outcome' }],
  ['JOB_STATUS.response Completion', 'result_kind', { enum: 'result_kind' }],
  ['Completion', 'result_kind', { values: [1, 2, 3, 4] }],
];

const SCHEDULES: readonly Row[] = [
  ['SCHEDULE', 'flags', { flags: 'schedule' }],
  ['SCHEDULE', 'time', { doc: 'The due time, or with AFTER a delay in milliseconds.' }],
  ['SCHEDULE.response', 'flags', { flags: 'scheduled' }],
  ['CANCEL_SCHEDULED', 'flags', { flags: 'cancel_scheduled' }],
  ['CANCEL_SCHEDULED RUN_SCHEDULED', 'ids', { min: 1, max: 1_000 }],
  ['CANCEL_SCHEDULED', 'ids', { empty_if: { field: 'flags', in: [1] } }],
  [
    'CANCEL_SCHEDULED.response RUN_SCHEDULED.response CANCEL_SCHEDULED_KEY.response',
    'outcomes',
    { enum: 'scheduled_outcome' },
  ],
  ['LIST_SCHEDULED', 'max_records', { max: 1_000 }],
  ['LIST_SCHEDULED.response LIST_CRONS.response', 'flags', { flags: 'page' }],
  ['DESCRIBE_SCHEDULED.response', 'state', { enum: 'scheduled_state' }],
  ['SET_CRON', 'expression', { max: 256 }],
  ['SET_CRON', 'record', { max: 32_768 }],
  ['SET_CRON LIST_CRONS', 'zone skip_while after', { max: 200 }],
  ['SET_CRON.response', 'flags', { flags: 'set_cron' }],
  ['LIST_CRONS', 'name', { max: 200 }],
  ['LIST_CRONS', 'flags', { flags: 'list_crons' }],
];

const ROWS = [...SESSION, ...LOGS, ...READING, ...GROUPS, ...JOBS, ...SCHEDULES];

/** @throws Error for a field `flags` without names, so that a new op cannot be published without them. */
export function annotationOf(place: string, field: string): Annotation {
  const isRequest = /^[A-Z_]+$/.test(place);
  const matches = ([places, fields]: Row): boolean =>
    (places === '*' ? isRequest : places.split(' ').includes(place)) && fields.split(' ').includes(field);
  const annotation: Annotation = Object.assign({}, ...ROWS.filter(matches).map((row) => row[2]));
  if (field === 'flags' && annotation.flags === undefined)
    throw new Error(`the flags of ${place} must have names`);
  return annotation;
}
