import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { changesOf } from '../../src/cli/groups/settings.ts';
import { GROUP_CHANGES } from '../../src/client/groups/options.ts';
import { CHANGE_FIELDS } from '../../src/http/groups/settings.ts';
import { GROUP_SETTING_ROWS } from '../../src/wire/groups/group-setting-table.ts';

const test = suite('group setting table');

function succeeds(action: () => unknown): boolean {
  try {
    action();
    return true;
  } catch {
    return false;
  }
}

test('the command, the client and HTTP accept exactly the range of each numeric setting', () => {
  for (const [name, setting] of GROUP_SETTING_ROWS) {
    if (setting.kind !== 'count' && setting.kind !== 'duration') continue;
    const { min, max, flag } = setting;
    for (const value of [min - 1, 0, min, max, max + 1]) {
      const isValid = (value >= min && value <= max) || (value === 0 && setting.allowsZero === true);
      const what = `${name} = ${value}`;
      const isAcceptedByClient = succeeds(() => GROUP_CHANGES[name](name, value));
      assert.is(isAcceptedByClient, isValid, `client: ${what}`);
      assert.is(CHANGE_FIELDS[name].read(value), isValid ? value : undefined, `HTTP: ${what}`);
      if (flag === undefined) continue;
      const values = { [flag.name]: setting.kind === 'duration' ? `${value}ms` : `${value}` };
      if (value === 0) values[flag.name] = '0';
      if (isValid) assert.is(changesOf(values)[name], value, `command: ${what}`);
      else assert.throws(() => changesOf(values), new RegExp(`--${flag.name}`), `command: ${what}`);
    }
  }
});

test.run();
