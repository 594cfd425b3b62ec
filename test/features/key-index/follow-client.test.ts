// The client's followKey against one real server.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { type Client, connect, type KeyFollower } from '../../../src/client/client.ts';
import { endAll, freeAddress, type Server, serve, until } from '../../support/sidecar.ts';

const test = suite('features/key-index/follow-client');
let server: Server;
let client: Client;

test.before(async () => {
  server = await serve({ listen: await freeAddress() });
  client = await connect(server.address);
});
test.after(async () => {
  await client?.close();
  await endAll();
});

const next = (follower: KeyFollower) =>
  follower.next().then(
    ({ done, value }) => (done ? 'done' : String(value.value)),
    (error) => error.code,
  );

async function create(log: string, ...values: string[]) {
  await client.logs.create(log, { keyIndex: true });
  for (const value of values) await client.produce(log, { key: value[0]!, value });
}

test('a follower returns old and new records once, across a trim of other keys and a kill', async () => {
  await create('chat', 'a1', 'b1', 'a2');
  const follower = client.followKey('chat', 'a');
  assert.equal([await next(follower), follower.nextOffset, await next(follower)], ['a1', 1, 'a2']);
  const third = next(follower);
  await client.produce('chat', { key: 'b', value: 'b2' });
  await client.logs.trim('chat', 4);
  await until(() => follower.nextOffset === 4);
  await server.end('SIGKILL');
  server = await serve({ dataDir: server.dataDir, listen: server.address });
  await client.produce('chat', { key: 'a', value: 'a3' });
  assert.is(await third, 'a3');
});

test('a trimmed record is an error, unless the follower starts at earliest or next', async () => {
  await create('trimmed', 'a1', 'a2');
  await client.logs.trim('trimmed', 1);
  assert.is(await next(client.followKey('trimmed', 'a')), 'OFFSET_OUT_OF_RANGE');
  const earliest = client.followKey('trimmed', 'a', { from: 'earliest' });
  assert.is(await next(earliest), 'a2');
  const latest = client.followKey('trimmed', 'a', { from: 'next' });
  const first = next(latest);
  await until(() => latest.nextOffset === 2);
  await client.produce('trimmed', { key: 'a', value: 'a3' });
  assert.is(await first, 'a3');
  await client.logs.trim('trimmed', 3);
  assert.is(await next(earliest), 'OFFSET_OUT_OF_RANGE');
});

test('a follower does not continue in a new log of the same name', async () => {
  await create('replaced', 'a1');
  client.forget('replaced');
  const follower = client.followKey('replaced', 'a');
  await next(follower);
  await client.logs.delete('replaced');
  await create('replaced', 'a2', 'a3');
  assert.is(await next(follower), 'LOG_CHANGED');
});

test('3,000 followers leave room for other requests, and one signal stops them', async () => {
  await create('many');
  const stop = new AbortController();
  const keys = Array.from({ length: 3_000 }, (_, i) => `k${i}`);
  const followers = keys.map((key) => client.followKey('many', key, { signal: stop.signal }));
  const values = Promise.all(followers.map(next));
  assert.equal((await client.fetch('many', { maxWaitMs: 1 })).records, []);
  await client.produce(
    'many',
    keys.map((key) => ({ key, value: key })),
  );
  assert.equal(await values, keys);
  const ends = Promise.all(followers.map(next));
  await client.ping();
  stop.abort();
  assert.equal([...new Set(await ends)], ['done']);
  const metrics = await (await fetch(`http://${server.address}/metrics`)).text();
  assert.match(metrics, 'sidelog_errors_total');
  assert.not.match(metrics, 'TOO_MANY_INFLIGHT');
});

test('closing the client fails its followers, and a wrong option throws', async () => {
  await create('closing');
  const other = await connect(server.address);
  const waiting = next(other.followKey('closing', 'a'));
  await other.close();
  assert.is(await waiting, 'CLIENT_CLOSED');
  assert.throws(() => client.followKey('closing', 'a', { from: 'last' as never }), /'earliest' or 'next'/);
});

test.run();
