// ConsumerGroupDescribe, for the groups that have members under KIP-848. For any other group, clients fall back to
// DescribeGroups.
import type { TopicPartition } from '../../wire/partitions.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import { byTopic } from '../groups/consumer-protocol.ts';
import { askCoordinator } from '../groups/coordinator-calls.ts';
import { findPositionName } from '../groups/names.ts';
import { KafkaCode } from '../../kafka-wire/errors.ts';
import {
  array,
  authorizedOperations,
  boolean,
  int8,
  int16,
  int32,
  nullableString,
  preset,
  since,
  string,
  struct,
  throttleTime,
  uuid,
  type ValueOf,
} from '../../kafka-wire/schema.ts';
import { kafkaApi, mapLimited } from './api.ts';
import { GROUP_BUSY } from './membership.ts';

const CONSUMER_MEMBER = 1;

const none = preset(nullableString, null);
const assignment = struct({ topics: array(struct({ id: uuid, name: string, partitions: array(int32) })) });

const describedGroup = struct({
  error: int16,
  message: nullableString,
  name: string,
  state: string,
  epoch: int32,
  assignmentEpoch: int32,
  assignor: string,
  members: array(
    struct({
      memberId: string,
      instanceId: nullableString,
      rack: none,
      generation: int32,
      clientId: string,
      clientHost: string,
      topics: array(string),
      topicPattern: none,
      assigned: assignment,
      target: assignment,
      type: since(1, preset(int8, CONSUMER_MEMBER)),
    }),
  ),
  operations: authorizedOperations,
});

export const CONSUMER_GROUP_DESCRIBE = kafkaApi({
  key: 69,
  name: 'ConsumerGroupDescribe',
  versions: [0, 1],
  flexibleSince: 0,
  request: struct({ names: array(string), includeOperations: preset(boolean, false) }),
  response: struct({ throttleTime, groups: array(describedGroup) }),
  isListing: true,
  async serve({ caller }, { names }) {
    return { groups: await mapLimited(caller, [...new Set(names)], (name) => describe(caller, name)) };
  },
});

async function describe(caller: KafkaCaller, name: string): Promise<ValueOf<typeof describedGroup>> {
  const blank = { name, message: null, state: '', epoch: 0, assignmentEpoch: 0, assignor: '', members: [] };
  const position = findPositionName(name);
  try {
    const group = position === null ? null : await askCoordinator(caller, position, 'describe');
    if (group?.type !== 'consumer')
      return {
        ...blank,
        error: KafkaCode.GROUP_ID_NOT_FOUND,
        message: 'no member uses group.protocol=consumer',
      };
    const { state, generation: epoch, protocol: assignor } = group;
    const members = group.members.map((member) => {
      return {
        ...member,
        assigned: toAssignment(caller, member.assigned),
        target: toAssignment(caller, member.target),
      };
    });
    return { ...blank, error: KafkaCode.NONE, state, epoch, assignmentEpoch: epoch, assignor, members };
  } catch (error) {
    return { ...blank, error: caller.report(error, GROUP_BUSY).code };
  }
}

function toAssignment(
  { front }: KafkaCaller,
  partitions: readonly TopicPartition[],
): ValueOf<typeof assignment> {
  return { topics: byTopic(partitions).map((topic) => ({ ...topic, id: front.topicIds.idOf(topic.name) })) };
}
