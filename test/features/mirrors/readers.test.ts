// The description of a source's readers in chains, topics, tables and clusters, and what it means for real queues.
import { setTimeout as sleep } from 'node:timers/promises';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Queue } from '../../../src/client/client.ts';
import { inGroup, redriveTo, Sqs, Queue as SqsQueue } from '../../http/sqs/support.ts';
import { type ClusterNode, TestCluster } from '../../support/cluster.ts';
import { dataDirAtVersion } from '../../support/old-version.ts';
import { endAll, freeAddress, until } from '../../support/sidecar.ts';
import { positionsAt, promote, readersAt, startStandby, untilReaders, work } from './promotion-support.ts';
import { mirrorFlags, Site } from './support.ts';

const test = suite('features/mirrors/readers');
test.after.each(endAll);

/** Drop-read checks a log every five seconds, and shows nothing if it keeps the records. */
const DROP_READ_MS = 6_000;

function siteOf({ address, server }: ClusterNode): Site {
  return Object.assign(new Site(address), { server: server! });
}

const notesOf = async (site: Site): Promise<string> => (await site.status()).notes.join('\n');

test('a chain keeps unfinished jobs, and a mirror without a reader keeps finished ones too', async () => {
  const hub = await Site.start();
  for (const command of ['log create jobs --drop-read', 'log create done --drop-read'])
    await hub.user.lines(command);
  for (const log of ['jobs', 'done']) await hub.user.lines(`group create ${log} ship`);
  const both = ({ address }: Site, ...options: string[]): string[] =>
    ['jobs', 'done'].flatMap((log) => mirrorFlags(address, log, ...options));
  const middle = await Site.start(both(hub));
  const last = await Site.start(both(middle, 'copyPositions=true'));
  for (const log of ['jobs', 'done']) await hub.append(log, 'a');
  for (const log of ['jobs', 'done']) await last.expectValues(log, ['a']);
  await last.user.lines('position put jobs till end');
  await work(hub, 'done', 'ship');
  await until(async () => (await last.values('done')).length === 0);
  await sleep(DROP_READ_MS);
  assert.equal([await middle.values('done'), await last.values('jobs')], [['a'], ['a']]);
  assert.equal((await promote(last, 'jobs')).created, ['group ship 0']);
  assert.equal(await work(last, 'jobs', 'ship'), ['a']);
});

test('a mirror without a reader deletes finished jobs when its budget needs room', async () => {
  const hub = await Site.start();
  await hub.user.lines('log create jobs --drop-read --budget 1MiB');
  await hub.user.lines('group create jobs ship');
  const site = await startStandby(hub, 'jobs', 'position=standby');
  await site.untilState('jobs', 'following');
  for (let job = 0; job < 10; job++) {
    await hub.append('jobs', 'x'.repeat(150_000));
    await work(hub, 'jobs', 'ship');
  }
  await until(async () => (await site.untilState('jobs', 'following')).sourceOffset === 10);
  assert.ok((await site.values('jobs')).length > 1, 'the mirror keeps what its budget allows');
});

test("a promoted log keeps records for its source's forward, which then continues where that one was", async () => {
  const target = await Site.start();
  const forward = `--forward=default=sidelog://${target.address}/default`;
  const hub = await Site.start([forward]);
  await hub.user.lines('log alter default --drop-read');
  const site = await startStandby(hub, 'default');
  await site.untilState('default', 'following');
  await hub.append('default', 'sent');
  await hub.user.lines('forward wait default');
  await target.server.end();
  await hub.append('default', 'unsent');
  await site.expectValues('default', ['sent', 'unsent']);
  await untilReaders(site, 'default', { default: 1 });
  await hub.server.end();
  assert.match((await promote(site, 'default')).leftBehind, 'The forward default of default');
  assert.equal(await positionsAt(site, 'default'), { 'source-readers': 1 });
  assert.match(await notesOf(site), 'for the forwards of its former source');
  await target.start();
  await site.restart([forward]);
  await target.expectValues('default', ['sent', 'unsent']);
  assert.equal([await positionsAt(site, 'default'), await notesOf(site)], [{}, '']);
});

test("a promoted log without drop-read does not resend what its source's forward has delivered", async () => {
  const [target, hub] = [await Site.start(), await Site.start()];
  const forward = `--forward=default=sidelog://${target.address}/default`;
  // A log that is older than its forward has no drop-read.
  await hub.append('default', 'a', 'b');
  await hub.restart([forward]);
  const site = await startStandby(hub, 'default');
  await hub.user.lines('forward wait default');
  await site.user.lines('log wait default');
  await hub.server.end();
  assert.match((await promote(site, 'default')).leftBehind, "had reached this log's offset 2");
  await site.restart([forward]);
  await site.append('default', 'c');
  await site.user.lines('forward wait default');
  assert.equal(await target.values('default'), ['a', 'b', 'c']);
});

