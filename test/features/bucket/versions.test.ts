// Erasure in a bucket that keeps old versions, on simulated time and with the limits that ship.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { DESCRIBE_COMPACTION } from '../../../src/wire/operations/compaction.ts';
import { append, createTable, put } from '../../sim/bucket/calls.ts';
import { addForeignObjects } from '../../sim/bucket/foreign.ts';
import type { Host, Life } from '../../sim/bucket/host.ts';
import type { SimStore } from '../../sim/bucket/sim-store.ts';
import { LOG, Story } from '../../sim/bucket/story.ts';
import { testSeed } from '../../support/prng.ts';

const test = suite('bucket/versions');
const TABLE = 'people';
const SECRET = 'secret-address';
const RETAIN_SECONDS = 30;
/** Twice the retention time, a pass, and twenty minutes for the bucket. */
const DEADLINE_SECONDS = 2 * RETAIN_SECONDS + 15 + 20 * 60;
const RETRY_SECONDS = 620;

class Shop {
  readonly story = new Story(testSeed('bucket/versions'));
  readonly store = this.story.store;
  readonly events: string[] = [];
  host!: Host;
  life!: Life;

  static async open(versioning: SimStore['versioning']): Promise<Shop> {
    const shop = new Shop();
    shop.store.versioning = versioning;
    await shop.start();
    await shop.story.finish(createTable(shop.life, TABLE, RETAIN_SECONDS * 1_000));
    await shop.put(SECRET);
    return shop;
  }

  async start(): Promise<void> {
    this.host?.kill();
    this.host = this.story.newHost();
    this.host.onLogged = (_level, event) => this.events.push(event);
    this.life = await this.story.start(this.host);
  }

  put(value: string | null): Promise<void> {
    return this.story.finish(put(this.life, TABLE, 'customer', value));
  }

  async erase(): Promise<void> {
    await this.put(null);
    await this.story.stage.pass(DEADLINE_SECONDS);
  }

  async isOverdue(): Promise<boolean> {
    const { overdueNodes } = await this.story.finish(
      this.life.logs.invoke(DESCRIBE_COMPACTION, { log: TABLE }),
    );
    return overdueNodes.length > 0;
  }
}

test('an erased value leaves the old versions in time, and foreign and later versions stay', async () => {
  const shop = await Shop.open('on');
  const { store, story } = shop;
  const foreign = addForeignObjects(store);
  for (const key of foreign) store.remove(key);
  await shop.erase();
  assert.equal([store.keysWith(SECRET), await shop.isOverdue()], [[], false]);

  await story.stage.pass(DEADLINE_SECONDS);
  await story.finish(append(shop.life, LOG, 'later'));
  const [pack] = store.keysWith('later');
  await story.finish(shop.host.stop(10_000));
  await shop.start();
  await story.stage.pass(DEADLINE_SECONDS);
  assert.not(store.objects.has(pack));
  assert.equal(
    [...foreign, pack].filter((key) => !store.versions.has(key)),
    [],
  );
});

test('without a tombstone, no version is listed or deleted', async () => {
  const shop = await Shop.open('on');
  const kinds = new Set<string>();
  shop.store.fate = ({ kind }) => {
    kinds.add(kind);
    return {};
  };
  await shop.put('new-address');
  await shop.story.stage.pass(DEADLINE_SECONDS);
  assert.equal([kinds.has('delete'), kinds.has('versions'), kinds.has('purge')], [true, false, false]);
});

for (const denied of ['versions', 'purge']) {
  test(`an erasure is overdue while the request "${denied}" is denied, also on the next node`, async () => {
    const shop = await Shop.open('on');
    shop.store.fate = ({ kind }) => (kind === denied ? { failure: 'refused' } : {});
    await shop.erase();
    assert.ok(shop.events.includes('old versions not deleted') && shop.events.includes('erasure is overdue'));
    await shop.start();
    await shop.story.stage.pass(5);
    assert.ok(await shop.isOverdue());
    shop.store.fate = () => ({});
    await shop.story.stage.pass(RETRY_SECONDS);
    assert.equal([shop.store.keysWith(SECRET), await shop.isOverdue()], [[], false]);
  });
}

test('an erasure is overdue until soft delete has released the versions', async () => {
  const shop = await Shop.open('soft');
  await shop.erase();
  await shop.story.stage.pass(RETRY_SECONDS);
  assert.ok(await shop.isOverdue());
  shop.store.versions.clear();
  await shop.story.stage.pass(RETRY_SECONDS);
  assert.not(await shop.isOverdue());
});

test('the next node finishes the erasure of a log that was deleted meanwhile', async () => {
  const shop = await Shop.open('on');
  await shop.put(null);
  await shop.story.stage.pass(3 * RETAIN_SECONDS);
  await shop.story.finish(shop.life.logs.delete({ log: TABLE }));
  await shop.story.finish(shop.host.stop(10_000));
  await shop.start();
  await shop.story.stage.pass(DEADLINE_SECONDS);
  assert.equal(shop.store.keysWith(SECRET), []);
});

test.run();
