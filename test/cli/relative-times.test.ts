// Relative times count from the time that the server stamps, which lags for a while after a long stop.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Browser, hasBrowser } from '../page/browser.ts';
import { run, serve } from '../support/in-process.ts';
import { endAll, type Server, skipUnless, temporaryFolder } from '../support/sidecar.ts';
import { hasTerminal, onTerminal } from '../support/terminal.ts';

const test = suite('cli/relative-times');
let server: Server;

const consume = (...args) => run(['consume', 'default', '--to', server.address, ...args]);

test.before(async () => {
  const yesterday = join(temporaryFolder(), 'yesterday.cjs');
  writeFileSync(yesterday, 'const now = Date.now; Date.now = () => now() - 86_400_000;');
  const before = await serve({ env: { NODE_OPTIONS: `--require ${yesterday}` } });
  await before.end();
  server = await serve({ dataDir: before.dataDir });
  await run(['produce', 'default', '--to', server.address], { input: 'a\nb\n' });
});
test.after(endAll);

test('--since finds fresh records after a stop of a day, and --until leaves them out', async () => {
  assert.is((await consume('--since', '1m')).stdout, 'a\nb\n');
  assert.is((await consume('--until', '1m')).stdout, '');
});

test('times are taken as people write them', async () => {
  const forms = [
    ['--since', '1h30m'],
    ['--since', '5min'],
    ['--since', '2 hours ago'],
    ['--until', 'now'],
    ['--until', 'end', '--follow'],
  ];
  for (const form of forms) assert.is((await consume(...form)).stdout, 'a\nb\n', form.join(' '));
  assert.match((await consume('--until', 'soon')).stderr, 'expected an offset, end, now, how long ago');
  assert.is((await consume('--since', '5months')).code, 2);
});

test('a reversed range is pointed out, and still exits with 0', async () => {
  const times = await consume('--since', '1m', '--until', '5m');
  assert.equal([times.code, times.stdout], [0, '']);
  assert.match(times.stderr, '--until lies before --since');
  assert.match((await consume('--from', '2', '--until', '1')).stderr, '--until lies before --from');
});

test('the status warns of a clock that went back a day, but not of a day of downtime', async () => {
  const tomorrow = join(temporaryFolder(), 'tomorrow.cjs');
  writeFileSync(tomorrow, 'const now = Date.now; Date.now = () => now() + 86_400_000;');
  const before = await serve({ env: { NODE_OPTIONS: `--require ${tomorrow}` } });
  await before.end();
  const wrong = await serve({ dataDir: before.dataDir });
  for (const { address } of [server, wrong]) {
    const isWrong = address === wrong.address;
    assert.is((await (await fetch(`http://${address}/status`)).json()).clockSuspect, isWrong);
    const metrics = await (await fetch(`http://${address}/metrics`)).text();
    assert.match(metrics, `\nsidelog_clock_suspect ${Number(isWrong)}\n`);
    if (!skipUnless(hasTerminal, 'no terminal')) continue;
    assert.is(/clock +not trusted yet/.test((await onTerminal(['status', '--to', address])).screen), isWrong);
  }
});

test("the dashboard goes back from the server's time", async () => {
  if (!skipUnless(hasBrowser, 'no chromium')) return;
  const browser = await Browser.start();
  try {
    await browser.open(`http://${server.address}/#/default`);
    await browser.sees('#range', /2 of 2 records/);
    await browser.sees('#problems', /^$/);
    await browser.enter('where', '5m');
    await browser.sees('.open', /^\s?0 /);
  } finally {
    await browser.close();
  }
});

test.run();
