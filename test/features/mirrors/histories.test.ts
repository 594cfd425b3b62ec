// What a mirror does when either side has lost records, or cannot accept them.
import { cpSync } from 'node:fs';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { S3Mock } from '../../support/s3-mock.ts';
import { endAll, until } from '../../support/sidecar.ts';
import { expectLiftedFence, mirrorFlags, PATIENCE_MS, Site, startPair } from './support.ts';
import { proxyTo } from '../../support/proxy.ts';

const test = suite('features/mirrors/histories');
test.after.each(endAll);

test('an overtaken plain log continues, and reports the lost records', async () => {
  const [hub, gateway] = await startPair();
  await gateway.server.end();
  await hub.append('events', 'a', 'b', 'c');
  await hub.user.lines('log trim events 2');
  await gateway.start();
  await gateway.expectValues('events', ['c']);
  assert.is((await gateway.untilState('events', 'following')).lost, 2);
  assert.match((await gateway.status()).notes.join(), 'has missed 2');
});

test('a restored hub is followed if it has every mirrored record, and otherwise only on request', async () => {
  const [hub, gateway] = await startPair();
  await hub.append('events', 'a');
  await gateway.expectValues('events', ['a']);
  const restore = await hub.backUp();
  await restore();
  await hub.append('events', 'b');
  await gateway.expectValues('events', ['a', 'b']);
  await restore();
  await hub.append('events', 'c', 'd');
  await gateway.restart();
  await gateway.untilState('events', 'held', /recreated or restored/);
  await gateway.restart(mirrorFlags(hub.address, 'events', 'onReplaced=follow'));
  await gateway.expectValues('events', ['a', 'b', 'c', 'd']);
});

test('the rollback of a drained source under the same uid holds, also after a further trim', async () => {
  const [hub, gateway] = await startPair('--drop-read', 'position=shop');
  await hub.server.end();
  const snapshot = `${hub.dataDir}-snapshot`;
  cpSync(hub.dataDir, snapshot, { recursive: true });
  await hub.start();
  await hub.append('events', 'a');
  await until(async () => (await hub.values('events')).length === 0, PATIENCE_MS);
  await Promise.all([hub.server.end(), gateway.server.end()]);
  hub.dataDir = snapshot;
  await hub.start();
  await hub.append('events', 'b', 'c');
  await gateway.start();
  await gateway.untilState('events', 'held');
  await hub.user.lines('log trim events 1');
  await gateway.restart();
  await gateway.untilState('events', 'held');
  assert.equal(await gateway.values('events'), ['a']);
});

test('a restored gateway reads the missing records once, and a chain behind it holds', async () => {
  const [hub, gateway] = await startPair();
  const device = await Site.start(mirrorFlags(gateway.address, 'events'));
  await hub.append('events', 'a');
  await device.expectValues('events', ['a']);
  const restore = await gateway.backUp();
  await hub.append('events', 'b');
  await device.expectValues('events', ['a', 'b']);
  await restore();
  await gateway.expectValues('events', ['a', 'b']);
  await device.untilState('events', 'held');
});

test('a hub and a gateway continue from their buckets on new disks', async () => {
  const mock = await S3Mock.start();
  const startOn = (prefix: string, args: string[]): Promise<Site> =>
    Site.start(['--bucket', mock.url(prefix), '--bucket-interval', '1ms', ...args], {
      env: mock.env,
      ownProcess: true,
    });
  const hub = await startOn('hub', []);
  await hub.user.lines('log create events');
  await hub.append('events', 'a');
  const gateway = await startOn('shop', mirrorFlags(hub.address, 'events'));
  await gateway.expectValues('events', ['a']);
  for (const site of [hub, gateway]) {
    await site.server.end('SIGKILL');
    site.dataDir += '-new';
    await site.start();
  }
  await hub.append('events', 'b');
  await gateway.expectValues('events', ['a', 'b']);
});

test('a record that is too large holds the mirror inside its batch, until the limit is raised', async () => {
  const [hub, gateway] = await startPair();
  await gateway.restart([...mirrorFlags(hub.address, 'events'), '--max-batch', '64KiB']);
  const values = [40_000, 40_001, 100_000, 1].map((size) => 'x'.repeat(size));
  await hub.ask((client) =>
    client.produce(
      'events',
      values.map((value) => ({ value })),
    ),
  );
  await gateway.untilState('events', 'held', /record 2 is too large: --max-batch must be at least 100\d{3}/);
  await gateway.expectValues('events', values.slice(0, 2));
  await gateway.restart();
  await gateway.expectValues('events', values);
});

