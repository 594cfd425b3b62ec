// Text of others never reaches a terminal as characters that it would act on, whichever command prints it.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { formatTable } from '../../src/cli/output/terminal.ts';
import { run } from '../support/in-process.ts';
import { endAll, temporaryFolder } from '../support/sidecar.ts';
import { withSidecar } from '../client/groups/support.ts';

const test = suite('cli/control characters');
withSidecar(test);
test.after(endAll);

const HOSTILE = 'a\u009b2J\u202eb\u007f\u2028\x1b[H';
const ESCAPED = 'a\\u009b2J\\u202eb\\u007f\\u2028\\u001b[H';

test('JSON has them as escapes, and still says the same', async ({ server, client, jobs }) => {
  const log = await jobs(['job'], { delayMs: 300_000 });
  const [{ token }] = await client.claim(log, 'g');
  await client.settle(log, 'g', { token, action: 'again', error: HOSTILE });
  const { stdout } = await run(['group', 'show', log, 'g', '--json', '--to', server.address]);
  assert.ok(stdout.includes(ESCAPED), stdout);
  assert.is(JSON.parse(stdout).open[0].error, HOSTILE);
});

test('so has a failure that quotes what it was given', async () => {
  const { stderr } = await run(['dump', HOSTILE]);
  assert.ok(stderr.includes(ESCAPED), stderr);
});

test("so has the server's log, in both formats", async () => {
  for (const format of ['json', 'pretty']) {
    const folder = join(temporaryFolder(), HOSTILE);
    const app = join(temporaryFolder(), 'app.js');
    writeFileSync(app, '');
    const flags = ['--data-dir', folder, '--listen', '127.0.0.1:0', '--log-format', format];
    const { stderr } = await run(['run', ...flags, '--', process.execPath, app]);
    assert.ok(stderr.includes(ESCAPED), stderr);
  }
});

test('a cell of a table cannot begin a row of its own', () => {
  assert.is(formatTable([['x\ny', HOSTILE]]), `x\\u000ay  ${ESCAPED}\n`);
});

test.run();
