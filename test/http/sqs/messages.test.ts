// Sending, receiving, deleting and hiding messages, on standard and FIFO queues.
import { createHash } from 'node:crypto';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { type Client, connect } from '../../../src/client/client.ts';
import { serve } from '../../support/in-process.ts';
import { endAll, until } from '../../support/sidecar.ts';
import { inGroup, Sqs } from './support.ts';

const test = suite('http/sqs/messages');
const FIFO = { FifoQueue: 'true' };
const MIB = 1024 * 1024;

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

const text = (StringValue: string, DataType = 'String') => ({ StringValue, DataType });
const md5 = (bytes: string) => createHash('md5').update(bytes, 'latin1').digest('hex');
const codesOf = ({ Failed }) => Failed.map(({ Id, Code }) => `${Id} ${Code}`);

test('a message comes back with its id, body, typed attributes and digests', async () => {
  const queue = await sqs.create();
  const MessageAttributes = {
    n: text('-1.5e3', 'Number.float'),
    B: { BinaryValue: 'AP8=', DataType: 'Binary' },
  };
  const MessageSystemAttributes = { AWSTraceHeader: text('Root=1-2-3') };
  const sent = await queue.send('ü\r\n😀', { MessageAttributes, MessageSystemAttributes });
  const digested =
    '\0\0\0\x01B\0\0\0\x06Binary\x02\0\0\0\x02\0\xff\0\0\0\x01n\0\0\0\x0cNumber.float\x01\0\0\0\x06-1.5e3';
  assert.is(sent.MD5OfMessageAttributes, md5(digested));
  assert.is(sent.MD5OfMessageBody, md5('\xc3\xbc\r\n\xf0\x9f\x98\x80'));
  const [got] = await queue.gets(['ü\r\n😀']);
  assert.equal(
    [got.MessageId, got.MD5OfBody, got.MD5OfMessageAttributes, got.MessageAttributes],
    [sent.MessageId, sent.MD5OfMessageBody, sent.MD5OfMessageAttributes, MessageAttributes],
  );
  assert.equal([got.Attributes.AWSTraceHeader, got.Attributes.ApproximateReceiveCount], ['Root=1-2-3', '1']);
});

test('a receive has the attributes that it names, and their digest', async () => {
  const queue = await sqs.create({ VisibilityTimeout: '0' });
  await queue.send('m', { MessageAttributes: { 'a.x': text('1'), b: text('2'), c: text('3') } });
  for (const [MessageAttributeNames, names] of [
    [['a.*', 'c'], 'a.x c'],
    [['.*'], 'a.x b c'],
    [[], ''],
  ]) {
    const [got] = await queue.gets(['m'], { MessageAttributeNames, AttributeNames: ['SentTimestamp'] });
    assert.is(Object.keys(got.MessageAttributes ?? {}).join(' '), names);
    assert.equal(Object.keys(got.Attributes), ['SentTimestamp']);
  }
  const [got] = await queue.gets(['m'], { MessageAttributeNames: ['b'] });
  assert.is(got.MD5OfMessageAttributes, md5('\0\0\0\x01b\0\0\0\x06String\x01\0\0\0\x012'));
  assert.is(got.Attributes.ApproximateReceiveCount, '4');
});

test('records of other producers are messages, in base64 unless they are text', async () => {
  const queue = await sqs.create({ VisibilityTimeout: '0' });
  const headers = [
    ['plain', 'a'],
    ['bytes', Buffer.of(0xff)],
    ['no name', 'b'],
    ['empty', ''],
  ] as const;
  const values = ['text', Buffer.of(0xff), '\0', null];
  await client.produce(
    queue.name,
    values.map((value) => ({ value, headers })),
  );
  const bodies = ['text', '/w==', 'AA==', ''];
  const messages = await queue.gets(bodies);
  const bytes = { BinaryValue: '/w==', DataType: 'Binary' };
  assert.equal(messages[0].MessageAttributes, { plain: text('a'), bytes });
  const again = await queue.gets(bodies, { MessageAttributeNames: [] });
  assert.equal(again[1].MessageAttributes, { 'sidelog.encoding': text('base64') });
  assert.is(new Set([...messages, ...again].map(({ MessageId }) => MessageId)).size, 4);
});

