// Streams under a key, followers, fair groups and job selections continue on a node that starts from the bucket.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../../src/client/client.ts';
import { send } from '../../http/support.ts';
import { job, Queue } from '../groups/search/support.ts';
import { S3Mock } from '../../support/s3-mock.ts';
import { endAll } from '../../support/sidecar.ts';
import { Prefix } from './processes.ts';

const test = suite('bucket/keys');
let mock = null;
let bucket = null;
let server = null;
let client = null;

async function start() {
  server = await bucket.serve([]);
  client = await connect(server.address);
}

async function replaceServer() {
  await client.close();
  await server.end('SIGKILL');
  await start();
}

test.before(async () => {
  mock = await S3Mock.start();
  bucket = new Prefix(mock, 'shop');
  await start();
});
test.after(async () => {
  await client.close();
  await endAll();
  mock.close();
});

test('a stream keeps its offsets, TTL and displaced producers, and a follower resumes', async () => {
  const url = () => `http://${server.address}/v1/stream/chat/room`;
  const append = (id) =>
    send(url(), 'POST', id, { 'producer-id': id, 'producer-epoch': '0', 'producer-seq': '0' });
  await client.logs.create('chat', { keyIndex: true });
  await send(url(), 'PUT', '>', { 'stream-ttl': '1000' });
  for (const id of 'abcdef') await append(id);
  const offset = (await send(url())).headers.get('stream-next-offset');
  await client.produce('chat', [job('7', null, 'one'), job('7', null, 'two')]);
  const first = client.followKey('chat', '7');
  await first.next();
  await replaceServer();

  assert.equal([(await append('a')).status, (await append('g')).status], [204, 200]);
  assert.equal([(await send(url())).text, (await send(`${url()}?offset=${offset}`)).text], ['>abcdefg', 'g']);
  assert.is((await send(url(), 'HEAD')).headers.get('stream-ttl'), '1000');
  const second = client.followKey('chat', '7', { from: first.nextOffset, logUid: first.logUid });
  assert.is(String((await second.next()).value.value), 'two');
});

test('skipped jobs still run, and an earlier selection retries its dead job', async () => {
  const queue = await Queue.create(
    client,
    [...'aaab'].map((key) => job(key)),
    { fair: true },
  );
  assert.equal(await queue.fail(2), [0, 3]);
  const found = await queue.call('findJobs', { key: 'b' });
  await replaceServer();

  queue.client = client;
  assert.equal(await queue.offsets({ state: 'waiting' }), [1, 2]);
  assert.is((await queue.call('retryJobs', found)).changed, 1);
  assert.equal((await queue.work(3)).sort(), [1, 2, 3]);
});

test.run();