test("only copyPositions=true gets other mirrors' positions, and false gets no description", async () => {
  const hub = await Site.start();
  await hub.user.lines('log create events --drop-read');
  await hub.user.lines('position put events billing 0');
  const device = await startStandby(hub, 'events', 'position=device', 'copyPositions=false');
  await until(async () =>
    (await readersAt(hub, 'events')).some((row) => 'mirrorPositions' in row && row.mirrorPositions === 1),
  );
  const [plain, copying] = [
    await startStandby(hub, 'events'),
    await startStandby(hub, 'events', 'copyPositions=true'),
  ];
  await untilReaders(plain, 'events', { billing: 0 });
  const { created, leftBehind } = await promote(plain, 'events');
  assert.equal(created, ['position billing 0']);
  assert.match(leftBehind, 'lacks the positions of 1 other mirror');
  await until(async () => 'device' in (await positionsAt(copying, 'events').catch(() => ({}))));
  assert.match((await promote(device, 'events')).warnings, "has no description of its source's readers");
  assert.equal(await positionsAt(device, 'events'), {});
});

test('each partition gets its own readers, and a table gets its positions at its start', async () => {
  const hub = await Site.start();
  await hub.user.fill('orders', 2);
  await hub.user.lines('group create orders ship');
  await work(hub, 'orders.p1', 'ship');
  await hub.user.lines('log create prices --compact --retain-time 7d');
  await hub.put('prices', { tea: '3' });
  await hub.user.lines('position put prices till end');
  const site = await Site.start(['orders', 'prices'].flatMap((log) => mirrorFlags(hub.address, log)));
  await untilReaders(site, 'orders.p0', { ship: 0 });
  await untilReaders(site, 'orders.p1', { ship: 1 });
  await untilReaders(site, 'prices', { till: 0 });
  assert.equal((await promote(site, 'orders')).created, ['group ship 0', 'group ship 1']);
  assert.equal((await promote(site, 'prices')).created, ['position till 0']);
});

test("a standby that lacks records stores no reader beyond them, and repeats a cron's missing run", async () => {
  const hub = await Site.start();
  await hub.append('default', 'a', 'x'.repeat(100_000));
  await hub.user.lines('group create default ship --from 2');
  await hub.ask(async ({ cron }) => {
    await cron.set('default', 'daily', { value: 'run' }, { everyMs: 86_400_000 });
    await cron.run('default', 'daily');
  });
  const site = await Site.start(['--max-batch', '64KiB', ...mirrorFlags(hub.address, 'default')]);
  await site.untilState('default', 'held', /too large/);
  const { sourceOffset } = await site.untilState('default', 'held');
  await untilReaders(site, 'default', { ship: sourceOffset, daily: null });
  await promote(site, 'default');
  await until(async () => (await site.values('default')).at(-1) === 'run');
  assert.equal(await work(site, 'default', 'ship'), ['run']);
});

test('a running mirror gets its description once both servers are at active version 10', async () => {
  const startAtVersion9 = async (args: string[]): Promise<Site> => {
    const site = new Site(await freeAddress(), { args });
    site.dataDir = await dataDirAtVersion(undefined, 9);
    await site.start();
    return site;
  };
  const hub = await startAtVersion9([]);
  await hub.user.lines('group create default ship');
  const site = await startAtVersion9(mirrorFlags(hub.address, 'default'));
  await site.untilState('default', 'following');
  await site.user.lines('upgrade finalize --yes');
  await until(async () => (await notesOf(site)).includes('the source does not describe its readers'));
  await hub.user.lines('upgrade finalize --yes');
  await untilReaders(site, 'default', { ship: 0 });
  assert.is(await notesOf(site), '');
});

test('a description of several pages follows deletions, also those during a restart', async () => {
  const hub = await Site.start();
  const names = Array.from({ length: 200 }, (_, i) => `${'reader'.repeat(20)}-${i}`);
  const put = (some: string[], offset: number | null): Promise<unknown> =>
    hub.ask((client) =>
      Promise.all(
        some.map((name) =>
          offset === null
            ? client.positions.delete('default', name)
            : client.positions.put('default', name, offset),
        ),
      ),
    );
  await put(names, 0);
  const site = await startStandby(hub, 'default', 'copyPositions=true');
  const untilCount = (count: number): Promise<unknown> =>
    until(async () => Object.keys(await positionsAt(site, 'default')).length === count);
  await untilCount(200);
  await put(names.slice(100), null);
  await untilCount(100);
  await site.server.end();
  await put(names.slice(1, 100), null);
  await site.start();
  await untilCount(1);
});

