// Queues as logs with a group: creating, changing, listing, purging and deleting them.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { type Client, connect } from '../../../src/client/client.ts';
import { serve } from '../../support/in-process.ts';
import { endAll, until } from '../../support/sidecar.ts';
import { ARN, Queue, redriveTo, Sqs } from './support.ts';

const test = suite('http/sqs/queues');

let sqs: Sqs;
let client: Client;

test.before(async () => {
  const { address } = await serve();
  sqs = new Sqs(address);
  client = await connect(address);
});
test.after(async () => {
  await client.close();
  await endAll();
});

async function logOf(name: string) {
  return (await fetch(`http://${sqs.address}/v1/logs/${name}`)).json();
}

test('a queue is a log that drops what is read, with a group that neither waits nor isolates', async () => {
  const queue = await sqs.create({ FifoQueue: 'true', MessageRetentionPeriod: '60' });
  const { dropRead, retainMs, idempotencyWindowMs } = await logOf(queue.name);
  assert.equal([dropRead, retainMs, idempotencyWindowMs], [true, 60_000, 300_000]);
  const { byKey, maxAttempts, delayMs, isolation } = await client.groups.describe(queue.name, 'sqs');
  assert.equal([byKey, maxAttempts, delayMs, isolation], [true, 10_000, 0, false]);
  assert.equal(await sqs.call('GetQueueUrl', { QueueName: queue.name }), { QueueUrl: queue.url });
  assert.equal(await queue.attributes('QueueArn', 'Policy'), { QueueArn: ARN + queue.name });
});

test('an existing log becomes a queue and keeps its settings, even if it is empty', async () => {
  for (const name of ['used', 'empty']) await client.logs.create(name);
  await client.produce('used', { value: 'old' });
  await sqs.refused('GetQueueUrl', { QueueName: 'used' }, 'QueueDoesNotExist');
  await new Queue(sqs, 'used').refused('DeleteQueue', {}, 'QueueDoesNotExist');
  const Attributes = { MessageRetentionPeriod: '60' };
  await sqs.refused('CreateQueue', { QueueName: 'used', Attributes }, 'QueueNameExists');
  for (const QueueName of ['used', 'empty']) await sqs.call('CreateQueue', { QueueName });
  assert.equal([(await logOf('used')).dropRead, (await logOf('empty')).dropRead], [false, false]);
  await new Queue(sqs, 'used').gets(['old']);
});

test('many clients create one queue at once', async () => {
  await Promise.all(Array.from({ length: 8 }, () => sqs.call('CreateQueue', { QueueName: 'raced' })));
  assert.is((await logOf('raced')).dropRead, true);
});

test('attributes are set, read back, and compared when the queue is created again', async () => {
  const [queue, dead] = [await sqs.create(), await sqs.create()];
  const Attributes = {
    VisibilityTimeout: '0',
    DelaySeconds: '5',
    MaximumMessageSize: '2048',
    MessageRetentionPeriod: '120',
    ReceiveMessageWaitTimeSeconds: '3',
    ...redriveTo(dead, 4),
  };
  const QueueName = queue.name;
  for (const [name, value] of Object.entries(Attributes)) {
    const other = { QueueName, Attributes: { [name]: value } };
    assert.match(await sqs.refused('CreateQueue', other, 'QueueNameExists'), name);
  }
  await queue.call('SetQueueAttributes', { Attributes });
  assert.equal(await queue.attributes(...Object.keys(Attributes)), Attributes);
  for (const input of [{ QueueName }, { QueueName, Attributes }]) await sqs.call('CreateQueue', input);
  await queue.call('SetQueueAttributes', { Attributes: { RedrivePolicy: '' } });
  assert.equal(await queue.attributes('RedrivePolicy', 'DelaySeconds'), { DelaySeconds: '5' });
  assert.is((await client.groups.describe(QueueName, 'sqs')).maxAttempts, 10_000);
});

test('wrong and unsupported attributes are refused, and create nothing', async () => {
  const fifo = await sqs.create({ FifoQueue: 'true' });
  const wrong = 'InvalidParameterValue';
  for (const [Attributes, type, QueueName = 'refused'] of [
    [{}, wrong, 'refused.x'],
    [{}, wrong, 'refused.fifo'],
    [{}, wrong, ''],
    [{ FifoQueue: 'true' }, wrong],
    [{ FifoQueue: 'true', DelaySeconds: '1' }, 'UnsupportedOperation', 'refused.fifo'],
    [{ ContentBasedDeduplication: 'true' }, 'InvalidAttributeName'],
    [{ constructor: '1' }, 'InvalidAttributeName'],
    [{ VisibilityTimeout: '43201' }, 'InvalidAttributeValue'],
    [{ MessageRetentionPeriod: '59' }, 'InvalidAttributeValue'],
    [{ Policy: '{"Statement":[]}' }, 'UnsupportedOperation'],
    [{ RedriveAllowPolicy: '{"redrivePermission":"denyAll"}' }, 'UnsupportedOperation'],
    [{ KmsMasterKeyId: 'key' }, 'UnsupportedOperation'],
    [{ SqsManagedSseEnabled: 'true' }, 'UnsupportedOperation'],
    [{ RedrivePolicy: '[' }, wrong],
    [redriveTo(new Queue(sqs, 'missing'), 1), wrong],
    [redriveTo(fifo, 1), wrong],
    [{ FifoQueue: 'true', ...redriveTo(fifo, 0) }, wrong, 'refused.fifo'],
  ]) {
    await sqs.refused('CreateQueue', { QueueName, Attributes }, type);
  }
  assert.equal(await client.logs.list({ prefix: 'refused' }), []);
  await fifo.refused('SetQueueAttributes', { Attributes: redriveTo(fifo, 1) }, wrong);
  await fifo.refused('SetQueueAttributes', { Attributes: { FifoQueue: 'false' } }, 'InvalidAttributeValue');
  await fifo.refused('GetQueueAttributes', { AttributeNames: ['Colour'] }, 'InvalidAttributeName');
  for (const action of ['AddPermission', 'RemovePermission']) {
    await fifo.refused(action, {}, 'UnsupportedOperation');
  }
});

