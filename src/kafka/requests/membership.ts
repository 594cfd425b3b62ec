// FindCoordinator, and the classic group protocol: JoinGroup, SyncGroup, Heartbeat and LeaveGroup. This node passes
// them to the coordinator.
import { KAFKA_GROUPS_LOG } from '../../wire/hidden-logs.ts';
import { isNameText } from '../../wire/layout.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import { isBeyondReach } from '../connection/cut-off.ts';
import type { CallResponse } from '../coordinator/messages.ts';
import { ABSENT_LEADER, decodeSubscription, PROTOCOL_TYPE } from '../groups/consumer-protocol.ts';
import { callCoordinator, requireConsume, subscriptionsMaxOf } from '../groups/coordinator-calls.ts';
import { newMemberId } from '../groups/member-ids.ts';
import { positionNameOf } from '../groups/names.ts';
import { KafkaCode, KafkaError, KafkaRefusal } from '../../kafka-wire/errors.ts';
import {
  array,
  boolean,
  bytes,
  int16,
  int32,
  int8,
  inVersions,
  NO_BYTES,
  nullableString,
  nullableText,
  preset,
  since,
  string,
  struct,
  throttleTime,
  until,
  type ValueOf,
} from '../../kafka-wire/schema.ts';
import { randomId } from '../random-id.ts';
import { NO_TRANSACTIONS } from '../records/decode.ts';
import { BrokerView } from '../topics/brokers.ts';
import { type KafkaCall, kafkaApi, mapLimited } from './api.ts';

/** Clients retry a group request after this code, without looking for another coordinator. */
export const GROUP_BUSY = KafkaCode.COORDINATOR_LOAD_IN_PROGRESS;
/** Java's consumer fails on GROUP_BUSY in a Heartbeat, and other clients do in a SyncGroup. */
const MEMBER_BUSY = KafkaCode.COORDINATOR_NOT_AVAILABLE;

const GROUP_KEY = 0;
const NO_BROKER = { id: -1, host: '', port: -1 };
const SESSION_MS_MIN = 1_000;
const SESSION_MS_MAX = 1_800_000;
const ID_LENGTH_MAX = 255;
const PROTOCOLS_MAX = 32;
/** From this version of JoinGroup on, a client is given its id first. A lost response then leaves no member behind. */
const ID_FIRST_VERSION = 4;

