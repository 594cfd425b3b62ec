// The request and the answer of every op, side by side, and the preface. Ids are read as views of the frame. Numbers and kinds
// of the ops are in ops.ts; when each is allowed is judged in session/.
import { readU32, writeU16, writeU32 } from './bytes.ts';
import { ErrorCode, FieldError } from './errors.ts';
import {
  answer, answerFlags, answerWithTail, bool, bytes, bytesUpTo, checked, flags, id16, layout, layoutWithTail, list, listOf,
  marker, name, oneOf, reserved, str, struct, tlv, u16, u32, u64, u64OrNone, u8, unusedStr, unusedU64, usedIf,
} from './layout.ts';
import type { Field, Values } from './layout.ts';
import { NAME_SIZE_MAX, PING_SIZE_MAX, PREFACE_SIZE } from './limits.ts';
import { faultOfInterval, faultOfReplication, faultOfSegmentBytes } from './log-rules.ts';
import { Durability, FETCH_LINEARIZABLE, From, NodeState, PREFACE_MAGIC, PRODUCE_DUPLICATE, PRODUCE_NO_FORWARD, REMOVE_NODE_FORCE, Role } from './ops.ts';

// The connection's own (docs/protocol.md §5). GOAWAY is in error-body.ts.

export type HelloRequest = Values<typeof helloRequest>;
export const helloRequest = layout({
  minor: u16,
  maxFrame: u32,
  /** 0 = the server's. */
  idleMs: u32,
  features: u64,
  /** Zeros = any. */
  clusterId: id16,
  client: str,
});

export type HelloResponse = Values<typeof helloResponse>;
export const helloResponse = answer({
  minor: u16,
  maxFrame: u32,
  idleMs: u32,
  features: u64,
  clusterId: id16,
  node: str,
  maxBatch: u32,
  maxInflight: u16,
  authRequired: u8,
  server: str,
  authMechs: listOf(str),
});

export const authRequest = layout({ mech: str, data: bytes });
export const authResponse = answer({ done: u8, data: bytes });

/** Request and answer alike. */
export const ping = layout({ data: bytesUpTo(PING_SIZE_MAX) });

export const cancelRequest = layout({});

// Logs and nodes (docs/protocol.md §8, §13)

/** TLV 2 of a request that names a log: another uid → LOG_CHANGED. Critical. */
export const logUidTlv = tlv(2, true, id16);

/** TLV 2 of an answer: sent, not critical, when the request did not carry it. */
export const logUidAnswerTlv = tlv(2, false, id16);

/** Wished number of copies; 0 = default (CREATE_LOG) or as it is (ALTER_LOG). */
const replication = oneOf(0, 1, 3, 5);

/** Mask of the compressions a log takes, bit n = compression n; 0 = default or as it is. */
const compressionMask: Field<number> = flags(0b111);

const role = oneOf(Role.VOTER, Role.LEARNER);

const logReplica = struct({ node: str, role });

const logFields = {
  log: str,
  logUid: id16,
  logStart: u64,
  committedEnd: u64,
  fence: u64,
  /** Bytes of batches held. */
  bytes: u64,
  /** Unix ms; in a list of the trash: when it was deleted. */
  created: u64,
  term: u64,
  /** "" = none. */
  leader: str,
  replicas: list(logReplica),
  durability: oneOf(Durability.FSYNC, Durability.INTERVAL, Durability.MEMORY),
  replication: u8,
  intervalMs: u32,
  retainBytes: u64,
  retainMs: u64,
  segmentBytes: u64,
  compressions: u8,
};

/** LOG of docs/protocol.md §8.5. */
export type LogInfo = Values<typeof logInfo>;
export const logInfo = struct(logFields);

export const describeClusterRequest = layout({});

const clusterNode = struct({
  node: str,
  nodeId: id16,
  address: str,
  state: oneOf(NodeState.ALIVE, NodeState.SUSPECT, NodeState.DEAD, NodeState.LEFT),
  role,
  zone: str,
  version: str,
});

export const describeClusterResponse = answer({
  clusterId: id16,
  term: u64,
  /** "" = none. */
  catalogLeader: str,
  nodes: list(clusterNode),
});

export type CreateLogRequest = Values<typeof createLogRequest>;
/** With `restoreUid` the settings are checked too, but the deleted log keeps its own (SL-LOG-50). */
export const createLogRequest = layout(
  {
    log: name,
    durability: oneOf(Durability.FSYNC, Durability.INTERVAL, Durability.MEMORY),
    replication: checked(replication, (copies, sofar) => faultOfReplication(copies, sofar.durability as number)),
    intervalMs: checked(u32, (ms, sofar) => faultOfInterval(ms, sofar.durability as number)),
    /** 0 = all. */
    retainBytes: u64,
    /** 0 = all. */
    retainMs: u64,
    /** 0 = default. */
    segmentBytes: checked(u64, faultOfSegmentBytes),
    compressions: compressionMask,
  },
  { restoreUid: tlv(3, true, id16) },
);