test('a standby reads a cluster through a node without a replica, and a cluster is promoted after a failover', async () => {
  const source = await TestCluster.start(3);
  const { user } = siteOf(source.nodes[0]!);
  await user.lines('cluster status --wait 1m');
  await user.lines('log create jobs --replication 1');
  await user.lines('group create jobs ship');
  const leader = await source.leaderOf('jobs');
  const hub = siteOf(source.nodes.find((node) => node !== leader)!);
  const standby = await TestCluster.start(3, { args: () => mirrorFlags(hub.address, 'jobs') });
  await untilReaders(siteOf(standby.nodes[0]!), 'jobs', { ship: 0 });
  await hub.append('jobs', 'done', 'open');
  await work(hub, 'jobs', 'ship', 1);
  await untilReaders(siteOf(standby.nodes[0]!), 'jobs', { ship: 1 });
  await standby.voters('jobs', 3);
  await (await standby.leaderOf('jobs')).end('SIGKILL');
  const successor = await standby.leaderOf('jobs');
  const follower = siteOf(standby.running.find((node) => node !== successor)!);
  await follower.expectValues('jobs', ['done', 'open']);
  assert.equal((await promote(follower, 'jobs')).created, ['group ship 1']);
  assert.equal(await work(follower, 'jobs', 'ship'), ['open']);
});

test('a FIFO queue of SQS keeps its attributes, its window and its dead-letter queue', async () => {
  const hub = await Site.start();
  const dead = await new Sqs(hub.address).create({ FifoQueue: 'true' });
  const queue = await dead.sqs.create({ FifoQueue: 'true', VisibilityTimeout: '0', ...redriveTo(dead, 1) });
  await queue.call('TagQueue', { Tags: { team: 'shop' } });
  await queue.send('open', inGroup('a', '1'));
  const site = await Site.start([queue, dead].flatMap(({ name }) => mirrorFlags(hub.address, name)));
  await site.expectValues(queue.name, ['open']);
  await untilReaders(site, dead.name, { sqs: 0 });
  const [moved, movedDead] = [queue, dead].map(({ name }) => new SqsQueue(new Sqs(site.address), name));
  // The queue is promoted while its dead-letter queue is still a mirror.
  const { leftBehind, warnings } = await promote(site, queue.name);
  assert.equal([/receipt handles/.test(leftBehind), warnings], [true, '']);
  await promote(site, dead.name);
  const stable = ['FifoQueue', 'VisibilityTimeout', 'RedrivePolicy', 'MessageRetentionPeriod'];
  assert.equal(await moved!.attributes(...stable), await queue.attributes(...stable));
  assert.equal(await moved!.call('ListQueueTags'), { Tags: { team: 'shop' } });
  assert.is(
    await site.ask(async (client) => (await client.logs.settings(queue.name)).idempotencyWindowMs),
    300_000,
  );
  await moved!.gets(['open']);
  await movedDead!.gets(['open']);
  await moved!.call('SetQueueAttributes', { Attributes: { MessageRetentionPeriod: '600' } });
});

test('a task queue runs its unfinished job at the promoted site, with steps and results', async () => {
  const open = (site: Site) => {
    const queue = new Queue('shop', { resultsMs: 60_000, connection: { address: site.address } });
    const double = queue.task('double', async (n: number, job) => job.step('multiply', () => 2 * n));
    return { queue, double };
  };
  const hub = await Site.start();
  const before = open(hub);
  await before.double.enqueue(1).finally(() => before.queue.close());
  const site = await startStandby(hub, 'shop');
  await until(async () => (await site.values('shop').catch(() => [])).length === 1);
  const { created, leftBehind } = await promote(site, 'shop');
  assert.equal(created, ['group tasks 0']);
  assert.match(leftBehind, 'repeats its completed steps, with new idempotency keys');
  const { queue, double } = open(site);
  try {
    void queue.work();
    assert.is(await double.result((await double.enqueue(2)).id), 4);
    await until(async () => (await site.user.json('group show shop tasks'))[0]!['done'] === 2);
  } finally {
    await queue.close();
  }
});

test('a group that the log refuses keeps its jobs, and a later promotion creates it', async () => {
  const hub = await Site.start();
  await hub.append('default', 'done', 'open');
  await hub.user.lines('group create default ship --from 1 --dead-log failed');
  const site = await startStandby(hub, 'default');
  await untilReaders(site, 'default', { ship: 1 });
  await site.user.lines('log create failed --durability memory');
  assert.match((await promote(site, 'default')).warnings, 'lacks the group ship until you correct this');
  assert.match(await notesOf(site), 'has not created ship');
  await site.user.lines('log delete failed --yes');
  assert.equal((await promote(site, 'default')).created, ['group ship 1']);
  assert.is(await notesOf(site), '');
});

test.run();
