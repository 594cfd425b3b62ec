// The page of the built server in a real browser.
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../src/client/client.ts';
import { TestCluster } from '../support/cluster.ts';
import { run, serve } from '../support/in-process.ts';
import { endAll, skipUnless, temporaryFolder, until } from '../support/sidecar.ts';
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
  await browser.sees('#nodes', /one 127.0.0.1:\d+ alive single node 1 /);
  await browser.sees('#logs', /default one 1 of 1 – 0 /);
  await browser.press('Tab');
  for (const value of ['first', '<img src=x onerror=alert(1)>', Buffer.from([0, 255])]) await client.produce('default', { key: 'k', value });
  await client.positions.put('default', 'billing', 1);
  await client.close();
  await browser.sees('#logs', /default one 1 of 1 0 – 2 3 [\d.]+ KiB \d/);
  await browser.sees('#readers', /billing default 1 2$/);
  await browser.sees('#tiles', /Event loop delay .* [\d.,]+ ms [\d,]+ ms 0 60 s ago now$/);
  // The rate has a peak, within the scale that the column's head names.
  const peak = '100 - document.querySelector("#logs .line").getBBox().y';
  await until(() => browser.evaluate(`((peak) => peak >= 40 && peak < 100.1)(${peak})`), 30_000);
  await browser.sees('#logs', /Records\/s \(chart: 0–\d+\)/);
  // The focus has outlived these changes.
  await browser.press('Enter');
  await browser.sees('#records', /k binary00 ff .* k <img src=x onerror=alert\(1\)> .* k first/);
  await browser.sees('#settings', /Durability fsync.* Retention /);
  const asked = new Set(browser.requests.filter((url) => url !== 'data:,'));
  const paths = ['', 'events?log=', 'events?log=default', ...['', '/consumers', '/positions'].map((rest) => `v1/logs/default${rest}`)];
  assert.equal([...asked].sort(), paths.map((path) => `http://${server.address}/${path}`));
  assert.equal(browser.faults, []);
  assert.is(await server.end(), 0);
  await browser.sees('#state', /No connection/);
  await serve({ dataDir: server.dataDir, listen: server.address, args: ['--node-name', 'again'] });
  await browser.sees('#node', /again/);
  await browser.click('sidelog');
  await browser.sees('#logs', /default again 1 of 1 0 – 2 3 /);
});

inBrowser('pages through records, pauses, and goes to an offset or a time', async () => {
  const server = await serve();
  const client = await connect(server.address);
  const append = (from, count) => {
    return client.produce('default', Array.from({ length: count }, (_, i) => ({ value: `v${from + i}` })));
  };
  const shows = (newest, oldest) => {
    return browser.sees('#records', new RegExp(`Size ${newest} \\S+ – v${newest} .* v${oldest} – \\d B$`));
  };
  await append(0, 10);
  await browser.open(`http://${server.address}/#/default`);
  await shows(9, 0);
  await append(10, 40);
  await shows(49, 30);
  await browser.click('Pause');
  await browser.sees('#range', /Paused 20 of 50 records$/);
  await append(50, 5);
  await browser.sees('#range', /Paused 20 of 55 records · 5 newer/);
  await browser.sees('#tiles', /Records offsets 0 – 54 55 /);
  await shows(49, 30);
  const steps = [['‹ Older', 29], ['‹ Older', 9], ['Newer ›', 29], ['Oldest', 19], ['Follow', 54]];
  for (const [text, newest] of steps) {
    await browser.click(text);
    await shows(newest, Math.max(0, newest - 19));
  }
  await browser.enter('where', '23');
  await browser.sees('.open', /^\s?23 .* v23/);
  const { appendTime } = (await client.fetch('default', { from: { offset: 50 } })).records[0];
  await browser.enter('where', new Date(appendTime).toISOString());
  await browser.sees('.open', /^\s?50 /);
  await browser.enter('where', '1h');
  await browser.sees('.open', /^\s?0 /);
  await browser.enter('where', String(appendTime));
  await browser.sees('.open', /^\s?50 /);
  await browser.enter('where', '1h');
  await browser.sees('.open', /^\s?0 /);
  await client.logs.trim('default', 10);
  await browser.sees('#notice', /records before offset 10 were deleted/);
  await shows(29, 10);
  await browser.enter('where', '1,000');
  await browser.sees('#notice', /no record there yet: the next one gets offset 55/);
  await browser.enter('where', '2026-02-30');
  assert.match(await browser.evaluate('document.getElementById("where").validationMessage'), /an offset/);
  await client.close();
  assert.equal(browser.faults, []);
});

