// The protocol's numbers by name: operations (docs/protocol.md §6), frame flags, planes, and the small
// codes inside requests.
import { FEATURE } from './features.ts';

/** What a server does with an op on the client plane. */
export const OpKind = {
  /** Answered UNKNOWN_OP; the connection stays. */
  UNKNOWN: 0,
  /** Goes to the service. Its number is below 0x80. */
  REQUEST: 1,
  /** The session's own. */
  SESSION: 2,
  /** About an open request. */
  ABOUT: 3,
  /** For peer planes, or sent by servers only: fatal on the client plane. */
  FORBIDDEN: 4,
} as const;
export type OpKind = (typeof OpKind)[keyof typeof OpKind];

/** All that the general parts of server and client need to know about an op. No field has a default. */
export interface OpTraits {
  readonly code: number;
  readonly kind: OpKind;
  /** The bit of HELLO without which a connection does not know it (features.ts); 0 = none. */
  readonly feature: number;
  /**
   * Who answers it.
   * - `here`: the node that is asked. It is about no log's replica.
   * - `replica`: any usable replica of the log.
   * - `in-sync`: a replica that has all that was acked, because the answer says where the log ends.
   * - `leader`: the log's leader. The node that passed it on answers once its own replica shows the change.
   * - `leader-state`: the log's leader, about state that is read only there, so no replica is waited for.
   */
  readonly route: 'here' | 'replica' | 'in-sync' | 'leader' | 'leader-state';
  /**
   * What it leaves behind.
   * - `none`: nothing. It may be repeated or canceled at any time.
   * - `lease`: something of use only while its client lives, so a client that closes does not wait for it.
   * - `change`: a lasting change.
   * - `append`: records. Its bytes count against the client's rate.
   */
  readonly effect: 'none' | 'lease' | 'change' | 'append';
}

const { UNKNOWN, REQUEST, SESSION, ABOUT, FORBIDDEN } = OpKind;

