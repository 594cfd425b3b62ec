// The ops of compacted logs (docs/protocol/compaction.md).
import { FEATURE } from '../features.ts';
import {
  answer,
  layout,
  listOf,
  name,
  oneOf,
  str,
  struct,
  tlv,
  u8,
  u32,
  u64,
  type Values,
} from '../layout.ts';
import { logUidTlv } from '../messages.ts';
import { logOperation } from '../operation.ts';
import { Op } from '../ops.ts';

/**
 * The server applies `retainMs` after it has enabled compaction, so that no failure can leave a log whose retention
 * deletes current values. 0 keeps the log's retention time. `positions` counts the named positions that will now
 * receive copies, and is 0 if the log was already compacted.
 */
export const ENABLE_COMPACTION = logOperation({
  op: Op.ENABLE_COMPACTION,
  request: layout({ log: name, retainMs: u64 }, { logUid: logUidTlv }),
  response: answer({ positions: u32 }),
  permission: 'manage',
  version: null,
  retry: 'always',
  audit: ({ retainMs }) => ({ retainMs: retainMs || undefined }),
});

const describeCompactionResponse = answer(
  {
    enabled: u8,
    /** When the leader counted the next three fields, in Unix milliseconds. 0 before the first count. */
    countedMs: u64,
    liveKeys: u64,
    liveBytes: u64,
    garbageBytes: u64,
    /** The records without a key that compaction has deleted. */
    keylessExpired: u64,
    /** The nodes that may still have erased values after the deadline. */
    overdueNodes: listOf(str),
    /** Why compaction cannot continue. Empty if it can. */
    failure: str,
  },
  {
    /** No record below this offset is live, so a reader without state may start here. */
    tableStart: tlv(1, false, u64),
    /** The records without a key that the log still has. */
    keylessRetained: tlv(2, false, u64),
  },
);
export type CompactionDescription = Values<typeof describeCompactionResponse>;

export const DESCRIBE_COMPACTION = logOperation({
  op: Op.DESCRIBE_COMPACTION,
  request: layout({ log: name }, { logUid: logUidTlv }),
  response: describeCompactionResponse,
  permission: 'describe',
  version: null,
  retry: 'always',
  audit: null,
  laterTlvs: { feature: FEATURE.tableStart, names: ['tableStart', 'keylessRetained'] },
});

/** A topic's min.compaction.lag.ms and max.compaction.lag.ms, or 0. */
const lagLimits = struct({ minLagMs: u64, maxLagMs: u64 });
export type LagLimits = Values<typeof lagLimits>;

/**
 * A private op. Returns whether a log has Kafka's mark (kafka/topics/compacted.ts), and can set the mark first,
 * together with `lags`. The response has `lags` if the log has a minimum lag.
 */
export const KAFKA_TOPIC = logOperation({
  op: Op.KAFKA_TOPIC,
  request: layout({ log: name, setsMark: oneOf(0, 1) }, { logUid: logUidTlv, lags: tlv(9, true, lagLimits) }),
  response: answer({ isMarked: u8 }, { lags: tlv(9, false, lagLimits) }),
  permission: ({ setsMark }) => (setsMark === 1 ? 'manage' : 'describe'),
  version: null,
  retry: 'always',
  audit: null,
});