inBrowser('draws deep and long JSON with few elements, and counts one byte', async () => {
  const server = await serve();
  const client = await connect(server.address);
  const values = ['x', `[${'1,'.repeat(30_000)}2]`, '['.repeat(30_000) + ']'.repeat(30_000)];
  await client.produce('default', values.map((value) => ({ value })));
  await client.close();
  await browser.open(`http://${server.address}/#/default?before=3&open=0`);
  await browser.sees('#detail', /1 byte(?!s)/);
  for (const offset of [1, 2]) {
    await browser.enter('where', `${offset}`);
    await browser.sees('#detail', offset === 1 ? /60,003 bytes/ : /60,000 bytes/);
    const block = 'document.querySelector("#detail pre")';
    const [nodes, text] = await browser.evaluate(`[${block}.childNodes.length, ${block}.textContent]`);
    assert.ok(nodes < 5000 && text.length < 200_000, `${nodes} nodes, ${text.length} characters`);
    assert.ok(text.replace(/\s/g, '') === values[offset]);
  }
});

inBrowser('adds up the logs that it lists, and finds one among many', async () => {
  const server = await serve();
  const client = await connect(server.address);
  for (let i = 1; i <= 11; i++) {
    await client.logs.create(`log-${i}`);
    await client.produce(`log-${i}`, Array(i).fill({ value: 'x' }));
  }
  await client.close();
  await browser.open(`http://${server.address}/`);
  await browser.sees('#overview', /^\s?Logs 12 .* Total 66 /);
  await browser.sees('#nodes', /single node 12 /);
  await browser.enter('filter', 'log-1');
  await browser.sees('#range', /1 of 1 record$/);
  await browser.click('sidelog');
  await browser.sees('#overview', /^\s?Logs 3 of 12 .* Total 22 /);
  await browser.enter('filter', 'none');
  await browser.sees('#records', /there is no log of this name/);
  assert.equal(browser.faults, []);
});

inBrowser('shows a record: JSON as written, headers as text, binary in hex, huge on request', async () => {
  const server = await serve({ args: ['--max-batch', '3MiB'] });
  const client = await connect(server.address);
  const value = '{"id":12345678901234567890,"id":[{ },"<b>\\"a,b\\"</b>"]}';
  await client.produce('default', [
    { key: 'a\u202eb', headers: [['<i>name', '<script>x</script>'], ['raw', Buffer.from([255])]], value },
    { value: Buffer.from([0, 65, 255]) },
    { value: null },
    { value: 'é'.repeat(1_500_000) },
  ]);
  await client.close();
  await browser.open(`http://${server.address}/#/default?before=4&open=0`);
  await browser.sees('#detail', /Key a\\u202eb Headers <i>name <script>x<\/script> raw binaryff/);
  const laidOut = '{\n  "id": 12345678901234567890,\n  "id": [\n    {},\n    "<b>\\"a,b\\"</b>"\n  ]\n}';
  assert.is(await browser.evaluate('document.querySelector("pre").textContent'), laidOut);
  await browser.click('Text');
  assert.is(await browser.evaluate('document.querySelector("pre").textContent'), value);
  await browser.click('1');
  await browser.sees('pre', /^0000 00 41 ff \.A\.$/);
  const downloadPath = temporaryFolder();
  await browser.send('Page.setDownloadBehavior', { behavior: 'allow', downloadPath });
  await browser.click('Download');
  const file = join(downloadPath, 'default-1.bin');
  await until(() => existsSync(file) && readFileSync(file).toString('hex') === '0041ff', 30_000);
  await browser.click('2');
  await browser.sees('#detail', /has no value/);
  await browser.click('3');
  await browser.sees('#detail', /This record is large/);
  assert.not.match(browser.requests.join(), 'from=3');
  await browser.click('Load 2.9 MiB');
  await browser.sees('#detail', /The first 64 KiB of 3,000,000 bytes Download é{32768} Appended/);
  assert.equal(browser.faults, []);
});

