// Asks the coordinator which members read a topic, for the command, the dashboard and the metrics. Any node can do that.
import type { NodeService } from '../../serve/service.ts';
import { KAFKA_GROUPS_LOG } from '../../wire/hidden-logs.ts';
import type { ResponseOf } from '../../wire/operation.ts';
import type { LIST_CONSUMERS } from '../../wire/operations/consumers.ts';
import type { Logs } from '../../wire/session/logs.ts';
import { KAFKA_COORDINATE } from '../leader/operations.ts';
import { encodeMessage, type Schema } from '../../kafka-wire/schema.ts';
import { CALLS, type CallRequest, type CallResponse, decodeMessage } from './messages.ts';

/** Whether a coordinator exists. */
export function tracksFirstFetches(service: NodeService): boolean {
  return service.find(KAFKA_GROUPS_LOG, null) !== null;
}

/** Makes one attempt at a call that names no group. `logs` has the server's identity. Rejects with ProtocolError. */
export async function callOnce<Name extends 'readers' | 'subscriptions' | 'fetched'>(
  logs: Logs,
  identity: string,
  call: Name,
  request: CallRequest<Name>,
): Promise<CallResponse<Name>> {
  const schemas: Record<'request' | 'response', Schema<unknown>> = CALLS[call];
  const fields = { log: KAFKA_GROUPS_LOG, group: '', identity, call };
  const { body } = await logs.invoke(KAFKA_COORDINATE, {
    ...fields,
    body: encodeMessage(schemas.request, request),
  });
  return decodeMessage(schemas.response, body) as CallResponse<Name>;
}

/** Rejects with ProtocolError. */
export function findReaders(
  service: NodeService,
  identity: string,
  topic: string,
): Promise<ResponseOf<typeof LIST_CONSUMERS>> {
  return service.asServer(async (logs) => {
    const readers = await callOnce(logs, identity, 'readers', { topic });
    const subscriptions =
      readers.length > 0 ? await callOnce(logs, identity, 'subscriptions', { topic }) : [];
    const starts = new Map(subscriptions.map((one) => [one.group, one.starts]));
    const groups = readers.map(({ group, state, members }) => ({
      group,
      state,
      members: members.map((member) => ({ ...member, partitions: [...member.partitions] })),
      starts: [...(starts.get(group) ?? [])],
    }));
    return { groups, mayListCommits: 1 };
  });
}
