// The private op with which `sidelog log promote` ends a mirror, and with which a command, a node or a mirror asks about a log.
import { Reader } from '../bytes.ts';
import {
  answerWithTail,
  type Layout,
  bool,
  hexId,
  layout,
  list,
  marker,
  listOf,
  name,
  oneOf,
  str,
  struct,
  tlv,
  u32,
  u64,
  u64OrNone,
  type Values,
} from '../layout.ts';
import { logUidTlv } from '../messages.ts';
import { logOperation } from '../operation.ts';
import { Op } from '../ops.ts';
import { type PromotionReport, promotionReport } from './mirror-readers.ts';

/** These numbers are also stored. PROMOTED is permanent. */
export const MirrorRole = { NONE: 0, MIRROR: 1, PROMOTED: 2 } as const;
export type MirrorRole = (typeof MirrorRole)[keyof typeof MirrorRole];

/** The position with which a drop-read mirror keeps the records that its source's groups and forwards still need. */
export const SOURCE_READERS = 'source-readers';

/** The records from `start` to below `end` of the log `uid` are in this log from the offset `local` on. */
export const spanCodec = struct({ uid: hexId, start: u64, end: u64, local: u64 });
export type Span = Readonly<Values<typeof spanCodec>>;

/** `end` is the log's end at the time of the spans. With `tracksRestores`, they include the log's own earlier uids. */
const lineageCodec = struct({ end: u64, tracksRestores: bool, spans: list(spanCodec) });

const roleFields = answerWithTail(
  { role: oneOf(...Object.values(MirrorRole)), sourceUid: str, warnings: listOf(str) },
  {
    lineage: tlv(1, false, { write: lineageCodec.write, read: (r) => lineageCodec.read(r) }),
    /** The lowest offset that a group or forward of the log still needs, or NONE. */
    neededOffset: tlv(2, false, u64OrNone),
    /** The number of partitions that a head's source had at the first contact, or 0. */
    firstPartitions: tlv(3, false, u32),
    /** The source's offset after the last mirrored record. A head has none. */
    sourceOffset: tlv(4, false, u64),
    /** The source's URL, if the leader's settings have one. */
    source: tlv(5, false, str),
    /** Only after a wait: why the mirror does not have everything yet, or ''. */
    lacks: tlv(20, false, str),
  },
  'tail',
);
export type RoleResponse = Omit<Values<typeof roleFields>, 'tail'> & { report?: PromotionReport | undefined };

/** A report can exceed the limit of TLVs, so it follows them. It is sent only if the request asks for it. */
const roleResponse: Layout<RoleResponse> = {
  write(w, { report, ...fields }, grease) {
    roleFields.write(w, { ...fields, tail: Buffer.alloc(0) }, grease);
    if (report !== undefined) promotionReport.write(w, report);
  },
  read(r) {
    const { tail, ...fields } = roleFields.read(r);
    return tail.length === 0 ? fields : { ...fields, report: promotionReport.read(new Reader(tail)) };
  },
};

/**
 * Returns the log's committed role, and can promote it first. With `waitedMs`, it waits briefly for the mirror to have
 * everything that its source had that long ago. For a head, both include its partitions.
 */
export const MIRROR_ROLE = logOperation({
  op: Op.MIRROR_ROLE,
  request: layout(
    { log: name, promotes: oneOf(0, 1) },
    { logUid: logUidTlv, wantsReport: marker(3, false), waitedMs: tlv(20, false, u64) },
  ),
  response: roleResponse,
  permission: ({ promotes }) => (promotes === 1 ? 'manage' : 'describe'),
  version: null,
  retry: 'always',
  audit: () => ({ action: 'promote' }),
});
