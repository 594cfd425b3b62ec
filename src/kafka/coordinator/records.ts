// The layout of a group's record in `$kafka-groups`. docs/internals/kafka.md describes it.
import {
  array,
  boolean,
  bytes,
  int8,
  int32,
  int64,
  string,
  struct,
  type ValueOf,
} from '../protocol/schema.ts';
import { partitionFields, profileFields, protocols } from './messages.ts';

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
  /** The first generation of this holding. A commit from an earlier one is refused. */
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

export const GroupKind = { CLASSIC: 0, CONSUMER: 1 } as const;

/** `kind` says which of the next two layouts follows. */
export const recordHead = struct({ kind: int8, logUid: string });

export const classicRecord = struct({
  generation: int32,
  /** The latest generation whose assignment is complete. */
  assignedGeneration: int32,
  isPreparing: boolean,
  protocolType: string,
  protocol: string,
  /** The id of the member that assigns the partitions, or '' if the coordinator does. */
  leader: string,
  members: array(
    struct({
      ...memberFields,
      protocols,
      assignment: bytes,
      /** The JoinGroup request to which the current generation is the response. */
      ticket: int64,
    }),
  ),
});
export type ClassicRecord = ValueOf<typeof classicRecord>;

export const consumerRecord = struct({
  generation: int32,
  members: array(struct({ ...memberFields, epoch: int32, previousEpoch: int32 })),
});
export type ConsumerRecord = ValueOf<typeof consumerRecord>;
