// /v1/logs/NAME/consumers: the groups that read a topic, with their members and their lag over all partitions.
import { LIST_CONSUMERS, type ActiveGroup } from '../../wire/operations/consumers.ts';
import { partitionNames, type TopicRole } from '../../wire/partitions.ts';
import { answerJson } from '../answer.ts';
import type { Call } from '../call.ts';
import { queryOf } from '../fields.ts';
import { LOG_NAME, OF_READS, ok, responses } from '../openapi/parts.ts';
import { answerOf, count, listOf, STRING } from '../openapi/schemas.ts';
import type { RouteTable } from '../route-table.ts';
import { lagOf } from './position-routes.ts';

export interface ConsumerGroup extends ActiveGroup {
  lag: number;
}

function recordLogsOf(log: string, role: TopicRole | null): string[] {
  if (role === null || !('partitions' in role)) return [log];
  return partitionNames(log, role.partitions, role.offlinePartitions);
}

async function list(call: Call): Promise<void> {
  const { logs, log } = call;
  queryOf(call, {});
  await logs.state({ log });
  const active = (await logs.invoke(LIST_CONSUMERS, { log })).groups;
  const groups = new Map<string, ConsumerGroup>(active.map((group) => [group.group, { ...group, lag: 0 }]));
  for (const name of recordLogsOf(log, logs.topicRoleOf(log))) {
    const positions = await logs.positions({ log: name });
    const state = await logs.state({ log: name });
    // Only the positions of forwards and job groups have a colon.
    for (const { name: group, offset } of positions.filter((position) => !position.name.includes(':'))) {
      if (!groups.has(group)) groups.set(group, { group, state: 'Empty', members: [], lag: 0 });
      groups.get(group)!.lag += lagOf(offset, { ...state, ...state.kafkaRange });
    }
  }
  answerJson(call.response, 200, {
    groups: [...groups.values()].sort((a, b) => (a.group < b.group ? -1 : 1)),
  });
}

const DOCUMENT = {
  parameters: [LOG_NAME],
  get: {
    operationId: 'listConsumers',
    summary: "List the Kafka consumer groups and other positions of a topic, with each one's members and lag",
    responses: responses({ 200: ok('The groups, by name.', 'Consumers') }, OF_READS),
  },
};

const MEMBER = answerOf({
  memberId: STRING,
  clientId: STRING,
  clientHost: STRING,
  partitions: listOf(count('A partition of this topic that the member reads.')),
});

export const CONSUMER_ROUTES: RouteTable = {
  routes: { '/v1/logs/{log}/consumers': { methods: { GET: list, HEAD: list }, document: DOCUMENT } },
  schemas: {
    Consumers: answerOf({
      groups: listOf(
        answerOf({
          group: { ...STRING, description: "The name of the group's positions." },
          state: {
            ...STRING,
            description: "Kafka's name for the state, such as `Stable`, or `Empty` without members.",
          },
          members: listOf(MEMBER),
          lag: count('The records after its positions, in the partitions in which it has one.'),
        }),
      ),
    }),
  },
};
