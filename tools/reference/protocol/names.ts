// The enumerations, flags and name patterns of protocol.json.
import { FLAG_MORE, FLAG_RESPONSE } from '../../../conformance/wire/frame.ts';
import * as names from '../../../conformance/wire/names.ts';

type Table = Readonly<Record<string, number>>;

const upperCase = (table: Table): Table =>
  Object.fromEntries(
    Object.entries(table).map(([name, value]) => [name.replace(/[A-Z]/g, '_$&').toUpperCase(), value]),
  );

export const ENUMS: Readonly<Record<string, Table>> = {
  boolean: { FALSE: 0, TRUE: 1 },
  compression: { NONE: 0, GZIP: 1, ZSTD: 2 },
  durability: { FSYNC: 1, INTERVAL: 2, MEMORY: 3 },
  from: { OFFSET: 0, EARLIEST: 1, NEXT: 2, TIME: 3, POSITION: 4 },
  node_state: { ALIVE: 1, SUSPECT: 2, DEAD: 3, LEFT: 4 },
  role: { VOTER: 1, LEARNER: 2 },
  settle_action: upperCase(names.SETTLE_ACTION),
  token_outcome: upperCase(names.TOKEN_OUTCOME),
  job_state: upperCase(names.JOB_STATE),
  job_action: upperCase(names.JOB_ACTION),
  job_outcome: upperCase(names.JOB_OUTCOME),
  job_order: { OLDEST_FIRST: 0, NEWEST_FIRST: 1 },
  result_kind: upperCase(names.RESULT_KIND),
  group_blocked: {
    NO: 0,
    GROUP_LIMIT: 1,
    LOG_LIMIT: 2,
    DEAD_LETTERS: 3,
    UNREADABLE: 4,
    KEY_LIMIT: 5,
    READ_AHEAD: 6,
    ISOLATION: 7,
  },
  read_ahead_pause: { NO: 0, LANES: 1, JOBS: 2, MEMORY: 3 },
  scheduled_state: upperCase(names.SCHEDULED_STATE),
  scheduled_outcome: upperCase(names.SCHEDULED_OUTCOME),
  drop_read: upperCase(names.DROP_READ),
};

export const FLAGS: Readonly<Record<string, Table>> = {
  frame: { RESPONSE: FLAG_RESPONSE, MORE: FLAG_MORE },
  error_class: upperCase(names.ERROR_CLASS),
  record: { KEY: 1, HEADERS: 2, NULL_VALUE: 4 },
  compressions: { NONE: 1, GZIP: 2, ZSTD: 4 },
  produce: { NO_FORWARD: 1 },
  receipt: upperCase(names.RECEIPT_FLAGS),
  fetch: { LINEARIZABLE: names.READ_FLAGS.linearizable },
  fetch_key: upperCase(names.READ_FLAGS),
  remove_node: { FORCE: 1 },
  group: { BY_KEY: 1 },
  claimed: { ...upperCase(names.CLAIM_FLAGS), INTERRUPTED: 128 },
  key: { HAS_KEY: 1, TRUNCATED: 2 },
  job_states: { WAITING: 1, HELD: 2, DELAYED: 4, DYING: 8, DEAD: 16, NOT_REACHED: 32 },
  schedule: { AFTER: 1, REPLACE: 2 },
  scheduled: { DUPLICATE: 1, CANCELED: 2, REPLACED: 4 },
  cancel_scheduled: { ALL: 1 },
  set_cron: { CREATED: 1, CHANGED: 2 },
  list_crons: { RECORDS: 1 },
  page: { HAS_MORE: 1 },
};

export const PATTERNS = {
  name: '[A-Za-z0-9_-][A-Za-z0-9._-]{0,199}',
  origin: '[!-~]{1,256}',
};
