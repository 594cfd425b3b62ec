// The private ops with which the HTTP API changes and reads a stream under a key. A client connection cannot send
// them.
import type { Values } from '../../wire/layout.ts';
import {
  answer,
  bool,
  bytes,
  id16,
  layout,
  layoutWithTail,
  name,
  oneOf,
  orNull,
  str,
  struct,
  u64,
  u64OrNone,
  u8,
} from '../../wire/layout.ts';
import { logUidTlv } from '../../wire/messages.ts';
import { logOperation } from '../../wire/operation.ts';
import { Op } from '../../wire/ops.ts';
import { Outcome, streamNote, streamProperties } from '../../wire/streams/stream.ts';

/** Every action first stores the stream's expiry if that is due. */
export const Action = {
  /** Creates the stream if the note has properties. Otherwise appends to it, closes it, or both. */
  WRITE: 0,
  DELETE: 1,
  DESCRIBE: 2,
  /** Restarts the TTL if a renewal is due. */
  RENEW: 3,
} as const;
export type Action = (typeof Action)[keyof typeof Action];

/** The outcomes that streams under a key have in addition to those of `Outcome`. */
export const KeyOutcome = {
  OK: Outcome.APPENDED,
  NOT_FOUND: 32,
  /** The key's newest record was not written through a stream. */
  PLAIN_RECORD: 33,
  /** The request names another stream id: the stream was recreated, or its log was restored. */
  REPLACED: 34,
  WRONG_TYPE: 35,
  /** Records after the requested offset were trimmed. */
  TRIMMED: 36,
  /** The stream never ended at the requested offset. */
  BAD_OFFSET: 37,
} as const;

/** Stream ids are below this number. */
export const STREAM_ID_END = 2 ** 48;

const descriptionCodec = struct({
  /** The id in the stream's offsets. It depends on the log_uid. */
  id: u64,
  start: u64,
  /** The offset after the last data record, or `start` if the stream has no data. */
  end: u64,
  closed: bool,
  properties: streamProperties,
});
export type StreamDescription = Readonly<Values<typeof descriptionCodec>>;

/** `batch` is empty, or holds records that `dataRecord` (format.ts) has prepared. */
const changeRequest = layoutWithTail(
  {
    log: name,
    key: bytes,
    action: oneOf(...Object.values(Action)),
    note: streamNote,
    /** The content type of the records in an append. */
    contentType: str,
    /** NONE matches any stream. */
    expectedId: u64OrNone,
    /** NONE matches any end. */
    expectedEnd: u64OrNone,
  },
  { logUid: logUidTlv },
  'batch',
);
export type ChangeRequest = Values<typeof changeRequest>;

/** `epoch` and `seq` are the last accepted ones of the request's producer, or NONE. */
const changeResponse = answer({
  outcome: u8,
  stream: orNull(descriptionCodec),
  epoch: u64OrNone,
  seq: u64OrNone,
});
export type ChangeResponse = Values<typeof changeResponse>;

export const CHANGE_KEY_STREAM = logOperation({
  op: Op.CHANGE_KEY_STREAM,
  request: changeRequest,
  response: changeResponse,
  permission: 'produce',
  version: null,
  retry: 'certain',
  audit: null,
});

export const ReadFrom = { START: 0, END: 1, OFFSET: 2 } as const;

const readRequest = layout(
  {
    log: name,
    key: bytes,
    from: oneOf(...Object.values(ReadFrom)),
    /** `id` and `offset` apply to ReadFrom.OFFSET. */
    id: u64,
    offset: u64,
    /** The stream is known to have no data between the start of the read and this log offset. */
    searchFrom: u64,
    /** The replica must have committed the log up to this offset. NONE asks for a linearizable read. */
    after: u64OrNone,
    renews: bool,
    /** Delays the read by up to this time, until the key may have a record at or after `after`. */
    waitMs: u64,
  },
  { logUid: logUidTlv },
);
export type ReadRequest = Values<typeof readRequest>;

const readResponse = answer({
  outcome: u8,
  stream: orNull(descriptionCodec),
  /** The offset at which the batches begin. With TRIMMED, it is the first offset that can still be read. */
  offset: u64,
  /** The offset that follows the batches. */
  nextOffset: u64,
  /** The `searchFrom` for a read at `nextOffset`. */
  searchedTo: u64,
  logUid: id16,
  /** The log's committed end at the time of the read. */
  logEnd: u64,
  /** False if the replica has lost contact with the leader, so that the stream may be longer. */
  isConfirmed: bool,
  /** A waiting reader must read again after this time, to renew the TTL or to see the expiry. */
  recheckMs: u64OrNone,
  /** A forwarded read ignores `waitMs`, because a node allows few open requests to another. */
  isForwarded: bool,
});
export type ReadHead = Values<typeof readResponse>;

export interface ReadResponse extends ReadHead {
  /** Runs of batches, one batch per append. Records without a value are not part of the stream's data. */
  readonly batches: readonly Buffer[];
}

export const READ_KEY_STREAM = logOperation({
  op: Op.READ_KEY_STREAM,
  request: readRequest,
  response: readResponse,
  permission: 'read',
  version: null,
  retry: 'always',
  audit: null,
});
