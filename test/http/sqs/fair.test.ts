// Fair queues, the limit per message group, and the messages that either of them passes over.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../../src/client/client.ts';
import { serve } from '../../support/in-process.ts';
import { endAll, until } from '../../support/sidecar.ts';
import { ARN, inGroup, type Queue, redriveTo, Sqs } from './support.ts';

const test = suite('http/sqs/fair');
const WAIT_MS = 60_000;
const FAIR = { SidelogFair: 'true' };
const ONE_PER_GROUP = { SidelogMaxInFlightPerGroup: '1', VisibilityTimeout: '600' };
let sqs = null;
let client = null;

test.before(async () => {
  const { address } = await serve();
  sqs = new Sqs(address);
  client = await connect(address);
});
test.after(async () => {
  await client?.close();
  await endAll();
});

/** The first letter of each body is its tenant. */
function send(queue: Queue, ...bodies: string[]) {
  const entries = bodies.map((MessageBody) => ({ MessageBody, MessageGroupId: MessageBody[0] }));
  return queue.batch('SendMessageBatch', entries);
}

const remove = (queue: Queue, { ReceiptHandle }) => queue.call('DeleteMessage', { ReceiptHandle });

function untilMoved(SourceArn: string) {
  const list = () => sqs.call('ListMessageMoveTasks', { SourceArn });
  return until(async () => (await list()).Results[0].Status === 'COMPLETED', WAIT_MS);
}

test('MessageGroupId changes the order only in a fair queue', async () => {
  const [plain, fair] = [await sqs.create(), await sqs.create(FAIR)];
  for (const queue of [plain, fair]) await send(queue, 'a1', 'a2', 'a3', 'b1');
  await plain.gets(['a1', 'a2'], { MaxNumberOfMessages: 2 });
  await fair.gets(['a1', 'b1'], { MaxNumberOfMessages: 2 });
  await fair.gets(['a2', 'a3']);
});

test('the attributes read back by name, and requests that omit them keep them', async () => {
  const queue = await sqs.create();
  const Attributes = { ...FAIR, SidelogMaxInFlightPerGroup: '5' };
  const read = () => queue.attributes(...Object.keys(Attributes));
  const defaults = { SidelogFair: 'false', SidelogMaxInFlightPerGroup: '0' };
  assert.equal(await read(), defaults);
  await queue.call('SetQueueAttributes', { Attributes });
  await queue.call('SetQueueAttributes', { Attributes: { VisibilityTimeout: '9' } });
  await queue.call('TagQueue', { Tags: { team: 'shop' } });
  await sqs.call('CreateQueue', { QueueName: queue.name });
  await sqs.call('CreateQueue', { QueueName: queue.name, Attributes });
  assert.equal(await read(), Attributes);
  assert.not.match(JSON.stringify(await queue.attributes('All')), 'Sidelog');
  for (const [name, value] of Object.entries(defaults)) {
    const creation = { QueueName: queue.name, Attributes: { [name]: value } };
    assert.match(await sqs.refused('CreateQueue', creation, 'QueueNameExists'), name);
    await queue.refused('SetQueueAttributes', { Attributes: { [name]: '10001' } }, 'InvalidAttributeValue');
  }
  await queue.call('SetQueueAttributes', { Attributes: defaults });
  assert.equal(await read(), defaults);
});

test('skipped messages count as visible, and a purge removes them', async () => {
  const queue = await sqs.create(ONE_PER_GROUP);
  await send(queue, 'a1', 'a2', 'a3', 'b1');
  const [first] = await queue.gets(['a1', 'b1']);
  await queue.gets([]);
  assert.equal(await queue.counts(), [2, 2, 0]);
  await queue.call('PurgeQueue');
  await remove(queue, first);
  await send(queue, 'a4');
  await queue.gets(['a4']);
  assert.is((await queue.counts())[0], 0);
});

test('a delayed message keeps its tenant', async () => {
  const queue = await sqs.create({ ...ONE_PER_GROUP, DelaySeconds: '1' });
  await send(queue, 'a1', 'a2', 'b1');
  const [first] = await queue.gets(['a1', 'b1']);
  await remove(queue, first);
  await queue.gets(['a2']);
});

