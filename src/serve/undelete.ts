// Authorizes and starts the undeletion of a log. The request involves two logs, the deleted one and the new one, and
// identifies the deleted log only by its log_uid. Its name is therefore looked up, and the policy is checked
// for both logs.
import type { Directory, LogFacts, Place } from '../node/directory.ts';
import { findHead, partitionOfLog } from '../node/topics.ts';
import { ErrorCode, ProtocolError } from '../wire/errors.ts';
import { Op } from '../wire/ops.ts';
import { SCHEDULE_LOG_PREFIX } from '../wire/schedules/schedule-log.ts';
import type { Identity } from '../wire/session/ports.ts';
import type { Action } from './permissions/policy.ts';
import type { NodeService } from './service.ts';
import { requireUnreservedName } from './topics/refusals.ts';

/** A name that matches only the rules that apply to all logs. */
const EVERY_LOG = '*';

/**
 * Resolves if the client may restore the deleted log `uid` as `name`. The caller has already checked that the
 * client may create `name`.
 */
export async function allowUndelete(
  service: NodeService,
  identity: Identity,
  name: string,
  uid: string,
): Promise<void> {
  const { policy, judged, directory } = service.parts;
  // A schedule log can be undeleted only together with its target.
  if (directory.listDeleted(SCHEDULE_LOG_PREFIX).some((log) => log.uid === uid)) {
    throw new ProtocolError(ErrorCode.LOG_NOT_FOUND);
  }
  // Without these checks, an administrator could read a log that it may only manage by restoring it
  // under another name.
  const reading = (['consume', 'read'] as const).filter((action) => policy.allows(identity, action, name));
  const needed: Action[] = ['manage', ...reading];
  const lacking = (log: string) => needed.find((action) => !policy.allows(identity, action, log));
  if (lacking(EVERY_LOG) !== undefined) {
    const formerName = await nameOf(directory, uid, name);
    const action = lacking(formerName);
    if (action !== undefined) {
      judged(identity, Op.CREATE_LOG, formerName, false, `undelete ${uid} as ${name}`);
      // The message omits the deleted log's name, because the client may not be allowed to know it.
      const right = action === 'manage' ? 'admin' : action;
      const need = `it needs ${right} on the deleted log`;
      const message = `"${identity.name}" has no permission to undelete ${uid}: ${need}`;
      throw new ProtocolError(ErrorCode.FORBIDDEN, { field: 'restore_uid', message });
    }
  }
  judged(identity, Op.CREATE_LOG, name, true, `undelete ${uid}, and reopen it if it was closed`);
}

/** The name of the log `uid`, which never changes. Rejects with ProtocolError when there is no such log. */
async function nameOf(directory: Directory, uid: string, newName: string): Promise<string> {
  const known = findName(directory, uid);
  if (known !== undefined) return known;
  // This node's catalog may be stale. Confirming any name brings it up to date.
  const answer = await new Promise<ProtocolError>((resolve) => {
    directory.confirm(newName, null, (code, options) => resolve(new ProtocolError(code, options)));
  });
  const learned = findName(directory, uid);
  if (learned !== undefined) return learned;
  throw directory.find(newName) === null ? answer : new ProtocolError(ErrorCode.LOG_NOT_FOUND);
}

/** Live logs are searched too, because this node may not have learned of the deletion yet. */
function findName(directory: Directory, uid: string): string | undefined {
  const deleted = directory.listDeleted('').find((log) => log.uid === uid);
  const found = deleted ?? directory.list('').find(({ log }) => log.uid === uid)?.log;
  return found && permissionNameOfLog(found);
}

/** A partition keeps the permissions of its topic in the trash. */
export function permissionNameOfLog(log: LogFacts): string {
  return partitionOfLog(log)?.topic ?? log.name;
}

/**
 * A head brings its partitions back. A partition returns to its topic under its own name, and becomes a plain log
 * under a name that no partition could have. Rejects with ProtocolError or DiskError.
 */
export async function undelete(service: NodeService, name: string, uid: string): Promise<Place> {
  const { directory } = service.parts;
  const findDeleted = (): LogFacts | undefined => directory.listDeleted('').find((log) => log.uid === uid);
  const known = findDeleted();
  if (known === undefined || known.settings.series !== undefined) await directory.refresh();
  const deleted = findDeleted();
  if (deleted === undefined) return directory.undelete(name, uid);
  if (findHead(directory, { ...deleted, name }) === null) requireUnreservedName(directory, name);
  if (deleted.settings.partitionCount === undefined) return directory.undelete(name, uid);
  return (await import('./topics/removal.ts')).undeleteTopic(service, deleted, name);
}
