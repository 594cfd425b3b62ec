// Records by key on the built server: the guide, HTTP, the command and the library.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { type Client, connect } from '../../../src/client/client.ts';
import { send } from '../../http/support.ts';
import { blocksOf, readersFolder, runScript } from '../../support/manual.ts';
import { run, serve } from '../../support/in-process.ts';
import { endAll, type Server, skipUnlessInstalled } from '../../support/sidecar.ts';

const test = suite('features/key-index/server');
const GUIDE = 'docs/guides/keys.md';
let server: Server;
let client: Client;

test.before(async () => {
  server = await serve();
  client = await connect(server.address);
});
test.after(async () => {
  await client?.close();
  await endAll();
});

const http = (path: string, method = 'GET', body?: unknown, headers = {}) =>
  send(`http://${server.address}/v1/logs/${path}`, method, body, headers);
const sidelog = (line: string) => run([...line.split(' '), '--to', server.address]);

test('the commands and the program of the guide do what it says', async () => {
  if (!skipUnlessInstalled('bash', 'curl')) return;
  const folder = readersFolder();
  writeFileSync(join(folder, 'app.mjs'), blocksOf(GUIDE, 'js')[0]!.replace('127.0.0.1:8400', server.address));
  const later = blocksOf(GUIDE, 'sh', 'Over HTTP and on the command line');
  const script = [blocksOf(GUIDE, 'sh')[0], 'node app.mjs\n', ...later].join('');
  const { stdout, stderr } = await runScript(script.replaceAll('localhost:8400', server.address), folder, {
    SIDELOG_TO: server.address,
  });
  assert.match(stdout, /created\npaid\npaid\nshipped 1 time\n/, stdout + stderr);
  assert.match(stdout, /"nextOffset":4,.*"baseOffset":4,.*"firstOffset":5,/s);
  const again = await sidelog('produce orders created --key order-10 --unchanged-since order-10=0');
  assert.is(again.code, 1);
  assert.match(again.stderr, 'key "order-10" has a record at offset 5');
});

test('ensure creates an indexed log once, and completes a creation that was interrupted', async () => {
  const ensure = (log: string) => client.logs.ensure(log, { keyIndex: true });
  const results = await Promise.all([ensure('ensured'), ensure('ensured')]);
  assert.equal(results.map(({ created }) => created).sort(), [false, true]);
  await client.logs.create('interrupted');
  await ensure('interrupted');
  for (const log of ['ensured', 'interrupted']) assert.ok((await client.logs.keyIndex(log)).enabled);
});

test('HTTP creates an indexed log, recognizes retries, and names the key of a conflict', async () => {
  const created = await http('web', 'PUT', { keyIndex: true });
  assert.equal([created.status, created.json.keyIndex, created.json.compressions], [201, true, ['none']]);
  const append = (query: string, headers = {}) =>
    http(`web/records?${query}`, 'POST', { key: 'a', value: 1 }, headers);
  assert.is((await append('unchangedSince=0&appendId=5')).json.duplicate, false);
  assert.is((await append('unchangedSince=0&appendId=5')).json.duplicate, true);
  const { status, json } = await append(`unchangedSince=${encodeURIComponent('{"b":0,"a":0}')}`);
  assert.equal([status, json.code, json.key, json.offset], [409, 'KEY_CHANGED', 'a', 0]);
  for (const query of [
    'appendId=5',
    'unchangedSince=9',
    'unchangedSince=1&after=1m',
    'unchangedSince={"b":0}',
  ]) {
    assert.is((await append(query)).status, 400, query);
  }
  assert.is((await append('unchangedSince=1', { 'Idempotency-Key': 'k' })).status, 400);
  assert.is((await http('web/records?keyBase64=YQ==&last=true')).json.records.length, 1);
  const metrics = await (await fetch(`http://${server.address}/metrics`)).text();
  assert.match(metrics, 'sidelog_key_index_lag_records{log="web"} 0\n');
  assert.is((await http('web', 'PATCH', { keyIndex: false })).json.keyIndex, false);
  assert.is((await http('web/records?key=a')).json.code, 'NO_KEY_INDEX');
});

test('the library reads all pages of a key, and a refused create leaves no log behind', async () => {
  await client.logs.create('pages', { keyIndex: true });
  for (let i = 0; i < 4; i++) await client.produce('pages', { key: 'a', value: Buffer.alloc(700_000, i) });
  const { records, nextOffset } = await client.fetchKey('pages', 'a');
  assert.equal([records.map(({ value }) => value![0]), nextOffset], [[0, 1, 2, 3], 4]);
  const unchangedSince = new Map([[Buffer.from('a'), 2]]);
  const refusal = await client
    .produce('pages', { key: 'a', value: '' }, { unchangedSince })
    .catch((error) => error);
  assert.equal(refusal.detail.conflict, { condition: 0, offset: 2, key: Buffer.from('a') });
  const code = await client.logs
    .create('fast', { keyIndex: true, durability: 'memory' })
    .catch((error) => error.code);
  assert.equal([code, await client.logs.list({ prefix: 'fast' })], ['INVALID_ARGUMENT', []]);
});

test.run();