/** Every op. `Op` is made from this table, so there is no op without its traits. */
const OPS = {
  HELLO: { code: 0x01, kind: SESSION, feature: 0, route: 'here', effect: 'none' },
  AUTH: { code: 0x02, kind: SESSION, feature: 0, route: 'here', effect: 'none' },
  PING: { code: 0x03, kind: SESSION, feature: 0, route: 'here', effect: 'none' },
  GOAWAY: { code: 0x04, kind: SESSION, feature: 0, route: 'here', effect: 'none' },
  CANCEL: { code: 0x05, kind: ABOUT, feature: 0, route: 'here', effect: 'none' },
  DESCRIBE_CLUSTER: { code: 0x10, kind: REQUEST, feature: 0, route: 'here', effect: 'none' },
  CREATE_LOG: { code: 0x11, kind: REQUEST, feature: 0, route: 'here', effect: 'change' },
  DELETE_LOG: { code: 0x12, kind: REQUEST, feature: 0, route: 'here', effect: 'change' },
  DESCRIBE_LOG: { code: 0x13, kind: REQUEST, feature: 0, route: 'in-sync', effect: 'none' },
  LIST_LOGS: { code: 0x14, kind: REQUEST, feature: 0, route: 'here', effect: 'none' },
  TRIM: { code: 0x15, kind: REQUEST, feature: 0, route: 'leader', effect: 'change' },
  ALTER_LOG: { code: 0x16, kind: REQUEST, feature: 0, route: 'here', effect: 'change' },
  TRANSFER_LEADER: { code: 0x17, kind: REQUEST, feature: 0, route: 'leader', effect: 'change' },
  REMOVE_NODE: { code: 0x18, kind: REQUEST, feature: 0, route: 'here', effect: 'change' },
  SET_CRON: { code: 0x19, kind: REQUEST, feature: FEATURE.cron, route: 'leader-state', effect: 'change' },
  DELETE_CRON: { code: 0x1a, kind: REQUEST, feature: FEATURE.cron, route: 'leader-state', effect: 'change' },
  RUN_CRON: { code: 0x1b, kind: REQUEST, feature: FEATURE.cron, route: 'leader', effect: 'change' },
  LIST_CRONS: { code: 0x1c, kind: REQUEST, feature: FEATURE.cron, route: 'leader-state', effect: 'none' },
  ENABLE_COMPACTION: { code: 0x1d, kind: REQUEST, feature: FEATURE.compaction, route: 'leader', effect: 'change' },
  DESCRIBE_COMPACTION: { code: 0x1e, kind: REQUEST, feature: FEATURE.compaction, route: 'leader-state', effect: 'none' },
  /** Private: the typed service configures, creates and grows topics (operations/topics.ts). */
  DECLARE_CONFIGS: { code: 0x0c, kind: UNKNOWN, feature: 0, route: 'here', effect: 'change' },
  CREATE_TOPIC: { code: 0x1f, kind: UNKNOWN, feature: 0, route: 'here', effect: 'change' },
  ADD_PARTITIONS: { code: 0x0f, kind: UNKNOWN, feature: 0, route: 'here', effect: 'change' },
  CHECK_GROWTH: { code: 0x0d, kind: UNKNOWN, feature: 0, route: 'leader', effect: 'lease' },
  PRODUCE: { code: 0x20, kind: REQUEST, feature: 0, route: 'leader', effect: 'append' },
  INIT_PRODUCER: { code: 0x21, kind: REQUEST, feature: 0, route: 'leader', effect: 'lease' },
  FENCE: { code: 0x22, kind: REQUEST, feature: 0, route: 'leader', effect: 'change' },
  APPEND_ORIGIN: { code: 0x23, kind: REQUEST, feature: FEATURE.originCursor, route: 'leader', effect: 'append' },
  SCHEDULE: { code: 0x24, kind: REQUEST, feature: FEATURE.schedules, route: 'leader-state', effect: 'append' },
  CANCEL_SCHEDULED: { code: 0x25, kind: REQUEST, feature: FEATURE.schedules, route: 'leader-state', effect: 'change' },
  RUN_SCHEDULED: { code: 0x26, kind: REQUEST, feature: FEATURE.schedules, route: 'leader-state', effect: 'change' },
  CANCEL_SCHEDULED_KEY: { code: 0x27, kind: REQUEST, feature: FEATURE.scheduleIds, route: 'leader-state', effect: 'change' },
  APPEND_ONCE: { code: 0x28, kind: REQUEST, feature: FEATURE.idempotencyKeys, route: 'leader', effect: 'append' },
  SET_KEY_WINDOW: { code: 0x29, kind: REQUEST, feature: FEATURE.idempotencyKeys, route: 'leader', effect: 'change' },
  APPEND_IF: { code: 0x2a, kind: REQUEST, feature: FEATURE.keyIndex, route: 'leader', effect: 'append' },
  SET_KEY_INDEX: { code: 0x2b, kind: REQUEST, feature: FEATURE.keyIndex, route: 'leader', effect: 'change' },
  DESCRIBE_KEY_INDEX: { code: 0x2c, kind: REQUEST, feature: FEATURE.keyIndex, route: 'leader-state', effect: 'none' },
  /** The receiving node translates these two into private ops (serve/budget.ts). */
  SET_BUDGET: { code: 0x2d, kind: REQUEST, feature: FEATURE.budget, route: 'here', effect: 'change' },
  DESCRIBE_BUDGET: { code: 0x2e, kind: REQUEST, feature: FEATURE.budget, route: 'here', effect: 'none' },
  /** Private: the HTTP API's streams under a key (features/key-streams/operations.ts). */
  CHANGE_KEY_STREAM: { code: 0x2f, kind: UNKNOWN, feature: 0, route: 'leader', effect: 'append' },
  READ_KEY_STREAM: { code: 0x3e, kind: UNKNOWN, feature: 0, route: 'replica', effect: 'none' },
  FETCH: { code: 0x30, kind: REQUEST, feature: 0, route: 'replica', effect: 'none' },
  SUBSCRIBE: { code: 0x31, kind: REQUEST, feature: 0, route: 'replica', effect: 'none' },
  CREDIT: { code: 0x32, kind: ABOUT, feature: 0, route: 'here', effect: 'none' },
  DELIVER: { code: 0x33, kind: FORBIDDEN, feature: 0, route: 'here', effect: 'none' },
  FIND_OFFSET: { code: 0x34, kind: REQUEST, feature: 0, route: 'in-sync', effect: 'none' },
  PUT_POSITION: { code: 0x35, kind: REQUEST, feature: 0, route: 'leader', effect: 'change' },
  GET_POSITION: { code: 0x36, kind: REQUEST, feature: 0, route: 'replica', effect: 'none' },
  LIST_POSITIONS: { code: 0x37, kind: REQUEST, feature: 0, route: 'replica', effect: 'none' },
  LIST_SCHEDULED: { code: 0x38, kind: REQUEST, feature: FEATURE.schedules, route: 'leader-state', effect: 'none' },
  FETCH_KEY: { code: 0x39, kind: REQUEST, feature: FEATURE.keyIndex, route: 'replica', effect: 'none' },
  DESCRIBE_SCHEDULED: { code: 0x3a, kind: REQUEST, feature: FEATURE.scheduleIds, route: 'leader-state', effect: 'none' },
  /** Private: between the leaders of a log and of its schedule log (features/schedules/messages.ts). */
  ENTER_SCHEDULED: { code: 0x3b, kind: UNKNOWN, feature: 0, route: 'leader-state', effect: 'change' },
  ENTER_SCHEDULED_IDS: { code: 0x3c, kind: UNKNOWN, feature: 0, route: 'leader-state', effect: 'change' },
  ASK_SCHEDULE_LOG: { code: 0x7c, kind: UNKNOWN, feature: 0, route: 'leader-state', effect: 'change' },
  CREATE_GROUP: { code: 0x40, kind: REQUEST, feature: FEATURE.groups, route: 'leader-state', effect: 'change' },
  DELETE_GROUP: { code: 0x41, kind: REQUEST, feature: FEATURE.groups, route: 'leader-state', effect: 'change' },
  DESCRIBE_GROUPS: { code: 0x42, kind: REQUEST, feature: FEATURE.groups, route: 'leader-state', effect: 'none' },
  CLAIM: { code: 0x43, kind: REQUEST, feature: FEATURE.groups, route: 'leader-state', effect: 'lease' },
  SETTLE: { code: 0x44, kind: REQUEST, feature: FEATURE.groups, route: 'leader-state', effect: 'change' },
  EXTEND: { code: 0x45, kind: REQUEST, feature: FEATURE.groups, route: 'leader-state', effect: 'lease' },
  RETRY_DEAD: { code: 0x46, kind: REQUEST, feature: FEATURE.groups, route: 'leader-state', effect: 'change' },
  JOB_STATUS: { code: 0x47, kind: REQUEST, feature: FEATURE.outcomes, route: 'leader-state', effect: 'none' },
  COMPLETE: { code: 0x48, kind: REQUEST, feature: FEATURE.outcomes, route: 'leader-state', effect: 'change' },
  /** Private: a node that serves Kafka's clients asks a log's leader (kafka/leader/operations.ts). */
  LIST_CONSUMERS: { code: 0x5f, kind: UNKNOWN, feature: 0, route: 'here', effect: 'none' },
  KAFKA_COORDINATE: { code: 0x49, kind: UNKNOWN, feature: 0, route: 'leader-state', effect: 'lease' },
  KAFKA_TOPIC: { code: 0x4a, kind: UNKNOWN, feature: 0, route: 'leader-state', effect: 'change' },
  KAFKA_READ: { code: 0x0e, kind: UNKNOWN, feature: 0, route: 'replica', effect: 'none' },
  KAFKA_APPEND: { code: 0x4b, kind: UNKNOWN, feature: 0, route: 'leader', effect: 'append' },
  KAFKA_LEASE: { code: 0x4c, kind: UNKNOWN, feature: 0, route: 'leader-state', effect: 'lease' },
  KAFKA_COMMIT: { code: 0x4d, kind: UNKNOWN, feature: 0, route: 'leader-state', effect: 'change' },
  KAFKA_GROUPS: { code: 0x4e, kind: UNKNOWN, feature: 0, route: 'leader-state', effect: 'none' },
  /** Private: a node tells a log's leader that the connection of a worker has ended. */
  WORKER_GONE: { code: 0x4f, kind: UNKNOWN, feature: FEATURE.groups, route: 'leader-state', effect: 'change' },
  DEFINE_GROUP: { code: 0x50, kind: REQUEST, feature: FEATURE.jobs, route: 'leader-state', effect: 'change' },
  ALTER_GROUP: { code: 0x51, kind: REQUEST, feature: FEATURE.jobs, route: 'leader-state', effect: 'change' },
  INSPECT_GROUPS: { code: 0x52, kind: REQUEST, feature: FEATURE.jobs, route: 'leader-state', effect: 'none' },
  PURGE_GROUP: { code: 0x53, kind: REQUEST, feature: FEATURE.jobs, route: 'leader-state', effect: 'change' },
  LIST_JOBS: { code: 0x54, kind: REQUEST, feature: FEATURE.jobs, route: 'leader-state', effect: 'none' },
  DESCRIBE_JOB: { code: 0x55, kind: REQUEST, feature: FEATURE.jobs, route: 'leader-state', effect: 'none' },
  CHANGE_JOB: { code: 0x56, kind: REQUEST, feature: FEATURE.jobs, route: 'leader-state', effect: 'change' },
  DISCARD_DEAD: { code: 0x57, kind: REQUEST, feature: FEATURE.jobs, route: 'leader-state', effect: 'change' },
  /** Private: a log's former leader tells the next one of claims that reached no worker. */
  RELEASE_UNSEEN: { code: 0x58, kind: UNKNOWN, feature: FEATURE.jobs, route: 'leader-state', effect: 'change' },
  /** Private: the typed service asks for a group's settings alone. */
  GET_GROUP_CONFIG: { code: 0x59, kind: UNKNOWN, feature: FEATURE.jobs, route: 'leader-state', effect: 'none' },
  /** Private: the message move tasks of an SQS queue (move-tasks.ts). */
  MOVE_TASKS: { code: 0x5a, kind: UNKNOWN, feature: FEATURE.jobs, route: 'leader-state', effect: 'change' },
  FIND_JOBS: { code: 0x5b, kind: REQUEST, feature: FEATURE.jobSearch, route: 'leader-state', effect: 'none' },
  SUMMARIZE_JOBS: { code: 0x5c, kind: REQUEST, feature: FEATURE.jobSearch, route: 'leader-state', effect: 'none' },
  CHANGE_JOBS: { code: 0x5d, kind: REQUEST, feature: FEATURE.jobSearch, route: 'leader-state', effect: 'change' },
  /** Private ones of this node's HTTP side (stream.ts); on a connection they are unknown. */
  APPEND_STREAM: { code: 0x70, kind: UNKNOWN, feature: 0, route: 'leader', effect: 'append' },
  DESCRIBE_STREAM: { code: 0x71, kind: UNKNOWN, feature: 0, route: 'in-sync', effect: 'none' },
  FETCH_STREAM: { code: 0x72, kind: UNKNOWN, feature: 0, route: 'replica', effect: 'none' },
  ALTER_BUFFER: { code: 0x73, kind: UNKNOWN, feature: 0, route: 'leader', effect: 'change' },
  /** Private: `sidelog upgrade finalize`. */
  UPGRADE_CLUSTER: { code: 0x74, kind: REQUEST, feature: 0, route: 'here', effect: 'change' },
  ABANDON_LOG: { code: 0x75, kind: REQUEST, feature: 0, route: 'here', effect: 'change' },
  /** Private: `sidelog log promote`. */
  MIRROR_ROLE: { code: 0x09, kind: REQUEST, feature: 0, route: 'leader-state', effect: 'change' },
  /** Private: a mirror follows its source's readers (operations/mirror-readers.ts). */
  DESCRIBE_READERS: { code: 0x08, kind: REQUEST, feature: 0, route: 'replica', effect: 'none' },
  /** Private: a mirror or a node sets a soft position (operations/soft-positions.ts). */
  SOFT_POSITION: { code: 0x0a, kind: REQUEST, feature: 0, route: 'leader-state', effect: 'change' },
  /** Private: a mirror copies its source's scheduled records (features/schedules/copy/operations.ts). */
  READ_SCHEDULE: { code: 0x07, kind: REQUEST, feature: 0, route: 'leader-state', effect: 'none' },
  COPY_SCHEDULE_LOG: { code: 0x06, kind: UNKNOWN, feature: 0, route: 'leader-state', effect: 'change' },
  /** Private: `sidelog log unfence`. */
  UNFENCE: { code: 0x0b, kind: REQUEST, feature: 0, route: 'leader', effect: 'change' },
  /** Private: `sidelog cluster recover`. */
  RECOVER_LOG: { code: 0x5e, kind: REQUEST, feature: 0, route: 'here', effect: 'change' },
  /** Private: a node asks a log's leader about its forwards (features/forwards/messages.ts). */
  DESCRIBE_FORWARDS: { code: 0x76, kind: UNKNOWN, feature: 0, route: 'leader-state', effect: 'none' },
  CHANGE_FORWARD: { code: 0x77, kind: UNKNOWN, feature: 0, route: 'leader', effect: 'change' },
  /** Private: the typed service's appends with idempotency keys (idempotency.ts). */
  APPEND_EACH_ONCE: { code: 0x7b, kind: UNKNOWN, feature: 0, route: 'leader', effect: 'append' },
  LIST_FORWARD_LETTERS: { code: 0x78, kind: UNKNOWN, feature: 0, route: 'leader-state', effect: 'none' },
  CHANGE_FORWARD_LETTERS: { code: 0x79, kind: UNKNOWN, feature: 0, route: 'leader-state', effect: 'change' },
  /** Private: the `sidelog sender` commands. */
  SENDERS: { code: 0x7a, kind: REQUEST, feature: 0, route: 'leader-state', effect: 'change' },
  /** Private: the `sidelog forward` commands. */
  FORWARD_CONTROL: { code: 0x7d, kind: REQUEST, feature: 0, route: 'here', effect: 'change' },
  /** Private: between the leaders of a log and of a log that it hands records to (serve/handoffs.ts). */
  DESCRIBE_END: { code: 0x3f, kind: UNKNOWN, feature: 0, route: 'leader-state', effect: 'none' },
  RECORD_HANDOFF: { code: 0x7e, kind: UNKNOWN, feature: 0, route: 'leader-state', effect: 'change' },
  /** Never assigned; clients send it now and then, so that no server treats an unknown op as fatal. */
  GREASE: { code: 0x7f, kind: UNKNOWN, feature: 0, route: 'here', effect: 'none' },
} as const satisfies Record<string, OpTraits>;
type Ops = typeof OPS;

