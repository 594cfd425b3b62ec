// The private ops with which a node that serves Kafka's clients reaches a log's leader. A client connection cannot
// send them.
import { KAFKA_CLUSTER_VERSION, PARTIAL_FAILURES_VERSION } from '../../node/active-version.ts';
import { Reader } from '../../wire/bytes.ts';
import type { Layout, Values } from '../../wire/layout.ts';
import {
  answer,
  answerWithTail,
  bytes,
  id16,
  layout,
  layoutWithTail,
  list,
  listOf,
  marker,
  name,
  oneOf,
  str,
  struct,
  tlv,
  u8,
  u16,
  u32,
  u64,
  u64OrNone,
} from '../../wire/layout.ts';
import { logUidTlv, putPositionResponse } from '../../wire/messages.ts';
import { logOperation, needs } from '../../wire/operation.ts';
import { GROUPS_VERSION } from '../../wire/operations/consumers.ts';
import { Op } from '../../wire/ops.ts';

export const KAFKA_VERSION = needs(PARTIAL_FAILURES_VERSION, "writing through Kafka's protocol");
export const COORDINATOR_VERSION = needs(7, "the coordinator of Kafka's consumer groups");
const METADATA_VERSION = needs(KAFKA_CLUSTER_VERSION, 'commit metadata');

const convertedBatch = struct({
  /** NONE if the producer is not idempotent. The next three fields are then unused. */
  producerId: u64OrNone,
  epoch: u16,
  sequence: u32,
  /** A CRC-32 of the converted records without their times. It does not depend on how they are split. */
  checksum: u32,
  /** Batches of sidelog, in order. */
  parts: listOf(bytes),
});
export type ConvertedBatch = Values<typeof convertedBatch>;

/** `code` is one of Kafka's error codes. `offset` is NONE unless the records are stored at consecutive offsets. */
const appendResult = struct({ code: u16, message: str, offset: u64OrNone });
export type AppendResult = Values<typeof appendResult>;

const appendRequest = layout(
  { log: name, batches: list(convertedBatch) },
  {
    logUid: logUidTlv,
    /** No earlier batch of the first batch's producer awaits a retry. A leader of release 0.7 ignores this. */
    beginsWithOldest: marker(3, false),
  },
);
export type AppendRequest = Values<typeof appendRequest>;

const appendResponse = answer({ logStart: u64, results: list(appendResult) });
export type AppendResponse = Values<typeof appendResponse>;

/** Appends the batches of one connection, in order. */
export const KAFKA_APPEND = logOperation({
  op: Op.KAFKA_APPEND,
  request: appendRequest,
  response: appendResponse,
  permission: 'produce',
  version: KAFKA_VERSION,
  retry: 'certain',
  audit: null,
});

/** Identifies the holder of a lease on the position `group`. */
const claimFields = {
  log: name,
  group: name,
  /** Empty in the commit of a client that is not a member of the group. */
  memberId: str,
  clientId: str,
  clientHost: str,
  /** Each acquisition has a new random token. */
  token: u64,
  /** Numbers the requests under one token, so that a delayed commit cannot replace a later one. */
  serial: u64,
  leaseMs: u32,
  /** The position as the holder last saw it, and the offset of its latest commit, whose outcome may be unknown. */
  seenOffset: u64OrNone,
  sentOffset: u64OrNone,
};
const claimLayout = struct(claimFields);
export type LeaseClaim = Values<typeof claimLayout>;

export const LeaseAction = {
  ACQUIRE: 0,
  /** Like ACQUIRE, for a member that has seen another holder. */
  ACQUIRE_AFTER_HOLDER: 1,
  RENEW: 2,
  /** `leaseMs` is the time for which the other members must still wait. */
  RELEASE: 3,
  /** Changes no lease. Reads the position of a group that has a coordinator, and fences the commits below `stamp`. */
  READ: 4,
} as const;
export type LeaseAction = (typeof LeaseAction)[keyof typeof LeaseAction];

const stampTlv = tlv(3, true, u64);
const NO_TAIL = Buffer.alloc(0);

