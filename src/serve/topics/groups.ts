// Gives new partitions the job groups of their topic. The groups exist before a partition is counted, so they miss no
// record, and drop-read waits for them.
import { isDeepStrictEqual } from 'node:util';
import type { Place } from '../../node/directory.ts';
import { nullIf, type ProtocolError } from '../../wire/errors.ts';
import { descriptionOf } from '../../wire/groups/described-groups.ts';
import { GROUP_SETTING_ROWS } from '../../wire/groups/group-setting-table.ts';
import {
  COPIED_LABEL,
  type DefineGroupRequest,
  type LabelChanges,
  ORIGINAL_LABEL,
} from '../../wire/groups/group-settings.ts';
import { isDefaultDeadLog } from '../../wire/groups/log-names.ts';
import { DEFINE_GROUP, GET_GROUP_CONFIG, INSPECT_GROUPS } from '../../wire/operations/groups.ts';
import { From } from '../../wire/ops.ts';
import type { Logs } from '../../wire/session/logs.ts';
import type { NodeService } from '../service.ts';
import { NOT_QUEUED } from '../tasks.ts';

interface GroupTemplate extends Pick<DefineGroupRequest, 'group' | 'flags' | 'changes'> {
  /** The value of ORIGINAL_LABEL, or null if the group has its original settings. */
  readonly original: string | null;
}

const RESPONSE_MS = 5_000;

/**
 * Returns the groups that all of these partitions have, with the settings of the first one. If the settings differ, the
 * application creates the group for each partition itself. Such a group is copied only to prevent a loss by drop-read.
 * Without drop-read, a missing group loses nothing, so partitions that do not respond are ignored.
 */
export async function sharedGroups(
  service: NodeService,
  logs: Logs,
  partitions: readonly Place[],
  dropRead: boolean,
): Promise<GroupTemplate[]> {
  if (partitions.length === 0) return [];
  const deadlineMs = service.clockMs + RESPONSE_MS;
  const late = new Promise<null>((resolve) =>
    service.parts.deadlines.add({ bucket: NOT_QUEUED, deadlineMs, expire: () => resolve(null) }),
  );
  const lists = await Promise.all(
    partitions.map(({ log }) => {
      const listing = logs.invoke(INSPECT_GROUPS, { log: log.name, group: '' });
      return dropRead ? listing : Promise.race([listing.catch(() => null), late]);
    }),
  );
  const names = partitions.flatMap(({ log }, index) => (lists[index] ? log.name : []));
  const templates: GroupTemplate[] = [];
  for (const { group, flags } of lists.find(Boolean)?.groups ?? []) {
    const inspect = (log: string) =>
      logs.invoke(INSPECT_GROUPS, { log, group }).catch(nullIf('GROUP_NOT_FOUND'));
    const found = await Promise.all(names.map(inspect));
    if (found.includes(null)) continue;
    const all = names.map((log, index): GroupTemplate['changes'] => {
      const model = descriptionOf(log, found[index]!.groups[0]!);
      const settings = Object.fromEntries(GROUP_SETTING_ROWS.map(([name]) => [name, model[name]]));
      const deadLog = isDefaultDeadLog(model.deadLog, log, group) ? undefined : model.deadLog;
      return {
        ...settings,
        labels: { ...model.labels, [COPIED_LABEL]: null, [ORIGINAL_LABEL]: null },
        deadLog,
      };
    });
    const changes = all[0]!;
    const isUniform = all.every((one) => isDeepStrictEqual({ ...one, paused: changes.paused }, changes));
    if (!isUniform && !dropRead) continue;
    const deadLog = changes.sharesDeadLog ? changes.deadLog : undefined;
    const paused = all.every((one) => one.paused);
    const config = await logs
      .invoke(GET_GROUP_CONFIG, { log: names[0]!, group, wantsOriginal: true })
      .catch(nullIf('GROUP_NOT_FOUND'));
    templates.push({
      group,
      flags,
      changes: { ...changes, deadLog, paused },
      original: config?.original ?? null,
    });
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
  for (const { original, changes, ...group } of groups) {
    const define = (marks: LabelChanges): Promise<unknown> => {
      const marked = { ...changes, labels: { ...changes.labels, ...marks } };
      return logs.invoke(DEFINE_GROUP, { log, ...group, from: From.EARLIEST, value: 0, changes: marked });
    };
    // The group's own labels may leave no room for the marks.
    const ifFullDefine = (marks: LabelChanges) => (error: ProtocolError) =>
      error.detail?.field === 'labels' ? define(marks) : Promise.reject(error);
    await define({ [COPIED_LABEL]: 'true', [ORIGINAL_LABEL]: original })
      .catch(ifFullDefine({ [COPIED_LABEL]: 'true' }))
      .catch(ifFullDefine({}))
      .catch(nullIf('GROUP_EXISTS'));
  }
}