export const instanceId = preset(nullableString, null);
export const memberFields = { group: string, generation: int32, memberId: string };
const reason = preset(nullableText, null);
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
  async serve({ caller }, { keyType, keys = [] }) {
    if (isBeyondReach(caller.front, KAFKA_GROUPS_LOG)) {
      caller.end();
      return null;
    }
    const found =
      keyType === GROUP_KEY
        ? { error: KafkaCode.NONE, message: null, ...new BrokerView(caller).coordinator }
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
  async serve({ caller }, request) {
    const { group, instanceId = null, assignments = [] } = request;
    try {
      const sync = { ...request, instanceId, assignments };
      return {
        error: KafkaCode.NONE,
        ...(await callCoordinator(caller, positionNameOf(group), 'sync', sync)),
      };
    } catch (error) {
      return { error: caller.report(error, MEMBER_BUSY).code, protocol: null, assignment: NO_BYTES };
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
    const { group, instanceId = null } = request;
    try {
      await callCoordinator(caller, positionNameOf(group), 'heartbeat', { ...request, instanceId });
      return { error: KafkaCode.NONE };
    } catch (error) {
      return { error: caller.report(error, MEMBER_BUSY).code };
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
    if (members === undefined) return { error: await leave(caller, group, memberId, null), members: [] };
    const results = await mapLimited(caller, members, async (member) => {
      return { ...member, error: await leave(caller, group, member.memberId, member.instanceId ?? null) };
    });
    // Clients expect only these codes for a single member, and the others for the whole request.
    const memberCodes: KafkaCode[] = [
      KafkaCode.NONE,
      KafkaCode.UNKNOWN_MEMBER_ID,
      KafkaCode.FENCED_INSTANCE_ID,
    ];
    const failed = results.find(({ error }) => !memberCodes.includes(error));
    return { error: failed?.error ?? KafkaCode.NONE, members: results };
  },
});

async function leave(
  caller: KafkaCaller,
  group: string,
  memberId: string,
  instanceId: string | null,
): Promise<KafkaCode> {
  try {
    await callCoordinator(caller, positionNameOf(group), 'leave', { memberId, instanceId });
    return KafkaCode.NONE;
  } catch (error) {
    return caller.report(error, GROUP_BUSY).code;
  }
}

/** @throws KafkaError unless the ids of a member have an acceptable length */
export function checkIds(memberId: string, instanceId: string | null = null): void {
  if (memberId.length > ID_LENGTH_MAX || memberId === ABSENT_LEADER)
    throw new KafkaError(KafkaCode.UNKNOWN_MEMBER_ID);
  if (instanceId === '' || (instanceId?.length ?? 0) > ID_LENGTH_MAX)
    throw new KafkaRefusal(
      KafkaCode.INVALID_REQUEST,
      `group.instance.id must have 1 to ${ID_LENGTH_MAX} characters`,
    );
}

type JoinRequest = ValueOf<typeof joinRequest>;

async function joinGroup(
  { caller, version }: KafkaCall,
  request: JoinRequest,
): Promise<ValueOf<typeof joinResponse>> {
  const { protocolType, instanceId = null } = request;
  const refused = { generation: -1, protocol: '', leader: '', memberId: request.memberId };
  try {
    checkJoin(request);
    const memberId = request.memberId || newMemberId(caller);
    const needsId = request.memberId === '' && version >= ID_FIRST_VERSION;
    const invitation = { ...refused, error: KafkaCode.MEMBER_ID_REQUIRED, memberId };
    const joined = await join(caller, request, memberId, needsId && instanceId === null);
    return joined === null ? invitation : { ...joined, error: KafkaCode.NONE, protocolType, memberId };
  } catch (error) {
    return { ...refused, error: caller.report(error, GROUP_BUSY).code };
  }
}

function checkJoin({
  group,
  sessionTimeoutMs,
  memberId,
  instanceId,
  protocolType,
  protocols,
}: JoinRequest): void {
  positionNameOf(group);
  if (sessionTimeoutMs < SESSION_MS_MIN || sessionTimeoutMs > SESSION_MS_MAX) {
    const message = `session.timeout.ms must be ${SESSION_MS_MIN} to ${SESSION_MS_MAX}`;
    throw new KafkaRefusal(KafkaCode.INVALID_SESSION_TIMEOUT, message);
  }
  checkIds(memberId, instanceId);
  const names = [protocolType, ...protocols.map(({ name }) => name)];
  const hasBadName = names.some((name) => name === '' || name.length > ID_LENGTH_MAX);
  if (hasBadName || protocols.length === 0 || protocols.length > PROTOCOLS_MAX) {
    const message = `a member must offer 1 to ${PROTOCOLS_MAX} assignors, with names of 1 to 255 characters`;
    throw new KafkaRefusal(KafkaCode.INCONSISTENT_GROUP_PROTOCOL, message);
  }
}

/** Resolves once all members have joined. With `needsId`, it only reserves the id, and resolves with null. */
async function join(
  caller: KafkaCaller,
  request: JoinRequest,
  memberId: string,
  needsId: boolean,
): Promise<CallResponse<'join'> | null> {
  const { front, clientId, address: clientHost } = caller;
  const { sessionTimeoutMs: sessionMs, instanceId = null, protocolType, protocols } = request;
  const group = positionNameOf(request.group);
  const subscription =
    protocolType === PROTOCOL_TYPE
      ? decodeSubscription(protocols[0]!.metadata)
      : { topics: [group], owned: [] };
  // A log cannot have any other name. The client learns that from Metadata.
  const topics = [...subscription.topics].filter(isNameText);
  await requireConsume(caller, topics);
  front.commits.noteMember(caller, sessionMs);
  if (needsId) return callCoordinator(caller, group, 'issue', { memberId, sessionMs }).then(() => null);
  const call = {
    ...{ memberId, instanceId, clientId, clientHost, sessionMs, protocolType, protocols, topics },
    owned: subscription.owned,
    rebalanceMs: request.rebalanceTimeoutMs > 0 ? request.rebalanceTimeoutMs : sessionMs,
    ticket: randomId(front.service),
    subscriptionsMax: subscriptionsMaxOf(caller),
  };
  return callCoordinator(
    caller,
    group,
    'join',
    { ...call, isNew: request.memberId === '' },
    { ...call, isNew: false },
  );
}
