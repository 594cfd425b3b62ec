// Creates the log and the group of a push if they are missing. Every node that has the push does this when it
// starts, so each step tolerates that another node was faster.
import type { ClientContext } from '../../client/call.ts';
import { GroupAdmin } from '../../client/groups/admin.ts';
import { LogAdmin } from '../../client/logs.ts';
import { ErrorCode, nullIf } from '../../wire/errors.ts';
import type { GroupChanges } from '../../wire/groups/group-settings.ts';

/** Rejects with ProtocolError. */
export async function createMissing(
  context: ClientContext,
  log: string,
  group: string,
  onNewLog: () => void,
): Promise<void> {
  const groups = new GroupAdmin(context);
  const existing = await groups.list(log).catch(nullIf(ErrorCode.LOG_NOT_FOUND));
  if (existing?.some((each) => each.group === group)) return;
  if (existing === null) await new LogAdmin(context).create(log).then(onNewLog, nullIf(ErrorCode.LOG_EXISTS));
  const result = await groups.create(log, group).catch(nullIf(ErrorCode.GROUP_EXISTS));
  if (!result?.created) return;
  // A job cannot crash this worker, so isolation would only let a job that times out hold up all others. This
  // is a second step so that an application can still create the group with default settings, as a no-op.
  await groups.alter(log, group, { isolation: false });
}

/** The settings of its group that a push can set. An omitted setting is left as it is. */
export type Fairness = Pick<GroupChanges, 'fair' | 'maxHeldPerKey'>;

/** Alters the group if it has other settings than the push. Rejects with ProtocolError. */
export async function applyFairness(
  context: ClientContext,
  log: string,
  group: string,
  { fair, maxHeldPerKey }: Fairness,
): Promise<void> {
  if (fair === undefined && maxHeldPerKey === undefined) return;
  const groups = new GroupAdmin(context);
  const present = await groups.describe(log, group);
  const isSame =
    (fair ?? present.fair) === present.fair &&
    (maxHeldPerKey ?? present.maxHeldPerKey) === present.maxHeldPerKey;
  if (!isSame) await groups.alter(log, group, { fair, maxHeldPerKey });
}

/** Rejects with ProtocolError if the group is missing. */
export async function checkGroup(context: ClientContext, log: string, group: string): Promise<void> {
  await new GroupAdmin(context).describe(log, group);
}
