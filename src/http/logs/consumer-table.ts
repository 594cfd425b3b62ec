// /v1/logs/NAME/consumers: the groups that read a topic, with their members and their lag over all partitions.
import { answerJson } from '../answer.ts';
import type { Call } from '../call.ts';
import { queryOf } from '../fields.ts';
import { LOG_NAME, OF_READS, ok, responses } from '../openapi/parts.ts';
import { answerOf, count, flag, listOf, orNull, STRING } from '../openapi/schemas.ts';
import type { RouteTable } from '../route-table.ts';
import { listConsumerGroups } from './consumer-groups.ts';

async function list(call: Call): Promise<void> {
  queryOf(call, {});
  answerJson(call.response, 200, { groups: await listConsumerGroups(call.logs, call.log) });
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

const UNREAD_PARTITION = answerOf({
  partition: count('A partition in which the group has no position.'),
  startOffset: orNull(count('Where its member began to read, or null if that is unknown.')),
  unread: count('The records from that offset on, or else all retained records.'),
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
          kafka: flag('Whether it has members, or a position that a Kafka client has committed.'),
          unread: count(
            'The records in the other partitions. It is an upper bound if a `startOffset` is null.',
          ),
          unreadPartitions: listOf(UNREAD_PARTITION),
        }),
      ),
    }),
  },
};
