// Checks the settings of one push. Throws SettingError, with one line that repeats no value.
import type { PushSettings } from '../../features/push/push.ts';
import { GROUP_SETTING_TABLE } from '../../wire/groups/group-setting-table.ts';
import type { GivenForward } from '../forwards/given.ts';
import { checkedConnection, type ConnectionOptions, keptHeadersOf, targetOf } from '../forwards/options.ts';
import type { HttpTarget } from '../forwards/target.ts';
import { Values, within } from '../forwards/values.ts';

const PARALLEL_DEFAULT = 8;
const PARALLEL_MAX = 256;

interface PushOptions extends ConnectionOptions {
  readonly settings: PushSettings;
  readonly target: HttpTarget;
  readonly keptHeaders: readonly string[];
}

export function checkedPush(given: GivenForward): PushOptions {
  const values = new Values(given, 'push');
  // A missing URL gets its own message below.
  values.text('url', 'a URL that begins with https:// or http://', /^https?:\/\//i);
  const target = targetOf(values) as HttpTarget;
  const [log, group] = given.name.split('/') as [string, string];
  const parallel = values.count('parallel', PARALLEL_MAX) ?? PARALLEL_DEFAULT;
  const fair = values.has('fair') ? values.flag('fair') : undefined;
  const { max } = GROUP_SETTING_TABLE.maxHeldPerKey;
  const maxHeldPerKey = values.read('maxHeldPerKey', `a whole number from 0 (no limit) to ${max}`, (text) =>
    /^\d+$/.test(text) ? within(Number(text), 0, max) : undefined,
  );
  return {
    ...checkedConnection(values, target),
    settings: { log, group, target: target.shown, parallel, fair, maxHeldPerKey },
    target,
    keptHeaders: keptHeadersOf(values),
  };
}
