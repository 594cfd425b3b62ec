// Which SQS actions may change a queue's log, and which change only its group.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { type Client, connect } from '../../../src/client/client.ts';
import { serve } from '../../support/in-process.ts';
import { endAll } from '../../support/sidecar.ts';
import { Queue, Sqs } from './support.ts';

const test = suite('http/sqs/ownership');
const DAY_MS = 86_400_000;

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

const urlOf = (log: string): string => `http://${sqs.address}/v1/logs/${log}`;
const logOf = async (log: string) => (await fetch(urlOf(log))).json();
const exists = async (log: string): Promise<boolean> => (await fetch(urlOf(log))).ok;
const retention = (seconds: string): object => ({ Attributes: { MessageRetentionPeriod: seconds } });

async function createLog(log: string, settings: object): Promise<void> {
  const headers = { 'content-type': 'application/json' };
  assert.ok((await fetch(urlOf(log), { method: 'PUT', headers, body: JSON.stringify(settings) })).ok);
}

async function queueOn(QueueName: string, settings: object): Promise<Queue> {
  await createLog(QueueName, settings);
  await sqs.call('CreateQueue', { QueueName });
  return new Queue(sqs, QueueName);
}

test("no action changes or deletes an operator's log, even if that is an empty buffer", async () => {
  for (const dropRead of [false, true]) {
    const queue = await queueOn(`history-${dropRead}`, { retainMs: 30 * DAY_MS, dropRead });
    await queue.refused('SetQueueAttributes', retention('60'), 'UnsupportedOperation');
    await queue.call('SetQueueAttributes', { Attributes: await queue.attributes('MessageRetentionPeriod') });
    await queue.call('DeleteQueue');
    await queue.refused('SendMessage', { MessageBody: 'a' }, 'QueueDoesNotExist');
    const log = await logOf(queue.name);
    assert.equal([log.retainMs, log.dropRead], [30 * DAY_MS, dropRead]);
  }
});

for (const [kind, addReader] of [
  ['group', (log: string) => client.groups.create(log, 'billing')],
  ['position', (log: string) => client.positions.put(log, 'audit', 0)],
] as const) {
  test(`a queue leaves the records and the delayed jobs of its own log to a ${kind}`, async () => {
    const queue = await sqs.create({ MessageRetentionPeriod: '3600' });
    await addReader(queue.name);
    await queue.send('later', { DelaySeconds: 900 });
    await queue.send('now');
    await queue.call('PurgeQueue');
    assert.equal(await queue.counts(), [0, 0, 1]);
    if (kind === 'group') assert.is((await client.groups.describe(queue.name, 'billing')).backlog, 1);
    await queue.refused('SetQueueAttributes', retention('60'), 'UnsupportedOperation');
    await queue.call('SetQueueAttributes', retention('7200'));
    await queue.call('DeleteQueue');
    const { logStart, committedEnd, retainMs } = await logOf(queue.name);
    assert.equal([logStart, committedEnd, retainMs], [0, 1, 7_200_000]);
  });
}

test('a queue that is created again on a shared log has none of the deleted messages', async () => {
  const queue = await queueOn('again', {});
  for (const body of ['in flight', 'visible']) await queue.send(body);
  await queue.gets(['in flight'], { MaxNumberOfMessages: 1 });
  await queue.call('DeleteQueue');
  await client.produce('again', { value: 'new' });
  await sqs.call('CreateQueue', { QueueName: 'again' });
  await queue.gets(['new']);
});

test('a queue that was deleted with its log does not claim the next log of that name', async () => {
  const { name } = await sqs.create();
  await new Queue(sqs, name).call('DeleteQueue');
  assert.not(await exists(name));
  await (await queueOn(name, {})).call('DeleteQueue');
  assert.ok(await exists(name));
});

test('writing back the reported retention keeps the messages forever', async () => {
  const queue = await sqs.create();
  const Attributes = await queue.attributes('MessageRetentionPeriod', 'VisibilityTimeout');
  await queue.call('SetQueueAttributes', { Attributes });
  assert.is((await logOf(queue.name)).retainMs, 0);
});

test('without a mark, only a drop-read log whose group came from CreateQueue belongs to the queue', async () => {
  const ofCreateQueue = { isolation: false, delayMs: 0, maxDelayMs: 0 };
  for (const [name, dropRead, settings, isKept] of [
    ['former', true, ofCreateQueue, false],
    ['former-history', false, ofCreateQueue, true],
    ['manual', true, {}, true],
  ] as const) {
    await createLog(name, { dropRead });
    await client.groups.create(name, 'sqs', settings);
    await new Queue(sqs, name).call('DeleteQueue');
    assert.is(await exists(name), isKept, name);
  }
});

test('a FIFO queue joins an existing log only if that deduplicates for five minutes', async () => {
  const Attributes = { FifoQueue: 'true' };
  await createLog('day.fifo', { idempotencyWindowMs: DAY_MS });
  const message = await sqs.refused(
    'CreateQueue',
    { QueueName: 'day.fifo', Attributes },
    'InvalidParameterValue',
  );
  assert.match(message, '--idempotency-window 5m');
  assert.is((await logOf('day.fifo')).idempotencyWindowMs, DAY_MS);
  await createLog('fits.fifo', { idempotencyWindowMs: 300_000 });
  await sqs.call('CreateQueue', { QueueName: 'fits.fifo', Attributes });
});

test.run();