/** The uid stands in the field and, as on every answer that names a log, in TLV 2 (here `uid`). */
export const createLogResponse = answer({ logUid: id16 }, { uid: logUidAnswerTlv });

/** Answer without fields: ALTER_LOG, DELETE_LOG, REMOVE_NODE. */
export const emptyResponse = answer({});

export const deleteLogRequest = layout({ log: name }, { logUid: logUidTlv });

/** Asks for a response that reports the log's end only after the leader has confirmed it (docs/protocol.md §13.4). */
export const currentTlv = marker(4, false);

export const describeLogRequest = layout({ log: name }, { logUid: logUidTlv, current: currentTlv });
/** LOG and ext; TLV 2 is under `uid`, since LOG itself has a `logUid`. Only a topic's head has `partitions`. */
export const describeLogResponse = answer(logFields, { uid: logUidAnswerTlv, partitions: tlv(3, false, u16) });

/** The beginning of a name; empty = all. It need not be a whole name. */
const prefix: Field<string> = {
  write: (w, v) => w.str(v),
  read(r, field) {
    const value = r.str(field);
    if (Buffer.byteLength(value) > NAME_SIZE_MAX) {
      throw new FieldError(field, ErrorCode.INVALID_ARGUMENT, { limit: NAME_SIZE_MAX });
    }
    return value;
  },
};

/** `trash`: list the deleted logs that can still be restored. */
export const listLogsRequest = layout({ prefix }, { trash: marker(3, true) });

export const listLogsResponse = answer({ logs: list(logInfo) });

export const trimRequest = layout({ log: name, offset: u64 }, { logUid: logUidTlv });
export const trimResponse = answer({ logStart: u64 });

export const alterLogRequest = layout(
  {
    log: name,
    /** NONE = as it is. */
    retainBytes: u64OrNone,
    /** NONE = as it is. */
    retainMs: u64OrNone,
    replication,
    compressions: compressionMask,
  },
  { logUid: logUidTlv },
);

export const transferLeaderRequest = layout(
  {
    log: name,
    /** "" = any. */
    node: str,
  },
  { logUid: logUidTlv },
);
export const transferLeaderResponse = answer({ leader: str, term: u64 });

export const removeNodeRequest = layout({ node: str, flags: flags(REMOVE_NODE_FORCE) });

/** The name may be that of a hidden log. */
/** `preview` is critical, so that a server that lacks it refuses it instead of recovering the log. */
export const recoverLogRequest = layout({ log: str }, { preview: marker(1, true) });
export const recoveryPreviewResponse = answer({ isChecked: bool, effect: str, losses: listOf(str) });
/** `logUid` is in hex, and empty if the log was deleted. */
export const recoverLogResponse = answer({ logUid: str, effect: str });

export const upgradeClusterRequest = layout({ version: u16 });

// Writes (docs/protocol.md §9). The server reads PRODUCE through produce-view.ts, without allocation; a test compares the two.

export type ProduceRequest = Values<typeof produceRequest>;
export const produceRequest = layoutWithTail(
  {
    log: name,
    flags: flags(PRODUCE_NO_FORWARD),
    reserved,
    /** 0 = 30 s. */
    timeoutMs: u32,
    /** NONE = any. */
    expectedOffset: u64OrNone,
    /** 0 = none. */
    fence: u64,
  },
  { logUid: logUidTlv },
  'batch',
);

export type ProduceResponse = Values<typeof produceResponse>;
export const produceResponse = answer(
  {
    /** NONE: a duplicate whose original has left the window. */
    baseOffset: u64OrNone,
    nextOffset: u64OrNone,
    appendTime: u64,
    term: u64,
    durability: oneOf(Durability.FSYNC, Durability.INTERVAL, Durability.MEMORY),
    copies: u8,
    flags: answerFlags(PRODUCE_DUPLICATE),
    reserved,
  },
  { logUid: logUidAnswerTlv },
);

export const initProducerRequest = layout({ log: name, name }, { logUid: logUidTlv });
export const initProducerResponse = answer(
  { producerId: u64, epoch: u16, nextSeq: u64, window: u16 },
  { logUid: logUidAnswerTlv },
);

export const fenceRequest = layout({ log: name, token: u64 }, { logUid: logUidTlv });
export const fenceResponse = answer({ token: u64, nextOffset: u64 }, { logUid: logUidAnswerTlv });

// Reads and positions (docs/protocol.md §10). `batches` is the rest of the payload, as a view; a server writes it empty and
// sends the batches behind the head, without copying.

const from = oneOf(From.OFFSET, From.EARLIEST, From.NEXT, From.TIME, From.POSITION);

