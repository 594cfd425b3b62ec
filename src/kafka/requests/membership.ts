// FindCoordinator, JoinGroup, SyncGroup, Heartbeat and LeaveGroup. Every member is told that another one leads the
// group, so no client computes an assignment (groups/member.ts).
import { ErrorCode, hasCode } from '../../wire/errors.ts';
import { isNameText } from '../../wire/layout.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import { decodeSubscription, encodeAssignment, PROTOCOL_TYPE } from '../groups/consumer-protocol.ts';
import type { GroupMember } from '../groups/member.ts';
import { positionNameOf } from '../groups/names.ts';
import { KafkaCode, KafkaError, KafkaRefusal } from '../protocol/errors.ts';
import {
  array,
  boolean,
  bytes,
  int8,
  int16,
  int32,
  inVersions,
  NO_BYTES,
  nullableString,
  preset,
  since,
  string,
  struct,
  throttleTime,
  until,
  type ValueOf,
} from '../protocol/schema.ts';
import { NO_TRANSACTIONS } from '../records/decode.ts';
import { BROKER_ID, type KafkaCall, kafkaApi, mapLimited } from './api.ts';

/** Clients retry a group request after this code, without looking for another coordinator. */
export const GROUP_BUSY = KafkaCode.COORDINATOR_LOAD_IN_PROGRESS;

const GROUP_KEY = 0;
const NO_BROKER = { id: -1, host: '', port: -1 };
const ABSENT_LEADER = 'sidelog';
const SESSION_MS_MIN = 1_000;
const SESSION_MS_MAX = 1_800_000;
const MEMBER_ID_LENGTH_MAX = 255;
/**
 * From this version of JoinGroup on, a client can be given its id first. A lost response then leaves no lease
 * behind.
 */
const ID_FIRST_VERSION = 4;
/**
 * A request waits this long for the leaders of the member's logs, so that one unavailable log does not delay the
 * others.
 */
const LEASE_WAIT_MS = 500;
const REFUSAL_DELAY_MS = 500;

/** Static members are treated like all others. */
export const instanceId = preset(nullableString, null);
export const memberFields = { group: string, generation: int32, memberId: string };
const reason = preset(nullableString, null);
const protocolType = preset(nullableString, PROTOCOL_TYPE);

export const FIND_COORDINATOR = kafkaApi({
  key: 10,
  name: 'FindCoordinator',
  versions: [0, 4],
  flexibleSince: 3,
  request: struct({
    key: until(3, preset(string, '')),
    keyType: since(1, int8, GROUP_KEY),
    keys: since(4, preset(array(string), [])),
  }),
  response: struct({
    throttleTime: since(1, throttleTime),
    error: until(3, int16),
    message: inVersions(1, 3, nullableString),
    id: until(3, int32),
    host: until(3, string),
    port: until(3, int32),
    coordinators: since(
      4,
      array(
        struct({ key: string, id: int32, host: string, port: int32, error: int16, message: nullableString }),
      ),
    ),
  }),
  isListing: true,
  serve({ caller }, { keyType, keys = [] }) {
    const found =
      keyType === GROUP_KEY
        ? { error: KafkaCode.NONE, message: null, id: BROKER_ID, ...caller.entry.broker }
        : {
            error: caller.refuse(KafkaCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED, NO_TRANSACTIONS),
            message: NO_TRANSACTIONS,
            ...NO_BROKER,
          };
    return { ...found, coordinators: keys.map((key) => ({ key, ...found })) };
  },
});

const joinRequest = struct({
  group: string,
  sessionTimeoutMs: int32,
  rebalanceTimeoutMs: since(1, int32, 0),
  memberId: string,
  instanceId: since(5, instanceId),
  protocolType: string,
  protocols: array(struct({ name: string, metadata: bytes })),
  reason: since(8, reason),
});

const joinResponse = struct({
  throttleTime: since(2, throttleTime),
  error: int16,
  generation: int32,
  protocolType: since(7, protocolType),
  protocol: string,
  leader: string,
  skipsAssignment: since(9, preset(boolean, false)),
  memberId: string,
  members: preset(array(struct({ memberId: string, instanceId: since(5, instanceId), metadata: bytes })), []),
});

