// StartMessageMoveTask, ListMessageMoveTasks and CancelMessageMoveTask, and the attributes that tools rely on.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../../src/client/client.ts';
import { serve } from '../../support/in-process.ts';
import { endAll, until } from '../../support/sidecar.ts';
import { ARN, inGroup, type Queue, redriveTo, Sqs } from './support.ts';

const test = suite('http/sqs/move-tasks');
const WAIT_MS = 60_000;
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

const sourceArn = ({ name }: Queue) => ({ SourceArn: ARN + name });
const start = (dead: Queue, more = {}) => sqs.call('StartMessageMoveTask', { ...sourceArn(dead), ...more });
const tasksOf = async (dead: Queue) =>
  (await sqs.call('ListMessageMoveTasks', { ...sourceArn(dead), MaxResults: 10 })).Results;

function untilEnded(dead: Queue) {
  return until(async () => {
    const [task] = await tasksOf(dead);
    return task.Status !== 'RUNNING' && task;
  }, WAIT_MS);
}

function failAll(queue: Queue, dead: Queue, count: number) {
  return until(async () => {
    await queue.receive({ VisibilityTimeout: 0 });
    return (await dead.counts())[0] === count;
  }, WAIT_MS);
}

test('FIFO messages return in order, with their attributes, and stop counting as dead', async () => {
  const dead = await sqs.create({ FifoQueue: 'true' });
  const queue = await sqs.create({ FifoQueue: 'true', ...redriveTo(dead, 1) });
  const MessageAttributes = { a: { DataType: 'Number', StringValue: '1' } };
  for (const body of ['a', 'b', 'c']) await queue.send(body, { ...inGroup('g', body), MessageAttributes });
  await failAll(queue, dead, 3);
  await start(dead);
  const task = await untilEnded(dead);
  assert.equal([task.Status, task.ApproximateNumberOfMessagesMoved], ['COMPLETED', 3]);
  const [first] = await queue.gets(['a', 'b', 'c']);
  assert.equal(first.MessageAttributes, MessageAttributes);
  const { ApproximateReceiveCount, MessageGroupId, DeadLetterQueueSourceArn } = first.Attributes;
  assert.equal([ApproximateReceiveCount, MessageGroupId, DeadLetterQueueSourceArn], ['1', 'g', undefined]);
  await until(async () => (await client.groups.describe(queue.name, 'sqs')).deadWaiting === 0, WAIT_MS);
});

test('a message without a source fails the task and stays, and a destination takes all messages', async () => {
  const [dead, other] = [await sqs.create(), await sqs.create()];
  await sqs.create(redriveTo(dead, 1));
  const forged = {
    value: 'x'.repeat(3_000),
    headers: [
      ['dead-log', other.name],
      ['dead-record', 'whole'],
    ],
  };
  await client.produce(dead.name, Array(250).fill(forged));
  await start(dead);
  assert.match((await untilEnded(dead)).FailureReason, 'CouldNotDetermineMessageSource');
  assert.equal(
    [await dead.counts(), await other.counts()],
    [
      [250, 0, 0],
      [0, 0, 0],
    ],
  );
  await start(dead, { DestinationArn: ARN + other.name });
  await untilEnded(dead);
  assert.equal(
    [await dead.counts(), await other.counts()],
    [
      [0, 0, 0],
      [250, 0, 0],
    ],
  );
  assert.equal(
    (await tasksOf(dead)).map(({ Status }) => Status),
    ['COMPLETED', 'FAILED'],
  );
});

test('a task fails if the source was deleted, and the message stays', async () => {
  const dead = await sqs.create();
  const queue = await sqs.create(redriveTo(dead, 1));
  await queue.send('m');
  await failAll(queue, dead, 1);
  await queue.call('DeleteQueue');
  await start(dead);
  assert.match((await untilEnded(dead)).FailureReason, 'NonExistentQueue');
  await dead.gets(['m']);
});

