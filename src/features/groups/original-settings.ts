// The settings with which an application created a group. A copy on an added partition begins with the group's current
// settings, and keeps the original ones in a label, so that the application can still repeat its creation there.
import type { GroupRows } from '../../replica/modules/groups/group-rows.ts';
import { GROUP_SETTING_ROWS } from '../../wire/groups/group-setting-table.ts';
import { type GroupConfig, ORIGINAL_LABEL } from '../../wire/groups/group-settings.ts';
import { defaultDeadLog, isDefaultDeadLog } from '../../wire/groups/log-names.ts';
import { NAME_SIZE_MAX } from '../../wire/limits.ts';

export interface AllSettings {
  readonly config: GroupConfig;
  readonly resultsMs: number;
  readonly fairness: GroupRows['fairness'];
}

/** Returns the first settings of `group`, or of the group that it is a copy of. `log` is the name of its log. */
export function originalSettings(log: string, group: GroupRows): AllSettings {
  const { firstConfig: first, firstResultsMs, firstFairness } = group;
  const changed = parseObject(first.labels[ORIGINAL_LABEL] ?? '{}');
  if (changed['deadLog'] === '') changed['deadLog'] = defaultDeadLog(log, group.name);
  const restore = <T extends object>(values: T): T =>
    Object.fromEntries(Object.entries(values).map(([key, value]) => [key, changed[key] ?? value])) as T;
  return {
    config: { ...first, settings: restore(first.settings), controls: restore(first.controls) },
    ...restore({ resultsMs: firstResultsMs }),
    fairness: restore(firstFairness),
  };
}

/** Returns the value of the label for a copy of `group`, or undefined if its settings have not changed. */
export function originalLabelOf(log: string, group: GroupRows): string | undefined {
  const flatten = ({ config, resultsMs, fairness }: AllSettings): Record<string, unknown> => {
    const { deadLog } = config.settings;
    // Each partition has its own default dead-letter log.
    const named = isDefaultDeadLog(deadLog, log, group.name) ? '' : deadLog;
    return { ...config.settings, ...config.controls, ...fairness, resultsMs, deadLog: named };
  };
  const [original, current] = [flatten(originalSettings(log, group)), flatten(group)];
  const changed = GROUP_SETTING_ROWS.filter(([key]) => key !== 'paused' && original[key] !== current[key]);
  if (changed.length === 0) return undefined;
  return JSON.stringify(Object.fromEntries(changed.map(([key]) => [key, original[key]])));
}

/** A client can give a label any value, so only short values of a setting's types count. */
function parseObject(text: string): Record<string, unknown> {
  try {
    const entries = Object.entries(JSON.parse(text));
    return Object.fromEntries(
      entries.filter(([key, value]) =>
        key === 'deadLog'
          ? typeof value === 'string' && value.length <= NAME_SIZE_MAX
          : typeof value === 'number' || typeof value === 'boolean',
      ),
    );
  } catch {
    return {};
  }
}
