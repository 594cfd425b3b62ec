// Programs without a task layer enqueue, run and inspect tasks: curl, the command and Go.
import assert from 'node:assert/strict';
import { copyFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import { Queue } from '../../../../src/client/client.ts';
import { succeed } from '../../../libraries/examples/foreign.ts';
import { LIBRARIES } from '../../../libraries/support.ts';
import { Browser, hasBrowser } from '../../../page/browser.ts';
import { endAll, hasProgram, run, serve, skipUnless, temporaryFolder } from '../../../support/sidecar.ts';

const test = suite('client/tasks/interfaces/interfaces');
const JOB = { input: { order: 7 }, key: 'acme' };
const cleanUps = [];

test.after.each(async () => {
  for (const cleanUp of cleanUps.splice(0)) await cleanUp();
  await endAll();
});

async function start() {
  const { address } = await serve();
  const queue = new Queue('billing', { connection: address, resultsMs: 3_600_000 });
  cleanUps.push(() => queue.close());
  const seen = [];
  const invoice = queue.task('invoice', async (input, job) => {
    seen.push({ input, key: job.key });
    await job.emit('started');
    return job.step('id', () => job.id);
  });
  await queue.setup();
  const command = async (words, program?) => {
    const { code, stdout, stderr } = await run(words, { program, env: { SIDELOG_TO: address } });
    assert.equal(code, 0, stdout + stderr);
    return stdout;
  };
  return { address, queue, invoice, seen, command };
}

test('a TypeScript worker runs the tasks that curl and sidelog produce enqueue', async () => {
  if (!skipUnless(hasProgram('curl'), 'tasks over HTTP: there is no curl')) return;
  const { address, queue, seen, command } = await start();
  const body = '{"value":{"order":7},"key":"acme","headers":{"task":"invoice"}}';
  await command(['-f', `${address}/v1/logs/billing/records`, '-d', body], ['curl']);
  await command(['produce', 'billing', '{"order":7}', '--key', 'acme', '--header', 'task=invoice']);
  await queue.work({ untilEmpty: true });
  assert.deepEqual(seen, [JOB, JOB]);
});

test("Go and TypeScript run each other's tasks", async () => {
  if (!skipUnless(hasProgram('go'), 'tasks in Go: there is no go')) return;
  const folder = temporaryFolder();
  copyFileSync('test/client/tasks/interfaces/main.go', join(folder, 'main.go'));
  const module = `module program\ngo 1.27\nrequire sidelog v0.0.0\nreplace sidelog => "${LIBRARIES}/go"\n`;
  writeFileSync(join(folder, 'go.mod'), module);
  await succeed(['go', 'build', '-C', folder]);
  const { queue, invoice, seen, command } = await start();
  await command(['enqueue'], [join(folder, 'program')]);
  await queue.work({ untilEmpty: true });
  assert.deepEqual(seen, [JOB]);
  const { id } = await invoice.enqueue({ order: 8 });
  await command(['work'], [join(folder, 'program')]);
  assert.equal(await invoice.result(id), 'invoice 8');
});

test('the library, its worker, the command and the dashboard agree on the id of a delayed job', async () => {
  if (!skipUnless(hasBrowser, 'tasks in a browser: there is no chromium')) return;
  const { address, queue, invoice, command } = await start();
  const { id } = await invoice.enqueue(JOB.input, { afterMs: 3_600_000 });
  const working = queue.work();
  await command(['job', 'run', id]);
  const shown = JSON.parse(await command(['job', 'show', id, '--wait', '5m']));
  assert.equal(shown.result, shown.id);
  assert.equal((await queue.status(id)).id, shown.id);
  await queue.close();
  await working;
  const browser = await Browser.start();
  cleanUps.push(() => browser.close());
  await browser.open(`http://${address}/#/?job=${id}`);
  await browser.sees('#job', new RegExp(`ID ${shown.id}`));
  await browser.click('sidelog');
  await browser.sees('#logs', /^(?!.*steps).*billing/);
  await browser.sees('#state', /^Healthy$/);
});

test.run();