test('only one task runs, at its rate, and a canceled task leaves the other messages', async () => {
  const [dead, other] = [await sqs.create(), await sqs.create()];
  await sqs.create(redriveTo(dead, 1));
  await client.produce(dead.name, Array(100).fill({ value: 'm' }));
  const slow = { DestinationArn: ARN + other.name, MaxNumberOfMessagesPerSecond: 1 };
  const { TaskHandle } = await start(dead, slow);
  await sqs.refused('StartMessageMoveTask', { ...sourceArn(dead), ...slow }, 'UnsupportedOperation');
  await until(async () => (await other.counts())[0] > 0, WAIT_MS);
  await sqs.call('CancelMessageMoveTask', { TaskHandle });
  await sqs.refused('CancelMessageMoveTask', { TaskHandle }, 'ResourceNotFoundException', 404);
  assert.is((await untilEnded(dead)).Status, 'CANCELLED');
  await until(async () => (await dead.counts())[1] === 0, WAIT_MS);
  const [[left], [moved]] = [await dead.counts(), await other.counts()];
  assert.ok(left > 50 && left + moved === 100, `${left} are left, and ${moved} were moved`);
});

test('a missing queue and an unsuitable destination are refused', async () => {
  const [dead, fifo] = [await sqs.create(), await sqs.create({ FifoQueue: 'true' })];
  const refused = (more: object, type: string, status = 400) =>
    sqs.refused('StartMessageMoveTask', { ...sourceArn(dead), ...more }, type, status);
  await refused({ SourceArn: `${ARN}none` }, 'ResourceNotFoundException', 404);
  await refused({ DestinationArn: `${ARN}none` }, 'ResourceNotFoundException', 404);
  for (const { name } of [dead, fifo]) await refused({ DestinationArn: ARN + name }, 'InvalidParameterValue');
  await refused({ MaxNumberOfMessagesPerSecond: 501 }, 'InvalidParameterValue');
  assert.equal(await tasksOf(dead), []);
});

test('a queue that is not a dead-letter queue, or no longer one, cannot be the source', async () => {
  const dead = await sqs.create();
  const queue = await sqs.create(redriveTo(dead, 1));
  const refused = (source: Queue, { name }: Queue) =>
    sqs.refused(
      'StartMessageMoveTask',
      { ...sourceArn(source), DestinationArn: ARN + name },
      'InvalidParameterValue',
    );
  assert.match(await refused(queue, dead), 'Source queue must be configured as a Dead Letter Queue.');
  await queue.call('SetQueueAttributes', { Attributes: { RedrivePolicy: '' } });
  await refused(dead, queue);
});

test('a dead FIFO message has its message id as its deduplication id, so it can be sent back', async () => {
  const dead = await sqs.create({ FifoQueue: 'true' });
  const queue = await sqs.create({ FifoQueue: 'true', ...redriveTo(dead, 1) });
  const { MessageId } = await queue.send('a', inGroup('g', 'order-7'));
  await failAll(queue, dead, 1);
  assert.is((await dead.gets(['a']))[0].Attributes.MessageDeduplicationId, MessageId);
  await queue.send('a', inGroup('g', MessageId));
  await queue.gets(['a']);
});

test('accepted attributes read back, and a trace header becomes AWSTraceHeader', async () => {
  const given = {
    RedriveAllowPolicy: '{"redrivePermission":"allowAll"}',
    KmsDataKeyReusePeriodSeconds: '300',
  };
  const queue = await sqs.create(given);
  assert.equal(await queue.attributes(...Object.keys(given)), given);
  await queue.call('SetQueueAttributes', { Attributes: { RedriveAllowPolicy: '' } });
  assert.equal(await queue.attributes('RedriveAllowPolicy'), {});
  const trace = 'Root=1-00000001-000000000000000000000002';
  const body = JSON.stringify({ QueueUrl: queue.url, MessageBody: 'm' });
  await sqs.post('SendMessage', body, { headers: { 'x-amzn-trace-id': trace } });
  assert.is((await queue.gets(['m']))[0].Attributes.AWSTraceHeader, trace);
});

test.run();
