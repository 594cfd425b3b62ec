// ListGroups, DescribeGroups, DeleteGroups and OffsetDelete. Every position counts as a group, whichever protocol has
// stored it.
import { NONE } from '../../wire/limits.ts';
import type { TopicPartition } from '../../wire/partitions.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import type { DescribedGroup } from '../coordinator/messages.ts';
import { encodeAssignment, encodeSubscription, PROTOCOL_TYPE } from '../groups/consumer-protocol.ts';
import { GroupLookup } from '../groups/lookup.ts';
import { groupNameOf, positionNameOf } from '../groups/names.ts';
import { NON_MEMBER } from '../groups/stamped-commits.ts';
import { KafkaCode, KafkaError } from '../../kafka-wire/errors.ts';
import {
  array,
  authorizedOperations,
  boolean,
  bytes,
  int16,
  int32,
  preset,
  since,
  string,
  struct,
  throttleTime,
  topicsOf,
  type ValueOf,
} from '../../kafka-wire/schema.ts';
import { BrokerView } from '../topics/brokers.ts';
import { arrangeLike, kafkaApi, mapLimited } from './api.ts';
import { GROUP_BUSY, instanceId } from './membership.ts';
import { commitOffsets } from './offset-commit.ts';

export const LIST_GROUPS = kafkaApi({
  key: 16,
  name: 'ListGroups',
  versions: [0, 5],
  flexibleSince: 3,
  request: struct({
    states: since(4, preset(array(string), [])),
    types: since(5, preset(array(string), [])),
  }),
  response: struct({
    throttleTime: since(1, throttleTime),
    error: int16,
    groups: array(
      struct({
        name: string,
        protocolType: string,
        state: since(4, string),
        type: since(5, string),
      }),
    ),
  }),
  isListing: true,
  async serve({ caller }, { states, types }) {
    const { coordinator, self } = new BrokerView(caller);
    // Clients ask every broker, and concatenate the lists.
    if (coordinator !== self) return { error: KafkaCode.NONE, groups: [] };
    try {
      const [hasState, hasType] = [filterOf(states), filterOf(types)];
      const groups = (await new GroupLookup(caller).list())
        .map((group) => ({ ...group, name: groupNameOf(group.name) }))
        .filter(({ state, type }) => hasState(state) && hasType(type))
        .sort((a, b) => (a.name < b.name ? -1 : 1));
      return { error: KafkaCode.NONE, groups };
    } catch (error) {
      return { error: caller.report(error, GROUP_BUSY).code, groups: [] };
    }
  },
});

const describedGroup = struct({
  error: int16,
  name: string,
  state: string,
  protocolType: string,
  protocol: string,
  members: array(
    struct({
      memberId: string,
      instanceId: since(4, instanceId),
      clientId: string,
      clientHost: string,
      metadata: bytes,
      assignment: bytes,
    }),
  ),
  operations: since(3, authorizedOperations),
});

export const DESCRIBE_GROUPS = kafkaApi({
  key: 15,
  name: 'DescribeGroups',
  versions: [0, 5],
  flexibleSince: 5,
  request: struct({ names: array(string), includeOperations: since(3, preset(boolean, false)) }),
  response: struct({ throttleTime: since(1, throttleTime), groups: array(describedGroup) }),
  isListing: true,
  async serve({ caller }, request) {
    const names = [...new Set(request.names)];
    const lookup = new GroupLookup(caller);
    const groups = await mapLimited(caller, names, async (name) => {
      try {
        return describe(name, await lookup.describe(name));
      } catch (error) {
        return { ...describe(name, null), error: caller.report(error, GROUP_BUSY).code };
      }
    });
    return { groups };
  },
});

export const DELETE_GROUPS = kafkaApi({
  key: 42,
  name: 'DeleteGroups',
  versions: [0, 2],
  flexibleSince: 2,
  request: struct({ names: array(string) }),
  response: struct({ throttleTime, results: array(struct({ name: string, error: int16 })) }),
  async serve({ caller }, { names }) {
    const lookup = new GroupLookup(caller);
    // An outdated index would let a position survive the deletion.
    lookup.refresh();
    const results = await mapLimited(caller, names, async (name) => {
      try {
        return { name, error: await deleteGroup(caller, lookup, name) };
      } catch (error) {
        return { name, error: caller.report(error, GROUP_BUSY).code };
      }
    });
    return { results };
  },
});

export const OFFSET_DELETE = kafkaApi({
  key: 47,
  name: 'OffsetDelete',
  versions: [0, 0],
  request: struct({ group: string, topics: topicsOf(int32) }),
  response: struct({ error: int16, throttleTime, topics: topicsOf(struct({ index: int32, error: int16 })) }),
  async serve({ caller }, { group, topics }) {
    try {
      positionNameOf(group);
      if ((await new GroupLookup(caller).describe(group)) === null)
        throw new KafkaError(KafkaCode.GROUP_ID_NOT_FOUND);
      const asked = topics.flatMap(({ name, partitions }) =>
        partitions.map((index) => ({ topic: name, index })),
      );
      const codes = await deleteOffsets(caller, group, asked, KafkaCode.GROUP_SUBSCRIBED_TO_TOPIC);
      const results = asked.map(({ index }, i) => ({ index, error: codes[i]! }));
      // Clients retry this code only if the whole request has it.
      return {
        error: codes.includes(GROUP_BUSY) ? GROUP_BUSY : KafkaCode.NONE,
        topics: arrangeLike(topics, results),
      };
    } catch (error) {
      return { error: caller.report(error, GROUP_BUSY).code, topics: [] };
    }
  },
});

/** Returns `readCode` for a partition whose topic a member reads. */
async function deleteOffsets(
  caller: KafkaCaller,
  group: string,
  partitions: readonly TopicPartition[],
  readCode: KafkaCode,
): Promise<KafkaCode[]> {
  const deletions = partitions.map((partition) => ({ ...partition, offset: NONE }));
  const codes = await commitOffsets(caller, { ...NON_MEMBER, group }, deletions);
  return codes.map((code) => (code === KafkaCode.UNKNOWN_MEMBER_ID ? readCode : code));
}

/** An empty list admits every value. */
function filterOf(values: readonly string[] = []): (value: string) => boolean {
  const admitted = new Set(values.map((value) => value.toLowerCase()));
  return (value) => admitted.size === 0 || admitted.has(value.toLowerCase());
}

function describe(name: string, group: DescribedGroup | null): ValueOf<typeof describedGroup> {
  if (group === null)
    return { error: KafkaCode.NONE, name, state: 'Dead', protocolType: '', protocol: '', members: [] };
  const isRebuilt = ({ metadata }: { metadata: Buffer }): boolean =>
    metadata.length === 0 && group.protocolType === PROTOCOL_TYPE;
  const members = group.members.map((member) =>
    isRebuilt(member)
      ? {
          ...member,
          metadata: encodeSubscription(member.topics),
          assignment: encodeAssignment(member.assigned),
        }
      : member,
  );
  return { ...group, error: KafkaCode.NONE, name, members };
}

async function deleteGroup(caller: KafkaCaller, lookup: GroupLookup, name: string): Promise<KafkaCode> {
  const group = await lookup.describe(name);
  if (group === null) throw new KafkaError(KafkaCode.GROUP_ID_NOT_FOUND);
  if (group.members.length > 0) throw new KafkaError(KafkaCode.NON_EMPTY_GROUP);
  const codes = await deleteOffsets(caller, name, await lookup.partitionsOf(name), KafkaCode.NON_EMPTY_GROUP);
  return codes.find((code) => code !== KafkaCode.NONE) ?? KafkaCode.NONE;
}
