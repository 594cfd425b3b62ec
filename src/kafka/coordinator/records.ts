// The layout of a group's record in `$kafka-groups`. docs/internals/kafka.md describes it.
import {
  array,
  boolean,
  copiedBytes,
  encodeMessage,
  int8,
  int16,
  int32,
  int64,
  type Schema,
  string,
  struct,
  type ValueOf,
} from '../../kafka-wire/schema.ts';
import { assignorFields, partitionFields, profileFields, protocols } from './messages.ts';

/** How a member relates to a partition that it was assigned, and that no other member has been assigned since. */
export const HoldingState = {
  ASSIGNED: 0,
  /** Under KIP-848: the member was told to give it up, and has not confirmed that. */
  REVOKING: 1,
  /** The member no longer reads it, but may still commit. */
  FORMER: 2,
} as const;

const holding = struct({
  ...partitionFields,
  state: int8,
  /** The generation of the assignment or of the latest commit. A commit from an earlier one is refused. */
  since: int32,
  /** The uid of the partition's log, or '' while the coordinator knows no such log. */
  logUid: string,
});
export type Holding = ValueOf<typeof holding>;

const memberFields = {
  ...profileFields,
  /** The name of the client's identity. */
  identity: string,
  sessionMs: int32,
  rebalanceMs: int32,
  topics: array(string),
  holdings: array(holding),
};
export type MemberRecord = ValueOf<ReturnType<typeof struct<typeof memberFields>>>;

export const GroupKind = { CLASSIC: 0, CONSUMER: 1, PART_LIST: 2, CONSUMER_WITH_ASSIGNORS: 3 } as const;

/** Stands for a record that is stored in parts (parts.ts). `digest` is that record's SHA-256, in base64. */
export const partList = struct({ kind: int8, digest: string, slots: array(int16) });

/** `kind` says which of the layouts below follows. */
export const recordHead = struct({ kind: int8, logUid: string });

export const classicMember = struct({
  ...memberFields,
  protocols,
  assignment: copiedBytes,
  /** The JoinGroup request to which the current generation is the response. */
  ticket: int64,
});

export const classicRecord = struct({
  generation: int32,
  /** The latest generation whose assignment is complete. */
  assignedGeneration: int32,
  isPreparing: boolean,
  protocolType: string,
  protocol: string,
  /** The id of the member that assigns the partitions, or '' if the coordinator does. */
  leader: string,
  members: array(classicMember),
});
export type ClassicRecord = ValueOf<typeof classicRecord>;

const consumerFields = { ...memberFields, epoch: int32, previousEpoch: int32 };
export const consumerMember = struct(consumerFields);
export const consumerRecord = struct({ generation: int32, members: array(consumerMember) });
export type ConsumerRecord = ValueOf<typeof consumerRecord>;

export const memberWithAssignor = struct({ ...consumerFields, ...assignorFields });
export const recordWithAssignors = struct({ generation: int32, members: array(memberWithAssignor) });

/** Encodes a record as one section for the group and one for each member. Its last field must be `members`. */
export function encodeSections<M, R extends { members: readonly M[] }>(
  head: ValueOf<typeof recordHead>,
  recordSchema: Schema<R>,
  memberSchema: Schema<M>,
  record: NoInfer<R>,
): Buffer[] {
  const fields = encodeMessage(recordSchema, { ...record, members: [] });
  fields.writeInt32BE(record.members.length, fields.length - 4);
  return [
    Buffer.concat([encodeMessage(recordHead, head), fields]),
    ...record.members.map((member) => encodeMessage(memberSchema, member)),
  ];
}
