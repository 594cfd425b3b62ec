// Holds back a request whose entries need an active version (node/active-version.ts) until that is there.
import type { VersionNeed } from '../node/active-version.ts';
import { Reader } from '../wire/bytes.ts';
import { ProtocolError } from '../wire/errors.ts';
import type { Op } from '../wire/ops.ts';
import type { Client } from './client.ts';
import type { NodeService } from './service.ts';
import { ServiceTask } from './tasks.ts';

/** True when `withVersion` would not go on at once, so that views of the payload have to be copied. */
export function lacksVersion(service: NodeService, version: number): boolean {
  return service.parts.directory.activeVersion.current < version;
}

/**
 * Calls `then` at once where the version is there. Else it calls it later, or answers the request with a
 * refusal. The caller has checked the permission: `need.mayRaise` is for administrators only.
 */
export function withVersion(
  service: NodeService,
  client: Client,
  op: Op,
  id: number,
  need: VersionNeed,
  then: () => void,
): void {
  if (!lacksVersion(service, need.version)) {
    then();
    return;
  }
  const task = new ServiceTask(client, op, id, service.deadline(), null);
  client.deadlines.add(task);
  service.parts.directory.activeVersion.require(need).then(
    () => task.succeed(then),
    (error: unknown) => {
      if (!(error instanceof ProtocolError)) throw error;
      task.refuse(error);
    },
  );
}

/**
 * The same for a handler that goes on to find its log, and may pass the request on to another node: the whole
 * request is handled anew once the version is there. `payload` is all of it, and is copied.
 */
export function repeatWithVersion(
  service: NodeService,
  client: Client,
  op: Op,
  id: number,
  need: VersionNeed,
  payload: Buffer,
): void {
  const copy = new Reader(Buffer.from(payload));
  withVersion(service, client, op, id, need, () => service.request(client.session, op, id, copy));
}