export const Op = Object.fromEntries(Object.entries(OPS).map(([name, { code }]) => [name, code])) as {
  readonly [Name in keyof Ops]: Ops[Name]['code'];
};
export type Op = Ops[keyof Ops]['code'];

/** By any u8. What is not assigned is unknown, except for the ops of the peer planes. */
const TRAITS = new Array<OpTraits>(256).fill(OPS.GREASE).fill({ ...OPS.GREASE, kind: FORBIDDEN }, 0x60, 0x70);
for (const traits of Object.values(OPS)) TRAITS[traits.code] = traits;

const NAMES: ReadonlyMap<number, string> = new Map(Object.entries(Op).map(([name, op]) => [op, name]));

/** Name of an op for messages and metrics; `OP_7e` for an unknown one. */
export function opName(op: number): string {
  return NAMES.get(op) ?? `OP_${op.toString(16).padStart(2, '0')}`;
}

/** `op` is a u8. */
export function opKind(op: number): OpKind {
  return TRAITS[op]!.kind;
}

/** `op` is a u8. */
export function traitsOf(op: number): OpTraits {
  return TRAITS[op]!;
}

/** Whether only the log's leader answers it. */
export function needsLeader(op: Op): boolean {
  const { route } = traitsOf(op);
  return route === 'leader' || route === 'leader-state';
}

