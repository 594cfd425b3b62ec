// `--bucket-pool` and `bucket drain` with real processes, on the mock.
import { once } from 'node:events';
import { readdirSync, writeFileSync } from 'node:fs';
import { request } from 'node:http';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { FENCE_SIZE, packKey } from '../../../src/features/bucket/format/objects.ts';
import { STALE_MS } from '../../../src/features/pool/markers.ts';
import { ask, drained } from '../forwards/http/support.ts';
import { S3Mock } from '../../support/s3-mock.ts';
import { endAll, run, serve, temporaryFolder, until } from '../../support/sidecar.ts';
import { Pool, poolStatusOf } from './processes.ts';

const test = suite('features/pool/serve');
/** So that a stop on a loaded machine gets to its end. */
const PATIENT = ['--shutdown-grace', '20s', '--drain', '0'];

let mock: S3Mock;
let pool: Pool;

test.before.each(async () => {
  mock = await S3Mock.start();
  pool = await Pool.on(mock);
});

test.after.each(async () => {
  await endAll();
  pool.close();
  mock.close();
});

/** Resolves with the id of an instance that has stopped with these requests acked. */
async function stoppedWith(...bodies: string[]): Promise<string> {
  const server = await pool.start(PATIENT);
  for (const body of bodies) assert.ok(await pool.post(server, body));
  const { instance } = await poolStatusOf(server);
  assert.is(await server.end(), 0, server.output.stderr);
  return instance;
}

test('an instance that has delivered all leaves only its fence, and no files', async () => {
  const server = await pool.start(['--shutdown-grace', '20s']);
  for (const body of ['a', 'b', 'c']) await pool.post(server, body);
  assert.is(await server.end(), 0);
  assert.equal([...pool.accepted.keys()], ['a', 'b', 'c']);
  assert.equal(await pool.leftOver(), []);
  assert.is(mock.objects.size, 2);
  assert.equal(readdirSync(join(server.dataDir, 'pool-instances')), []);
});

test('what is acked during a stop is not deleted with the instance', async () => {
  const server = await pool.start(PATIENT);
  // Its head comes before the stop, and its body when the backlog has been measured and the port is closed.
  const headers = { expect: '100-continue', 'content-length': 4 };
  const late = request(`http://${server.address}/v1/spool/hooks/`, { method: 'POST', headers });
  await once(late, 'continue');
  const ended = server.end();
  await until(
    () =>
      ask(server, 'GET', '/readyz', undefined, { connection: 'close' }).then(
        ({ status }) => status !== 200,
        () => true,
      ),
    30_000,
  );
  const [answer] = await once(late.end('late'), 'response');
  assert.equal([answer.resume().statusCode, await ended, pool.accepted.size], [200, 0, 0]);
  assert.is((await pool.drain()).code, 0);
  assert.equal([...pool.accepted.keys()], ['late']);
});

test('a start that fails after its marker leaves nothing that stays', async () => {
  const dataDir = temporaryFolder();
  // The node reads its identity again after it has written its marker.
  mock.fault = ({ method, key }) => {
    if (method !== 'PUT' || !key.includes('/markers/')) return undefined;
    const files = readdirSync(dataDir, { recursive: true, encoding: 'utf8' });
    const identity = files.find((file) => file.endsWith('node.json'));
    if (identity !== undefined) writeFileSync(join(dataDir, identity), 'damaged');
    return undefined;
  };
  const args = ['serve', '--listen', '127.0.0.1:0', '--data-dir', dataDir, '--bucket-pool', pool.url];
  const { code, stderr } = await run([...args, ...pool.forward], { env: pool.env });
  assert.is(code, 1);
  assert.match(stderr, 'node.json');
  mock.fault = () => undefined;
  assert.is(JSON.parse((await pool.drain()).stdout).outcome, 'drained');
  assert.equal(await pool.leftOver(), []);
});

test('the next instance delivers what one has left, in order, and deletes it', async () => {
  pool.statusFor = () => 503;
  const left = await stoppedWith('a', 'b');
  const next = await pool.start(PATIENT);
  await until(async () => (await poolStatusOf(next)).adoptedUnsent === 2, 30_000);
  assert.match((await run(['status', '--to', next.address, '--json'])).stdout, `"adopted":"${left}"`);
  assert.match((await ask(next, 'GET', '/metrics')).text, 'sidelog_pool_adopted_unsent_records 2');
  assert.is(await next.end(), 0);
  pool.statusFor = () => 200;
  const last = await pool.start(PATIENT);
  await until(() => last.output.stderr.includes('adopted instance is drained'), 30_000);
  assert.is(await last.end(), 0);
  assert.equal([...pool.accepted.keys()], ['a', 'b']);
  assert.equal(await pool.leftOver(), []);
});