test('tags are labels of the group, and cannot reach those that hold attributes', async () => {
  const queue = await sqs.create({ DelaySeconds: '1' });
  await queue.call('TagQueue', { Tags: { team: 'web', cost: '' } });
  await queue.call('UntagQueue', { TagKeys: ['cost', 'unknown'] });
  const many = (count: number, value: string) =>
    Object.fromEntries(Array.from({ length: count }, (_, at) => [at, value]));
  for (const Tags of [{ 'aws:DelaySeconds': '9' }, many(50, ''), many(16, 'x'.repeat(250))]) {
    await queue.refused('TagQueue', { Tags }, 'InvalidParameterValue');
  }
  await queue.refused('UntagQueue', { TagKeys: ['aws:DelaySeconds'] }, 'InvalidParameterValue');
  assert.equal(await queue.call('ListQueueTags'), { Tags: { team: 'web' } });
  const { labels } = await client.groups.describe(queue.name, 'sqs');
  assert.equal(labels, { 'aws:DelaySeconds': '1', team: 'web' });
});

test('lists have queues and no other logs, in pages', async () => {
  await client.logs.create('list-b');
  const names = ['list-a', 'list-c', 'list-d'];
  for (const QueueName of names) await sqs.call('CreateQueue', { QueueName });
  const urls = names.map((name) => new Queue(sqs, name).url);
  const asked = { QueueNamePrefix: 'list-', MaxResults: 2 };
  const { QueueUrls, NextToken } = await sqs.call('ListQueues', asked);
  assert.equal(QueueUrls, urls.slice(0, 2));
  assert.equal(await sqs.call('ListQueues', { ...asked, NextToken }), { QueueUrls: urls.slice(2) });
  assert.equal(await sqs.call('ListQueues', { QueueNamePrefix: 'none' }), {});
});

test('queues share a dead-letter queue, which also takes messages of its own', async () => {
  const dead = await sqs.create();
  const sources = [await sqs.create(redriveTo(dead, 2)), await sqs.create(redriveTo(dead, 2))];
  const { queueUrls } = await dead.call('ListDeadLetterSourceQueues');
  assert.equal(queueUrls, sources.map(({ url }) => url).sort());
  for (const queue of sources) {
    await queue.send(queue.name);
    for (let i = 0; i < 2; i++) await queue.gets([queue.name], { VisibilityTimeout: 0 });
    await dead.gets([queue.name]);
    await queue.gets([]);
  }
  await dead.send('own');
  await dead.gets(['own']);
});

test('a letter that was deleted in its queue is dropped, and retry-dead does not bring it back', async () => {
  const dead = await sqs.create();
  const queue = await sqs.create(redriveTo(dead, 1));
  await queue.send('m');
  await queue.gets(['m'], { VisibilityTimeout: 0 });
  const [{ ReceiptHandle }] = await dead.gets(['m']);
  await dead.call('DeleteMessage', { ReceiptHandle });
  await until(async () => (await logOf(dead.name)).logStart === 1, 30_000);
  assert.is((await client.groups.retryDead(queue.name, 'sqs')).retried, 0);
  assert.is((await client.groups.describe(queue.name, 'sqs')).deadWaiting, 0);
});

test('a purge takes visible, held and delayed messages', async () => {
  const queue = await sqs.create();
  await queue.send('held');
  const [{ ReceiptHandle }] = await queue.gets(['held']);
  await queue.send('visible');
  await queue.send('delayed', { DelaySeconds: 900 });
  await queue.call('PurgeQueue');
  await queue.call('ChangeMessageVisibility', { ReceiptHandle, VisibilityTimeout: 0 });
  assert.equal(await queue.counts(), [0, 0, 0]);
  await queue.send('new');
  await queue.gets(['new']);
});

test('a deleted queue leaves no log, ends long polls, and is empty when it is made again', async () => {
  await sqs.call('CreateQueue', { QueueName: 'gone' });
  const queue = new Queue(sqs, 'gone');
  await queue.send('m');
  const [{ ReceiptHandle }] = await queue.gets(['m']);
  const poll = queue.refused('ReceiveMessage', { WaitTimeSeconds: 20 }, 'QueueDoesNotExist');
  await until(async () => (await client.groups.describe('gone', 'sqs')).waitingClaims === 1);
  await queue.call('DeleteQueue');
  await poll;
  assert.equal(await client.logs.list({ prefix: 'gone' }), []);
  for (const action of ['SendMessage', 'DeleteMessage', 'PurgeQueue', 'DeleteQueue', 'ListQueueTags']) {
    await queue.refused(action, { MessageBody: 'm', ReceiptHandle }, 'QueueDoesNotExist');
  }
  await sqs.call('CreateQueue', { QueueName: 'gone' });
  assert.equal(await queue.counts(), [0, 0, 0]);
});

test.run();
