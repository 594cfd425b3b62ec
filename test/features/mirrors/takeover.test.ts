// Shops that follow a second site through a takeover and back, and what they report if they cannot translate their place.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { endAll } from '../../support/sidecar.ts';
import { mirrorFlags, Site, startPair } from './support.ts';

const test = suite('features/mirrors/takeover');
test.after.each(endAll);

const following = ({ address }: Site): string[] => mirrorFlags(address, 'events', 'onReplaced=follow');

async function standbyOf({ address }: Site): Promise<Site> {
  const site = await Site.start(mirrorFlags(address, 'events'));
  await site.untilState('events', 'following');
  return site;
}

async function stopAt(site: Site, values: string[]): Promise<void> {
  await site.expectValues('events', values);
  await site.server.end();
}

test('shops that are behind, level and ahead get each command once, and so does one that misses both moves', async () => {
  const hub = await Site.start();
  await hub.user.lines('log create events');
  await hub.append('events', 'old 1', 'old 2');
  await hub.user.lines('log trim events end');
  const [second, behind, level, ahead, asleep] = await Promise.all([1, 2, 3, 4, 5].map(() => standbyOf(hub)));
  await hub.append('events', 'a');
  await Promise.all([behind, asleep].map((shop) => stopAt(shop, ['a'])));
  await hub.append('events', 'b');
  await Promise.all([level, second].map((site) => stopAt(site, ['a', 'b'])));
  await hub.append('events', 'only at the hub');
  await stopAt(ahead, ['a', 'b', 'only at the hub']);
  await hub.server.end();

  await second.start();
  const shops = [behind, level, ahead];
  await Promise.all(shops.map((shop) => shop.start(following(second))));
  await ahead.untilState('events', 'retrying', /is behind this one/);
  assert.is((await second.user.json('log promote events'))[0]['sourceOffset'], 4);
  await second.append('events', 'c', 'd');
  const expectAll = async (...later: string[]): Promise<void> => {
    for (const shop of shops)
      await shop.expectValues('events', ['a', 'b', ...(shop === ahead ? ['only at the hub'] : []), ...later]);
  };
  await expectAll('c', 'd');
  await behind.server.end();
  await second.append('events', 'e');

  hub.dataDir += '-new';
  await hub.start(mirrorFlags(second.address, 'events'));
  await hub.expectValues('events', ['a', 'b', 'c', 'd', 'e']);
  await hub.user.lines('log promote events');
  await hub.append('events', 'f');
  await Promise.all([level, ahead].map((shop) => shop.server.end()));
  shops.push(asleep);
  await Promise.all(shops.map((shop) => shop.start(following(hub))));
  await expectAll('c', 'd', 'e', 'f');
  for (const shop of shops) {
    const { lost, extra, passedOver } = await shop.untilState('events', 'following');
    assert.equal([lost, extra, passedOver], [0, shop === ahead ? 1 : 0, null]);
    const note =
      'the mirror events has followed a replaced source: that source lacks 1 record that the mirror has';
    assert.equal((await shop.status()).notes, shop === ahead ? [note] : []);
  }
});

test('a late shop counts the commands that the second site has trimmed', async () => {
  const [hub, shop] = await startPair();
  await hub.append('events', 'a');
  await stopAt(shop, ['a']);
  await hub.append('events', 'b', 'c');
  await hub.user.lines('log trim events 2');
  const second = await standbyOf(hub);
  await second.expectValues('events', ['c']);
  await second.user.lines('log trim events end');
  await hub.append('events', 'd');
  await shop.start(following(second));
  await shop.expectValues('events', ['a', 'd']);
  assert.is((await shop.untilState('events', 'following')).lost, 2);
});

test('a shop that has used the standby for a while returns to the hub without a repeat', async () => {
  const [hub, shop] = await startPair();
  const second = await standbyOf(hub);
  await hub.append('events', 'a');
  await shop.expectValues('events', ['a']);
  await shop.restart(following(second));
  await shop.untilState('events', 'following');
  await hub.append('events', 'b', 'c');
  await stopAt(shop, ['a', 'b', 'c']);
  await hub.append('events', 'd');
  await shop.start(following(hub));
  await shop.expectValues('events', ['a', 'b', 'c', 'd']);
  assert.equal((await shop.status()).notes, []);
});

test('a shop continues exactly in a promoted log that was restored without its last record', async () => {
  const [hub, second] = await startPair();
  await hub.append('events', 'a');
  await second.expectValues('events', ['a']);
  await second.user.lines('log promote events');
  await second.append('events', 'b');
  const restore = await second.backUp();
  await second.append('events', 'c');
  // Without its own records, the shop cannot compare any.
  const shop = await Site.start(following(second));
  await shop.expectValues('events', ['a', 'b', 'c']);
  await shop.user.lines('log trim events end');
  await shop.server.end();
  await restore();
  await second.append('events', 'd');
  await shop.start();
  await shop.expectValues('events', ['d']);
  assert.is((await shop.untilState('events', 'following')).extra, 1);
});

test('the partitions of a topic each continue at the second site', async () => {
  const hub = await Site.start();
  await hub.user.fill('events', 2);
  const shop = await Site.start(following(hub));
  for (const index of [0, 1]) await shop.expectValues(`events.p${index}`, [`${index}`]);
  await shop.server.end();
  await hub.append('events.p1', 'a');
  const second = await Site.start(mirrorFlags(hub.address, 'events'));
  await second.expectValues('events.p0', ['0']);
  await second.expectValues('events.p1', ['1', 'a']);
  await second.user.lines('log promote events');
  await second.append('events.p0', 'b');
  await shop.start(following(second));
  await shop.expectValues('events.p0', ['0', 'b']);
  await shop.expectValues('events.p1', ['1', 'a']);
});

test('a shop that follows an unrelated log keeps a note of the records that it passed over', async () => {
  const other = await Site.start();
  await other.user.lines('log create events');
  await other.append('events', 'early 1', 'early 2');
  const [hub, shop] = await startPair();
  await hub.append('events', 'a');
  await stopAt(shop, ['a']);
  await other.append('events', 'late');
  await shop.start(following(other));
  await shop.expectValues('events', ['a', 'late']);
  await shop.restart(following(other));
  assert.is((await shop.untilState('events', 'following')).passedOver, 2);
  assert.match((await shop.status()).notes.join(), 'passed over 2 records by append time');
});

test.run();