inBrowser('fits a phone, is dark or light, and its policy lets nothing else run or leave', async () => {
  const server = await serve();
  const log = 'long'.repeat(40);
  await fetch(`http://${server.address}/v1/stream/${log}`, { method: 'PUT', body: 'x'.repeat(5000) });
  await browser.open(`http://${server.address}/#/${log}`);
  await browser.sees('#records', /x…/);
  await browser.click('0');
  await browser.sees('#detail', /5,000 bytes/);
  for (const scheme of ['dark', 'light'] as const) {
    await browser.screen(360, 700, scheme);
    assert.is(await browser.evaluate('getComputedStyle(document.body).backgroundColor.match(/\\d+/)[0] < 128 ? "dark" : "light"'), scheme);
  }
  const tooWide = `[...document.querySelectorAll('html, section')]
    .filter((one) => one.scrollWidth > Math.min(360, one.clientWidth)).map((one) => one.id)`;
  assert.equal(await browser.evaluate(tooWide), []);
  await browser.click('sidelog');
  await browser.sees('#logs', /Total/);
  assert.equal(await browser.evaluate(tooWide), []);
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
  await browser.sees('main', /^\s*Token\s*Sign in\s*$/);
  await browser.press('Tab');
  await browser.send('Input.insertText', { text: token });
  await browser.press('Enter');
  await browser.sees('#records', /secret/);
  // Of the same length and written in place, so that the server never finds an empty policy.
  allow('*, produce', 'another, consume');
  await browser.sees('#records', /"ann" has no permission/);
  allow('x, produce');
  await browser.sees('#state', /"ann" has no permission for GET \/events/);
  assert.not.match(browser.requests.join(), token);
});

inBrowser('shows a cluster, also logs that lie elsewhere, and what it does about a dead node', async () => {
  const cluster = await TestCluster.start(3);
  await cluster.voters('default', 3);
  const forwarder = await serve({ args: ['--node-name', 'n4', '--no-replicas', '--cluster-secret-file', cluster.secret, '--join', cluster.nodes[0]!.address] });
  await run(['produce', 'default', '--producer', 'test', '--to', cluster.nodes[0]!.address], { input: 'far\n' });
  await browser.open(`http://${forwarder.address}/#/default`);
  await browser.sees('#records', /far/);
  await browser.click('sidelog');
  await browser.sees('#logs', /default n\d 3 of 3 0 – 0 1 /);
  await browser.sees('#nodes', /catalog leader.* n4 \S+ alive forwarder/);
  // One log is listed, and so one is led: the catalog counts in neither.
  const led = `[...document.querySelectorAll('[data-head="Logs led"]')].map((cell) => cell.innerText)`;
  await until(() => browser.evaluate(`${led}.sort().join() === '0,0,0,1'`), 30_000);
  await cluster.nodes[2]!.end('SIGKILL');
  await browser.sees('#problems', /default: n3 has been down .* restart n3/);
  await browser.sees('#logs', /default n[12] 2 of 3/);
  await browser.sees('#nodes', /n3 \S+ (suspect|dead)/);
  assert.equal(browser.faults, []);
});

test.run();
