// The calls that a node makes to the coordinator on behalf of its clients. Their layouts are fixed,
// so a later change needs a new call.
import {
  array,
  boolean,
  bytes,
  int32,
  int64,
  MessageReader,
  nullableArray,
  nullableString,
  type Schema,
  string,
  struct,
  type ValueOf,
  copiedBytes,
} from '../../kafka-wire/schema.ts';

export const partitionFields = { topic: string, index: int32 };
const partitions = array(struct(partitionFields));
const nothing = struct({});

/** What a client says about itself when it joins. */
export const profileFields = {
  memberId: string,
  /** Set for a static member. */
  instanceId: nullableString,
  clientId: string,
  clientHost: string,
};
/** A member as it names itself in later requests. Under KIP-848, `generation` is its epoch. */
const senderFields = { memberId: string, instanceId: nullableString, generation: int32 };
export type Sender = ValueOf<ReturnType<typeof struct<typeof senderFields>>>;

export const protocols = array(struct({ name: string, metadata: copiedBytes }));
/** The number of topics to which the members of the caller's identity may subscribe together, or −1. */
const subscriptionsMax = int64;

const joinRequest = struct({
  ...profileFields,
  /** Whether the calling node has just made up the member's id. */
  isNew: boolean,
  /** Identifies one JoinGroup request, which reaches the coordinator repeatedly while it waits. */
  ticket: int64,
  sessionMs: int32,
  rebalanceMs: int32,
  protocolType: string,
  protocols,
  /** A group that does not consist of consumers has its own name as its only topic. */
  topics: array(string),
  /** The partitions that a cooperative member keeps reading while it joins. */
  owned: partitions,
  subscriptionsMax,
});

const joinResponse = struct({
  generation: int32,
  protocol: string,
  leader: string,
  skipsAssignment: boolean,
  members: array(struct({ memberId: string, instanceId: nullableString, metadata: bytes })),
});

const syncRequest = struct({
  ...senderFields,
  assignments: array(struct({ memberId: string, assignment: bytes })),
});

/** A ConsumerGroupHeartbeat. Null and −1 mean that a field has not changed. */
const reconcileFields = {
  ...profileFields,
  generation: int32,
  rebalanceMs: int32,
  topics: nullableArray(string),
  owned: nullableArray(struct(partitionFields)),
  subscriptionsMax,
};

/** The assignor that a member has named, and the default of the node through which it has joined. */
export const assignorFields = { assignor: nullableString, defaultAssignor: nullableString };

const reconcileResponse = struct({
  generation: int32,
  heartbeatMs: int32,
  /** Null if the member has acknowledged its assignment. */
  assigned: nullableArray(struct(partitionFields)),
});

/**
 * The `logUid` of a verdict on a commit in another member's partition. Such a commit is never stored. It succeeds if
 * the group has reached its offset, and otherwise gets the verdict's error.
 */
export const OTHERS_PARTITION = 'ignored';

const stampResponse = struct({
  stamp: int64,
  stampedAt: struct({ term: int64, ms: int64 }),
  /** The member's session timeout, or 0 for a client that is not a member. */
  sessionMs: int32,
  /** For each partition: Kafka's error code, and the uid of the log that the member was assigned, or ''. */
  verdicts: array(struct({ code: int32, logUid: string })),
});

const summaryFields = { type: string, state: string, protocolType: string };

const describedGroup = struct({
  ...summaryFields,
  protocol: string,
  generation: int32,
  members: array(
    struct({
      ...profileFields,
      generation: int32,
      topics: array(string),
      assigned: partitions,
      target: partitions,
      /** The member's own bytes under the classic protocol. They are empty if some of its topics are hidden. */
      metadata: bytes,
      assignment: bytes,
    }),
  ),
});
export type DescribedGroup = ValueOf<typeof describedGroup>;

const readersResponse = array(
  struct({
    group: string,
    state: string,
    members: array(struct({ ...profileFields, partitions: array(int32) })),
  }),
);

const fetchedRequest = struct({
  clientId: string,
  clientHost: string,
  partitions: array(struct({ ...partitionFields, offset: int64 })),
});

const subscriptionsResponse = array(
  struct({ group: string, topic: string, starts: array(struct({ index: int32, offset: int64 })) }),
);

export const CALLS = {
  /** Reserves a member id, with which the client then joins. */
  issue: { request: struct({ memberId: string, sessionMs: int32 }), response: nothing },
  join: { request: joinRequest, response: joinResponse },
  sync: {
    request: syncRequest,
    response: struct({ protocolType: string, protocol: string, assignment: bytes }),
  },
  heartbeat: { request: struct(senderFields), response: nothing },
  /** An empty `memberId` names the static member with that `instanceId`. */
  leave: { request: struct({ memberId: string, instanceId: nullableString }), response: nothing },
  /** Only a peer of release 0.10 sends this call, until it learns that the active version has risen from 7. */
  reconcile: { request: struct(reconcileFields), response: reconcileResponse },
  reconcileWithAssignor: {
    request: struct({ ...reconcileFields, ...assignorFields }),
    response: reconcileResponse,
  },
  /** Decides whether the sender may commit in these partitions. A generation below 0 stands for a non-member. */
  stamp: { request: struct({ ...senderFields, partitions }), response: stampResponse },
  /** The current stamp, and the topics in which a member may have a predecessor. No client sees the response. */
  fence: { request: nothing, response: struct({ stamp: int64, topics: array(string) }) },
  /** The next three leave out the members that have no topic which the caller may consume. */
  describe: { request: nothing, response: describedGroup },
  list: { request: nothing, response: array(struct({ name: string, ...summaryFields })) },
  readers: { request: struct({ topic: string }), response: readersResponse },
  /** The offsets of a connection's first Fetch in these partitions. */
  fetched: { request: fetchedRequest, response: nothing },
  /** The groups whose members subscribe to a topic, or to any. No client sees the response. */
  subscriptions: { request: struct({ topic: nullableString }), response: subscriptionsResponse },
} as const;

export type CallName = keyof typeof CALLS;
export type CallRequest<Name extends CallName> = ValueOf<(typeof CALLS)[Name]['request']>;
export type CallResponse<Name extends CallName> = ValueOf<(typeof CALLS)[Name]['response']>;

/** The name of a call, with its request. */
export type Call = { [Name in CallName]: { name: Name; request: CallRequest<Name> } }[CallName];

/** Decodes what a node has encoded, so the limit on a client's array elements does not apply. */
export function decodeMessage<T>(schema: Schema<T>, message: Buffer): T {
  const r = new MessageReader(message);
  r.elementsLeft = message.length;
  return schema.read(r);
}
