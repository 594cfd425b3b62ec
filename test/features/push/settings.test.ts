// The settings of pushes, from flags, the environment and files.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { loadSettings, SettingError } from '../../../src/start/config.ts';
import { checkedPush } from '../../../src/start/push/options.ts';
import { Pushes } from '../../../src/wiring/push/pushes.ts';
import { temporaryFolder } from '../../support/sidecar.ts';

const test = suite('push/settings');

function pushesOf(flags: Record<string, unknown>, environment = {}): string[] {
  const all = loadSettings(flags, environment).push.map(checkedPush);
  return all.map(
    ({ settings: { log, group, parallel }, target }) => `${log} ${group} ${parallel} ${target.url}`,
  );
}

function file(text: string): string {
  const config = join(temporaryFolder(), 'settings');
  writeFileSync(config, text);
  return config;
}

test('flags, the environment, YAML and JSON give the same pushes', () => {
  const expected = ['jobs mail.v2 32 https://a.example/x?b=1,c/d=2', 'jobs sms 8 http://localhost:3000/'];
  const [mail, sms] = ['https://a.example/x?b=1,c/d=2', 'http://localhost:3000'];
  const push = [`jobs/mail.v2=${mail}`, `jobs/sms=${sms}`];
  assert.equal(pushesOf({ push, 'push-option': ['jobs/mail.v2.parallel=32'] }), expected);
  const options = 'jobs/mail.v2.parallel=32,jobs/sms.parallel=8';
  assert.equal(pushesOf({}, { SIDELOG_PUSH: push.join(), SIDELOG_PUSH_OPTION: options }), expected);
  const yaml = `push:\n  jobs/mail.v2:\n    url: ${mail}\n    parallel: 32\n  jobs/sms: ${sms}\n`;
  assert.equal(pushesOf({ config: file(yaml) }), expected);
  const json = JSON.stringify({ push: { 'jobs/mail.v2': { url: mail, parallel: 32 }, 'jobs/sms': sms } });
  assert.equal(pushesOf({ config: file(json) }), expected);
});

test('a wrong setting gets an error that says what to do, and does not repeat the URL', () => {
  const push = 'jobs/mail=https://app.example/secret-path';
  const cases: [Record<string, unknown>, RegExp][] = [
    [{ push: 'jobs=https://app.example/secret-path' }, /the name of a push must have the form LOG\/GROUP/],
    [{ push: 'https://app.example/secret-path' }, /expected LOG\/GROUP=URL/],
    [{ push: 'jobs/mail=sidelog://hub/secret-path' }, /expected a URL that begins with https:\/\/ or http/],
    [{ push: push.replace('https', 'http') }, /add --push-option jobs\/mail.allowPlaintext=true/],
    [{ push: [push, push] }, /push jobs\/mail appears twice/],
    [{ 'push-option': 'jobs/mail.parallel=2' }, /add --push jobs\/mail=URL/],
    [{ push, 'push-option': 'jobs/mail.parallel=0' }, /expected a whole number from 1 to 256/],
    [{ push, 'push-option': 'jobs/mail.fair=maybe' }, /expected true or false/],
    [{ push, 'push-option': 'jobs/mail.maxHeldPerKey=-1' }, /from 0 \(no limit\) to 10000/],
    [{ forward: 'a=https://a.example', 'forward-option': 'a.fair=true' }, /unknown setting "fair"/],
    [{ push, 'push-option': 'jobs/mail.deadStatuses=400' }, /unknown setting "deadStatuses"; a push has url/],
    [
      { push, 'push-option': 'jobs/mail.signingKeyFile=/no/such' },
      /push jobs\/mail: signingKeyFile .*no such file/,
    ],
    [{ push, 'bucket-pool': 's3://bucket/pool', forward: 'a=https://a.example' }, /a pool has none/],
  ];
  for (const [flags, expected] of cases) {
    assert.throws(
      () => new Pushes(loadSettings(flags, {})),
      (error: Error) =>
        error instanceof SettingError && expected.test(error.message) && !/secret/.test(error.message),
      String(expected),
    );
  }
});

test.run();