test('drain waits until the marker of a killed instance is stale, and then adopts it', async () => {
  pool.statusFor = () => 503;
  const server = await pool.start();
  await pool.post(server, 'a');
  await server.end('SIGKILL');
  const requestCount = mock.requests.length;
  const draining = pool.drain('--timeout', '100ms');
  await until(() => mock.requests.length >= requestCount + 2, 30_000);
  assert.equal(new Set(mock.requests.slice(requestCount).map(({ method }) => method)), new Set(['LIST']));
  mock.clockAheadMs = STALE_MS + 2000;
  const stuck = await draining;
  assert.match(stuck.stderr, /waiting for 1 instance .* five minutes/);
  assert.equal([stuck.code, JSON.parse(stuck.stdout).reason], [1, '1 record is unsent']);
  pool.statusFor = () => 200;
  const { code, stdout, stderr } = await pool.drain();
  assert.equal([code, JSON.parse(stdout).outcome], [0, 'drained'], stderr);
  await pool.delivered();
  assert.equal(await pool.leftOver(), []);
});

test('bucket show and restore tell a pool with a backlog from an empty prefix', async () => {
  pool.statusFor = () => 503;
  const instance = await stoppedWith('a');
  const shown = await run(['bucket', 'show', pool.url], { env: pool.env });
  assert.equal(JSON.parse(shown.stdout).instances, [{ instance, state: 'left' }]);
  const dataDir = join(temporaryFolder(), 'copy');
  const restored = await run(['restore', pool.url, '--data-dir', dataDir], { env: pool.env });
  assert.is(restored.code, 1);
  assert.match(restored.stderr, `it is a pool: name one instance, as ${pool.url}/instances/${instance}`);
});

test('drain fails while another process delivers an instance that it has adopted since the listing', async () => {
  pool.statusFor = () => 503;
  const instance = await stoppedWith('a');
  const markers = `spools/markers/${instance}/`;
  let requests = 0;
  mock.fault = () => {
    // The adopter has renewed twice, and has deleted the number that drain would try.
    if (++requests < 2) return undefined;
    for (const key of mock.keysUnder(markers)) mock.objects.delete(key);
    const number = String(2 + requests).padStart(12, '0');
    mock.objects.set(markers + number, { bytes: Buffer.alloc(1), modifiedMs: mock.nowMs });
    const fence = { bytes: Buffer.alloc(FENCE_SIZE), modifiedMs: mock.nowMs };
    mock.objects.set(`spools/instances/${instance}/${packKey(99)}`, fence);
    return undefined;
  };
  const { code, stdout } = await pool.drain('--timeout', '100ms');
  assert.equal([code, JSON.parse(stdout).outcome], [1, 'taken']);
});

test('an instance that only slept meets the fence, and goes on under a new prefix', async () => {
  pool.statusFor = () => 503;
  const server = await pool.start(PATIENT);
  await pool.post(server, 'before');
  const { instance } = await poolStatusOf(server);
  server.child.kill('SIGSTOP');
  pool.statusFor = () => 200;
  mock.clockAheadMs = STALE_MS + 2000;
  assert.is((await pool.drain()).code, 0);
  server.child.kill('SIGCONT');
  await until(() => pool.post(server, `after ${performance.now()}`), 60_000);
  assert.is.not((await poolStatusOf(server)).instance, instance);
  assert.match(server.output.stderr, 'instance was taken for dead');
  await pool.delivered();
  await drained(server, 'hooks');
  assert.is(await server.end(), 0);
  assert.is((await pool.drain()).code, 0);
  assert.equal(await pool.leftOver(), []);
});

