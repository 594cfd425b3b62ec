// SQS on three real nodes that are killed and restarted: a history of Amazon's SDK for JavaScript, which
// history/check.mjs judges, and a Celery app. `fetch.sh FOLDER sdks older-celery` installs them.
//
//   node test/external/sqs/cluster.mjs --programs FOLDER [--kills KILLS] [--only ONLY]
//
// Everything is on loopback. Ends with `N passed, N failed`.
import assert from 'node:assert/strict';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Cluster } from '../../../bench/support/nodes.mjs';
import { Processes, product } from '../../../bench/support/processes.mjs';
import { home, judge, kill } from '../forwards/harness.mjs';
import { Shop } from './celery.mjs';
import { begin, endOf, here, messagesLeft, readLines, startClient, succeeds, until } from './harness.mjs';
import { violationsOf } from './history/check.mjs';

const TIME_MS_MAX = 600_000;
const NODES = [0, 1, 2];
const QUEUES = ['plain', 'ordered.fifo', 'dead'];
/** Between two faults. */
const CALM_MS = 2000;

const { programs, foreign, kills, only } = begin('cluster.mjs', 'node_modules/@aws-sdk/client-sqs', {
  kills: { type: 'string', default: '9' },
  only: { type: 'string', default: '' },
});
const { SQS } = foreign('@aws-sdk/client-sqs');

const cluster = await Cluster.start(new Processes(process.execPath, tmpdir()));
const { addresses } = cluster;
const sqs = new SQS({ endpoint: `http://${addresses[0]}`, maxAttempts: 8 });
const urlOf = (queue) => `http://${addresses[0]}/000000000000/${queue}`;

async function killLeaderOf(log) {
  const leader = await cluster.settled(log);
  await cluster.kill(leader);
  await sleep(CALM_MS);
  await cluster.begin(leader);
  await sleep(CALM_MS);
}

function untilEmpty(queue, describe = () => '') {
  const left = () => messagesLeft(sqs, urlOf(queue));
  return until(
    async () => (await left()) === 0,
    async () => `${queue} still has ${await left()} messages\n${describe()}`,
  );
}

async function createQueues() {
  await sqs.createQueue({ QueueName: 'dead' });
  const { Attributes } = await sqs.getQueueAttributes({
    QueueUrl: urlOf('dead'),
    AttributeNames: ['QueueArn'],
  });
  const RedrivePolicy = JSON.stringify({ deadLetterTargetArn: Attributes.QueueArn, maxReceiveCount: 3 });
  await sqs.createQueue({ QueueName: 'plain', Attributes: { RedrivePolicy } });
  await sqs.createQueue({ QueueName: 'ordered.fifo', Attributes: { FifoQueue: 'true' } });
}

async function keepsItsPromises() {
  await createQueues();
  const clients = [];
  const startOne = (role) => {
    const notes = join(home, `history.${clients.length}`);
    const args = [join(here, 'history', 'client.mjs'), JSON.stringify({ role, programs, addresses, notes })];
    clients.push(Object.assign(startClient(addresses[0], process.execPath, args), { notes }));
    return clients.at(-1);
  };
  const sender = startOne('sender');
  const workers = [startOne('worker'), startOne('worker')];
  const crashes = () =>
    clients
      .filter(({ child }) => child.exitCode)
      .map(endOf)
      .join('\n');
  try {
    await until(() => workers.every(({ notes }) => readLines(notes).length > 0), crashes);
    for (let round = 0; round < Number(kills); round++) {
      await killLeaderOf(QUEUES[round % QUEUES.length]);
      await kill(workers.shift().child);
      workers.push(startOne('worker'));
    }
    sender.child.kill('SIGTERM');
    await succeeds(sender);
    for (const queue of QUEUES) await untilEmpty(queue, crashes);
    // A message that was on its way from one queue to the other has been counted in neither.
    const dying = async () =>
      (await (await fetch(`http://${addresses[0]}/v1/logs/plain/groups/sqs`)).json()).backlog;
    await until(async () => (await dying()) === 0, crashes);
    await untilEmpty('dead', crashes);
  } finally {
    await Promise.all(clients.map(({ child }) => kill(child)));
  }
  assert.equal(crashes(), '');
  const events = clients.flatMap(({ notes }) => readLines(notes));
  assert.deepEqual(violationsOf(events).slice(0, 10), []);
  checkVariety(events);
}

