// The page of the built server in a real browser.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../src/client/client.ts';
import { TestCluster } from '../support/cluster.ts';
import { endAll, run, serve, skipUnless, temporaryFolder, until } from '../support/sidecar.ts';
import { Browser, hasBrowser } from './browser.ts';

const test = suite('page/page');
const inBrowser = skipUnless(hasBrowser, 'the page in a browser: there is no chromium') ? test : test.skip;
let browser: Browser;

test.before(async () => {
  if (hasBrowser) browser = await Browser.start();
});
test.after.each(endAll);
test.after(() => browser?.close());

inBrowser('shows logs, readers and records live, by keyboard, and asks nobody else; a record is never markup', async () => {
  const server = await serve({ args: ['--node-name', 'one'] });
  const client = await connect(server.address);
  await browser.open(`http://${server.address}/`);
  await browser.sees('#nodes', /one 127.0.0.1:\d+ alive alone/);
  await browser.sees('#logs', /0 – 0/);
  await browser.press('Tab');
  for (const value of ['first', '<img src=x onerror=alert(1)>', Buffer.from([0, 255])]) await client.produce('default', { key: 'k', value });
  await client.positions.put('default', 'billing', 1);
  await client.close();
  await browser.sees('#logs', /default one 1 of 1 0 – 3 [\d.]+ [\d.]+ KiB/);
  await browser.sees('#readers', /billing default 1 2$/);
  await browser.sees('#tiles', /fsync [\d.,]+ ms .* Event loop delay [\d.,]+ ms/);
  // The rate has a peak, at the top of its chart.
  await until(() => browser.evaluate('Math.round(document.querySelector("#logs path").getBBox().y) === 2'), 30_000);
  // The focus has outlived these changes.
  await browser.press('Enter');
  await browser.sees('#records', /k 0x00ff 1 .* k <img src=x onerror=alert\(1\)> 0 .* k first/);
  const asked = new Set(browser.requests.filter((url) => url !== 'data:,'));
  assert.equal([...asked], ['', 'events?log=', 'events?log=default'].map((path) => `http://${server.address}/${path}`));
  assert.equal(browser.faults, []);
  assert.is(await server.end(), 0);
  await browser.sees('#state', /No connection/);
  await serve({ dataDir: server.dataDir, listen: server.address, args: ['--node-name', 'again'] });
  await browser.sees('#logs', /default again 1 of 1 0 – 3/);
});

inBrowser('fits a phone, is dark or light, and its policy lets nothing else run or leave', async () => {
  const server = await serve();
  const log = 'long'.repeat(40);
  await fetch(`http://${server.address}/v1/stream/${log}`, { method: 'PUT', body: 'x'.repeat(5000) });
  await browser.open(`http://${server.address}/#/${log}`);
  await browser.sees('#records', /x… \(5000 bytes\)/);
  for (const scheme of ['dark', 'light'] as const) {
    await browser.screen(360, 700, scheme);
    assert.is(await browser.evaluate('getComputedStyle(document.body).backgroundColor.match(/\\d+/)[0] < 128 ? "dark" : "light"'), scheme);
  }
  assert.equal(await browser.evaluate('[...document.querySelectorAll("html, section")].filter((one) => one.scrollWidth > 360).map((one) => one.id)'), []);
  await browser.screen(1000, 700, 'light');
  const other = await serve();
  assert.is(await browser.evaluate(`fetch('http://${other.address}/livez', { mode: 'no-cors' }).then(() => 'sent', () => 'refused')`), 'refused');
  await browser.evaluate('const script = document.createElement("script"); script.append("window.ran = true"); document.body.append(script)');
  assert.is(await browser.evaluate('window.ran'), undefined);
});

inBrowser('asks for a token, shows records only with the right to consume, and stops when a right is taken back', async () => {
  const cwd = temporaryFolder();
  const token = (await run(['token', 'create', 'ann'], { cwd })).stdout.trim();
  const allow = (...lines: string[]): void => writeFileSync(join(cwd, 'policy.csv'), lines.map((line) => `p, ann, ${line}\n`).join(''), { flag: 'r+' });
  writeFileSync(join(cwd, 'policy.csv'), '');
  allow('*, produce', 'default, consume');
  const server = await serve({ cwd, args: ['--tokens', 'tokens.csv', '--policy', 'policy.csv', '--no-local-identity'] });
  await run(['produce', 'default', '--to', server.address, '--token', token], { input: 'secret\n' });
  await browser.open(`http://${server.address}/#/default`);
  await browser.sees('#state', /only clients with a token/);
  await browser.sees('main', /^\s*Token\s*Show\s*$/);
  await browser.press('Tab');
  await browser.send('Input.insertText', { text: token });
  await browser.press('Enter');
  await browser.sees('#records', /secret/);
  // Of the same length and written in place, so that the server never finds an empty policy.
  allow('*, produce', 'another, consume');
  await browser.sees('#records', /"ann" has no right/);
  allow('x, produce');
  await browser.sees('#state', /"ann" has no right to GET \/events/);
  assert.not.match(browser.requests.join(), token);
});

inBrowser('shows a cluster, also logs that lie elsewhere, and what it does about a dead node', async () => {
  const cluster = await TestCluster.start(3);
  await cluster.voters('default', 3);
  const forwarder = await serve({ args: ['--node-name', 'n4', '--no-replicas', '--cluster-secret-file', cluster.secret, '--join', cluster.nodes[0]!.address] });
  await run(['produce', 'default', '--producer', 'test', '--to', cluster.nodes[0]!.address], { input: 'far\n' });
  await browser.open(`http://${forwarder.address}/#/default`);
  await browser.sees('#logs', /default n\d 3 of 3 0 – 1 /);
  await browser.sees('#records', /far/);
  await browser.sees('#nodes', /catalog leader.* n4 \S+ alive forwarder/);
  await cluster.nodes[2]!.end('SIGKILL');
  await browser.sees('#problems', /default: n3 has been down .* restart n3/);
  await browser.sees('#logs', /default n[12] 2 of 3/);
  await browser.sees('#nodes', /n3 \S+ (suspect|dead)/);
  assert.equal(browser.faults, []);
});

test.run();
