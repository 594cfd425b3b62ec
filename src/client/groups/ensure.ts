// `client.ensureGroup`: makes a group's settings follow the application's code.
import { ErrorCode, nullIf, ProtocolError } from '../../wire/errors.ts';
import { checkOptions } from '../options.ts';
import type { GroupAdmin } from './admin.ts';
import { GROUP } from './options.ts';
import type { EnsureGroupResult, GroupChanges, GroupDescription, GroupOptions } from './types.ts';

export async function ensureGroup(
  groups: GroupAdmin,
  log: string,
  group: string,
  given: GroupOptions | undefined,
): Promise<EnsureGroupResult> {
  const options = checkOptions('options', given, GROUP);
  const { byKey, from: _from, ...settings } = options;
  let current = await groups.describe(log, group).catch(nullIf(ErrorCode.GROUP_NOT_FOUND));
  if (current === null) {
    const result = await groups.create(log, group, options).catch(nullIf(ErrorCode.GROUP_EXISTS));
    if (result?.created) return { ...result, changed: [] };
    // Another process has created the group in the meantime.
    current = await groups.describe(log, group);
  }
  if (byKey !== undefined && byKey !== current.byKey) {
    const problem = `the group ${group} of the log ${log} has byKey: ${current.byKey}, which cannot be changed`;
    const message = `${problem}: keep that value, or create a group with another name`;
    throw new ProtocolError(ErrorCode.GROUP_EXISTS, { field: 'group', message });
  }
  const changed = differingSettings(settings, current);
  if (changed.length > 0) {
    const changes: GroupChanges = Object.fromEntries(changed.map((name) => [name, settings[name]]));
    // Send both delays even if only one changed. Otherwise the server may adjust the omitted one to fit.
    await groups.alter(log, group, {
      ...changes,
      delayMs: settings.delayMs,
      maxDelayMs: settings.maxDelayMs,
    });
  }
  return { created: false, changed };
}

function differingSettings(settings: GroupChanges, current: GroupDescription): (keyof GroupChanges)[] {
  const labels = new Map(Object.entries(current.labels));
  return (Object.keys(settings) as (keyof GroupChanges)[]).filter((name) =>
    name === 'labels'
      ? Object.entries(settings.labels!).some(([key, value]) => (labels.get(key) ?? null) !== value)
      : settings[name] !== current[name],
  );
}