test('a full log waits, and skips nothing', async () => {
  const [hub, gateway] = await startPair();
  await gateway.user.lines('log alter events --budget 1MiB');
  const values = Array.from({ length: 40 }, (_, i) => String(i).padEnd(100_000));
  await hub.append('events', ...values);
  await gateway.untilState('events', 'retrying', /budget/);
  await gateway.user.lines('log alter events --budget 64MiB');
  await gateway.expectValues('events', values);
});

test('a log with records of its own is left alone, and its deletion starts the mirror', async () => {
  const [hub, gateway] = await Promise.all([Site.start(), Site.start()]);
  await hub.append('default', 'remote');
  await gateway.append('default', 'a');
  await gateway.restart(mirrorFlags(hub.address, 'default'));
  await gateway.untilState('default', 'held', /records of its own/);
  await gateway.append('default', 'b');
  await gateway.user.lines('log delete default');
  await gateway.expectValues('default', ['remote']);
  await gateway.restart([]);
  assert.match(await gateway.user.refusal('produce default c'), 'read-only mirror');
  assert.match(await gateway.user.refusal('log alter default --partitions 2 --yes'), 'is a mirror');
  await gateway.untilState('default', 'held', /no --mirror/);
});

test('crons, due records and dead letters wait for the promotion of an adopted log', async () => {
  const [hub, gateway] = await Promise.all([Site.start(), Site.start()]);
  await gateway.user.lines('log create jobs');
  await gateway.append('jobs', 'dead');
  await gateway.user.lines('group create jobs mail --attempts 1 --dead-log default');
  await gateway.ask((client) => client.schedule('default', [{ value: 'due' }], { afterMs: 3_600_000 }));
  await gateway.restart(mirrorFlags(hub.address, 'default'));
  await gateway.untilState('default', 'following');
  await gateway.ask(async (client) => {
    const [job] = await client.claim('jobs', 'mail');
    await client.settle('jobs', 'mail', { token: job!.token, action: 'dead' });
    await client.cron.set('default', 'tick', { value: 'tick' }, { everyMs: 1000 });
    await client.schedules.run('default', (await client.schedules.list('default')).records[0]!.id);
    await until(async () => JSON.stringify(await client.cron.list('default')).includes('is a mirror'));
  });
  await hub.append('default', 'remote');
  await gateway.expectValues('default', ['remote']);
  await gateway.user.lines('log promote default');
  await until(async () => new Set(await gateway.values('default')).size === 4, PATIENCE_MS);
});

test('a lifted fence survives a restore from a backup, and from a bucket', async () => {
  const mock = await S3Mock.start();
  const plain = await Site.start();
  const backed = await Site.start(['--bucket', mock.url('hub')], { env: mock.env, ownProcess: true });
  for (const site of [plain, backed]) {
    await site.ask((client) => client.fence('default', 5));
    await site.user.lines('log unfence default');
  }
  await (await plain.backUp())();
  await backed.server.end('SIGKILL');
  backed.dataDir += '-new';
  await backed.start();
  for (const site of [plain, backed]) await expectLiftedFence(site, 5);
});

test("on a silently cut link, sourceOffset shows that the mirror is before the source's end", async () => {
  const hub = await Site.start();
  await hub.append('default', 'a', 'b');
  await hub.user.lines('log trim default 1');
  const proxy = await proxyTo(hub.address);
  const gateway = await Site.start(mirrorFlags(proxy.address, 'default'));
  await gateway.untilState('default', 'following');
  proxy.onResponse = () => {};
  await hub.append('default', 'c');
  const { behind, sourceOffset } = await gateway.untilState('default', 'following');
  assert.equal([behind, sourceOffset], [0, 2]);
});

test('the promotion of a held mirror warns', async () => {
  const [hub, gateway] = await startPair();
  await gateway.restart([...mirrorFlags(hub.address, 'events'), '--max-batch', '64KiB']);
  await hub.append('events', 'x'.repeat(100_000));
  await gateway.untilState('events', 'held');
  const { code, stderr } = await gateway.user.run('log promote events');
  assert.is(code, 0);
  assert.match(stderr, 'events was held');
});

test('a forward to a promoted mirror is not advised to resend its whole log', async () => {
  const [hub, site] = await startPair();
  const shop = await Site.start([`--forward=default=sidelog://${hub.address}/events`]);
  for (const command of ['position put default keep 0', 'produce default a', 'forward wait default'])
    await shop.user.lines(command);
  await site.expectValues('events', ['a']);
  assert.is((await site.user.run('log promote events')).stderr, '');
  for (const value of ['b', 'c']) {
    await shop.restart([`--forward=default=sidelog://${site.address}/events`]);
    await shop.append('default', value);
    const advice = String((await shop.user.json('forward wait default'))[0]!['lastError']);
    assert.not.match(advice, 'forward move default 0');
    assert.match(advice, /promoted mirror.*forward dismiss default/);
  }
  assert.equal(await site.values('events'), ['a', 'b', 'c']);
});

test.run();
