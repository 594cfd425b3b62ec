// Crons on a real server, through the client library, HTTP, the command, the metrics, and a backup.
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { type Client, connect } from '../../../src/client/client.ts';
import { S3Mock } from '../../support/s3-mock.ts';
import { run, serve } from '../../support/in-process.ts';
import { endAll, type Server, temporaryFolder, until } from '../../support/sidecar.ts';
import { errorOf } from './support.ts';

const test = suite('crons: interfaces');

const NEW_YEAR = Date.UTC(new Date().getUTCFullYear() + 1, 0);
const YEARLY = { expression: '@yearly' };

let server: Server;
let client: Client;

test.before(async () => {
  server = await serve();
  client = await connect(server.address);
  for (const log of ['library', 'http', 'cli']) await client.logs.create(log);
});

test.after(async () => {
  await client.close();
  await endAll();
});

async function http(method, path, body) {
  const response = await fetch(`http://${server.address}/v1/logs/http/crons${path}`, { method, body });
  return { status: response.status, json: response.status === 204 ? null : await response.json() };
}

const cli = (...args) => run([...args, '--to', server.address]);

test('the library sets, lists, runs and deletes a cron', async () => {
  const { cron } = client;
  const set = (value) => cron.set('library', 'c', { value, key: 'k' }, YEARLY);
  const { result, ...status } = await set('a');
  assert.equal(
    [result, (await set('a')).result, (await set('b')).result],
    ['created', 'unchanged', 'changed'],
  );
  assert.equal(status, {
    ...{ name: 'c', expression: '@yearly', everyMs: null, zone: 'UTC', skipWhile: null, nextDue: NEW_YEAR },
    ...{ lastDue: null, lastOffset: null, runs: 0, missed: 0, skipped: 0, lateMs: 0, blocked: null },
  });
  assert.equal(await cron.list('library'), [{ ...status, record: null }]);
  assert.is(String((await cron.get('library', 'c', { records: true })).record.value), 'b');
  assert.equal(await cron.run('library', 'c'), { offset: 0 });
  assert.is(String((await client.fetch('library')).records[0].key), 'k');
  assert.equal([await cron.delete('library', 'c'), await cron.delete('library', 'c')], [true, false]);
  assert.is(await cron.get('library', 'c'), null);
  assert.is((await errorOf(cron.run('library', 'c'))).code, 'CRON_NOT_FOUND');
  assert.match((await errorOf(cron.set('library', 'c', { value: '' }, {}))).message, /expression or everyMs/);
});

test('HTTP stores a JSON value as it was written, and explains invalid requests', async () => {
  const body = '{"expression":"@yearly","zone":"Asia/Tokyo","record":{"value":{"id":12345678901234567890}}}';
  const created = await http('PUT', '/c', body);
  assert.equal([created.status, created.json.zone], [201, 'Asia/Tokyo']);
  assert.is((await http('PUT', '/c', body)).status, 200);
  assert.equal((await http('GET', '')).json, { crons: [created.json] });
  assert.equal((await http('GET', '/c?records=true')).json.record, { value: '{"id":12345678901234567890}' });
  assert.equal(await http('POST', '/c/run'), { status: 200, json: { offset: 0 } });
  assert.is((await http('DELETE', '/c')).status, 204);
  const missing = await http('GET', '/c');
  assert.equal([missing.status, missing.json.code], [404, 'CRON_NOT_FOUND']);
  const record = { value: 'v' };
  const invalid = [
    [{ expression: '61 * * * *', record }, 400, /minute \\"61\\" must be 0 to 59/],
    [{ ...YEARLY, zone: 'Berlin', record }, 400, /unknown time zone/],
    [{ ...YEARLY, every: 5, record }, 400, /no field \\"every\\"/],
    [YEARLY, 400, /one field \\"record\\"/],
    [{ ...YEARLY, record: {} }, 400, /is missing/],
    [[], 400, /must be a JSON object/],
    [{ ...YEARLY, record: { value: 'x'.repeat(40_000) } }, 413, /limit is 32768/],
  ];
  for (const [given, status, message] of invalid) {
    const response = await http('PUT', '/c', JSON.stringify(given));
    assert.is(response.status, status);
    assert.match(JSON.stringify(response.json), message);
  }
});

test('the command sets a cron that runs, and the status and the metrics show it', async () => {
  assert.is(
    JSON.parse((await cli('cron', 'set', 'cli', 'c', 'tick', '--every', '1s')).stdout).result,
    'created',
  );
  const { records } = await client.fetch('cli', { maxWaitMs: 10_000 });
  assert.is(String(records[0].value), 'tick');
  const [listed, status, unquoted, metrics] = await Promise.all([
    cli('cron', 'list', 'cli', '--records'),
    cli('status', '--json'),
    cli('cron', 'set', 'cli', 'c', '0', '9', '*', '*', '*'),
    fetch(`http://${server.address}/metrics`).then((response) => response.text()),
  ]);
  assert.equal(JSON.parse(listed.stdout).record, { value: 'tick' });
  assert.is(JSON.parse(status.stdout).crons.find(({ log }) => log === 'cli').next, 'c');
  assert.match(unquoted.stderr, /put the expression in quotes/);
  assert.match(metrics, /^sidelog_cron_runs_total\{log="cli",cron="c"\} [1-9]/m);
  assert.is((await cli('cron', 'delete', 'cli', 'c')).code, 0);
  assert.match((await cli('cron', 'delete', 'cli', 'c')).stderr, /CRON_NOT_FOUND/);
});

test('a restored backup runs its crons before any request', async () => {
  const folder = temporaryFolder();
  const [backup, restored] = [join(folder, 'backup'), join(folder, 'restored')];
  await client.cron.set('default', 'c', { value: 'v' }, { everyMs: 1000 });
  assert.is((await run(['backup', backup, '--data-dir', server.dataDir])).code, 0);
  assert.is((await run(['restore', backup, '--data-dir', restored])).code, 0);
  const { address } = await serve({ dataDir: restored });
  const status = async () => (await fetch(`http://${address}/status`)).json();
  const startedMs = Date.now();
  await until(async () => (await status()).crons[0]?.nextDue > startedMs + 1000);
});

test('a node that starts empty on a bucket runs its crons, and so does an undeleted log', async () => {
  const store = await S3Mock.start();
  const start = () => serve({ args: ['--bucket', store.url('shop')], env: store.env });
  const first = await start();
  const own = await connect(first.address);
  const { logUid } = await own.logs.create('jobs');
  await own.cron.set('jobs', 'c', { value: 'v' }, { everyMs: 1000 });
  await own.logs.delete('jobs');
  await own.logs.restore('jobs', logUid);
  await own.close();
  await first.end();
  const { address } = await start();
  const startedMs = Date.now();
  const status = async () => (await fetch(`http://${address}/status`)).json();
  await until(async () => (await status()).crons[0]?.nextDue > startedMs + 1000);
});

test.run();