test('dead letters are parked until drain sends them again', async () => {
  pool.statusFor = (body) => (body === 'refused' ? 400 : 200);
  const instance = await stoppedWith('refused', 'good');
  const next = await pool.start(PATIENT);
  await until(() => /instance is parked.*hooks has 1 dead letter/.test(next.output.stderr), 30_000);
  await next.end();
  assert.is(mock.keysUnder(`spools/markers/${instance}/`).at(-1)!.endsWith('.parked'), true);
  pool.statusFor = () => 200;
  assert.is(JSON.parse((await pool.drain()).stdout).outcome, 'parked');
  assert.not.ok(pool.accepted.has('refused'));
  assert.is((await pool.drain('--retry-dead')).code, 0);
  await pool.delivered();
  assert.equal(await pool.leftOver(), []);
});

test('records without a forward are parked, can be restored, and go only when discarded', async () => {
  const server = await pool.start(PATIENT);
  await run(['produce', 'default', '--to', server.address], { input: 'kept\n' });
  const { instance } = await poolStatusOf(server);
  await server.end();
  const parked = await pool.drain();
  assert.equal(
    [parked.code, JSON.parse(parked.stdout).reason],
    [1, 'the log default has records and no forward'],
  );
  const dataDir = join(temporaryFolder(), 'copy');
  await run(['restore', `${pool.url}/instances/${instance}`, '--data-dir', dataDir], { env: pool.env });
  const copy = await serve({ dataDir });
  assert.is((await run(['consume', 'default', '--to', copy.address, '--until', 'end'])).stdout, 'kept\n');
  assert.match((await pool.drain('--discard', 'another')).stderr, 'no such instance');
  assert.is((await pool.drain('--discard', instance)).code, 0);
  assert.equal(await pool.leftOver(), []);
});

test('a damaged prefix is parked and kept, and one that was half deleted is finished', async () => {
  pool.statusFor = () => 503;
  const instance = await stoppedWith('a');
  const prefix = `spools/instances/${instance}`;
  for (const key of mock.keysUnder(`${prefix}/runs/`)) mock.objects.delete(key);
  const before = mock.keysUnder(prefix);
  assert.match((await pool.drain()).stdout, /"parked".*runs\/.* is missing/);
  assert.equal(mock.keysUnder(prefix), before);
  await pool.store.create(`instances/${instance}/drained`, Buffer.alloc(1));
  assert.is((await pool.drain()).code, 0);
  assert.equal(await pool.leftOver(), []);
});

test('a stop ends while the bucket is away, and nothing is lost', async () => {
  pool.statusFor = () => 503;
  const server = await pool.start(['--shutdown-grace', '200ms']);
  await pool.post(server, 'a');
  mock.fault = () => 'hang';
  assert.is(await server.end(), 0);
  assert.match(server.output.stderr, 'another instance of the pool delivers them');
  mock.fault = () => undefined;
  pool.statusFor = () => 200;
  mock.clockAheadMs = STALE_MS + 2000;
  await (await pool.start([...PATIENT], server.dataDir)).end();
  assert.is((await pool.drain()).code, 0);
  await pool.delivered();
});

test('groups, schedules, crons and settings that do not fit are refused in words', async () => {
  const server = await pool.start();
  const to = ['--to', server.address];
  const commands = [
    ['group', 'create', 'hooks', 'workers', ...to],
    ['produce', 'hooks', '--after', '1h', ...to],
    ['cron', 'set', 'hooks', 'tick', '@hourly', 'x', ...to],
  ];
  for (const args of commands)
    assert.match((await run(args, { input: 'x\n' })).stderr, 'is in a pool', args[0]);
  for (const method of ['PUT', 'GET']) {
    const response = await fetch(`http://${server.address}/v1/stream/hooks/7`, { method });
    assert.match(await response.text(), 'is in a pool', method);
  }
  const plain = await serve();
  await plain.end();
  const starts: [string[], string][] = [
    [[...pool.forward, '--bucket-ack', 'disk'], 'leave out --bucket and --bucket-ack'],
    [[], '--bucket-pool is for forwards'],
    [[...pool.forward, '--data-dir', plain.dataDir], 'holds a node'],
    [[...pool.forward, '--data-dir', server.dataDir], 'in use'],
  ];
  for (const [args, expected] of starts) {
    const all = ['serve', '--listen', '127.0.0.1:0', '--bucket-pool', pool.url, ...args];
    assert.match((await run(all, { env: pool.env, cwd: temporaryFolder() })).stderr, expected);
  }
  assert.match(
    (await run(['bucket', 'drain', pool.url], { env: pool.env })).stderr,
    "give the pool's forwards",
  );
});

test.run();