export const JOIN_GROUP = kafkaApi({
  key: 11,
  name: 'JoinGroup',
  versions: [0, 9],
  flexibleSince: 6,
  request: joinRequest,
  response: joinResponse,
  serve: joinGroup,
});

export const SYNC_GROUP = kafkaApi({
  key: 14,
  name: 'SyncGroup',
  versions: [0, 5],
  flexibleSince: 4,
  request: struct({
    ...memberFields,
    instanceId: since(3, instanceId),
    protocolType: since(5, protocolType),
    protocol: since(5, preset(nullableString, null)),
    assignments: preset(array(struct({ memberId: string, assignment: bytes })), []),
  }),
  response: struct({
    throttleTime: since(1, throttleTime),
    error: int16,
    protocolType: since(5, protocolType),
    protocol: since(5, nullableString),
    assignment: bytes,
  }),
  isListing: true,
  serve({ caller }, request) {
    try {
      const { protocol, assignment } = requireMember(caller, request);
      return { error: KafkaCode.NONE, protocol, assignment: encodeAssignment(assignment) };
    } catch (error) {
      return { error: caller.report(error, GROUP_BUSY).code, protocol: null, assignment: NO_BYTES };
    }
  },
});

export const HEARTBEAT = kafkaApi({
  key: 12,
  name: 'Heartbeat',
  versions: [0, 4],
  flexibleSince: 4,
  request: struct({ ...memberFields, instanceId: since(3, instanceId) }),
  response: struct({ throttleTime: since(1, throttleTime), error: int16 }),
  async serve({ caller }, request) {
    try {
      const member = requireMember(caller, request);
      await waitBriefly(caller, member.refresh(caller.logs));
      return { error: member.mustRejoin() ? KafkaCode.REBALANCE_IN_PROGRESS : KafkaCode.NONE };
    } catch (error) {
      return { error: caller.report(error, GROUP_BUSY).code };
    }
  },
});

export const LEAVE_GROUP = kafkaApi({
  key: 13,
  name: 'LeaveGroup',
  versions: [0, 5],
  flexibleSince: 4,
  request: struct({
    group: string,
    memberId: until(2, preset(string, '')),
    members: since(3, preset(array(struct({ memberId: string, instanceId, reason: since(5, reason) })), [])),
  }),
  response: struct({
    throttleTime: since(1, throttleTime),
    error: int16,
    members: since(3, array(struct({ memberId: string, instanceId, error: int16 }))),
  }),
  async serve({ caller }, { group, memberId = '', members }) {
    if (members === undefined) return { error: await leave(caller, group, memberId), members: [] };
    const results = await mapLimited(caller, members, async (member) => {
      return { ...member, error: await leave(caller, group, member.memberId) };
    });
    // Clients expect only this code for a single member, and the others for the whole request.
    const failed = results.find(
      ({ error }) => error !== KafkaCode.NONE && error !== KafkaCode.UNKNOWN_MEMBER_ID,
    );
    return { error: failed?.error ?? KafkaCode.NONE, members: results };
  },
});

async function leave(caller: KafkaCaller, group: string, memberId: string): Promise<KafkaCode> {
  try {
    const member = caller.front.members.find(caller.identity.name, positionNameOf(group), memberId);
    if (member === null) throw new KafkaError(KafkaCode.UNKNOWN_MEMBER_ID);
    await waitBriefly(caller, caller.front.members.remove(member));
    return KafkaCode.NONE;
  } catch (error) {
    return caller.report(error, GROUP_BUSY).code;
  }
}

/**
 * An unknown member also gets ILLEGAL_GENERATION, where Kafka sends UNKNOWN_MEMBER_ID. The client then rejoins under
 * the same id, and so does not wait for the lease that it held on another node.
 */
