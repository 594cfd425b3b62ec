// The private ops that store a Kafka group's offset, and that find an offset in a topic. Kafka's requests and the HTTP
// API share them. A client connection cannot send them, except for TRIM.
import { Reader } from '../bytes.ts';
import {
  answer,
  bytes,
  type Layout,
  layout,
  layoutWithTail,
  marker,
  name,
  oneOf,
  str,
  struct,
  tlv,
  u32,
  u64,
  u64OrNone,
} from '../layout.ts';
import { NONE } from '../limits.ts';
import { logUidTlv, putPositionResponse, trimResponse } from '../messages.ts';
import { logOperation } from '../operation.ts';
import { Op } from '../ops.ts';

/** Names the position `group`. Only a peer of release 0.10 that still assumes active version 6 claims a lease. */
export const claimFields = {
  log: name,
  group: name,
  /** Empty unless the request claims a lease. */
  memberId: str,
  clientId: str,
  clientHost: str,
  token: u64,
  serial: u64,
  leaseMs: u32,
  seenOffset: u64OrNone,
  sentOffset: u64OrNone,
};

/** The values of the fields that only leases use. */
export const NO_CLAIM = {
  memberId: '',
  clientId: '',
  clientHost: '',
  token: 0,
  serial: 0,
  leaseMs: 0,
  seenOffset: NONE,
  sentOffset: NONE,
};

export const stampTlv = tlv(3, true, u64);
const NO_TAIL = Buffer.alloc(0);

/** A commit's metadata does not fit into a TLV, so it follows them as an optional `str`. */
export function withMetadata<T>(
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

/**
 * Stores a position, or deletes it if `offset` is NONE. Fails with FENCED if it claims a lease, or if the
 * coordinator's `stamp` is outdated. With a stamp, `token` is the id of the log's StampTable. With `metadata`, even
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
  version: null,
  retry: 'certain',
  audit: null,
});

/**
 * A KAFKA_READ returns the records from the offset or the append time `value` on. The other two searches return only
 * the offset and the timestamp of the first record that has the highest timestamp, or one of at least `value`.
 */
export const Seek = { OFFSET: 0, TIME: 1, HIGHEST_TIMESTAMP: 2, TIMESTAMP: 3 } as const;
export type Seek = (typeof Seek)[keyof typeof Seek];

/** Reads a log as Kafka's consumers see it, on any replica. */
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
    /** The offset and the time of the first record, or NONE. */
    offset: u64OrNone,
    timeMs: u64OrNone,
    nextOffset: u64,
    /** Batches in Kafka's format. */
    records: bytes,
  }),
  permission: 'read',
  version: null,
  retry: 'always',
  audit: null,
});

/** With `exact`, TRIM moves the start into a batch. A leader of release 0.10 ignores it, and rounds the offset down. */
export const TRIM = logOperation({
  op: Op.TRIM,
  request: layout({ log: name, offset: u64 }, { logUid: logUidTlv, exact: marker(11, false) }),
  response: trimResponse,
  permission: 'manage',
  version: null,
  retry: 'always',
  audit: null,
});
