// What a second site keeps for a takeover, and what its commands tell the operator.
import { setTimeout as sleep } from 'node:timers/promises';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { metric } from '../../kafka/support/server.ts';
import { isLatest, testEachRelease } from '../../releases/release.ts';
import { dataDirAtVersion } from '../../support/old-version.ts';
import { proxyTo } from '../../support/proxy.ts';
import { endAll, freeAddress, until } from '../../support/sidecar.ts';
import { mirrorFlags, PATIENCE_MS, Site, startPair } from './support.ts';

const test = suite('features/mirrors/standby');
test.after.each(endAll);

const STANDBY = ['copyPositions=true', 'position=standby'];
/** A mirror copies the positions every two seconds, and shows nothing if they are unchanged. */
const POSITIONS_COPIED_MS = 5_000;

/** Below active version 8, release 0.10 refuses the request that reports a source's groups and forwards. */
async function startSourceWithoutRole(program: string[]): Promise<Site> {
  const site = new Site(await freeAddress(), { program, ownProcess: true });
  site.dataDir = await dataDirAtVersion(program, 7);
  await site.start();
  return site;
}

function untilPositions(site: Site, expected: Record<string, number>): Promise<boolean> {
  return until(async () => {
    const positions = await site.ask((client) => client.positions.list('events'));
    return (
      JSON.stringify(positions.map(({ name, offset }) => [name, offset])) ===
      JSON.stringify(Object.entries(expected))
    );
  }, PATIENCE_MS);
}

function finish(site: Site, limit: number): Promise<void> {
  return site.ask(async (client) => {
    for (const { token } of await client.claim('events', 'ship', { limit }))
      await client.settle('events', 'ship', { token, action: 'done' });
  });
}

function positionOf(site: Site, name: string): Promise<number | null> {
  return site.ask((client) => client.positions.get('events', name));
}

const notesOf = async (site: Site): Promise<string> => (await site.status()).notes.join('\n');

/** Release 0.10 sends no description, so the standby learns only the lowest offset of its groups. */
async function startPairWithOldSource(program: string[]): Promise<[Site, Site]> {
  const hub = await Site.start([], { program, ownProcess: true });
  await hub.user.lines('log create events --drop-read');
  const site = await Site.start(mirrorFlags(hub.address, 'events', ...STANDBY));
  await site.untilState('events', 'following');
  return [hub, site];
}

testEachRelease(
  test,
  'a promoted standby keeps the unfinished jobs of release 0.10 until the operator releases them',
  async ({ program }) => {
    const [hub, site] = await startPairWithOldSource(program);
    await hub.user.lines('group create events ship');
    await hub.append('events', 'done', 'a', 'b');
    await finish(hub, 1);
    await hub.user.lines('position put events audit end');
    await untilPositions(site, { audit: 3, 'source-readers': 1 });
    assert.match(await notesOf(site), 'the source does not describe its readers');
    await hub.server.end();
    const { stderr } = await site.user.run('log promote events');
    assert.match(stderr, 'keeps its records from offset 1 on');
    assert.match(stderr, 'has no description');
    await site.restart([]);
    assert.equal((await site.values('events')).slice(-2), ['a', 'b']);
    assert.match(await notesOf(site), 'position put events source-readers none');
    await site.user.lines('group create events ship --from 1');
    await site.user.lines('position put events source-readers none');
    assert.is(await notesOf(site), '');
    await finish(site, 2);
    await until(async () => (await site.values('events')).length === 0, PATIENCE_MS);
  },
  isLatest,
);

testEachRelease(
  test,
  'a standby of release 0.10 deletes finished jobs, and its promotion leaves no position that keeps nothing',
  async ({ program }) => {
    const [hub, site] = await startPairWithOldSource(program);
    await hub.user.lines('group create events ship');
    await hub.append('events', 'a');
    await finish(hub, 1);
    await untilPositions(site, { 'source-readers': 1 });
    await until(async () => (await site.values('events')).length === 0, PATIENCE_MS);
    assert.match(
      (await site.user.run('log promote events')).stderr,
      'lacks the groups and forwards of its source',
    );
    await untilPositions(site, {});
  },
  isLatest,
);

testEachRelease(
  test,
  'the standby of a source that does not report its groups keeps all that the source has',
  async ({ program }) => {
    const hub = await startSourceWithoutRole(program);
    await hub.user.lines('log create events --drop-read');
    await hub.user.lines('group create events ship');
    await hub.append('events', 'a');
    await hub.user.lines('position put events audit end');
    const site = await Site.start(mirrorFlags(hub.address, 'events', ...STANDBY));
    await site.untilState('events', 'following');
    await untilPositions(site, { audit: 1, 'source-readers': 0 });
    assert.equal(await site.values('events'), ['a']);
  },
  isLatest,
);

