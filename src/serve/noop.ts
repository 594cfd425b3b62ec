// A follower's request for a no-op entry, which it needs to delete trimmed segments (replica/upkeep.ts).
//
// The request is a TRIM at offset 0 from the server's own identity.
import { ControlType } from '../replica/control.ts';
import { ignoreError, ProtocolError } from '../wire/errors.ts';
import { trimRequest } from '../wire/messages.ts';
import { Op } from '../wire/ops.ts';
import { type Client, Errand } from './client.ts';
import { SERVER_IDENTITY } from './permissions/policy.ts';
import type { NodeService } from './service.ts';

/** A failure is ignored, because the follower asks again. */
export function requestNoop(service: NodeService, log: string, logUid: Buffer): void {
  const errand = new Errand(service, SERVER_IDENTITY);
  void errand
    .ask(Op.TRIM, (w) => trimRequest.write(w, { log, logUid, offset: 0 }))
    .catch(ignoreError(ProtocolError))
    .finally(() => errand.end());
}

export function isNoopRequest({ session }: Client, offset: number): boolean {
  return offset === 0 && session.identity.isServer === true;
}

export function answerNoopRequest(
  service: NodeService,
  client: Client,
  id: number,
  log: string,
  logUid: Buffer | undefined,
): void {
  // The action is not `manage`, because the audit log would report a trim.
  service.withLog(client, Op.TRIM, id, log, logUid, 'produce', (replica, { deadlineMs }) => {
    if (replica.condition.reads !== 0) return client.fail(id, Op.TRIM, replica.condition.reads);
    if (replica.condition.writes === 0) replica.propose({ type: ControlType.NOOP });
    replica.writes.trim(client.session, id, 0, deadlineMs);
  });
}
