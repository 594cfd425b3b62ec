// The private op with which the HTTP API asks for the members of Kafka's consumer groups (kafka/service.ts).
import { answer, layout, list, listOf, name, str, struct, u16, type Values } from '../layout.ts';
import { logOperation } from '../operation.ts';
import { Op } from '../ops.ts';

const member = struct({ memberId: str, clientId: str, clientHost: str, partitions: listOf(u16) });
const group = struct({ group: name, state: str, members: list(member) });
export type ActiveGroup = Values<typeof group>;

/** Lists the members that subscribe to the topic `log`. A client that may not consume the topic sees none. */
export const LIST_CONSUMERS = logOperation({
  op: Op.LIST_CONSUMERS,
  request: layout({ log: name }),
  response: answer({ groups: list(group) }),
  permission: 'describe',
  version: null,
  retry: 'always',
  audit: null,
});
