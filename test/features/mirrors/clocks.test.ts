// Mirrors, and the ages behind the alerts of other features, on servers whose clocks were wrong.
import { cpSync } from 'node:fs';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { endAll, freeAddress, until } from '../../support/sidecar.ts';
import { TestClock } from '../../support/test-clock.ts';
import { mirrorFlags, PATIENCE_MS, Site } from './support.ts';

const test = suite('features/mirrors/clocks');
test.after.each(endAll);

const HOUR_MS = 3_600_000;

async function startWith(offsetMs: number, args: string[] = []): Promise<[Site, TestClock]> {
  const clock = new TestClock(offsetMs);
  return [await Site.start(args, { env: clock.env, ownProcess: true }), clock];
}

const scrape = async ({ address }: Site): Promise<string> =>
  (await fetch(`http://${address}/metrics`)).text();

async function untilMetric(site: Site, name: string, holds: (value: number) => boolean): Promise<void> {
  const sample = new RegExp(`^${name}(?:\\{.*\\})? (\\S+)$`, 'm');
  await until(async () => holds(Number(sample.exec(await scrape(site))?.[1])), PATIENCE_MS).catch((cause) => {
    throw new Error(`${name} did not get its value`, { cause });
  });
}

test('a mirror gets staler after its clock was corrected, and a step removes no note of a loss', async () => {
  const hub = await Site.start();
  const [shop, clock] = await startWith(0, mirrorFlags(hub.address, 'default'));
  await shop.untilState('default', 'following');
  await shop.server.end();
  await hub.append('default', 'a');
  await hub.user.lines('log trim default end');
  clock.set(0);
  await shop.start();
  await shop.untilState('default', 'following');
  await clock.jump(shop.server, 48 * HOUR_MS);
  await hub.append('default', 'b');
  await shop.expectValues('default', ['b']);
  assert.match((await shop.status()).notes.join(), 'has missed 1');
  await clock.jump(shop.server, 0);
  await hub.server.end();
  await untilMetric(shop, 'sidelog_mirror_stale_seconds', (seconds) => seconds > 1 && seconds < 600);
  assert.match((await shop.status()).notes.join(), /is retrying.*has missed 1/);
});

for (const settings of ['', ' --compact --retain-time 1d']) {
  test(`the restore of a${settings && ' compacted'} log is noticed while its append times stand still`, async () => {
    const [hub, clock] = await startWith(0);
    await hub.user.lines(`log create events${settings}`);
    await hub.server.end();
    clock.set(8 * HOUR_MS);
    await hub.start();
    await hub.put('events', { tea: 'a' });
    await clock.jump(hub.server, 0);
    const shop = await Site.start(mirrorFlags(hub.address, 'events'));
    await shop.expectValues('events', ['a']);
    const restore = await hub.backUp();
    clock.set(0);
    await restore();
    await hub.put('events', { tea: 'old' });
    await shop.expectValues('events', ['a', 'old']);
    await shop.server.end();
    clock.set(0);
    await restore();
    await hub.put('events', { tea: 'new' });
    await shop.start();
    await shop.untilState('events', 'held', /recreated or restored/);
  });
}

test('the rollback of a log without fsync is noticed while its append times stand still', async () => {
  const [hub, clock] = await startWith(8 * HOUR_MS);
  await hub.user.lines('log create events --durability interval:1s');
  await hub.append('events', 'a');
  await hub.server.end();
  const snapshot = `${hub.dataDir}-snapshot`;
  cpSync(hub.dataDir, snapshot, { recursive: true });
  const shop = await Site.start(mirrorFlags(hub.address, 'events'));
  await shop.server.end();
  for (const value of ['lost', 'new']) {
    // The server follows the earlier date after ten minutes, and its append times then stand still.
    clock.set(0);
    await hub.start();
    await clock.jump(hub.server, 0, 300);
    await untilMetric(hub, 'sidelog_uptime_seconds', (seconds) => seconds > 700);
    await clock.jump(hub.server, 0);
    await hub.append('events', value);
    await shop.start();
    if (value === 'new') break;
    await shop.expectValues('events', ['a', 'lost']);
    await Promise.all([hub.server.end(), shop.server.end()]);
    hub.dataDir = snapshot;
  }
  await shop.untilState('events', 'held', /recreated or restored/);
});

test('backlogs and silent senders age while their stored times are in the future', async () => {
  const [site, clock] = await startWith(8 * HOUR_MS, [`--forward=default=sidelog://${await freeAddress()}`]);
  await site.user.lines('group create default mail');
  await site.ask((client) =>
    client.origins.append('default', [{ value: 'a' }], { origin: 'box', expected: null, next: 1 }),
  );
  // The server follows a step after ten minutes.
  await clock.jump(site.server, 0, 300);
  await untilMetric(site, 'sidelog_uptime_seconds', (seconds) => seconds > 2000);
  await clock.jump(site.server, 0);
  for (const name of ['forward_oldest_age', 'group_oldest_age', 'group_unattended', 'sender_silent'])
    await untilMetric(site, `sidelog_${name}_seconds`, (seconds) => seconds > 900 && seconds < 3 * 3600);
});

test('forwards and groups report the age of a loss, but not of one before the startup', async () => {
  const args = [`--forward=default=sidelog://${await freeAddress()}`];
  const site = await Site.start(args);
  await site.user.lines('group create default mail');
  await site.append('default', 'a');
  assert.not.match(await scrape(site), 'loss_age_seconds{');
  await site.user.lines('log trim default end');
  for (const kind of ['forward', 'group'])
    await untilMetric(site, `sidelog_${kind}_last_loss_age_seconds`, (seconds) => seconds < 900);
  await site.restart(args);
  for (const kind of ['forward', 'group'])
    await untilMetric(site, `sidelog_${kind}_lost_records_total`, (count) => count === 1);
  assert.not.match(await scrape(site), 'loss_age_seconds{');
});

test.run();
