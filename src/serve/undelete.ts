// Who may undelete a log. The request touches two logs, the deleted one and the new one, and names the first
// only by its log_uid. So its name is looked up, and the policy is asked about both.
import type { Directory } from '../node/directory.ts';
import { ErrorCode, ProtocolError } from '../wire/errors.ts';
import { Op } from '../wire/ops.ts';
import { SCHEDULE_LOG_PREFIX } from '../wire/schedule-log.ts';
import type { Identity } from '../wire/session/ports.ts';
import type { Action } from './policy.ts';
import type { NodeService } from './service.ts';

/** Only rules about all logs cover it. */
const EVERY_LOG = '*';

/** Resolves when a client that may create the log `name` may make it of the deleted log `uid`. */
export async function allowUndelete(
  service: NodeService,
  identity: Identity,
  name: string,
  uid: string,
): Promise<void> {
  const { policy, judged, directory } = service.parts;
  // A schedule log comes back with its target, and in no other way.
  if (directory.listDeleted(SCHEDULE_LOG_PREFIX).some((log) => log.uid === uid)) {
    throw new ProtocolError(ErrorCode.LOG_NOT_FOUND);
  }
  // Else an administrator could read a log that it may only manage, by giving it another name.
  const needed: Action[] = policy.allows(identity, 'consume', name) ? ['manage', 'consume'] : ['manage'];
  const lacking = (log: string) => needed.find((action) => !policy.allows(identity, action, log));
  if (lacking(EVERY_LOG) !== undefined) {
    const formerName = await nameOf(directory, uid, name);
    const action = lacking(formerName);
    if (action !== undefined) {
      judged(identity, Op.CREATE_LOG, formerName, false, `undelete ${uid} as ${name}`);
      // The name of the deleted log is not told to somebody who may not know it.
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
  // The catalog of this node may be behind. Confirming any name brings it up to date.
  const answer = await new Promise<ProtocolError>((resolve) => {
    directory.confirm(newName, null, (code, options) => resolve(new ProtocolError(code, options)));
  });
  const learned = findName(directory, uid);
  if (learned !== undefined) return learned;
  throw directory.find(newName) === null ? answer : new ProtocolError(ErrorCode.LOG_NOT_FOUND);
}

/** Living logs count too: this node may not have heard of the deletion yet. */
function findName(directory: Directory, uid: string): string | undefined {
  const deleted = directory.listDeleted('').find((log) => log.uid === uid);
  return deleted?.name ?? directory.list('').find(({ log }) => log.uid === uid)?.log.name;
}
