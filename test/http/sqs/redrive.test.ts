// Retrying the dead messages of a queue moves them out of its dead-letter queue.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../../src/client/client.ts';
import { OUT_OF_TURN_MAX } from '../../../src/wire/groups/jobs.ts';
import { serve } from '../../support/in-process.ts';
import { endAll, until } from '../../support/sidecar.ts';
import { inGroup, redriveTo, Sqs } from './support.ts';

const test = suite('http/sqs/redrive');
let sqs = null;
let client = null;

test.before(async () => {
  const { address } = await serve();
  sqs = new Sqs(address);
  client = await connect(address);
});
test.after(async () => {
  await client.close();
  await endAll();
});

/** Creates a queue, and lets a message with each body die. */
async function queueWithDead(dead, bodies) {
  const queue = await sqs.create(redriveTo(dead, 1));
  await client.produce(
    queue.name,
    bodies.map((value) => ({ value })),
  );
  await until(async () => {
    await queue.receive({ VisibilityTimeout: 0 });
    return (await client.groups.describe(queue.name, 'sqs')).deadWaiting === bodies.length;
  }, 60_000);
  return queue;
}

const logStartOf = async ({ name }) => (await client.logs.describe(name)).logStart;

test('retried messages leave the dead-letter queue, and survive its purge', async () => {
  const dead = await sqs.create();
  const queue = await queueWithDead(dead, ['a', 'b', 'c']);
  await until(async () => (await logStartOf(queue)) === 3, 60_000);
  await client.groups.retryJob(queue.name, 'sqs', 1);
  assert.is((await client.groups.retryDead(queue.name, 'sqs')).retried, 2);
  const left = await dead.counts();
  await dead.call('PurgeQueue');
  await until(async () => (await logStartOf(dead)) === 3, 60_000);
  await queue.gets(['b', 'a', 'c']);
  assert.equal(left, [0, 0, 0]);
  assert.is((await client.groups.describe(queue.name, 'sqs')).deadWaiting, 0);
});

test("deleted messages, messages in flight and other queues' messages are not moved", async () => {
  const dead = await sqs.create();
  const queue = await queueWithDead(dead, ['in flight', 'deleted', 'moved']);
  await queueWithDead(dead, ['other']);
  const [held, deleted] = await dead.gets(['in flight', 'deleted'], { MaxNumberOfMessages: 2 });
  await dead.call('DeleteMessage', { ReceiptHandle: deleted.ReceiptHandle });

  const { retried, skipped } = await client.groups.retryDead(queue.name, 'sqs');
  assert.equal([retried, skipped], [1, 2]);
  await queue.gets(['moved']);
  await dead.gets(['other']);
  assert.match((await client.groups.retryJob(queue.name, 'sqs', 0).catch((e) => e)).message, 'is in flight');

  await dead.call('ChangeMessageVisibility', { ReceiptHandle: held.ReceiptHandle, VisibilityTimeout: 0 });
  await until(async () => (await client.groups.retryDead(queue.name, 'sqs')).retried === 1);
  await queue.gets(['in flight']);
});

test('a FIFO message is moved within its deduplication window, and keeps its group', async () => {
  const fifo = (QueueName, more = {}) =>
    sqs.call('CreateQueue', { QueueName, Attributes: { FifoQueue: 'true', ...more } });
  await fifo('dead.fifo');
  const { QueueUrl } = await fifo('orders.fifo', redriveTo({ name: 'dead.fifo' }, 1));
  const receive = (more) => sqs.call('ReceiveMessage', { QueueUrl, AttributeNames: ['All'], ...more });
  await sqs.call('SendMessage', { QueueUrl, MessageBody: 'a', ...inGroup('g', 'id') });
  await receive({ VisibilityTimeout: 0 });
  await until(async () => (await client.groups.retryDead('orders.fifo', 'sqs')).retried === 1);
  const [{ Body, Attributes }] = (await receive({})).Messages;
  assert.equal([Body, Attributes.MessageGroupId, Attributes.ApproximateReceiveCount], ['a', 'g', '1']);
});

test('selected messages leave the dead-letter queue once, even if two requests retry them', async () => {
  const dead = await sqs.create();
  const queue = await queueWithDead(dead, ['a', 'b', 'c']);
  const found = await client.groups.findJobs(queue.name, 'sqs', { state: 'dead', order: 'newest', limit: 2 });
  const retry = () => client.groups.retryJobs(queue.name, 'sqs', found);
  await Promise.all([retry(), retry()]);
  assert.is((await retry()).skipped, 2);
  await queue.gets(['b', 'c']);
  assert.equal(await dead.counts(), [1, 0, 0]);
});

test('a queue that nobody reads can cancel more messages than its limit, if they are its oldest', async () => {
  const dead = await sqs.create();
  await client.produce(dead.name, Array(OUT_OF_TURN_MAX + 2).fill({ value: 'm' }));
  const cancel = (offset) => client.groups.cancelJob(dead.name, 'sqs', offset);
  for (let first = 0; first < OUT_OF_TURN_MAX; first += 200) {
    await Promise.all(Array.from({ length: 200 }, (_, at) => cancel(first + at)));
  }
  await cancel(OUT_OF_TURN_MAX);
  assert.equal(await dead.counts(), [1, 0, 0]);
});

test.run();
