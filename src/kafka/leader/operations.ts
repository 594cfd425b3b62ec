// The private ops with which a node that serves Kafka's clients reaches a log's leader. A client connection cannot
// send them.
import type { Values } from '../../wire/layout.ts';
import {
  answer,
  answerWithTail,
  bytes,
  id16,
  layout,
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
import { logUidTlv } from '../../wire/messages.ts';
import { logOperation } from '../../wire/operation.ts';
import { claimFields, stampTlv, withMetadata } from '../../wire/operations/kafka-offsets.ts';
import { Op } from '../../wire/ops.ts';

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
    /** No earlier batch of the first batch's producer awaits a retry. */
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
  version: null,
  retry: 'certain',
  audit: null,
});

/**
 * Groups used leases at active version 6. A peer of release 0.10 sends the first four actions until it learns that the
 * version has risen, and this build denies them.
 */
export const LeaseAction = {
  ACQUIRE: 0,
  ACQUIRE_AFTER_HOLDER: 1,
  RENEW: 2,
  RELEASE: 3,
  /** Reads the position of a group, and fences the commits below `stamp`. */
  READ: 4,
} as const;
export type LeaseAction = (typeof LeaseAction)[keyof typeof LeaseAction];

export const KAFKA_LEASE = logOperation({
  op: Op.KAFKA_LEASE,
  request: layout(
    { ...claimFields, action: oneOf(...Object.values(LeaseAction)) },
    { logUid: logUidTlv, stamp: stampTlv },
  ),
  /** `isHeld` is 1 while a leader of release 0.10 still has a lease that it granted at active version 6. */
  response: withMetadata(
    answerWithTail(
      { isGranted: u8, isHeld: u8, logUid: id16, position: u64OrNone },
      /** After READ: the id of the log's StampTable. */
      { tableId: tlv(1, false, u64) },
      'tail',
    ),
  ),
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
  version: null,
  retry: 'always',
  audit: null,
});