/** A commit's metadata does not fit into a TLV, so it follows them as an optional `str`, from active version 8 on. */
function withMetadata<T>(
  head: Layout<T & { tail: Buffer }>,
): Layout<Omit<T, 'tail'> & { metadata?: string | undefined }> {
  return {
    write(w, value, grease) {
      head.write(w, { ...(value as T), tail: NO_TAIL }, grease);
      if (value.metadata !== undefined) w.str(value.metadata);
    },
    read(r) {
      const value = head.read(r);
      return {
        ...value,
        metadata: value.tail.length === 0 ? undefined : new Reader(value.tail).str('metadata'),
      };
    },
  };
}

export const KAFKA_LEASE = logOperation({
  op: Op.KAFKA_LEASE,
  request: layout(
    { ...claimFields, action: oneOf(...Object.values(LeaseAction)) },
    { logUid: logUidTlv, stamp: stampTlv },
  ),
  /** `isHeld` is 0 if the leader knows no current holder, as after an election. */
  response: withMetadata(
    answerWithTail(
      { isGranted: u8, isHeld: u8, logUid: id16, position: u64OrNone },
      /** After READ: the id of the log's StampTable. */
      { tableId: tlv(1, false, u64) },
      'tail',
    ),
  ),
  permission: 'consume',
  // A leader that has served READ knows the version, and so grants no more leases.
  version: ({ action }) => (action === LeaseAction.READ ? COORDINATOR_VERSION : GROUPS_VERSION),
  retry: 'always',
  audit: null,
});

/**
 * Stores a position, or deletes it if `offset` is NONE. Fails with FENCED unless the lease allows that. A commit with
 * the coordinator's `stamp` has no member, and its `token` is the id of the log's StampTable. With `metadata`, even
 * an empty one, the position gets details (replica/commit-details.ts).
 */
export const KAFKA_COMMIT = logOperation({
  op: Op.KAFKA_COMMIT,
  request: withMetadata(
    layoutWithTail(
      { ...claimFields, offset: u64OrNone },
      { logUid: logUidTlv, stamp: stampTlv, stampedAt: tlv(4, true, struct({ term: u64, ms: u64 })) },
      'tail',
    ),
  ),
  response: putPositionResponse,
  permission: 'consume',
  version: ({ stamp, metadata }) => {
    if (metadata !== undefined) return METADATA_VERSION;
    return stamp === undefined ? GROUPS_VERSION : COORDINATOR_VERSION;
  },
  retry: 'certain',
  audit: null,
});

/** Where a KAFKA_READ begins: at the offset `value`, at the append time `value`, or at the last record. */
export const Seek = { OFFSET: 0, TIME: 1, LAST: 2 } as const;
export type Seek = (typeof Seek)[keyof typeof Seek];

/** Reads an ordered log on any replica. The caller has seen the log's `kafkaRange`, which proves the version. */
export const KAFKA_READ = logOperation({
  op: Op.KAFKA_READ,
  request: layout(
    { log: name, seek: oneOf(...Object.values(Seek)), value: u64, maxBytes: u32 },
    { logUid: logUidTlv },
  ),
  response: answer({
    /** Kafka's start and end, and the end of the log with its copies. */
    logStart: u64,
    end: u64,
    logEnd: u64,
    /** The offset and the append time of the first record, or NONE. */
    offset: u64OrNone,
    timeMs: u64OrNone,
    nextOffset: u64,
    /** Batches in Kafka's format. */
    records: bytes,
  }),
  permission: 'consume',
  version: null,
  retry: 'always',
  audit: null,
});

export const CallOutcome = {
  DONE: 0,
  /** The call waits for other members, and must be repeated. */
  WAITING: 1,
  /** With these two, `code` is one of Kafka's error codes. The calling node logs the message of a refusal. */
  FAILED: 2,
  REFUSED: 3,
} as const;

/** Carries one of the calls of coordinator/messages.ts. The server sends it, and names the client's identity. */
export const KAFKA_COORDINATE = logOperation({
  op: Op.KAFKA_COORDINATE,
  request: layout({ log: str, group: str, identity: str, call: str, body: bytes }),
  response: answer({ outcome: oneOf(...Object.values(CallOutcome)), code: u16, message: str, body: bytes }),
  permission: 'consume',
  version: COORDINATOR_VERSION,
  retry: 'always',
  audit: null,
});
