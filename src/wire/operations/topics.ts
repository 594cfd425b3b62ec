// The private ops that create and grow a partitioned topic (wire/partitions.ts). A client connection cannot send them.
//
// A topic is created in three steps, each of which can be repeated: CREATE_TOPIC creates the head, the caller applies
// the remaining settings as for any log, and ADD_PARTITIONS creates the partitions as copies of the head.
import {
  answer,
  type Field,
  list,
  str,
  struct,
  tlv,
  type Values,
  id16,
  layout,
  name,
  oneOf,
  u8,
  u16,
  u32,
  u64,
} from '../layout.ts';
import { emptyResponse, logUidTlv } from '../messages.ts';
import { actionName, logOperation } from '../operation.ts';
import { Op } from '../ops.ts';

/** The declared config that names the interface that created a log. Kafka's clients can neither see nor set it. */
export const CREATOR_CONFIG = 'sidelog.creator';

const configs = list(struct({ name: str, value: str }));
const declaration = struct({ replicas: u8, configs });
export type NewDeclaration = Values<typeof declaration>;

const declarationOrNull: Field<NewDeclaration | null> = {
  write: (w, value) => list(declaration).write(w, value ? [value] : []),
  read: (r, field) => list(declaration).read(r, field, {})[0] ?? null,
};

/** Changes the configs or the factor that a topic reports (replica/declared-topic.ts), and none of its settings. */
export const DECLARE_CONFIGS = logOperation({
  op: Op.DECLARE_CONFIGS,
  request: layout(
    { log: name, configs, removed: list(struct({ name: str })) },
    { logUid: logUidTlv, replicas: tlv(3, true, u8) },
  ),
  response: emptyResponse,
  permission: 'manage',
  version: null,
  retry: 'always',
  audit: null,
});

/**
 * Also succeeds if an unfinished topic with these settings exists. It creates no partitions. With a count of 1, it
 * creates a plain log, which needs no further step.
 */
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
    declared: declarationOrNull,
  }),
  response: answer({ logUid: id16 }),
  permission: 'manage',
  version: null,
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
  response: answer({}, { warning: tlv(1, false, str) }),
  permission: 'manage',
  version: null,
  retry: 'always',
  audit: ({ action, value }) => ({ action: actionName(PartitionAction, action), value }),
});

export const GrowthStep = {
  /** Changes nothing. */
  VALIDATE: 0,
  /** Precedes the change of the log's settings, and refuses new obstacles for a few seconds. */
  BEGIN: 1,
  /** Precedes the new partitions, and permanently refuses new obstacles under the topic's name. */
  FINISH: 2,
} as const;
export type GrowthStep = (typeof GrowthStep)[keyof typeof GrowthStep];

/** Fails if a feature relies on this log to hold all records of its topic. */
export const CHECK_GROWTH = logOperation({
  op: Op.CHECK_GROWTH,
  request: layout({ log: name, step: oneOf(...Object.values(GrowthStep)) }, { logUid: logUidTlv }),
  response: emptyResponse,
  permission: 'describe',
  version: null,
  retry: 'always',
  audit: null,
});
