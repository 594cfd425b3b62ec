// An argument that exceeds a limit is the user's mistake: the command states the limit in one short line.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { run, serve } from '../support/in-process.ts';
import { endAll, temporaryFolder } from '../support/sidecar.ts';

const test = suite('cli/long-arguments');
test.before(async (context) => {
  context.server = await serve();
});
test.after(endAll);

const LONG = 'x'.repeat(70_000);
const CRON = ['cron', 'set', 'default', 'report'];
const LIMITS: [string[], RegExp][] = [
  [[...CRON, '@daily', LONG], /32768/],
  [[...CRON, LONG], /256/],
  [[...CRON, '@daily', '--zone', LONG], /200/],
  [[...CRON, '@daily', '--skip-while', LONG], /200/],
  [[...CRON, '@daily', '--key', LONG], /65,535/],
  [['produce', 'default', 'v', '--unchanged-since', `${LONG}=1`], /65535/],
  [['consume', 'default', '--from', `position:${LONG}`], /200/],
  [['consume', 'default', '--key', LONG], /65535/],
  [['log', 'list', LONG], /200/],
  [['log', 'describe', LONG], /200/],
  [['group', 'list', LONG], /200/],
  [['cluster', 'transfer', 'default', LONG], /65535/],
  [['cluster', 'remove', LONG], /65535/],
];

for (const [args, limit] of LIMITS) {
  test(`${args.join(' ').replace(LONG, 'LONG')} states the limit`, async ({ server }) => {
    const { code, stderr } = await run(args, { env: { SIDELOG_TO: server.address } });
    assert.match(stderr, /^sidelog: .{1,500}\n$/);
    assert.match(stderr, limit);
    assert.is(code, 2);
  });
}

test('run reports a program whose name is too long as one that it cannot run', async () => {
  const args = ['run', '--data-dir', temporaryFolder(), '--listen', '127.0.0.1:0', '--', 'x'.repeat(5000)];
  const { code, stderr } = await run(args);
  assert.is(code, 127);
  assert.match(stderr, /^sidelog: cannot run x.*ENAMETOOLONG\n$/m);
});

test.run();