test('any handle deletes a message, and only the latest changes its visibility', async () => {
  const queue = await sqs.create();
  await queue.send('m');
  const [{ ReceiptHandle: old }] = await queue.gets(['m']);
  await queue.gets([]);
  await queue.call('ChangeMessageVisibility', { ReceiptHandle: old, VisibilityTimeout: 0 });
  const [{ ReceiptHandle }] = await queue.gets(['m']);
  const oldChange = { ReceiptHandle: old, VisibilityTimeout: 0 };
  await queue.refused('ChangeMessageVisibility', oldChange, 'MessageNotInflight');
  assert.equal(await queue.counts(), [0, 1, 0]);
  await queue.call('DeleteMessage', { ReceiptHandle: old });
  assert.equal(await queue.counts(), [0, 0, 0]);
  await queue.call('DeleteMessage', { ReceiptHandle });
  const other = await sqs.create();
  await other.refused('DeleteMessage', { ReceiptHandle }, 'ReceiptHandleIsInvalid');
  await other.refused('ChangeMessageVisibility', oldChange, 'ReceiptHandleIsInvalid');
});

test('each entry of a batch has a visibility and a result of its own', async () => {
  const queue = await sqs.create();
  const sent = await queue.batch('SendMessageBatch', [
    { MessageBody: 'a' },
    { MessageBody: '\0' },
    { MessageBody: 'b' },
    { MessageBody: 'c', DelaySeconds: 901 },
  ]);
  assert.equal(codesOf(sent), ['1 InvalidMessageContents', '3 InvalidParameterValue']);
  const [a, b] = await queue.gets(['a', 'b']);
  const beganMs = performance.now();
  const changed = await queue.batch('ChangeMessageVisibilityBatch', [
    { ReceiptHandle: 'nonsense', VisibilityTimeout: 1 },
    { ReceiptHandle: a.ReceiptHandle, VisibilityTimeout: 600 },
    { ReceiptHandle: b.ReceiptHandle, VisibilityTimeout: 1 },
  ]);
  assert.equal(codesOf(changed), ['0 ReceiptHandleIsInvalid']);
  await queue.gets(['b']);
  assert.ok(performance.now() - beganMs >= 990);
  const handles = ['0'.repeat(80), 'nonsense', a.ReceiptHandle].map((ReceiptHandle) => ({ ReceiptHandle }));
  const deleted = await queue.batch('DeleteMessageBatch', handles);
  assert.equal(codesOf(deleted), ['0 ReceiptHandleIsInvalid', '1 ReceiptHandleIsInvalid']);
  assert.equal(await queue.counts(), [0, 1, 0]);
});

test('a delayed message keeps its id and time, and a delay of 0 overrides that of the queue', async () => {
  const queue = await sqs.create({ DelaySeconds: '900', ReceiveMessageWaitTimeSeconds: '20' });
  await queue.batch('SendMessageBatch', [{ MessageBody: 'late' }, { MessageBody: 'now', DelaySeconds: 0 }]);
  await queue.gets(['now']);
  assert.equal(await queue.counts(), [0, 1, 1]);
  const { MessageId } = await queue.send('soon', { DelaySeconds: 1 });
  const [{ Attributes, ...got }] = await queue.gets(['soon'], { WaitTimeSeconds: undefined });
  assert.is(got.MessageId, MessageId);
  assert.ok(Attributes.ApproximateFirstReceiveTimestamp - Attributes.SentTimestamp >= 990);
});

test('a long poll whose client has left takes no message', async () => {
  const queue = await sqs.create();
  const waiting = async () => (await client.groups.describe(queue.name, 'sqs')).waitingClaims;
  const leaving = new AbortController();
  const body = JSON.stringify({ QueueUrl: queue.url, WaitTimeSeconds: 20 });
  const left = sqs.post('ReceiveMessage', body, { signal: leaving.signal }).catch(() => null);
  await until(async () => (await waiting()) === 1);
  leaving.abort();
  await left;
  await until(async () => (await waiting()) === 0);
  await queue.send('m');
  assert.is((await queue.gets(['m']))[0].Attributes.ApproximateReceiveCount, '1');
});

test('a FIFO queue locks a group while it has messages in flight, and drops repeats whatever their bytes', async () => {
  const queue = await sqs.create(FIFO);
  const first = await queue.send('a1', inGroup('a', '1'));
  const { Successful } = await queue.batch('SendMessageBatch', [
    { MessageBody: 'other bytes', ...inGroup('b', '1') },
    { MessageBody: 'a2', ...inGroup('a', '2') },
    { MessageBody: 'b1', ...inGroup('b', '3') },
    { MessageBody: 'b1', ...inGroup('b', '3') },
  ]);
  assert.is(Successful[0].MessageId, first.MessageId);
  assert.equal(
    Successful.map(({ SequenceNumber }) => Number(SequenceNumber)),
    [0, 1, 2, 2],
  );
  const [a1] = await queue.gets(['a1'], { MaxNumberOfMessages: 1 });
  await queue.gets(['b1']);
  assert.equal([a1.MessageId, a1.Attributes.MessageGroupId], [first.MessageId, 'a']);
  await queue.gets([]);
  await queue.call('DeleteMessage', { ReceiptHandle: a1.ReceiptHandle });
  await queue.gets(['a2']);
  assert.equal(await queue.counts(), [0, 2, 0]);
});

