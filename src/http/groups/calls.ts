// Creating and describing a group, for both the HTTP API and SQS.
import { asCreateGroup } from '../../wire/groups/group-settings.ts';
import { GROUP_BY_KEY } from '../../wire/groups/groups.ts';
import type { GroupDetails } from '../../wire/groups/jobs.ts';
import { CREATE_GROUP, DEFINE_GROUP, INSPECT_GROUPS } from '../../wire/operations/groups.ts';
import { From } from '../../wire/ops.ts';
import type { LogRef, Logs, NewGroup } from '../../wire/session/logs.ts';

/**
 * Resolves with false if the group already exists with these settings. As in the libraries, CREATE_GROUP is used
 * where it can express the settings, so the audit log and the metrics name the same op for both.
 */
export async function createGroup(
  logs: Logs,
  { log, logUid }: LogRef,
  group: string,
  { byKey, from, value = 0, ...changes }: NewGroup,
): Promise<boolean> {
  const start = { from: from ?? From.EARLIEST, value, isDefaultStart: from === undefined || undefined };
  const request = { log, logUid, group, flags: byKey === true ? GROUP_BY_KEY : 0, ...start, changes };
  const basic = asCreateGroup(request);
  const { created } = await (basic === null
    ? logs.invoke(DEFINE_GROUP, request)
    : logs.invoke(CREATE_GROUP, basic));
  return created !== 0;
}

/** Rejects with GROUP_NOT_FOUND if the log has no such group. */
export async function describeGroup(
  logs: Logs,
  { log, logUid }: LogRef,
  group: string,
): Promise<GroupDetails> {
  return (await logs.invoke(INSPECT_GROUPS, { log, logUid, group })).groups[0]!;
}