/** A history in which nothing has happened would break no rule. */
function checkVariety(events) {
  const count = (holds) => events.filter(holds).length;
  const living = events.filter(({ op, isDead }) => op === 'receive' && !isDead);
  const copies = new Set(living.map(({ copy }) => copy));
  const counts = {
    sent: count(({ op, ended }) => op === 'send' && ended),
    'failed requests': count(({ ended }) => !ended) - count(({ op, ended }) => op !== 'receive' && ended),
    received: count(({ op }) => op === 'receive'),
    'received again': count((event) => event.count > 1),
    dead: count(({ isDead }) => isDead),
    'moved back': copies.size - new Set(living.map(({ body }) => body)).size,
    'changes of visibility': count(({ op, ended }) => op === 'change' && ended),
  };
  console.log(
    `       ${Object.entries(counts)
      .map(([what, number]) => `${number} ${what}`)
      .join(', ')}`,
  );
  for (const [what, number] of Object.entries(counts)) assert.ok(number > 0, `no ${what}`);
}

async function sidelog(...args) {
  const command = startClient(addresses[1], process.execPath, [
    product,
    ...args,
    '--json',
    '--to',
    addresses[1],
  ]);
  await succeeds(command);
  return JSON.parse(command.output);
}

/** Each worker and each sender knows only the node beside it. */
async function losesNoTask() {
  // Not 5.7.0, whose library kombu raises AttributeError when the connection of a receive fails.
  const shop = new Shop(join(programs, 'older-celery'));
  for (const address of addresses) shop.startWorker(address);
  const senders = addresses.map((address) => shop.startSender(address));
  const answers = [];
  let isCalm = false;
  const sending = senders.map(async (send, node) => {
    for (let number = 0; !isCalm; number++) {
      const order = `${node}-${number}`;
      answers.push(await (number % 10 === 9 ? send('charge', [order]) : send('ship', [order, 0.2])));
      await sleep(200);
    }
  });
  try {
    await shop.untilNoted(NODES.map((node) => `${node}-1`));
    for (const node of NODES) {
      await cluster.stop(node);
      await cluster.begin(node);
      await cluster.settled('celery');
      await sleep(CALM_MS);
    }
    await killLeaderOf('celery');
  } finally {
    isCalm = true;
  }
  await Promise.all(sending);
  const taken = answers.filter(({ error }) => error === undefined).map(({ order }) => order);
  // In this order, to tell workers that stand still from tasks that are lost.
  await untilEmpty('celery', () => shop.workers.map(endOf).join('\n'));
  await shop.untilNoted(taken);
  const twice = taken.filter((order) => shop.timesOf(order, 'done').length > 1).length;
  console.log(
    `       ${taken.length} tasks done, ${twice} of them again; ${answers.length - taken.length} sends failed`,
  );
  assert.deepEqual(shop.workers.filter(({ child }) => child.exitCode !== null).map(endOf), []);
  await repairQueue(shop, senders[0]);
}

/** What the dashboard's screen of the group reads. */
async function inDashboard(address) {
  const { backlog, paused } = await (await fetch(`http://${address}/v1/logs/celery/groups/sqs`)).json();
  return { backlog, paused };
}

async function repairQueue(shop, send) {
  await sidelog('group', 'pause', 'celery', 'sqs');
  for (const order of ['mistake', 'wanted']) await send('ship', [order]);
  const { backlog, nextOffset, paused } = await sidelog('group', 'show', 'celery', 'sqs');
  assert.deepEqual([backlog, paused], [2, true]);
  assert.deepEqual(await inDashboard(addresses[2]), { backlog: 2, paused: true });
  await sidelog('job', 'cancel', 'celery', 'sqs', `${nextOffset}`);
  await sidelog('group', 'resume', 'celery', 'sqs');
  await shop.untilNoted(['wanted']);
  await untilEmpty('celery');
  assert.deepEqual(shop.timesOf('mistake', 'began'), []);
}

const CASES = {
  'history: nothing comes early, again, out of order or never, while leaders and workers are killed':
    keepsItsPromises,
  'Celery: no task or worker is lost in a rolling restart and a kill of the leader': losesNoTask,
};
await judge(Object.fromEntries(Object.entries(CASES).filter(([name]) => name.startsWith(only))), TIME_MS_MAX);
