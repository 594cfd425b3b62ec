// Collects the open connections of a node from the parts that own them. It is loaded by the first request for the list.
import type { Access } from '../access/access.ts';
import type { OpenConnection } from '../http/connections/list.ts';
import type { HttpConnection, HttpDeadlines } from '../http/deadlines.ts';
import type { Connection } from '../tls/connection.ts';
import { transportOf } from '../tls/transport.ts';
import { monotonicMs } from './monotonic.ts';

interface Sources {
  readonly access: Access;
  /** The connections of the native protocol, of Kafka's, and to other nodes. */
  readonly sessions: readonly Connection[];
  readonly http: HttpDeadlines;
  /** Null without `--link-listen`. */
  readonly links: HttpDeadlines | null;
}

export function openConnections({ access, sessions, http, links }: Sources): OpenConnection[] {
  return [
    ...sessions.flatMap(ofSession),
    ...http.connections().map((connection) => ofHttp(connection, access)),
    ...(links?.connections() ?? []).map(ofLink),
  ];
}

function ofSession({ socket, openedMs, summary }: Connection): OpenConnection[] {
  if (summary === null) return [];
  return [{ socket, ageMs: monotonicMs() - openedMs, protocol: summary.protocol, client: () => summary }];
}

function ofHttp({ socket, ageMs, request }: HttpConnection, access: Access): OpenConnection {
  const client: OpenConnection['client'] = () => {
    if (request === null) return { identity: null, name: '' };
    const { authorization, proxyHeader } = request;
    const headers = { authorization, ...(proxyHeader === null ? {} : { [proxyHeader]: '' }) };
    const identity = access.identityIfKnown({ socket, headers }, transportOf(socket));
    return { identity: identity?.name ?? null, name: request.userAgent };
  };
  return { socket, ageMs, protocol: request?.protocol ?? 'http', client };
}

/** The link port authenticates nobody. */
function ofLink({ socket, ageMs, request }: HttpConnection): OpenConnection {
  return {
    socket,
    ageMs,
    protocol: 'link',
    client: () => ({ identity: null, name: request?.userAgent ?? '' }),
  };
}