test('a late change of visibility does not exceed the limit', async () => {
  const queue = await sqs.create(ONE_PER_GROUP);
  await send(queue, 'a1', 'a2');
  for (let i = 0; i < 2; i++) await queue.gets(['a1'], { VisibilityTimeout: 0 });
  const [{ ReceiptHandle }] = await queue.gets(['a1'], { VisibilityTimeout: 0 });
  await queue.gets(['a2']);
  await queue.refused(
    'ChangeMessageVisibility',
    { ReceiptHandle, VisibilityTimeout: 60 },
    'MessageNotInflight',
  );
  assert.equal(await queue.counts(), [1, 1, 0]);
});

test('retention deletes skipped messages, and counts them as lost', async () => {
  const queue = await sqs.create(ONE_PER_GROUP);
  await send(queue, 'a1', 'a2', 'a3', 'b1');
  for (const message of await queue.gets(['a1', 'b1'])) await remove(queue, message);
  // MessageRetentionPeriod sets the same value, but to at least a minute.
  await client.logs.alter(queue.name, { retainMs: 1_000 });
  await until(async () => (await client.groups.describe(queue.name, 'sqs')).lost === 2, WAIT_MS);
  assert.equal(await queue.counts(), [0, 0, 0]);
  await queue.gets([]);
});

test('a move task moves skipped messages, and no message that arrives after its start', async () => {
  const dead = await sqs.create({ ...FAIR, ...ONE_PER_GROUP });
  const source = await sqs.create(redriveTo(dead, 1));
  await send(dead, 'a1', 'a2', 'a3', 'b1');
  const received = await dead.gets(['a1', 'b1']);
  const SourceArn = ARN + dead.name;
  await sqs.call('StartMessageMoveTask', { SourceArn, DestinationArn: ARN + source.name });
  await send(dead, 'c1', 'b2');
  for (const message of received.reverse()) await remove(dead, message);
  await untilMoved(SourceArn);
  await source.gets(['a2', 'a3']);
  assert.equal(await dead.counts(), [2, 0, 0]);
});

test('a move task completes if its last message was canceled before the queue reached it', async () => {
  const dead = await sqs.create(FAIR);
  const source = await sqs.create(redriveTo(dead, 1));
  await send(dead, 'a1', 'a2');
  await client.groups.cancelJob(dead.name, 'sqs', 1);
  const SourceArn = ARN + dead.name;
  await sqs.call('StartMessageMoveTask', { SourceArn, DestinationArn: ARN + source.name });
  await source.gets(['a1']);
  await untilMoved(SourceArn);
});

test('retry-dead moves the messages that the dead-letter queue has skipped', async () => {
  const dead = await sqs.create(ONE_PER_GROUP);
  const source = await sqs.create(redriveTo(dead, 1));
  await send(source, 'a1', 'a2', 'b1');
  await until(async () => {
    await source.receive({ VisibilityTimeout: 0 });
    return (await client.groups.describe(source.name, 'sqs')).dead === 3;
  }, WAIT_MS);
  for (const message of await dead.gets(['a1', 'b1'])) await remove(dead, message);
  await client.groups.retryDead(source.name, 'sqs');
  await source.gets(['a2']);
  assert.equal(await dead.counts(), [0, 0, 0]);
});

test('a FIFO queue looks past more than 10,000 messages of a locked group', async () => {
  const queue = await sqs.create({ FifoQueue: 'true', VisibilityTimeout: '600' });
  await client.produce(
    queue.name,
    Array.from({ length: 12_000 }, (_, i) => ({ key: 'a', value: `a${i}` })),
  );
  await queue.send('b0', inGroup('b', 'b0'));
  const [first] = await queue.gets(['a0'], { MaxNumberOfMessages: 1 });
  await queue.gets(['b0']);
  assert.equal(await queue.counts(), [11_999, 2, 0]);
  await remove(queue, first);
  await queue.gets(['a1', 'a2', 'a3'], { MaxNumberOfMessages: 3 });
});

test.run();