/** The offset or time, if `from` asks for one. */
const value = usedIf((sofar) => sofar.from === From.OFFSET || sofar.from === From.TIME, u64, unusedU64);
const positionName = usedIf((sofar) => sofar.from === From.POSITION, { ...name, write: (w, v) => w.str(v) }, unusedStr);

/** The term of the record before an offset. In a request, another term there causes LOG_CHANGED. */
export const prevTermTlv = tlv(3, false, u64);

const readTlvs = {
  /** Answer only from a node whose committed_end has reached this. */
  after: tlv(1, false, u64),
  logUid: logUidTlv,
  prevTerm: prevTermTlv,
};

/** Only a log without fsync reports `prevTerm`. It is 0 if the server has no term for the record before the start. */
const readResponseTlvs = { logUid: logUidAnswerTlv, prevTerm: prevTermTlv };

export type FetchRequest = Values<typeof fetchRequest>;
export const fetchRequest = layout(
  {
    log: name,
    from,
    flags: flags(FETCH_LINEARIZABLE),
    value,
    positionName,
    minBytes: u32,
    maxBytes: u32,
    maxWaitMs: u32,
  },
  { ...readTlvs, current: currentTlv },
);

export type FetchResponse = Values<typeof fetchResponse>;
export const fetchResponse = answerWithTail(
  { startOffset: u64, logStart: u64, committedEnd: u64 },
  readResponseTlvs,
  'batches',
);

export type SubscribeRequest = Values<typeof subscribeRequest>;
export const subscribeRequest = layout(
  { log: name, from, reserved, value, positionName, creditBytes: u32 },
  readTlvs,
);

export const subscribeResponse = answer(
  { startOffset: u64, logStart: u64, committedEnd: u64 },
  readResponseTlvs,
);

export const creditRequest = layout({ addBytes: u32 });
export const deliver = answerWithTail({ committedEnd: u64 }, {}, 'batches');

export const findOffsetRequest = layout({ log: name, time: u64 }, { logUid: logUidTlv, current: currentTlv });
/** `offset` is committed_end when there is no such record. */
export const findOffsetResponse = answer({ offset: u64, logStart: u64, committedEnd: u64 });

export type PutPositionRequest = Values<typeof putPositionRequest>;
export const putPositionRequest = layout(
  {
    log: name,
    name,
    /** NONE = delete. */
    offset: u64OrNone,
    /** NONE = any. */
    expected: u64OrNone,
  },
  { logUid: logUidTlv, prevTerm: prevTermTlv },
);

export const putPositionResponse = answer({ offset: u64OrNone });

export const getPositionRequest = layout({ log: name, name }, { logUid: logUidTlv });
export const getPositionResponse = answer({ offset: u64 }, { logUid: logUidAnswerTlv });

export type PositionInfo = Values<typeof positionInfo>;
export const positionInfo = struct({ name, offset: u64, updated: u64 });

export const listPositionsRequest = layout({ log: name }, { logUid: logUidTlv, withSoft: marker(10, false) });

/** `index` counts within the frame's list (operations/position-list.ts). */
const kafkaGroups = struct({
  logStart: u64, nextOffset: u64, groups: list(struct({ index: u16, mayHaveMissedDeletions: bool })),
});

const softPositions = struct({ rows: list(struct({ index: u16, reader: u8 })) });

export const listPositionsResponse = answer(
  { positions: list(positionInfo) },
  { kafkaGroups: tlv(9, false, kafkaGroups), softPositions: tlv(10, false, softPositions) },
);

// The preface, before all frames (docs/protocol.md §2)

export interface PrefaceRequest {
  plane: number;
  maxMajor: number;
  minMajor: number;
}

/** The client's 8 bytes. */
export function encodePrefaceRequest(value: PrefaceRequest): Buffer {
  const buffer = Buffer.alloc(PREFACE_SIZE);
  writeU32(buffer, 0, PREFACE_MAGIC);
  buffer[4] = value.plane;
  buffer[5] = value.maxMajor;
  buffer[6] = value.minMajor;
  return buffer;
}

export interface PrefaceResponse {
  plane: number;
  /** 0 = refused, `status` says why. */
  major: number;
  status: number;
}

/** The server's 8 bytes. */
export function encodePrefaceResponse(value: PrefaceResponse): Buffer {
  const buffer = Buffer.alloc(PREFACE_SIZE);
  writeU32(buffer, 0, PREFACE_MAGIC);
  buffer[4] = value.plane;
  buffer[5] = value.major;
  writeU16(buffer, 6, value.status);
  return buffer;
}

/** Reads 8 bytes; null when the magic is wrong. */
export function decodePrefaceResponse(buffer: Buffer, start = 0): PrefaceResponse | null {
  if (buffer.length - start < PREFACE_SIZE || readU32(buffer, start) !== PREFACE_MAGIC) return null;
  return { plane: buffer[start + 4]!, major: buffer[start + 5]!, status: buffer.readUInt16BE(start + 6) };
}