export const FLAG_RESPONSE = 0x01;
export const FLAG_MORE = 0x02;
/** Reserved and critical: set → MALFORMED. */
export const FLAGS_RESERVED = 0x3c;

/** FA "SLG", as a u32. */
export const PREFACE_MAGIC = 0xfa53_4c47;
export const PLANE_CLIENT = 0x43;
export const PLANE_RAFT_CONTROL = 0x52;
export const PLANE_RAFT_BULK = 0x42;
export const PLANE_GOSSIP = 0x47;
export const MAJOR_VERSION = 1;

/** PRODUCE request flags. */
export const PRODUCE_NO_FORWARD = 1;
/** PRODUCE answer flags. */
export const PRODUCE_DUPLICATE = 1;
/** FETCH request flags. */
export const FETCH_LINEARIZABLE = 1;
/** REMOVE_NODE request flags. */
export const REMOVE_NODE_FORCE = 1;

/** Where a read starts. */
export const From = { OFFSET: 0, EARLIEST: 1, NEXT: 2, TIME: 3, POSITION: 4 } as const;
export type From = (typeof From)[keyof typeof From];

export const Durability = { FSYNC: 1, INTERVAL: 2, MEMORY: 3 } as const;
export type Durability = (typeof Durability)[keyof typeof Durability];

export const Role = { VOTER: 1, LEARNER: 2 } as const;
export type Role = (typeof Role)[keyof typeof Role];

export const NodeState = { ALIVE: 1, SUSPECT: 2, DEAD: 3, LEFT: 4 } as const;
export type NodeState = (typeof NodeState)[keyof typeof NodeState];

/** For people. */
export const NODE_STATE_NAMES = {
  [NodeState.ALIVE]: 'alive',
  [NodeState.SUSPECT]: 'suspect',
  [NodeState.DEAD]: 'dead',
  [NodeState.LEFT]: 'left',
} as const;

/** Bits 0–3 of a batch's attributes. */
export const Compression = { NONE: 0, GZIP: 1, ZSTD: 2 } as const;
export type Compression = (typeof Compression)[keyof typeof Compression];

/** Compressions a log accepts unless its settings say otherwise, as a mask (bit n = compression n). */
export const COMPRESSIONS_DEFAULT = (1 << Compression.NONE) | (1 << Compression.GZIP);
