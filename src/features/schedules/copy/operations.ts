// The private ops with which a mirror copies its source's schedule log. A page takes this path:
//
// the source's schedule log → its target → READ_SCHEDULE → the mirror's target → the mirror's schedule log
import { ROW_SIZE } from '../../../replica/modules/idempotency/row-store.ts';
import {
  answer,
  bool,
  bytes,
  checked,
  layout,
  list,
  listOf,
  name,
  oneOf,
  orNull,
  str,
  struct,
  u32,
  u64,
  type Values,
  variants,
} from '../../../wire/layout.ts';
import { logUidTlv } from '../../../wire/messages.ts';
import { logOperation } from '../../../wire/operation.ts';
import { MirrorRole } from '../../../wire/operations/mirrors.ts';
import { Op } from '../../../wire/ops.ts';
import { cursor } from '../messages.ts';

const keyRows = checked(bytes, (rows) => (rows.length % ROW_SIZE === 0 ? null : {}));

/** How much of a schedule log a copy has. */
const placeCodec = struct({
  /** The uid of the source's schedule log, or '' if the copy must start over. */
  sourceUid: str,
  next: u64,
  /** The source's append time of the entry before `next`. */
  lastTime: u64,
  /** The newest row of each table of idempotency keys, or no bytes. */
  lastKey: keyRows,
  lastCanceledKey: keyRows,
});
export type Place = Values<typeof placeCodec>;

export const NO_PLACE: Place = {
  sourceUid: '',
  next: 0,
  lastTime: 0,
  lastKey: Buffer.alloc(0),
  lastCanceledKey: Buffer.alloc(0),
};

/** The rows that follow a copy's newest one, and the number of rows that the source's table has up to their end. */
const keyPageCodec = struct({ rows: keyRows, size: u32 });
export type KeyPage = Values<typeof keyPageCodec>;

/** The state of a schedule log at one moment. The checkpoint covers all entries before `logStart`. */
const extentCodec = struct({ sourceUid: str, logStart: u64, end: u64, nextId: u64, entered: cursor });
export type Extent = Values<typeof extentCodec>;

const pageCodec = struct({
  extent: extentCodec,
  /** True if the page does not continue the copy, because of a trim, damage or another history. */
  isJump: bool,
  /** The offset of the first entry. */
  first: u64,
  /** Each run becomes one batch. `lastTime` is the append time of its last entry. */
  runs: list(struct({ lastTime: u64, entries: listOf(bytes) })),
  keyWindowMs: u32,
  keys: keyPageCodec,
  canceledKeys: keyPageCodec,
  hasMoreKeys: bool,
});
export type Page = Values<typeof pageCodec>;

const readFields = { place: placeCodec, maxBytes: u32 };

/**
 * Reads a page of a log's schedule log, which is null if the log has none. The leader reads its cursor `entered` before
 * the page, and its end after it. So the page's extent has the release of each record that the cursor counts, and the
 * log has each record that the cursor or the page's checkpoint counts below `targetEnd`.
 */
export const READ_SCHEDULE = logOperation({
  op: Op.READ_SCHEDULE,
  request: layout({ log: name, ...readFields }, { logUid: logUidTlv }),
  response: answer({ entered: cursor, targetEnd: u64, page: orNull(pageCodec) }),
  permission: 'read',
  version: null,
  retry: 'always',
  audit: null,
});

export const Step = { READ: 0, DESCRIBE: 1, STORE: 2, FINISH: 3 } as const;

const stepCodec = variants('kind', {
  [Step.READ]: struct(readFields),
  [Step.DESCRIBE]: struct({}),
  /** The two writes fail unless the copy is at `place`. */
  [Step.STORE]: struct({ place: placeCodec, page: pageCodec }),
  /** Stores the checkpoint, and trims the copy to the source's start. */
  [Step.FINISH]: struct({ place: placeCodec, extent: extentCodec }),
});
export type CopyStep = Values<typeof stepCodec>;

/** Only the server sends it, from the leader of a log to the leader of its schedule log. */
export const COPY_SCHEDULE_LOG = logOperation({
  op: Op.COPY_SCHEDULE_LOG,
  request: layout({ log: str, step: stepCodec }),
  /** An empty schedule log has the role MIRROR, because it may become a copy. Only READ returns a page. */
  response: answer({ role: oneOf(...Object.values(MirrorRole)), place: placeCodec, page: orNull(pageCodec) }),
  permission: 'manage',
  version: null,
  retry: 'always',
  audit: null,
});