export function requireMember(
  { front, identity }: KafkaCaller,
  { group, generation, memberId }: { group: string; generation: number; memberId: string },
): GroupMember {
  const member = front.members.find(identity.name, positionNameOf(group), memberId);
  if (member?.generation !== generation) throw new KafkaError(KafkaCode.ILLEGAL_GENERATION);
  member.keepAlive();
  return member;
}

function waitBriefly({ alarms, front }: KafkaCaller, work: Promise<unknown>): Promise<void> {
  return alarms.waitUntil(front.nowMs + LEASE_WAIT_MS, work);
}

async function joinGroup(
  { caller, version }: KafkaCall,
  request: ValueOf<typeof joinRequest>,
): Promise<ValueOf<typeof joinResponse>> {
  const refused = { generation: -1, protocol: '', leader: '', memberId: request.memberId };
  try {
    checkJoin(request);
    const memberId = request.memberId || caller.front.service.parts.context.randomBytes(16).toString('hex');
    if (request.memberId === '' && version >= ID_FIRST_VERSION)
      return { ...refused, error: KafkaCode.MEMBER_ID_REQUIRED, memberId };
    const { generation, protocol } = await join(caller, { ...request, memberId });
    return { error: KafkaCode.NONE, generation, protocol, leader: ABSENT_LEADER, memberId };
  } catch (error) {
    return { ...refused, error: caller.report(error, GROUP_BUSY).code };
  }
}

function checkJoin({
  group,
  sessionTimeoutMs,
  memberId,
  protocolType,
  protocols,
}: ValueOf<typeof joinRequest>): void {
  positionNameOf(group);
  if (sessionTimeoutMs < SESSION_MS_MIN || sessionTimeoutMs > SESSION_MS_MAX) {
    const message = `session.timeout.ms must be ${SESSION_MS_MIN} to ${SESSION_MS_MAX}`;
    throw new KafkaRefusal(KafkaCode.INVALID_SESSION_TIMEOUT, message);
  }
  if (memberId.length > MEMBER_ID_LENGTH_MAX || memberId === ABSENT_LEADER)
    throw new KafkaError(KafkaCode.UNKNOWN_MEMBER_ID);
  const name = protocols[0]?.name ?? '';
  // Kafka Streams is a consumer too, but only its own leader can compute its assignments.
  if (
    protocolType !== PROTOCOL_TYPE ||
    name === '' ||
    name === 'stream' ||
    name.length > MEMBER_ID_LENGTH_MAX
  ) {
    const message =
      'sidelog has groups only for plain consumers, and not for Kafka Streams or distributed Connect';
    throw new KafkaRefusal(KafkaCode.INCONSISTENT_GROUP_PROTOCOL, message);
  }
}

async function join(caller: KafkaCaller, request: ValueOf<typeof joinRequest>): Promise<GroupMember> {
  const { front, logs, clientId } = caller;
  const { memberId, sessionTimeoutMs: leaseMs } = request;
  const group = positionNameOf(request.group);
  const { name, metadata } = request.protocols[0]!;
  const { topics, owned } = decodeSubscription(metadata);
  // A log cannot have any other name. The client learns that from Metadata.
  const wanted = new Set([...topics].filter(isNameText));
  const claimant = { group, memberId, clientId, clientHost: caller.address, leaseMs };
  const member = front.members.join(caller.identity.name, claimant, wanted.size);
  member.beginJoin(name, Math.max(request.rebalanceTimeoutMs, leaseMs));
  await waitBriefly(caller, Promise.all([member.subscribe(logs, wanted), member.refresh(logs)]));
  const refusal = member.refusals.find(
    (error) => hasCode(error, ErrorCode.FORBIDDEN) || hasCode(error, ErrorCode.UNSUPPORTED_FEATURE),
  );
  if (refusal !== undefined) {
    void front.members.remove(member);
    // Some frameworks join again at once after an error.
    await caller.alarms.waitUntil(front.nowMs + REFUSAL_DELAY_MS);
    throw refusal.status === ErrorCode.FORBIDDEN
      ? new KafkaRefusal(KafkaCode.GROUP_AUTHORIZATION_FAILED, refusal.message)
      : refusal;
  }
  member.assign(owned);
  return member;
}
