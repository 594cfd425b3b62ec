// What a message keeps when it moves to a dead-letter queue. Each move waits for a real timer.
import { createHash } from 'node:crypto';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { serve } from '../../support/in-process.ts';
import { endAll } from '../../support/sidecar.ts';
import { ARN, redriveTo, Sqs } from './support.ts';

const test = suite('http/sqs/dead-letters');
const FIFO = { FifoQueue: 'true' };

let sqs: Sqs;

test.before(async () => {
  sqs = new Sqs((await serve()).address);
});
test.after(endAll);

const text = (StringValue: string) => ({ StringValue, DataType: 'String' });

test('attributes survive whatever their size and name, also as a dead letter of a dead letter', async () => {
  const last = await sqs.create();
  const middle = await sqs.create(redriveTo(last, 1));
  const first = await sqs.create(redriveTo(middle, 1));
  const names = ['dead-log', 'dead-record', '__proto__'];
  const MessageAttributes = Object.fromEntries(names.map((name) => [name, text(`${name}€`.repeat(9_000))]));
  const sent = await first.send('m', { MessageAttributes });
  for (const queue of [first, middle, last]) {
    const [got] = await queue.gets(['m'], { VisibilityTimeout: 0 });
    assert.is(got.MessageId, sent.MessageId);
    assert.ok(JSON.stringify(got.MessageAttributes) === JSON.stringify(MessageAttributes));
    if (queue === last) assert.is(got.Attributes.DeadLetterQueueSourceArn, ARN + middle.name);
  }
});

test('deduplication can go by content and by group, and the id survives a redrive', async () => {
  const dead = await sqs.create(FIFO);
  const scoped = { ContentBasedDeduplication: 'true', DeduplicationScope: 'messageGroup' };
  const queue = await sqs.create({ ...FIFO, ...scoped, ...redriveTo(dead, 1) });
  const { MessageId } = await queue.send('m', { MessageGroupId: 'a' });
  for (const MessageGroupId of ['a', 'b']) await queue.send('m', { MessageGroupId });
  assert.equal(await queue.counts(), [2, 0, 0]);
  const [live] = await queue.gets(['m'], { VisibilityTimeout: 0, MaxNumberOfMessages: 1 });
  const [got] = await dead.gets(['m']);
  assert.is(got.MessageId, MessageId);
  assert.is(live.Attributes.MessageDeduplicationId, createHash('sha256').update('m').digest('hex'));
});

test.run();
