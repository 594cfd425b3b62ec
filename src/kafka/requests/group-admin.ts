// ListGroups, DescribeGroups, DeleteGroups and OffsetDelete. Every position counts as a group, whichever protocol has
// stored it.
import { NONE } from '../../wire/limits.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import { encodeAssignment, encodeSubscription, PROTOCOL_TYPE } from '../groups/consumer-protocol.ts';
import { findPositionName, groupNameOf, positionNameOf } from '../groups/names.ts';
import { type SurveyedGroup, surveyGroups } from '../groups/survey.ts';
import { KafkaCode, KafkaError } from '../protocol/errors.ts';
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
} from '../protocol/schema.ts';
import { kafkaApi, mapLimited, mapPartitions, requirePartition } from './api.ts';
import { GROUP_BUSY, instanceId } from './membership.ts';
import { commitWithoutMember } from './offset-commit.ts';

/** The strategy that is shown for a group whose members are all on other nodes. It has no effect on one partition. */
const USUAL_PROTOCOL = 'range';
const GROUP_TYPE = 'classic';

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
        protocolType: preset(string, PROTOCOL_TYPE),
        state: since(4, string),
        type: since(5, preset(string, GROUP_TYPE)),
      }),
    ),
  }),
  isListing: true,
  async serve({ caller }, { states, types }) {
    try {
      const [hasState, hasType] = [filterOf(states), filterOf(types)];
      const groups = [...(await surveyGroups(caller, null))]
        .map(([position, group]) => ({ name: groupNameOf(position), state: stateOf(group) }))
        .filter(({ state }) => hasState(state) && hasType(GROUP_TYPE))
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
    try {
      const groups = await surveyGroups(caller, names);
      return { groups: names.map((name) => describe(name, groups.get(findPositionName(name) ?? ''))) };
    } catch (error) {
      const { code } = caller.report(error, GROUP_BUSY);
      return { groups: names.map((name) => ({ ...describe(name, undefined), error: code })) };
    }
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
    let survey: ReturnType<typeof surveyGroups> | undefined;
    const results = await mapLimited(caller, names, async (name) => {
      try {
        survey ??= surveyGroups(caller, names);
        const position = findPositionName(name) ?? '';
        await deleteGroup(caller, position, (await survey).get(position));
        return { name, error: KafkaCode.NONE };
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
  async serve({ caller }, request) {
    try {
      const position = positionNameOf(request.group);
      if (!(await surveyGroups(caller, [request.group])).has(position))
        throw new KafkaError(KafkaCode.GROUP_ID_NOT_FOUND);
      const topics = await mapPartitions(caller, request.topics, async (log, index) => {
        return { index, error: await deleteOffset(caller, position, log, index) };
      });
      // Clients retry this code only if the whole request has it.
      const isBusy = topics.some(({ partitions }) => partitions.some(({ error }) => error === GROUP_BUSY));
      return { error: isBusy ? GROUP_BUSY : KafkaCode.NONE, topics };
    } catch (error) {
      return { error: caller.report(error, GROUP_BUSY).code, topics: [] };
    }
  },
});

async function deleteOffset(
  caller: KafkaCaller,
  position: string,
  log: string,
  index: number,
): Promise<KafkaCode> {
  try {
    requirePartition(log, index);
    await commitWithoutMember(caller, position, log, NONE, KafkaCode.GROUP_SUBSCRIBED_TO_TOPIC);
    return KafkaCode.NONE;
  } catch (error) {
    return caller.report(error, GROUP_BUSY, log).code;
  }
}

/** An empty list admits every value. */
function filterOf(values: readonly string[] = []): (value: string) => boolean {
  const admitted = new Set(values.map((value) => value.toLowerCase()));
  return (value) => admitted.size === 0 || admitted.has(value.toLowerCase());
}

/** Members never wait for each other, so a group is never rebalancing. */
function stateOf(group: SurveyedGroup | undefined): string {
  if (group === undefined) return 'Dead';
  return group.members.size === 0 ? 'Empty' : 'Stable';
}

function describe(name: string, group: SurveyedGroup | undefined): ValueOf<typeof describedGroup> {
  const empty = { error: KafkaCode.NONE, name, state: stateOf(group), protocol: '', members: [] };
  if (group === undefined) return { ...empty, protocolType: '' };
  if (group.members.size === 0) return { ...empty, protocolType: PROTOCOL_TYPE };
  const members = [...group.members.values()].map(({ logs, ...member }) => {
    return { ...member, metadata: encodeSubscription(logs), assignment: encodeAssignment(logs) };
  });
  return {
    ...empty,
    protocolType: PROTOCOL_TYPE,
    protocol: group.protocol ?? USUAL_PROTOCOL,
    members,
  };
}

async function deleteGroup(
  caller: KafkaCaller,
  name: string,
  group: SurveyedGroup | undefined,
): Promise<void> {
  if (group === undefined) throw new KafkaError(KafkaCode.GROUP_ID_NOT_FOUND);
  if (group.members.size > 0) throw new KafkaError(KafkaCode.NON_EMPTY_GROUP);
  await mapLimited(caller, group.logs, (log) =>
    commitWithoutMember(caller, name, log, NONE, KafkaCode.NON_EMPTY_GROUP),
  );
}
