// The border of the SQS front: the form of errors, who may do what, full logs and stops.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { run, serve } from '../../support/in-process.ts';
import { endAll, temporaryFolder, until } from '../../support/sidecar.ts';
import { ARN, Queue, redriveTo, Sqs } from './support.ts';

const test = suite('http/sqs/front');
const DENIED = 'AccessDeniedException';

test.after.each(endAll);

const ODD_VALUES = [null, -1, 1e300, true, '', '\ud800\n', 'x'.repeat(70_000), [[]], { toString: 1 }];

/** The value with one of its parts replaced, for each part and each odd value. */
function* variantsOf(value: object): Generator<object> {
  for (const [key, part] of Object.entries(value)) {
    for (const other of [...ODD_VALUES, ...(typeof part === 'object' ? variantsOf(part) : [])]) {
      yield Array.isArray(value) ? [other] : { ...value, [key]: other };
    }
  }
}

async function statusAndType(answer: Promise<Response>): Promise<string> {
  const response = await answer;
  return `${response.status} ${(await response.json()).__type.split('#')[1]}`;
}

test('errors have both of their forms, whatever is wrong with a request', async () => {
  const sqs = new Sqs((await serve()).address);
  const { headers } = await sqs.post('GetQueueUrl', '{"QueueName":"none"}');
  assert.is(headers.get('x-amzn-query-error'), 'AWS.SimpleQueueService.NonExistentQueue;Sender');
  assert.is(headers.get('content-type'), 'application/x-amz-json-1.0');
  const nested = (depth: number) => `{"QueueNamePrefix":${'['.repeat(depth)}${']'.repeat(depth)}}`;
  const wide = `{"a":[${'{},'.repeat(100_000)}0]}`;
  for (const body of ['{', '[]', 'null', wide, nested(30_000), nested(90_000), ' '.repeat(7e6)]) {
    assert.is(await statusAndType(sqs.post('ListQueues', body)), '400 InvalidParameterValue');
  }
  assert.is(await statusAndType(sqs.post('toString', '{}')), '400 InvalidAction');
  const foreign = { headers: { origin: 'https://other.example' } };
  assert.is(await statusAndType(sqs.post('CreateQueue', '{"QueueName":"q"}', foreign)), `403 ${DENIED}`);
  await new Sqs(sqs.address, 'sl_token').refused('ListQueues', {}, 'InvalidClientTokenId', 403);
  assert.equal(await (await sqs.post('ListQueues', '', {}, '/000000000000/q')).json(), {});
});

test('any value in any parameter is taken or refused as the fault of its sender', async () => {
  const sqs = new Sqs((await serve()).address);
  const queue = await sqs.create();
  const attribute = { DataType: 'String', StringValue: 'a' };
  const receipt = { ReceiptHandle: '0'.repeat(80), VisibilityTimeout: 0 };
  const requests = {
    CreateQueue: { QueueName: 'q', Attributes: { RedrivePolicy: '' }, tags: { a: 'b' } },
    SetQueueAttributes: { Attributes: { VisibilityTimeout: '1' } },
    GetQueueAttributes: { QueueUrl: queue.url, AttributeNames: ['All'] },
    ListQueues: { QueueNamePrefix: 'q', NextToken: '', MaxResults: 1 },
    UntagQueue: { TagKeys: ['a'] },
    SendMessageBatch: {
      Entries: [{ Id: 'a', MessageBody: 'm', MessageGroupId: 'g', MessageAttributes: { a: attribute } }],
    },
    ReceiveMessage: { MessageAttributeNames: ['a'] },
    ChangeMessageVisibilityBatch: { Entries: [{ Id: 'a', ...receipt }] },
  };
  for (const [action, input] of Object.entries(requests)) {
    for (const variant of variantsOf(input)) {
      const response = await sqs.post(action, JSON.stringify({ QueueUrl: queue.url, ...variant }));
      const text = await response.text();
      assert.ok([200, 400].includes(response.status) && text.length < 100_000, `${action}: ${text}`);
    }
  }
});

test('a client of the XML protocol is told to update, and another POST is refused as before', async () => {
  const url = `http://${(await serve()).address}/`;
  const authorization = 'AWS4-HMAC-SHA256 Credential=x/20260101/us-east-1/sqs/aws4_request, Signature=00';
  const answer = await fetch(url, { method: 'POST', body: 'Action=ListQueues', headers: { authorization } });
  assert.is(answer.status, 400);
  assert.match(await answer.text(), /<ErrorResponse.*<Message>.*update your AWS SDK/);
  assert.is((await fetch(url, { method: 'POST', body: 'a=b' })).status, 405);
});

