// Delays a request until the active version that its entries require (node/active-version.ts) has been
// reached.
import { ProtocolError } from '../wire/errors.ts';
import type { RequiredVersion } from '../wire/operation.ts';
import type { Op } from '../wire/ops.ts';
import type { Client } from './client.ts';
import type { NodeService } from './service.ts';
import { ServiceTask } from './tasks.ts';

/** Whether this node has not reached the version. In a cluster, it may not have learned of an upgrade yet. */
export function lacksVersion(service: NodeService, version: number): boolean {
  return service.parts.directory.activeVersion.current < version;
}

/**
 * Calls `then` in a later turn if the version is active, and otherwise refuses the request. The caller must have
 * checked the permission, and copied any views of the payload.
 */
export function withVersion(
  service: NodeService,
  client: Client,
  op: Op,
  id: number,
  need: RequiredVersion,
  then: () => void,
): void {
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
