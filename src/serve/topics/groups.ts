// Gives new partitions the job groups of their topic. The groups exist before a partition is counted, so they miss no
// record, and drop-read waits for them.
import type { Place } from '../../node/directory.ts';
import { descriptionOf } from '../../wire/groups/described-groups.ts';
import { GROUP_SETTING_ROWS } from '../../wire/groups/group-setting-table.ts';
import { isDefaultDeadLog } from '../../wire/groups/log-names.ts';
import { DEFINE_GROUP, INSPECT_GROUPS } from '../../wire/operations/groups.ts';
import { From } from '../../wire/ops.ts';
import type { Logs } from '../../wire/session/logs.ts';
import { runAll } from './logs.ts';

/** Copies each group that all of the `existing` partitions have, with the settings of the first one. */
export async function copyGroups(
  logs: Logs,
  existing: readonly Place[],
  added: readonly string[],
): Promise<void> {
  const inspect = async (log: string, group = '') =>
    (await logs.invoke(INSPECT_GROUPS, { log, group })).groups;
  const has = async (log: string, group: string) => (await inspect(log)).some((one) => one.group === group);
  const first = existing[0]?.log.name;
  if (first === undefined) return;
  for (const { group, flags } of await inspect(first)) {
    if ((await Promise.all(existing.map(({ log }) => has(log.name, group)))).includes(false)) continue;
    const model = descriptionOf(first, (await inspect(first, group))[0]!);
    const settings = Object.fromEntries(GROUP_SETTING_ROWS.map(([name]) => [name, model[name]]));
    const isShared = model.sharesDeadLog && !isDefaultDeadLog(model.deadLog, first, group);
    const changes = { ...settings, labels: model.labels, deadLog: isShared ? model.deadLog : undefined };
    await runAll(added, async (log) => {
      if (await has(log, group)) return;
      await logs.invoke(DEFINE_GROUP, { log, group, flags, from: From.EARLIEST, value: 0, changes });
    });
  }
}
