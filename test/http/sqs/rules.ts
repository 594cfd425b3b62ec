// The rules for messages that fail, run late or die, written once for every kind of deployment. All scenarios run
// at the same time on one deployment. They wait for each other at each `yield`. After the second one, all servers are
// killed and started again, and each scenario checks what has survived.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import * as assert from 'uvu/assert';
import { withClient } from '../../support/clients.ts';
import { run, temporaryFolder, until } from '../../support/sidecar.ts';
import { ARN, inGroup, Queue, redriveTo, Sqs } from './support.ts';

const WAIT_MS = 60_000;
const LONG = { VisibilityTimeout: '600' };
const FIFO = { FifoQueue: 'true', ...LONG };
const ONE = { MaxNumberOfMessages: 1 };
const RETURNED = { ...ONE, VisibilityTimeout: 0 };

export interface Deployment {
  /** Starts the servers with these additional flags. Resolves with an address that stays valid. */
  start(args: string[]): Promise<string>;
  killAndRestart(): Promise<void>;
}

interface Clients {
  readonly sqs: Sqs;
  /** May consume only the queues `retry` and `parked`. */
  readonly guest: Sqs;
}

type Scenario = (clients: Clients) => AsyncGenerator<void>;

const numbered = (count: number): string[] => Array.from({ length: count }, (_, at) => `m${at}`);

function produce({ sqs, name }: Queue, bodies: string[]) {
  const records = bodies.map((value) => ({ value }));
  return withClient({ address: sqs.address }, (client) => client.produce(name, records));
}

function untilCounts(queue: Queue, counts: number[]): Promise<boolean> {
  return until(async () => `${await queue.counts()}` === `${counts}`, WAIT_MS);
}

/** Lets every message of a queue with a maxReceiveCount of 1 fail, until the dead-letter queue has `count`. */
function failAll(queue: Queue, dead: Queue, count: number): Promise<boolean> {
  return until(async () => {
    await queue.receive({ VisibilityTimeout: 0 });
    return (await dead.counts())[0] === count;
  }, WAIT_MS);
}

async function lastTask({ sqs, name }: Queue) {
  return (await sqs.call('ListMessageMoveTasks', { SourceArn: ARN + name })).Results[0];
}

async function* moveSurvivesAKill({ sqs }: Clients) {
  const dead = await sqs.create();
  const sources = [await sqs.create(redriveTo(dead, 1)), await sqs.create(redriveTo(dead, 1))];
  for (const [at, source] of sources.entries()) {
    await produce(source, numbered(3));
    await failAll(source, dead, 3 * (at + 1));
  }
  yield;
  // A message in flight keeps the task running until after the restart.
  const [{ ReceiptHandle }] = await dead.gets(['m0'], { ...ONE, VisibilityTimeout: 600 });
  await sqs.call('StartMessageMoveTask', { SourceArn: ARN + dead.name });
  await until(async () => (await lastTask(dead)).ApproximateNumberOfMessagesMoved === 5, WAIT_MS);
  yield;
  assert.is((await lastTask(dead)).Status, 'RUNNING');
  await dead.call('ChangeMessageVisibility', { ReceiptHandle, VisibilityTimeout: 0 });
  await until(async () => (await lastTask(dead)).Status === 'COMPLETED', WAIT_MS);
  assert.equal(await dead.counts(), [0, 0, 0]);
  await dead.call('PurgeQueue');
  await sources[0].gets(['m1', 'm2', 'm0']);
  await sources[1].gets(['m0', 'm1', 'm2']);
}

async function* failingMessageWaits({ sqs }: Clients) {
  const queue = await sqs.create(LONG);
  await queue.send('poison');
  for (let count = 0; count < 3; count++) await queue.gets(['poison'], RETURNED);
  await produce(queue, numbered(12));
  yield;
  await queue.gets(['m0'], ONE);
  yield;
  const bodies: string[] = [];
  while (bodies.length < 12) bodies.push(...(await queue.receive(ONE)).map(({ Body }) => Body));
  assert.is(bodies.indexOf('poison'), 9, 'it waits for nine others, but not for all');
}

