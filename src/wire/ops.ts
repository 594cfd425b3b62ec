// The protocol's numbers by name: operations (docs/protocol.md §6), frame flags, planes, and the small
// codes inside requests.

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

/** Every op: its number and its kind. Request and answer are in messages.ts. */
const OPS = {
  HELLO: [0x01, OpKind.SESSION],
  AUTH: [0x02, OpKind.SESSION],
  PING: [0x03, OpKind.SESSION],
  GOAWAY: [0x04, OpKind.SESSION],
  CANCEL: [0x05, OpKind.ABOUT],
  DESCRIBE_CLUSTER: [0x10, OpKind.REQUEST],
  CREATE_LOG: [0x11, OpKind.REQUEST],
  DELETE_LOG: [0x12, OpKind.REQUEST],
  DESCRIBE_LOG: [0x13, OpKind.REQUEST],
  LIST_LOGS: [0x14, OpKind.REQUEST],
  TRIM: [0x15, OpKind.REQUEST],
  ALTER_LOG: [0x16, OpKind.REQUEST],
  TRANSFER_LEADER: [0x17, OpKind.REQUEST],
  REMOVE_NODE: [0x18, OpKind.REQUEST],
  PRODUCE: [0x20, OpKind.REQUEST],
  INIT_PRODUCER: [0x21, OpKind.REQUEST],
  FENCE: [0x22, OpKind.REQUEST],
  APPEND_ORIGIN: [0x23, OpKind.REQUEST],
  FETCH: [0x30, OpKind.REQUEST],
  SUBSCRIBE: [0x31, OpKind.REQUEST],
  CREDIT: [0x32, OpKind.ABOUT],
  DELIVER: [0x33, OpKind.FORBIDDEN],
  FIND_OFFSET: [0x34, OpKind.REQUEST],
  PUT_POSITION: [0x35, OpKind.REQUEST],
  GET_POSITION: [0x36, OpKind.REQUEST],
  LIST_POSITIONS: [0x37, OpKind.REQUEST],
  CREATE_GROUP: [0x40, OpKind.REQUEST],
  DELETE_GROUP: [0x41, OpKind.REQUEST],
  DESCRIBE_GROUPS: [0x42, OpKind.REQUEST],
  CLAIM: [0x43, OpKind.REQUEST],
  SETTLE: [0x44, OpKind.REQUEST],
  EXTEND: [0x45, OpKind.REQUEST],
  RETRY_DEAD: [0x46, OpKind.REQUEST],
  /** Private: a node tells a log's leader that the connection of a worker has ended. */
  WORKER_GONE: [0x4f, OpKind.UNKNOWN],
  /** Private ones of this node's HTTP side (stream.ts); on a connection they are unknown. */
  APPEND_STREAM: [0x70, OpKind.UNKNOWN],
  DESCRIBE_STREAM: [0x71, OpKind.UNKNOWN],
  FETCH_STREAM: [0x72, OpKind.UNKNOWN],
  ALTER_BUFFER: [0x73, OpKind.UNKNOWN],
  /** Private: `sidelog cluster upgrade`. */
  UPGRADE_CLUSTER: [0x74, OpKind.REQUEST],
  ABANDON_LOG: [0x75, OpKind.REQUEST],
  /** Private: a node asks a log's leader about its forwards (forward/messages.ts). */
  DESCRIBE_FORWARDS: [0x76, OpKind.UNKNOWN],
  CHANGE_FORWARD: [0x77, OpKind.UNKNOWN],
  /** Private: the `sidelog forward` commands. */
  FORWARD_CONTROL: [0x7d, OpKind.REQUEST],
  /** Never assigned; clients send it now and then, so that no server treats an unknown op as fatal. */
  GREASE: [0x7f, OpKind.UNKNOWN],
} as const;
type Ops = typeof OPS;

export const Op = Object.fromEntries(Object.entries(OPS).map(([name, [op]]) => [name, op])) as { readonly [Name in keyof Ops]: Ops[Name][0] };
export type Op = Ops[keyof Ops][0];

const NAMES: ReadonlyMap<number, string> = new Map(Object.entries(Op).map(([name, op]) => [op, name]));

const KINDS = new Uint8Array(256);
for (const [op, kind] of Object.values(OPS)) KINDS[op] = kind;
/** Those of the peer planes. */
KINDS.fill(OpKind.FORBIDDEN, 0x60, 0x70);

/** Name of an op for messages and metrics; `OP_7e` for an unknown one. */
export function opName(op: number): string {
  return NAMES.get(op) ?? `OP_${op.toString(16).padStart(2, '0')}`;
}

/** `op` is a u8. */
export function opKind(op: number): OpKind {
  return KINDS[op] as OpKind;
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
export const MINOR_VERSION = 0;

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

/** Bits 0–3 of a batch's attributes. */
export const Compression = { NONE: 0, GZIP: 1, ZSTD: 2 } as const;
export type Compression = (typeof Compression)[keyof typeof Compression];

/** Compressions a log accepts unless its settings say otherwise, as a mask (bit n = compression n). */
export const COMPRESSIONS_DEFAULT = (1 << Compression.NONE) | (1 << Compression.GZIP);