testEachRelease(
  test,
  'a mirror that is the only reader of such a source keeps the records until a local reader has them',
  async ({ program }) => {
    const hub = await startSourceWithoutRole(program);
    await hub.user.lines('log create events --drop-read');
    await hub.append('events', 'a', 'b');
    const site = await Site.start(mirrorFlags(hub.address, 'events', ...STANDBY));
    await until(async () => (await hub.values('events')).length === 0, PATIENCE_MS);
    // The restart makes the mirror copy the positions after the source has deleted its records.
    await site.restart();
    await site.untilState('events', 'following');
    await hub.append('events', 'c');
    await until(async () => (await hub.values('events')).length === 0, PATIENCE_MS);
    await untilPositions(site, { 'source-readers': 0 });
    assert.equal(await site.values('events'), ['a', 'b', 'c']);
    await site.user.lines('position put events till end');
    await until(async () => (await site.values('events')).length === 0, PATIENCE_MS);
  },
  isLatest,
);

testEachRelease(
  test,
  'a mirror without any reader keeps the records that such a source trims',
  async ({ program }) => {
    const hub = await startSourceWithoutRole(program);
    await hub.user.lines('log create events --drop-read');
    await hub.append('events', 'a', 'b');
    const site = await Site.start(mirrorFlags(hub.address, 'events', 'copyPositions=true'));
    await site.untilState('events', 'following');
    await until(async () => (await site.values('events')).length === 2, PATIENCE_MS);
    await hub.user.run('log trim events 2');
    assert.equal(await hub.values('events'), []);
    await sleep(POSITIONS_COPIED_MS);
    assert.is(await positionOf(site, 'source-readers'), 0);
    assert.equal(await site.values('events'), ['a', 'b']);
  },
  isLatest,
);

testEachRelease(
  test,
  'a mirror keeps the unread records after such a source has deleted its last other position',
  async ({ program }) => {
    const hub = await startSourceWithoutRole(program);
    await hub.user.lines('log create events --drop-read');
    await hub.append('events', 'read');
    await hub.user.lines('position put events audit 1');
    await hub.append('events', 'a', 'b');
    const site = await Site.start(mirrorFlags(hub.address, 'events', ...STANDBY));
    await site.untilState('events', 'following');
    await until(async () => (await positionOf(site, 'audit')) !== null, PATIENCE_MS);
    await until(async () => (await positionOf(hub, 'standby')) === 3, PATIENCE_MS);
    await site.server.end();
    await hub.user.lines('position put events audit none');
    await until(async () => (await hub.values('events')).length === 0, PATIENCE_MS);
    await site.restart();
    await until(async () => (await positionOf(site, 'audit')) === null, PATIENCE_MS);
    assert.ok((await positionOf(site, 'source-readers'))! <= 1, 'source-readers has passed unread records');
    assert.equal((await site.values('events')).slice(-2), ['a', 'b']);
  },
  isLatest,
);

test('a promotion warns of a mirror that is retrying, behind or without its setting', async () => {
  const hub = await Site.start();
  const logs = ['behind', 'retrying', 'removed'];
  for (const log of logs) await hub.user.lines(`log create ${log}`);
  const flags = logs.map((log) => mirrorFlags(hub.address, log));
  const site = await Site.start(flags.flat());
  for (const log of logs) await site.untilState(log, 'following');
  await site.server.end();
  await hub.user.lines('log delete retrying');
  await hub.append('behind', ...['a', 'b', 'c'].map((value) => value.repeat(20_000)));
  // The link carries the first record, and then goes silent.
  const proxy = await proxyTo(hub.address);
  let bytes = 0;
  proxy.onResponse = (chunk, { client }) => {
    bytes += chunk.length;
    if (bytes < 30_000) client.write(chunk);
  };
  await site.start([...mirrorFlags(proxy.address, 'behind'), ...flags[1]]);
  await site.untilState('behind', 'following');
  assert.match(
    (await site.user.run('log promote behind')).stderr,
    'behind was behind by 2 records, so it may',
  );
  await site.untilState('retrying', 'retrying');
  assert.match(
    (await site.user.run('log promote retrying')).stderr,
    'retrying was retrying and last had every record',
  );
  assert.match(
    (await site.user.run('log promote removed')).stderr,
    'removed was not connected, so it may lack',
  );
});

test("log describe shows a mirror's source until the promotion", async () => {
  const [hub, site] = await startPair();
  const describe = async (): Promise<unknown> => (await site.user.json('log describe events'))[0]['mirror'];
  assert.equal(await describe(), { source: `sidelog://${hub.address}/events`, loading: false });
  await site.user.lines('log promote events');
  assert.is(await describe(), undefined);
});

test('the trimmed records of an added partition count as lost, unlike those before the first contact', async () => {
  const hub = await Site.start();
  await hub.user.fill('events', 2);
  await hub.user.lines('log trim events.p1 end');
  const site = await Site.start(mirrorFlags(hub.address, 'events'));
  assert.is((await site.untilState('events.p1', 'following')).lost, 0);
  await site.server.end();
  await hub.user.lines('log alter events --partitions 3');
  await hub.append('events.p2', 'a', 'b', 'c');
  await hub.user.lines('log trim events.p2 2');
  await site.start();
  assert.is((await site.untilState('events.p2', 'following')).lost, 2);
  assert.ok((await metric(site.server, 'sidelog_mirror_last_loss_age_seconds{log="events.p2"}')) < 900);
});

test.run();