async function* olderHandles({ sqs }: Clients) {
  const [standard, fifo] = [await sqs.create(LONG), await sqs.create(FIFO)];
  const receiveTwice = async (queue: Queue, more = {}) => {
    await queue.send('m', more);
    const messages = [...(await queue.gets(['m'], RETURNED)), ...(await queue.gets(['m']))];
    return messages.map(({ ReceiptHandle }) => ({ ReceiptHandle }));
  };
  const [older] = await receiveTwice(standard);
  const [superseded, latest] = await receiveTwice(fifo, inGroup('g', 'm'));
  yield;
  await standard.call('DeleteMessage', older);
  await fifo.refused('DeleteMessage', superseded, 'InvalidParameterValue');
  await fifo.call('ChangeMessageVisibility', { ...latest, VisibilityTimeout: 0 });
  yield;
  await fifo.call('DeleteMessage', latest);
  for (const queue of [standard, fifo]) assert.equal(await queue.counts(), [0, 0, 0]);
}

async function* lateDeletion({ sqs }: Clients) {
  const dead = await sqs.create();
  const queue = await sqs.create({ ...LONG, ...redriveTo(dead, 1) });
  await produce(queue, ['deleted', 'abandoned']);
  const [deleted, abandoned] = await queue.gets(['deleted', 'abandoned']);
  yield;
  const expire = ({ ReceiptHandle }) =>
    queue.call('ChangeMessageVisibility', { ReceiptHandle, VisibilityTimeout: 0 });
  await expire(deleted);
  await queue.call('DeleteMessage', { ReceiptHandle: deleted.ReceiptHandle });
  await expire(abandoned);
  yield;
  await queue.gets([]);
  await dead.gets(['abandoned']);
}

async function* timeoutKeepsItsEnd({ sqs }: Clients) {
  const queue = await sqs.create(LONG);
  await queue.send('m');
  await queue.gets(['m']);
  const leftMs = async (): Promise<number> => {
    const response = await fetch(`http://${sqs.address}/v1/logs/${queue.name}/groups/sqs`);
    return (await response.json()).open[0].leftMs;
  };
  yield;
  await queue.gets([]);
  const endsByMs = (await leftMs()) + Date.now();
  await sleep(1_500);
  yield;
  const askedMs = Date.now();
  const endsFromMs = askedMs + (await leftMs());
  assert.ok(endsFromMs < endsByMs + 1_000, `the timeout ends ${endsFromMs - endsByMs} ms later`);
  await queue.gets([]);
}

async function* fifoBatch({ sqs }: Clients) {
  const queue = await sqs.create(FIFO);
  for (const body of numbered(4)) await queue.send(body, inGroup('g', body));
  yield;
  const [first, second, third] = await queue.gets(['m0', 'm1', 'm2'], { MaxNumberOfMessages: 3 });
  await queue.call('DeleteMessage', { ReceiptHandle: first.ReceiptHandle });
  await queue.call('ChangeMessageVisibility', { ReceiptHandle: second.ReceiptHandle, VisibilityTimeout: 0 });
  await queue.gets([]);
  yield;
  await queue.gets([]);
  await queue.call('ChangeMessageVisibility', { ReceiptHandle: third.ReceiptHandle, VisibilityTimeout: 0 });
  await queue.gets(['m1', 'm2', 'm3']);
}

/** Claims the next `count` messages of a queue, much faster than ReceiveMessage could. */
async function holdMessages({ sqs, name }: Queue, count: number): Promise<void> {
  for (let left = count; left > 0;) {
    const url = `http://${sqs.address}/v1/logs/${name}/groups/sqs/claim?limit=${Math.min(left, 1_000)}`;
    const body = await (await fetch(url, { method: 'POST' })).text();
    const { records = [] } = JSON.parse(body);
    assert.ok(records.length > 0, `${left} of ${count} messages cannot be claimed: ${body}`);
    left -= records.length;
  }
}

async function* manyInFlight({ sqs }: Clients) {
  const queue = await sqs.create(LONG);
  await produce(queue, numbered(10_002));
  await holdMessages(queue, 10_000);
  yield;
  await queue.gets(['m10000'], ONE);
  yield;
  await queue.gets(['m10001']);
  assert.equal(await queue.counts(), [0, 10_002, 0]);
}