test('after a failed entry the later ones of its FIFO group fail', async () => {
  const queue = await sqs.create(FIFO);
  const sent = await queue.batch('SendMessageBatch', [
    { MessageBody: 'a1', ...inGroup('a', '1'), DelaySeconds: 1 },
    { MessageBody: 'b1', ...inGroup('b', '2') },
    { MessageBody: 'a2', ...inGroup('a', '3') },
  ]);
  assert.equal(codesOf(sent), ['0 InvalidParameterValue', '2 InvalidParameterValue']);
  await queue.gets(['b1']);
});

test('a batch of the largest size is stored in order, also when JSON makes it six times as long', async () => {
  const queue = await sqs.create();
  const bodies = ['<', '>'].map((letter) => letter.repeat(MIB / 2));
  const Entries = bodies.map((MessageBody, at) => ({ Id: `${at}`, MessageBody }));
  const json = JSON.stringify({ QueueUrl: queue.url, Entries });
  const escaped = json.replaceAll('<', '\\u003c').replaceAll('>', '\\u003e');
  assert.equal((await (await sqs.post('SendMessageBatch', escaped)).json()).Failed, []);
  for (const body of bodies) assert.ok((await queue.receive({ MaxNumberOfMessages: 1 }))[0].Body === body);
  Entries.push({ Id: 'more', MessageBody: 'x' });
  await queue.refused('SendMessageBatch', { Entries }, 'BatchRequestTooLong');
  const whole = { MessageBody: 'x'.repeat(MIB) };
  assert.match(await queue.refused('SendMessage', whole, 'InvalidParameterValue'), '--max-batch');
});

test('wrong parameters get the errors of Amazon, and store nothing', async () => {
  const queue = await sqs.create({ MaximumMessageSize: '1024' });
  const fifo = await sqs.create(FIFO);
  const wrong = 'InvalidParameterValue';
  const one = (name: string, value: unknown) => ({ MessageAttributes: { [name]: value } });
  const eleven = Array.from({ length: 11 }, (_, at) => ({ Id: `${at}`, MessageBody: 'm' }));
  for (const [input, type, to = queue] of [
    [{ MessageBody: '' }, 'MissingParameter'],
    [{ MessageBody: '\ud800' }, 'InvalidMessageContents'],
    [{ MessageBody: {} }, wrong],
    [{ MessageBody: 'x'.repeat(1020), ...one('a', text('b')) }, wrong],
    [{ DelaySeconds: 0.5 }, wrong],
    [{ MessageDeduplicationId: 'd' }, wrong],
    [{ MessageGroupId: 'a b' }, wrong],
    [one('AWS.id', text('b')), wrong],
    [one('a', text('')), wrong],
    [one('a', text('b', 'Number')), wrong],
    [one('a', text('b', 'Text')), wrong],
    [one('a', { DataType: 'Binary', BinaryValue: 'no base64!' }), wrong],
    [one('a', null), wrong],
    [{ MessageAttributes: Object.fromEntries(eleven.map(({ Id }) => [Id, text('b')])) }, wrong],
    [{ MessageSystemAttributes: { Other: text('b') } }, wrong],
    [{ MessageDeduplicationId: 'd' }, 'MissingParameter', fifo],
    [{ MessageGroupId: 'g' }, wrong, fifo],
  ]) {
    await to.refused('SendMessage', { MessageBody: 'm', ...input }, type);
  }
  for (const [Entries, type] of [
    [[], 'EmptyBatchRequest'],
    [eleven, 'TooManyEntriesInBatchRequest'],
    [[eleven[0], eleven[0]], 'BatchEntryIdsNotDistinct'],
    [[{ Id: 'a.b' }], 'InvalidBatchEntryId'],
  ]) {
    for (const action of ['SendMessage', 'DeleteMessage', 'ChangeMessageVisibility']) {
      await queue.refused(`${action}Batch`, { Entries }, type);
    }
  }
  for (const input of [{ MaxNumberOfMessages: 11 }, { WaitTimeSeconds: 21 }, { VisibilityTimeout: -1 }]) {
    await queue.refused('ReceiveMessage', input, wrong);
  }
  assert.equal([...(await queue.counts()), ...(await fifo.counts())], [0, 0, 0, 0, 0, 0]);
});

test('a number attribute of any length is judged at once', async () => {
  const queue = await sqs.create();
  const MessageAttributes = { n: text(`${'1'.repeat(500_000)}x`, 'Number') };
  await queue.refused('SendMessage', { MessageBody: 'm', MessageAttributes }, 'InvalidParameterValue');
});

test.run();
