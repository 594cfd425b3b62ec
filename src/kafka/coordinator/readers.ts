// Asks the coordinator which members read a topic, for the command and the dashboard. Any node can do that.
import { SERVER_IDENTITY } from '../../serve/permissions/policy.ts';
import type { NodeService } from '../../serve/service.ts';
import { KAFKA_GROUPS_LOG } from '../../wire/hidden-logs.ts';
import type { ActiveGroup } from '../../wire/operations/consumers.ts';
import { KAFKA_COORDINATE } from '../leader/operations.ts';
import { encodeMessage } from '../protocol/schema.ts';
import { CALLS, decodeMessage } from './messages.ts';

/** Rejects with ProtocolError. */
export async function findReaders(
  service: NodeService,
  identity: string,
  topic: string,
): Promise<ActiveGroup[]> {
  const logs = service.open(SERVER_IDENTITY);
  const call = { call: 'readers', body: encodeMessage(CALLS.readers.request, { topic }) };
  const { body } = await logs
    .invoke(KAFKA_COORDINATE, { log: KAFKA_GROUPS_LOG, group: '', identity, ...call })
    .finally(() => logs.end());
  return decodeMessage(CALLS.readers.response, body).map(({ group, state, members }) => {
    return {
      group,
      state,
      members: members.map((member) => ({ ...member, partitions: [...member.partitions] })),
    };
  });
}
