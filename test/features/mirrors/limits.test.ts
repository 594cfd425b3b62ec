// A mirror's limits rise with those of its source.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { endAll, until } from '../../support/sidecar.ts';
import { mirrorFlags, PATIENCE_MS, Site, startPair } from './support.ts';

const test = suite('features/mirrors/limits');
test.after.each(endAll);

const [DAY, MIB] = [86_400_000, 1024 * 1024];

async function limitsOf(site, log = 'events') {
  const { retainMs, retainBytes, budgetBytes, dropRead } = await site.ask((client) =>
    client.logs.settings(log),
  );
  return { retainMs, retainBytes, budgetBytes, dropRead };
}

function untilLimit(site, name, value, log = 'events') {
  return until(async () => (await limitsOf(site, log).catch(() => ({})))[name] === value, PATIENCE_MS);
}

test('a mirror raises the limits that it has inherited, and lowers none', async () => {
  const [hub, site] = await startPair('--retain-time 1d --retain-bytes 100MiB --budget 200MiB --drop-read');
  await site.user.lines('log alter events --retain-bytes 50MiB --yes');
  await hub.user.lines(
    'log alter events --retain-time 1h --retain-bytes 400MiB --budget unlimited --keep-read --yes',
  );
  await untilLimit(site, 'dropRead', false);
  assert.equal(await limitsOf(site), {
    retainMs: DAY,
    retainBytes: 50 * MIB,
    budgetBytes: 0,
    dropRead: false,
  });
  await hub.user.lines('log alter events --retain-time 7d');
  await untilLimit(site, 'retainMs', 7 * DAY);
  assert.equal((await site.status()).notes, []);
});

test('a table follows the retention time of its source in both directions', async () => {
  const [hub, site] = await startPair('--compact --retain-time 2d');
  await hub.user.lines('log alter events --retain-time 1d --yes');
  await site.restart();
  await untilLimit(site, 'retainMs', DAY);
  await hub.user.lines('log alter events --retain-time 7d');
  await untilLimit(site, 'retainMs', 7 * DAY);
});

test("the partitions of a mirrored topic get the raised limit of the source's topic", async () => {
  const hub = await Site.start();
  await hub.user.lines('log create events --partitions 2 --retain-time 1d');
  const site = await Site.start(mirrorFlags(hub.address, 'events'));
  await site.untilState('events.p1', 'following');
  await hub.user.lines('log alter events --retain-time 7d');
  await site.restart();
  await untilLimit(site, 'retainMs', 7 * DAY, 'events.p1');
});

test('with copyPositions, status reports a lower limit, and the advised command removes it', async () => {
  const [, site] = await startPair('--retain-time 7d', 'copyPositions=true');
  await site.user.lines('log alter events --retain-time 2d --budget 32MiB --yes');
  const command = 'log alter events --retain-time 7d --budget unlimited';
  assert.equal((await site.status()).notes, [
    `the mirror events keeps less than its source: run "sidelog ${command}"`,
  ]);
  await site.user.lines(command);
  assert.equal((await site.status()).notes, []);
});

test.run();