test('an access key id is a token, whose permissions hold and whose changes are audited', async () => {
  const cwd = temporaryFolder();
  const tokenOf = async (name: string) => (await run(['token', 'create', name], { cwd })).stdout.trim();
  const tokens = [await tokenOf('sender'), await tokenOf('worker'), await tokenOf('owner')];
  const grants = ['local, *, admin', 'sender, jobs, produce', 'worker, jobs, consume', 'owner, jobs, admin'];
  const more = ['sender, dead, consume', 'owner, dead, produce'];
  writeFileSync(join(cwd, 'policy.csv'), [...grants, ...more].map((line) => `p, ${line}\n`).join(''));
  const files = ['--tokens', 'tokens.csv', '--policy', 'policy.csv', '--audit-log', 'audit'];
  const server = await serve({ cwd, args: [...files, '--log-level', 'debug'] });
  const local = new Sqs(server.address, 'AKIAFOREIGN');
  for (const QueueName of ['jobs', 'dead', 'other']) await local.call('CreateQueue', { QueueName });
  const [sender, worker, owner] = tokens.map((token) => new Queue(new Sqs(server.address, token), 'jobs'));
  await sender.sqs.call('CreateQueue', { QueueName: 'jobs' });
  assert.equal(await worker.sqs.call('ListQueues'), { QueueUrls: [worker.url] });
  for (const QueueName of ['other', 'missing']) {
    for (const action of ['GetQueueUrl', 'CreateQueue']) {
      await sender.sqs.refused(action, { QueueName }, DENIED, 403);
    }
  }
  await sender.send('m');
  for (const DelaySeconds of [0, 1]) {
    await worker.refused('SendMessage', { MessageBody: 'm', DelaySeconds }, DENIED, 403);
  }
  const [{ ReceiptHandle, Attributes }] = await worker.gets(['m']);
  assert.is(Attributes.SenderId, 'sender');
  const input = { ReceiptHandle, VisibilityTimeout: 0, Tags: { a: 'b' }, Attributes: { DelaySeconds: '1' } };
  for (const action of ['ReceiveMessage', 'DeleteMessage', 'ChangeMessageVisibility']) {
    await sender.refused(action, input, DENIED, 403);
  }
  for (const action of ['PurgeQueue', 'DeleteQueue', 'TagQueue', 'SetQueueAttributes']) {
    await worker.refused(action, input, DENIED, 403);
  }
  const redrive = { Attributes: redriveTo(new Queue(local, 'dead'), 1) };
  await owner.refused('SetQueueAttributes', redrive, DENIED, 403);
  await new Queue(local, 'jobs').call('SetQueueAttributes', redrive);
  const dead = new Queue(sender.sqs, 'dead');
  await dead.gets([]);
  await worker.call('ChangeMessageVisibility', { ReceiptHandle, VisibilityTimeout: 0 });
  await worker.gets([]);
  await until(async () => (await dead.counts())[0] === 1);
  await dead.refused('ReceiveMessage', {}, DENIED, 403);
  await owner.sqs.refused('StartMessageMoveTask', { SourceArn: `${ARN}dead` }, DENIED, 403);
  await owner.call('PurgeQueue');
  await new Sqs(server.address, `${tokens[0]}x`).refused('ListQueues', {}, 'InvalidClientTokenId', 403);
  await server.end();
  const audit = readFileSync(join(cwd, 'audit'), 'utf8');
  assert.match(audit, /owner.*PURGE_GROUP|PURGE_GROUP.*owner/);
  const logged = audit + server.output.stderr;
  assert.match(logged, 'AmazonSQS.SendMessage');
  for (const secret of [...tokens, 'AKIAFOREIGN']) assert.not.ok(logged.includes(secret));
});

test('a full log answers 503, and a stop ends long polls without an error', async () => {
  const server = await serve();
  const sqs = new Sqs(server.address);
  const [full, idle] = [await sqs.create(), await sqs.create()];
  const patch = { method: 'PATCH', body: '{"budgetBytes":1048576}' };
  assert.ok((await fetch(`http://${server.address}/v1/logs/${full.name}`, patch)).ok);
  for (let i = 0; i < 2; i++) await full.send('x'.repeat(600_000));
  await full.refused('SendMessage', { MessageBody: 'm' }, 'ServiceUnavailable', 503);
  const poll = idle.receive({ WaitTimeSeconds: 20 });
  const group = `http://${server.address}/v1/logs/${idle.name}/groups/sqs`;
  await until(async () => (await (await fetch(group)).json()).waitingClaims === 1);
  assert.is(await server.end(), 0);
  assert.equal(await poll, []);
});

test.run();
