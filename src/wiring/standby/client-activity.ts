// Reports client requests to the owner of a bucket, which hands the prefix over only if it has had none for a
// while. Idle connections, health checks and the server's own work, such as crons, do not count.
import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import type { BucketOwner } from '../../features/bucket/owner.ts';
import type { WaitingReads } from '../../wire/session/open-requests.ts';
import type { Service } from '../../wire/session/ports.ts';

export interface ClientInterfaces {
  readonly http: Server;
  readonly isClientRequest: (request: IncomingMessage) => boolean;
  readonly service: Service;
  /** Counts the subscriptions, waiting reads and waiting claims of the binary protocol. */
  readonly waitingReads: WaitingReads;
  readonly links: { readonly hasReaders: boolean } | null;
}

/** Returns the service that connections of the binary protocol must use. */
export function watchClients(
  owner: Pick<BucketOwner, 'noteClient' | 'hasOpenRequests'>,
  { http, isClientRequest, service, waitingReads, links }: ClientInterfaces,
): Service {
  let openResponses = 0;
  const onClose = (): void => void openResponses--;
  http.on('request', (request: IncomingMessage, response: ServerResponse) => {
    if (!isClientRequest(request)) return;
    owner.noteClient();
    // A pipelined response has no socket yet, and emits no `close` if the connection ends before its turn.
    if (response.socket === null) return;
    openResponses++;
    response.on('close', onClose);
  });
  owner.hasOpenRequests = () => openResponses > 0 || waitingReads.count > 0 || links?.hasReaders === true;
  return {
    produce(session, id, buffer, start, end) {
      owner.noteClient();
      service.produce(session, id, buffer, start, end);
    },
    request(session, op, id, payload) {
      owner.noteClient();
      service.request(session, op, id, payload);
    },
    credit: (session, id, addBytes) => service.credit(session, id, addBytes),
    cancel: (session, id, code, field) => service.cancel(session, id, code, field),
    drained: (session) => service.drained(session),
    goingAway: (session) => service.goingAway(session),
    closed: (session) => service.closed(session),
  };
}
