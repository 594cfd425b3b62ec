// A standby copies its source's scheduled records, and `log wait` says when it has everything.
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { TestCluster } from '../../support/cluster.ts';
import { endAll, freeAddress, temporaryFolder, until } from '../../support/sidecar.ts';
import { mirrorFlags, PATIENCE_MS, Site, startPair } from './support.ts';

const test = suite('features/mirrors/scheduled');
test.after.each(endAll);

const HOUR_MS = 3_600_000;

function schedule(site, value, options = {}, log = 'events') {
  return site.ask((client) => client.schedule(log, { value }, { afterMs: HOUR_MS, ...options }));
}

async function pendingAt(site, log = 'events') {
  const { records } = await site.ask((client) => client.schedules.list(log, { limit: 1000 }));
  return records.map(({ value }) => String(value));
}

async function takeOver(hub, site, log = 'events') {
  await site.user.lines(`log wait ${log}`);
  await hub.server.end();
  return (await site.user.json(`log promote ${log}`))[0];
}

async function scheduleLogsOf({ address }) {
  const metrics = await (await fetch(`http://${address}/metrics`)).text();
  return [...metrics.matchAll(/^sidelog_log_bytes\{log="\$schedule\.[^}]*\} (\d+)/gm)].map(([, bytes]) =>
    Number(bytes),
  );
}

test('the promoted log delivers the pending records once, and knows the keys of finished ones', async () => {
  const [hub, site] = await startPair();
  const delivered = await schedule(hub, 'delivered', { afterMs: 1, idempotencyKey: 'delivered' });
  await hub.expectValues('events', ['delivered']);
  const canceled = await schedule(hub, 'canceled');
  await hub.ask((client) => client.schedules.cancel('events', canceled.firstId));
  await schedule(hub, 'replaced', { idempotencyKey: 'reminder' });
  const reminder = await schedule(hub, 'reminder', { idempotencyKey: 'reminder', replace: true });
  await site.user.lines('log wait events');
  assert.equal(await pendingAt(site), []);
  assert.equal(
    (await site.status()).mirrors.map(({ log }) => log),
    ['events'],
  );
  await site.restart();
  assert.is((await takeOver(hub, site)).scheduled, 1);
  assert.equal(await pendingAt(site), ['reminder']);
  const repeat = await schedule(site, 'delivered', { afterMs: 1, idempotencyKey: 'delivered' });
  assert.equal([repeat.duplicate, repeat.firstId], [true, delivered.firstId]);
  await site.ask((client) => client.schedules.run('events', reminder.firstId));
  await schedule(site, 'new', { afterMs: 1 });
  await site.expectValues('events', ['delivered', 'reminder', 'new']);
});

test('a record that is due while its source is down waits for the promotion', async () => {
  const [hub, site] = await startPair();
  const { due } = await schedule(hub, 'late', { afterMs: 2_000 });
  await site.user.lines('log wait events');
  await hub.server.end();
  // On a slow machine, the source has delivered the record.
  const expected = await site.values('events');
  await until(() => Date.now() > due + 500);
  assert.equal(await site.values('events'), expected);
  await site.user.lines('log promote events');
  await site.expectValues('events', ['late']);
});

test('a standby that was offline during a compaction revives no record, and frees its disk', async () => {
  const [hub, site] = await startPair();
  const ids = [];
  for (let count = 0; count < 60; count++) ids.push((await schedule(hub, 'x'.repeat(100_000))).firstId);
  await schedule(hub, 'kept');
  await site.user.lines('log wait events');
  await site.server.end();
  await hub.ask((client) => client.schedules.cancel('events', ids));
  const isSmall = async (one) => (await scheduleLogsOf(one))[0] < 2_500_000;
  await until(() => isSmall(hub), PATIENCE_MS);
  await site.start();
  await until(() => isSmall(site), PATIENCE_MS);
  await takeOver(hub, site);
  assert.equal(await pendingAt(site), ['kept']);
});

test('the copy follows a restored source, and passes through a chain of mirrors', async () => {
  const [hub, middle] = await startPair();
  const site = await Site.start(mirrorFlags(middle.address, 'events'));
  await hub.append('events', 'a');
  const { firstId } = await schedule(hub, 'before the backup');
  const restore = await hub.backUp();
  await hub.ask((client) => client.schedules.cancel('events', firstId));
  await middle.user.lines('log wait events');
  await restore();
  await schedule(hub, 'after the restore');
  await middle.user.lines('log wait events');
  await takeOver(middle, site);
  assert.equal(await pendingAt(site), ['before the backup', 'after the restore']);
});

test('a mirror that has only scheduled records keeps them if its source returns empty', async () => {
  const [hub, site] = await startPair();
  await schedule(hub, 'reminder');
  await site.user.lines('log wait events');
  await site.server.end();
  await hub.server.end();
  hub.dataDir = join(temporaryFolder(), 'data');
  await hub.start();
  await hub.user.lines('log create events');
  await site.start();
  await site.untilState('events', 'held');
  await site.user.lines('log promote events');
  assert.equal(await pendingAt(site), ['reminder']);
});

test('a copy is deleted with its mirror, and when the mirror stops following it', async () => {
  const [hub, site] = await startPair();
  await schedule(hub, 'a');
  await site.user.lines('log wait events');
  await site.user.lines('log delete events --yes');
  await site.user.lines('log wait events');
  await until(async () => (await scheduleLogsOf(site)).length === 1, PATIENCE_MS);
  await site.restart(mirrorFlags(hub.address, 'events', 'copyPositions=false'));
  assert.match((await site.user.run('log wait events')).stderr, 'copies only records');
  await until(async () => (await scheduleLogsOf(site)).length === 0, PATIENCE_MS);
  assert.match((await site.user.run('log promote events')).stderr, 'scheduled records');
});

test('a mirror keeps scheduled records of its own, and says that it copies none', async () => {
  const [hub, site] = [await Site.start(), await Site.start()];
  for (const one of [hub, site]) await one.user.lines('log create events');
  await schedule(hub, 'of the source');
  await schedule(site, 'own');
  await site.restart(mirrorFlags(hub.address, 'events'));
  assert.match(await site.user.refusal('log wait events'), 'has scheduled records of its own');
  await until(async () => (await site.status()).notes.join().includes('cannot copy'), PATIENCE_MS);
  assert.equal(await pendingAt(site), ['own']);
});

test('the wait covers an added partition, and never succeeds without a new response of the source', async () => {
  const hub = await Site.start();
  await hub.user.lines('log create events --partitions 2');
  const site = await Site.start(mirrorFlags(hub.address, 'events'));
  await site.user.lines('log wait events');
  await hub.user.lines('log alter events --partitions 3');
  await schedule(hub, 'later', {}, 'events.p2');
  await hub.append('events.p2', 'now');
  await site.user.lines('log wait events');
  assert.equal(await site.values('events.p2'), ['now']);
  assert.match(await hub.user.refusal('log wait events'), 'has no --mirror');
  await hub.server.end();
  assert.match(await site.user.refusal('log wait events --timeout 500ms'), 'timed out');
  assert.is((await site.user.json('log promote events'))[0].scheduled, 1);
  assert.match(await site.user.refusal('log wait events'), 'is promoted');
  assert.match(await site.user.refusal('log wait event'), 'LOG_NOT_FOUND');
});

test('the wait continues if the mirror creates its topic between two requests', async () => {
  const hub = await Site.start();
  const site = await Site.start(mirrorFlags(hub.address, 'events'));
  const [host, port] = site.address.split(':');
  const proxy = createServer(async (socket) => {
    await once(socket, 'readable');
    const first = socket.read();
    if (String(first).startsWith('GET /status')) {
      await hub.user.lines('log create events --partitions 2');
      await until(async () => (await site.user.run('log wait events')).code === 0, PATIENCE_MS);
    }
    socket.unshift(first);
    pipeline(socket, connect(Number(port), host), socket, () => {});
  });
  await once(proxy.listen(0, host).unref(), 'listening');
  const { code, stderr } = await site.user.run(`log wait events --to ${host}:${proxy.address().port}`);
  proxy.close();
  assert.is(code, 0, stderr);
});

test('the wait names a source that the mirror has never reached', async () => {
  const site = await Site.start(mirrorFlags(await freeAddress(), 'events'));
  assert.match(
    await site.user.refusal('log wait events --timeout 300ms'),
    /timed out: events has not reached its source/,
  );
});

test('a cluster copies from a cluster, through a failover at each site', async () => {
  const hubs = await TestCluster.start(3);
  const addresses = hubs.nodes.map(({ address }) => address).join();
  const siteOf = ({ address, server }) => Object.assign(new Site(address), { server });
  await siteOf(hubs.nodes[0]).user.lines('log create events');
  const sites = await TestCluster.start(3, { args: () => mirrorFlags(addresses, 'events') });
  await schedule(siteOf(hubs.nodes[1]), 'first');
  for (const node of sites.nodes) await siteOf(node).user.lines('log wait events');
  for (const cluster of [hubs, sites]) {
    await siteOf(cluster.nodes[0]).user.lines('cluster status --wait 1m');
    await (await cluster.leaderOf('events')).end('SIGKILL');
  }
  await schedule(siteOf(hubs.running[0]), 'second');
  await siteOf(sites.running[0]).user.lines('log wait events');
  await siteOf(sites.running[1]).user.lines('log promote events');
  assert.equal(await pendingAt(siteOf(sites.running[0])), ['first', 'second']);
});

test.run();
