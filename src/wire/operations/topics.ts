// The private ops that create and grow a partitioned topic (wire/partitions.ts). A client connection cannot send them.
//
// A topic is created in three steps, each of which can be repeated: CREATE_TOPIC creates the head, the caller applies
// the remaining settings as for any log, and ADD_PARTITIONS creates the partitions as copies of the head.
import { answer, id16, layout, name, oneOf, u8, u16, u32, u64 } from '../layout.ts';
import { emptyResponse, logUidTlv } from '../messages.ts';
import { actionName, logOperation, needs } from '../operation.ts';
import { Op } from '../ops.ts';

export const NEEDS_PARTITIONS = needs(7, 'a topic with several partitions');

/** Also succeeds if an unfinished topic with these settings exists. `partitions` is only validated. */
export const CREATE_TOPIC = logOperation({
  op: Op.CREATE_TOPIC,
  request: layout({
    log: name,
    partitions: u16,
    durability: u8,
    replication: u8,
    intervalMs: u32,
    retainBytes: u64,
    retainMs: u64,
    segmentBytes: u64,
    compressions: u8,
  }),
  response: answer({ logUid: id16 }),
  permission: 'manage',
  version: NEEDS_PARTITIONS,
  retry: 'always',
  audit: ({ partitions }) => ({ partitions }),
});

export const PartitionAction = {
  /** Gives a new topic `value` partitions. Fails with LOG_EXISTS if another request has given it a different number. */
  FINISH: 0,
  /** Raises the number of partitions to `value`. */
  GROW: 1,
  /** Replaces the missing partition `value` with an empty one. */
  RECREATE: 2,
} as const;
export type PartitionAction = (typeof PartitionAction)[keyof typeof PartitionAction];

export const ADD_PARTITIONS = logOperation({
  op: Op.ADD_PARTITIONS,
  request: layout(
    { log: name, action: oneOf(...Object.values(PartitionAction)), value: u16 },
    { logUid: logUidTlv },
  ),
  response: emptyResponse,
  permission: 'manage',
  version: NEEDS_PARTITIONS,
  retry: 'always',
  audit: ({ action, value }) => ({ action: actionName(PartitionAction, action), value }),
});
