// /v1/admin/connections: the open connections of this node.
import { CLIENT_NAME_LENGTH_MAX, CONNECTION_PROTOCOLS } from '../../wire/session/client-summary.ts';
import type { Call } from '../call.ts';
import { oneOf, queryOf, type Schema, whole } from '../fields.ts';
import { HttpError } from '../http-error.ts';
import { inQuery, ok, responses } from '../openapi/parts.ts';
import { answerOf, count, flag, listOf, orNull, ref, STRING } from '../openapi/schemas.ts';
import type { RouteTable } from '../route-table.ts';
import { CONNECTIONS_PATH, LISTED_CONNECTIONS_DEFAULT, LISTED_CONNECTIONS_MAX } from './limits.ts';
import { listConnections } from './list.ts';

/** The size of a typical row of the response. */
const ROW_SIZE = 256;

const QUERY = {
  protocol: oneOf('Only the connections of this protocol.', CONNECTION_PROTOCOLS),
  limit: whole(
    `The maximum number of connections. The default is ${LISTED_CONNECTIONS_DEFAULT}.`,
    1,
    LISTED_CONNECTIONS_MAX,
  ),
};

async function list(call: Call): Promise<void> {
  const { ports, request } = call;
  if (!ports.isAdmin(request)) {
    throw new HttpError(403, 'listing connections needs an administrator of the whole node: admin on *');
  }
  const { protocol, limit = LISTED_CONNECTIONS_DEFAULT } = queryOf(call, QUERY);
  const connections = await ports.connections();
  call.requireRoomToSend(ROW_SIZE * Math.min(limit, connections.open.length));
  call.answerLargeJson(listConnections(connections, protocol, limit));
}

const DOCUMENT = {
  get: {
    operationId: 'listConnections',
    summary: 'List the open connections of this node, those with the most traffic first',
    parameters: inQuery(QUERY),
    responses: responses({ 200: ok('The connections of the node that has responded.', 'Connections') }, []),
  },
};

const optionalText = (description: string): Schema => orNull({ ...STRING, description });

export const CONNECTION_ROUTES: RouteTable = {
  routes: { [CONNECTIONS_PATH]: { methods: { GET: list, HEAD: list }, document: DOCUMENT } },
  schemas: {
    Connections: answerOf({
      node: { ...STRING, description: 'The name of the node. Other nodes have their own lists.' },
      total: count('The number of matching connections, including those beyond the limit.'),
      connections: listOf(ref('Connection')),
    }),
    Connection: answerOf({
      address: optionalText('The remote HOST:PORT, or null for the Unix socket.'),
      identity: optionalText('The name of the client or peer node, or null if it has not authenticated.'),
      client: optionalText(
        `The first ${CLIENT_NAME_LENGTH_MAX} characters of the client name, User-Agent or Kafka client id, ` +
          'with control characters escaped. The client chooses it.',
      ),
      protocol: { ...STRING, description: `One of ${CONNECTION_PROTOCOLS.join(', ')}.` },
      tls: flag('Whether the connection is encrypted.'),
      ageMs: count('The time since the connection was established.'),
      receivedBytes: count('The bytes that the node has received, without the overhead of TLS.'),
      sentBytes: count('The bytes that the node has sent or queued, without the overhead of TLS.'),
    }),
  },
};
