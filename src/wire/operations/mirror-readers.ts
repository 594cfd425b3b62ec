// The private op with which a mirror follows its source's readers, and the report of the promotion that creates them.
import {
  answer,
  bool,
  keptBytes,
  layout,
  list,
  listOf,
  name,
  oneOf,
  str,
  struct,
  u32,
  u64,
  u64OrNone,
  type Values,
} from '../layout.ts';
import { logUidTlv } from '../messages.ts';
import { logOperation, needs } from '../operation.ts';
import { Op } from '../ops.ts';

export const NEEDS_DESCRIPTION = needs(10, "a description of a log's readers");

/** These numbers are also stored. A description has one SUMMARY, whose name is empty. */
export const ReaderKind = {
  SUMMARY: 0,
  POSITION: 1,
  MIRROR_POSITION: 2,
  GROUP: 3,
  FORWARD: 4,
  CRON: 5,
} as const;
export type ReaderKind = (typeof ReaderKind)[keyof typeof ReaderKind];
export const readerKind = oneOf(...Object.values(ReaderKind));

/** Versions count the changes that one feed has seen. Each open replica of the source has its own feed. */
const cursorFields = { feed: u64, version: u64 };
export type ReadersCursor = Readonly<Record<keyof typeof cursorFields, number>>;

/** Hashes of the log's limits and of its scheduled records. A mirror reads those again when their stamp changes. */
const stampFields = { limitsStamp: u32, scheduleStamp: u32 };
export type Stamps = Readonly<Record<keyof typeof stampFields, number>>;

/** The `scheduleStamp` of a log that has never had a scheduled record. */
export const NO_SCHEDULE = 0;

const readersResponse = answer({
  ...cursorFields,
  ...stampFields,
  /** Whether further changes follow. The description is consistent only after a response without them. */
  hasMore: bool,
  /** `row` is an encoded `DescribedReader` (replica/modules/described-readers.ts), or empty for a deletion. */
  changes: list(struct({ kind: readerKind, name: str, row: keptBytes })),
});
export type ReadersResponse = Values<typeof readersResponse>;

/** Returns the rows that have changed since the cursor, or all rows if the response names another feed. */
export const DESCRIBE_READERS = logOperation({
  op: Op.DESCRIBE_READERS,
  request: layout(
    {
      log: name,
      ...cursorFields,
      ...stampFields,
      /** How long to wait for a change of a row or a stamp. */
      waitMs: u32,
      /** The response must include every change that the source had acknowledged when the request arrived. */
      isLinearizable: bool,
      withMirrorPositions: bool,
    },
    { logUid: logUidTlv },
  ),
  response: readersResponse,
  // A cron's row contains its record.
  permission: 'read',
  version: NEEDS_DESCRIPTION,
  retry: 'always',
  audit: null,
});

/** `offset` is where the reader started, and NONE for a cron. */
const createdCodec = struct({ log: str, kind: readerKind, name: str, offset: u64OrNone });
export type CreatedReader = Readonly<Values<typeof createdCodec>>;

/** A repeated promotion gives the same report. */
export const promotionReport = struct({
  created: list(createdCodec),
  /** The number of created readers for which the list had no room. */
  unlisted: u32,
  /** The number of scheduled records that are pending. */
  scheduled: u32,
  /** Sentences about what only the source has. */
  leftBehind: listOf(str),
});
export type PromotionReport = Readonly<Values<typeof promotionReport>>;
