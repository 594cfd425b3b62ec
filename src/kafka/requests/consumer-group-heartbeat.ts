// ConsumerGroupHeartbeat, the only request with which a member takes part in a group under KIP-848.
import { isNameText } from '../../wire/layout.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import { CONSUMER_SESSION_MS, Epoch } from '../coordinator/consumer-group.ts';
import { byTopic, partitionsIn } from '../groups/consumer-protocol.ts';
import { callCoordinator, requireConsume, subscriptionsMaxOf } from '../groups/coordinator-calls.ts';
import { newMemberId } from '../groups/member-ids.ts';
import { positionNameOf } from '../groups/names.ts';
import { KafkaCode, KafkaRefusal } from '../../kafka-wire/errors.ts';
import {
  array,
  int16,
  int32,
  int8,
  nullableArray,
  nullableString,
  nullableText,
  preset,
  type Schema,
  since,
  string,
  struct,
  throttleTime,
  uuid,
  type ValueOf,
} from '../../kafka-wire/schema.ts';
import { kafkaApi } from './api.ts';
import { checkIds, GROUP_BUSY, instanceId } from './membership.ts';

const ASSIGNORS = ['range', 'uniform'];

const unchanged = preset(nullableString, null);
const topicPartitions = struct({ id: uuid, partitions: array(int32) });

function nullableStruct<T>(fields: Schema<T>): Schema<T | null> {
  return {
    read: (r) => (int8.read(r) < 0 ? null : fields.read(r)),
    write(w, value) {
      int8.write(w, value === null ? -1 : 1);
      if (value !== null) fields.write(w, value);
    },
  };
}

/** Null and −1 mean that a field has not changed since the member's previous heartbeat. */
const request = struct({
  group: string,
  memberId: string,
  memberEpoch: int32,
  instanceId,
  rack: preset(nullableText, null),
  rebalanceTimeoutMs: int32,
  topics: nullableArray(string),
  topicPattern: since(1, unchanged),
  assignor: unchanged,
  owned: nullableArray(topicPartitions),
});

const response = struct({
  throttleTime,
  error: int16,
  message: nullableString,
  memberId: nullableString,
  memberEpoch: int32,
  heartbeatIntervalMs: int32,
  assignment: nullableStruct(struct({ topics: array(topicPartitions) })),
});

export const CONSUMER_GROUP_HEARTBEAT = kafkaApi({
  key: 68,
  name: 'ConsumerGroupHeartbeat',
  versions: [0, 1],
  flexibleSince: 0,
  request,
  response,
  async serve({ caller }, fields) {
    try {
      return await heartbeat(caller, fields);
    } catch (cause) {
      const { code: error, message } = caller.report(cause, GROUP_BUSY);
      return { error, message, memberId: null, memberEpoch: 0, heartbeatIntervalMs: 0, assignment: null };
    }
  },
});

async function heartbeat(
  caller: KafkaCaller,
  fields: ValueOf<typeof request>,
): Promise<ValueOf<typeof response>> {
  const { front, clientId, address: clientHost } = caller;
  const { memberEpoch: generation, instanceId = null, rebalanceTimeoutMs: rebalanceMs } = fields;
  const group = positionNameOf(fields.group);
  checkHeartbeat(fields);
  const memberId = fields.memberId || newMemberId(caller);
  const topics = fields.topics && [...new Set(fields.topics)].filter(isNameText);
  if (topics !== null) await requireConsume(caller, topics);
  const named = fields.owned?.map(({ id, partitions }) => ({
    name: front.topicIds.nameOf(id) ?? '',
    partitions,
  }));
  front.commits.noteMember(caller, CONSUMER_SESSION_MS);
  const result = await callCoordinator(caller, group, 'reconcileWithAssignor', {
    ...{ memberId, instanceId, clientId, clientHost, generation, rebalanceMs, topics },
    owned: named === undefined ? null : partitionsIn(named),
    assignor: fields.assignor ?? null,
    defaultAssignor: front.options.assignor ?? 'uniform',
    subscriptionsMax: subscriptionsMaxOf(caller),
  });
  const assigned = result.assigned && byTopic(result.assigned);
  // The coordinator may know a new topic, and therefore its id, before this node does.
  const { directory } = front.service.parts;
  if (assigned?.some(({ name }) => directory.find(name) === null)) await directory.refresh();
  return {
    error: KafkaCode.NONE,
    message: null,
    memberId,
    memberEpoch: result.generation,
    heartbeatIntervalMs: result.heartbeatMs,
    assignment: assigned && {
      topics: assigned.map(({ name, partitions }) => ({ id: front.topicIds.idOf(name), partitions })),
    },
  };
}

function checkHeartbeat(fields: ValueOf<typeof request>): void {
  const { memberEpoch, topicPattern, assignor = null } = fields;
  checkIds(fields.memberId, fields.instanceId);
  // A client's pattern could take exponential time in this runtime's engine.
  if (topicPattern) {
    const message = 'sidelog does not match topic patterns: list the topics, or set group.protocol=classic';
    throw new KafkaRefusal(KafkaCode.INVALID_REGULAR_EXPRESSION, message);
  }
  if (assignor !== null && !ASSIGNORS.includes(assignor))
    throw new KafkaRefusal(
      KafkaCode.UNSUPPORTED_ASSIGNOR,
      `group.remote.assignor must be ${ASSIGNORS.join(' or ')}`,
    );
  if (memberEpoch < Epoch.RESTART)
    throw new KafkaRefusal(KafkaCode.INVALID_REQUEST, `a member's epoch must be at least ${Epoch.RESTART}`);
  if (memberEpoch === Epoch.JOIN && (fields.topics === null || fields.rebalanceTimeoutMs < 0)) {
    const message = "a member's first heartbeat must have its topics and its rebalance timeout";
    throw new KafkaRefusal(KafkaCode.INVALID_REQUEST, message);
  }
}