async function* permissionsFollowMessages({ sqs, guest }: Clients) {
  const [parked, retry, payroll] = ['parked', 'retry', 'payroll'].map((name) => new Queue(sqs, name));
  await sqs.call('CreateQueue', { QueueName: 'parked' });
  await sqs.call('CreateQueue', { QueueName: 'retry', Attributes: redriveTo(parked, 1) });
  await sqs.call('CreateQueue', { QueueName: 'payroll', Attributes: redriveTo(retry, 1) });
  const isOpen = async ({ name }: Queue): Promise<boolean> => {
    const input = JSON.stringify({ QueueUrl: name, ...RETURNED });
    const response = await guest.post('ReceiveMessage', input);
    assert.not.match(await response.text(), 'private');
    return response.status !== 403;
  };
  await payroll.send('private');
  await failAll(payroll, retry, 1);
  yield;
  assert.not(await isOpen(retry));
  await failAll(retry, parked, 1);
  await until(() => isOpen(retry), WAIT_MS);
  yield;
  assert.not(await isOpen(parked), 'the source of a source counts too');
  await sqs.call('StartMessageMoveTask', { SourceArn: `${ARN}parked` });
  await untilCounts(parked, [0, 0, 0]);
  assert.not(await isOpen(retry), 'the message is as private after a redrive');
  await retry.call('PurgeQueue');
  await until(async () => (await isOpen(retry)) && (await isOpen(parked)), WAIT_MS);
}

async function* deadLetterQueueIsRecreated({ sqs }: Clients) {
  const dead = await sqs.create();
  const queue = await sqs.create(redriveTo(dead, 1));
  await queue.send('m');
  yield;
  await dead.call('DeleteQueue');
  for (let count = 0; count < 2; count++) await queue.gets(['m'], RETURNED);
  yield;
  await sqs.call('CreateQueue', { QueueName: dead.name });
  await failAll(queue, dead, 1);
}

const SCENARIOS: Record<string, Scenario> = {
  'a move task continues after a kill': moveSurvivesAKill,
  'a failing message lets others go first': failingMessageWaits,
  'an older handle deletes only in a standard queue': olderHandles,
  'an exhausted message can still be deleted': lateDeletion,
  'a visibility timeout keeps its end': timeoutKeepsItsEnd,
  'a FIFO batch locks its group': fifoBatch,
  'over 10,000 messages are in flight': manyInFlight,
  'permissions follow the messages': permissionsFollowMessages,
  'a dead-letter queue is recreated': deadLetterQueueIsRecreated,
};

async function untilAllQueuesRespond(sqs: Sqs): Promise<void> {
  const succeeds = (action: string, input: object) =>
    sqs.post(action, JSON.stringify(input)).then(
      (response) => response.ok && response.json(),
      () => false,
    );
  const { QueueUrls } = await until(() => succeeds('ListQueues', {}), WAIT_MS);
  for (const QueueUrl of QueueUrls) {
    await until(() => succeeds('GetQueueAttributes', { QueueUrl, AttributeNames: ['All'] }), WAIT_MS);
  }
}

export async function checkRules(deployment: Deployment): Promise<void> {
  const cwd = temporaryFolder();
  const token = (await run(['token', 'create', 'guest'], { cwd })).stdout.trim();
  const grants = [
    'local, *, admin',
    'local, *, consume',
    'local, *, produce',
    'guest, retry, consume',
    'guest, parked, consume',
  ];
  writeFileSync(join(cwd, 'policy.csv'), grants.map((line) => `p, ${line}\n`).join(''));
  const address = await deployment.start([
    '--tokens',
    join(cwd, 'tokens.csv'),
    '--policy',
    join(cwd, 'policy.csv'),
  ]);
  const clients = { sqs: new Sqs(address), guest: new Sqs(address, token) };
  const running = Object.entries(SCENARIOS).map(([name, scenario]) => ({ name, phases: scenario(clients) }));
  const failures: string[] = [];
  const runPhase = () =>
    Promise.all(
      running.map(({ name, phases }) =>
        phases.next().catch((error) => failures.push(`${name}: ${error.stack}\n${error.details ?? ''}`)),
      ),
    );
  await runPhase();
  await runPhase();
  await deployment.killAndRestart();
  await untilAllQueuesRespond(clients.sqs);
  await runPhase();
  assert.ok(failures.length === 0, failures.join('\n'));
}
