// Gives new partitions the job groups of their topic. The groups exist before a partition is counted, so they miss no
// record, and drop-read waits for them.
import { isDeepStrictEqual } from 'node:util';
import type { Place } from '../../node/directory.ts';
import { nullIf } from '../../wire/errors.ts';
import { descriptionOf } from '../../wire/groups/described-groups.ts';
import { GROUP_SETTING_ROWS } from '../../wire/groups/group-setting-table.ts';
import type { DefineGroupRequest } from '../../wire/groups/group-settings.ts';
import { isDefaultDeadLog } from '../../wire/groups/log-names.ts';
import { DEFINE_GROUP, INSPECT_GROUPS } from '../../wire/operations/groups.ts';
import { From } from '../../wire/ops.ts';
import type { Logs } from '../../wire/session/logs.ts';

type GroupTemplate = Pick<DefineGroupRequest, 'group' | 'flags' | 'changes'>;

/**
 * Returns the groups that all of these partitions have, with the settings of the first one. If the settings differ, the
 * application creates the group for each partition itself. Such a group is copied only to prevent a loss by drop-read.
 */
export async function sharedGroups(
  logs: Logs,
  partitions: readonly Place[],
  dropRead: boolean,
): Promise<GroupTemplate[]> {
  const [first, ...others] = partitions.map(({ log }) => log.name);
  if (first === undefined) return [];
  const templates: GroupTemplate[] = [];
  for (const { group, flags } of (await logs.invoke(INSPECT_GROUPS, { log: first, group: '' })).groups) {
    const inspect = (log: string) =>
      logs.invoke(INSPECT_GROUPS, { log, group }).catch(nullIf('GROUP_NOT_FOUND'));
    const found = await Promise.all([first, ...others].map(inspect));
    if (found.includes(null)) continue;
    const all = [first, ...others].map((log, index): GroupTemplate['changes'] => {
      const model = descriptionOf(log, found[index]!.groups[0]!);
      const settings = Object.fromEntries(GROUP_SETTING_ROWS.map(([name]) => [name, model[name]]));
      const deadLog = isDefaultDeadLog(model.deadLog, log, group) ? undefined : model.deadLog;
      return { ...settings, labels: model.labels, deadLog };
    });
    const changes = all[0]!;
    const isUniform = all.every((one) => isDeepStrictEqual({ ...one, paused: changes.paused }, changes));
    const deadLog = changes.sharesDeadLog ? changes.deadLog : undefined;
    if (isUniform || dropRead) templates.push({ group, flags, changes: { ...changes, deadLog } });
  }
  return templates;
}

/** Counts the logs for dead letters and results that these groups need for one partition. */
export function countOwnLogs(groups: readonly GroupTemplate[]): number {
  return groups.reduce(
    (sum, { changes }) => sum + (changes.deadLog ? 0 : 1) + (changes.resultsMs ? 1 : 0),
    0,
  );
}

export async function addGroups(logs: Logs, log: string, groups: readonly GroupTemplate[]): Promise<void> {
  for (const group of groups)
    await logs
      .invoke(DEFINE_GROUP, { log, ...group, from: From.EARLIEST, value: 0 })
      .catch(nullIf('GROUP_EXISTS'));
}
