// A backup contains every message of two SQS queues while the messages move in both directions between them.
import { setImmediate as yieldTurn, setTimeout as sleep } from 'node:timers/promises';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { newId } from '../../../src/cli/offline/data-directory.ts';
import { connect } from '../../../src/client/client.ts';
import { nameOf, tryCopy } from '../../../src/node/backup/copy-logs.ts';
import { LogFiles } from '../../../src/node/logs/files.ts';
import { becomeRestored } from '../../../src/node/recover.ts';
import { NodeDisk } from '../../../src/segment/disk/node-disk.ts';
import { QUEUE_GROUP } from '../../../src/wire/groups/groups.ts';
import { copyLogs } from '../../support/copy-logs.ts';
import { serve } from '../../support/in-process.ts';
import { endAll, temporaryFolder, until } from '../../support/sidecar.ts';

const test = suite('node/backup/redrive');
test.after.each(endAll);

const BODIES = ['a', 'b', 'c', 'd'];

async function startQueues(deadLog) {
  const server = await serve();
  const client = await connect(server.address);
  for (const log of [deadLog, 'orders']) {
    await client.logs.create(log);
    const redrive = log === deadLog ? {} : { deadLog, sharesDeadLog: true };
    await client.groups.create(log, QUEUE_GROUP, { from: 'earliest', ...redrive });
  }
  for (const value of BODIES) await client.produce('orders', { value });
  await failAll(client);
  const redrive = () => client.groups.retryDead('orders', QUEUE_GROUP);
  return { server, client, redrive, failAll: () => failAll(client) };
}

async function failAll(client) {
  const jobs = await client.claim('orders', QUEUE_GROUP, { limit: 100 });
  for (const { token } of jobs) await client.settle('orders', QUEUE_GROUP, { token, action: 'dead' });
  await until(async () => (await client.groups.describe('orders', QUEUE_GROUP)).backlog === 0);
}

/** Calls `beforeRead` with the log's name whenever the backup is about to list the log's segments. */
async function backUp({ server, client }, logs, beforeRead) {
  const names = new Map();
  for (const log of logs) names.set((await client.logs.describe(log)).logUid, log);
  class Source extends NodeDisk {
    async list(path) {
      const [, uid, generation] = path.split('/');
      if (generation === undefined || !names.has(uid)) return super.list(path);
      return (await beforeRead(names.get(uid))) === 'trimmed' ? [] : super.list(path);
    }
  }
  const target = new NodeDisk(temporaryFolder(), 'heap');
  await target.makeDirectory('logs');
  const ports = { source: new Source(server.dataDir, 'heap'), target, yieldTurn, sleep };
  const { faults } = await copyLogs(ports).finally(() => client.close());
  return { target, faults };
}

async function restoredBodies(target, logs, use = async (_client) => {}) {
  await becomeRestored(target, false, newId);
  const client = await connect((await serve({ dataDir: target.root })).address);
  await use(client);
  const jobs = [];
  for (const log of logs) jobs.push(...(await client.claim(log, QUEUE_GROUP, { limit: 100 })));
  await client.close();
  return [...new Set(jobs.map(({ record }) => String(record.value)))].sort();
}

for (const deadLog of ['dead', 'orders-dead']) {
  test(`messages that leave each queue just before it is read are restored (${deadLog})`, async () => {
    const queues = await startQueues(deadLog);
    const logs = ['orders', deadLog];
    const evade = (log) => (log === deadLog ? queues.redrive() : queues.failAll());
    const { target, faults } = await backUp(queues, logs, evade);
    assert.equal(faults, []);
    assert.equal(await restoredBodies(target, logs), BODIES);
  });
}

test('a queue whose new segments are gone is copied again, and the other queue is extended', async () => {
  const queues = await startQueues('dead');
  const reads = [];
  const { target, faults } = await backUp(queues, ['orders', 'dead'], async (log) => {
    await (log === 'dead' ? queues.redrive() : queues.failAll());
    return reads.push(log) === 3 ? 'trimmed' : '';
  });
  assert.equal([faults, reads], [[], ['dead', 'orders', 'dead', 'dead', 'orders']]);
  assert.equal(await restoredBodies(target, ['orders', 'dead']), BODIES);
});

test('after a restore, a message gets its dead letter although an earlier message died at its offset', async () => {
  const queues = await startQueues('orders-dead');
  const { target } = await backUp(queues, ['orders-dead'], () => {});
  // Make the dead-letter queue's copy newer than the copy of its source.
  const client = await connect(queues.server.address);
  await client.produce('orders', { value: 'before' });
  await failAll(client);
  await client.close();
  const source = new NodeDisk(queues.server.dataDir, 'heap');
  const found = (await new LogFiles(source).look()).find((log) => nameOf(log) === 'orders-dead');
  await tryCopy({ source, target, yieldTurn, sleep }, found, [], 1);

  const bodies = await restoredBodies(target, ['orders-dead'], async (restored) => {
    await restored.produce('orders', { value: 'after' });
    await failAll(restored);
  });
  assert.equal(bodies, [...BODIES, 'after', 'before'].sort());
});

test.run();
