// Deleted logs in a bucket, with the limits that ship. Most tests run on simulated time.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import type { AckKind } from '../../../src/features/bucket/ports.ts';
import { restoreBucket } from '../../../src/features/bucket/read/restore.ts';
import { RETRY_BRIEFLY, Requests, Traffic } from '../../../src/features/bucket/requests.ts';
import { DEFAULT_SETTINGS } from '../../../src/wire/session/logs.ts';
import { append, valuesOf } from '../../sim/bucket/calls.ts';
import type { Host, Life } from '../../sim/bucket/host.ts';
import { AWAY, LOG, Story } from '../../sim/bucket/story.ts';
import { SimProcess } from '../../sim/node/process.ts';
import { testSeed } from '../../support/prng.ts';
import { S3Mock } from '../../support/s3-mock.ts';
import { endAll } from '../../support/sidecar.ts';
import { Prefix, post, valuesOf as consume } from './processes.ts';

const test = suite('bucket/trash');
const SEED = testSeed('bucket/trash');
const HOUR_SECONDS = 3_600;
/** Ten minutes until the base, and ten until the sweep. */
const CLEANUP_SECONDS = 1_230;
const VALUE = 'first order';
const SPREAD = ['<oldest>', '<middle>', '<newest>'];

class Shop {
  readonly story = new Story(SEED);
  readonly #ack: AckKind;
  readonly events: string[] = [];
  host!: Host;
  life!: Life;

  constructor(ack: AckKind = 'bucket') {
    this.#ack = ack;
    this.story.trashKeepMs = HOUR_SECONDS * 1_000;
  }

  async start(host = this.story.newHost()): Promise<void> {
    this.host = host;
    host.onLogged = (_level, event) => this.events.push(event);
    this.life = await this.story.start(host, this.#ack);
  }

  async deploy(): Promise<void> {
    await this.story.finish(this.host.stop(10_000));
    await this.start();
  }

  async fill(value = VALUE): Promise<string> {
    await this.story.finish(this.life.logs.create('orders', DEFAULT_SETTINGS));
    return (await this.story.finish(append(this.life, 'orders', value))).uid;
  }

  async fillAndDelete(value = VALUE): Promise<string> {
    const uid = await this.fill(value);
    await this.story.finish(this.life.logs.delete({ log: 'orders' }));
    return uid;
  }

  async undelete(uid: string, name = 'orders'): Promise<string[]> {
    await this.story.finish(this.life.node.directory.undelete(name, uid));
    return this.values(name);
  }

  values(log: string): Promise<string[]> {
    return this.story.finish(valuesOf(this.life, log));
  }

  get trash(): string[] {
    return this.life.node.directory.listDeleted('').map(({ uid }) => uid);
  }

  /** Deletes a log that has each of `SPREAD` in a segment of its own. */
  async spreadAndDelete(): Promise<string> {
    const uid = await this.fill(SPREAD[0]);
    for (const value of SPREAD.slice(1)) {
      this.life.node.directory.find('orders').here.replica.log.completeSegment();
      await this.story.finish(append(this.life, 'orders', value));
    }
    await this.story.finish(this.life.logs.delete({ log: 'orders' }));
    await this.story.stage.pass(2);
    return uid;
  }

  segmentWith(uid: string, text: string): string {
    const { disk } = this.host;
    const paths = disk.media.files().map(([path]) => path);
    return paths.find(
      (path) => path.includes(uid) && path.endsWith('.seg') && disk.contents(path).includes(text),
    );
  }

  damage(uid: string, text: string): void {
    const path = this.segmentWith(uid, text);
    this.host.disk.corrupt(path, this.host.disk.contents(path).indexOf(text));
  }

  removeSegment(uid: string, text: string): void {
    this.host.disk.vanish(this.segmentWith(uid, text));
  }
}

for (const ack of ['bucket', 'disk'] as const) {
  test(`with ${ack}, deleted logs of one name keep their uids and records through two deploys`, async () => {
    const shop = new Shop(ack);
    await shop.start();
    const uids = [await shop.fillAndDelete('one'), await shop.fillAndDelete('two')];
    await shop.fill('three');
    await shop.deploy();
    await shop.deploy();
    assert.equal([await shop.undelete(uids[0], 'a'), await shop.undelete(uids[1], 'b')], [['one'], ['two']]);
    await shop.deploy();
    const values = [await shop.values('a'), await shop.values('b'), await shop.values('orders')];
    assert.equal([values, shop.trash], [[['one'], ['two'], ['three']], []]);
  });
}

test('a deleted topic comes back with its partitions after a deploy', async () => {
  const mock = await S3Mock.start();
  try {
    const bucket = new Prefix(mock, 'shop');
    const old = await bucket.serve();
    await bucket.run('log', 'create', 'orders', '--partitions', '2', '--to', old.address);
    for (const log of ['orders.p0', 'orders.p1']) assert.ok((await post(old, log, log)).ok);
    const deleted = await bucket.run('log', 'delete', 'orders', '--json', '--to', old.address);
    await old.end('SIGKILL');
    const next = await bucket.serve();
    const { stderr, code } = await bucket.run(
      'log',
      'undelete',
      JSON.parse(deleted.stdout).logUid,
      '--to',
      next.address,
    );
    assert.is(code, 0, stderr);
    assert.equal((await consume(next, 'orders')).sort(), ['orders.p0', 'orders.p1']);
  } finally {
    await endAll();
    mock.close();
  }
});

test('a deleted log expires on time, although each node is killed after five minutes', async () => {
  const shop = new Shop();
  await shop.start();
  const uid = await shop.fillAndDelete();
  for (let minutes = 0; minutes < 100; minutes += 5) {
    if (minutes <= 55) assert.equal(shop.trash, [uid], `after ${minutes} minutes`);
    await shop.story.stage.pass(300);
    shop.host.kill();
    await shop.start();
  }
  assert.equal([shop.trash, shop.story.store.keysWith(VALUE)], [[], []]);
});

test('time without a node counts toward the age of a deleted log', async () => {
  const shop = new Shop();
  await shop.start();
  await shop.fillAndDelete();
  await shop.story.finish(shop.host.stop(10_000));
  await shop.story.stage.pass(HOUR_SECONDS + 60);
  await shop.start();
  await shop.story.stage.pass(10);
  assert.equal(shop.trash, []);
});

test('a directory that returns does not upload a log that has left the trash', async () => {
  const shop = new Shop();
  await shop.start();
  await shop.fillAndDelete();
  const first = shop.host;
  await shop.deploy();
  await shop.story.stage.pass(HOUR_SECONDS + CLEANUP_SECONDS);
  for (let starts = 0; starts < 2; starts++) {
    await shop.story.finish(shop.host.stop(10_000));
    await shop.start(first);
  }
  assert.equal(shop.story.store.keysWith(VALUE), []);
});

test('a directory that returns moves a log that was deleted meanwhile to its trash', async () => {
  const shop = new Shop();
  await shop.start();
  const [first, uid] = [shop.host, await shop.fill()];
  await shop.deploy();
  await shop.story.finish(shop.life.logs.delete({ log: 'orders' }));
  shop.host.kill();
  await shop.start(first);
  assert.equal(await shop.undelete(uid), [VALUE]);
  assert.not(shop.events.includes('log set aside'));
});

test('the bucket has a log at every instant of its undeletion', async () => {
  for (let delayMs = 0; delayMs < 150; delayMs += 10) {
    const shop = new Shop();
    await shop.start();
    const uid = await shop.fillAndDelete();
    await shop.story.stage.pass(1);
    void shop.life.node.directory.undelete('orders', uid);
    await shop.story.stage.pass(delayMs / 1_000);
    shop.host.kill();
    await shop.start();
    assert.equal(await (shop.trash.length > 0 ? shop.undelete(uid) : shop.values('orders')), [VALUE]);
  }
});

test('a deleted log with damaged files does not hold up the uploads of other logs', async () => {
  const shop = new Shop('disk');
  await shop.start();
  shop.story.store.fate = AWAY;
  await shop.story.finish(append(shop.life, LOG, 'kept'));
  await shop.story.stage.pass(2);
  shop.damage(await shop.fillAndDelete(), VALUE);
  await shop.story.finish(append(shop.life, LOG, 'later'));
  shop.story.store.fate = () => ({});
  await shop.story.stage.pass(20);
  shop.host.kill();
  await shop.start();
  assert.equal(await shop.values(LOG), ['kept', 'later']);
  assert.ok(shop.events.includes('deleted log is not kept in the bucket'));
});

const REPAIRABLE = {
  'a corrupt record': (shop, uid) => shop.damage(uid, '<middle>'),
  'no middle segment': (shop, uid) => shop.removeSegment(uid, '<middle>'),
  'no oldest segment': (shop, uid) => shop.removeSegment(uid, '<oldest>'),
};

for (const ack of ['bucket', 'disk'] as const) {
  for (const [fault, apply] of Object.entries(REPAIRABLE)) {
    test(`with ${ack}, a deleted log with ${fault} is repaired when it is undeleted`, async () => {
      const shop = new Shop(ack);
      await shop.start();
      const uid = await shop.spreadAndDelete();
      apply(shop, uid);
      assert.equal(await shop.undelete(uid), SPREAD);
      await shop.deploy();
      assert.equal(await shop.values('orders'), SPREAD);
    });
  }

  test(`with ${ack}, a deleted log without its newest segment stays in the bucket for a new node`, async () => {
    const shop = new Shop(ack);
    await shop.start();
    const uid = await shop.spreadAndDelete();
    shop.removeSegment(uid, '<newest>');
    assert.match(await shop.undelete(uid).catch(({ message }) => message), 'with an empty --data-dir');
    await shop.deploy();
    assert.equal(await shop.undelete(uid), SPREAD);
  });
}

test('a log that has been undeleted before is repaired when it is undeleted again', async () => {
  const shop = new Shop();
  await shop.start();
  await shop.undelete(await shop.spreadAndDelete());
  const { uid } = shop.life.node.directory.find('orders').log;
  await shop.story.finish(shop.life.logs.delete({ log: 'orders' }));
  await shop.story.stage.pass(2);
  shop.removeSegment(uid, '<oldest>');
  assert.equal(await shop.undelete(uid), SPREAD);
});

test('a shutdown ends the check of a deleted log, which stays in the trash', async () => {
  const shop = new Shop();
  await shop.start();
  const uid = await shop.spreadAndDelete();
  const undeleting = shop.undelete(uid).catch(({ code }) => code);
  await shop.deploy();
  assert.equal([await undeleting, shop.trash], ['SHUTTING_DOWN', [uid]]);
  assert.equal(await shop.undelete(uid), SPREAD);
});

test('a deleted log whose damaged record the bucket lacks is not undeleted, and uploads continue', async () => {
  const shop = new Shop('disk');
  await shop.start();
  shop.story.store.fate = AWAY;
  // The upload of this record keeps being retried, so the next records stay on the disk.
  await shop.story.finish(append(shop.life, LOG, 'kept'));
  await shop.story.stage.pass(2);
  const uid = await shop.spreadAndDelete();
  shop.damage(uid, '<middle>');
  const failure = () => shop.undelete(uid).catch(({ message }) => message);
  assert.match(await failure(), 'the bucket cannot be read');
  shop.story.store.fate = () => ({});
  await shop.story.stage.pass(20);
  assert.match(await failure(), 'sidelog verify --accept-loss');
  await shop.story.finish(append(shop.life, LOG, 'later'));
  await shop.deploy();
  assert.equal(await shop.values(LOG), ['kept', 'later']);
});

test('a deleted log with damaged files does not prevent a base', async () => {
  const shop = new Shop();
  await shop.start();
  shop.damage(await shop.fillAndDelete(), VALUE);
  await shop.story.stage.pass(620);
  assert.ok(shop.life.owner!.status.lastBase > 0);
});

test('logs that leave the trash while bases read them cause no warning about the disk', async () => {
  const shop = new Shop();
  await shop.start();
  const { disk } = shop.host;
  const open = disk.open.bind(disk);
  const stalled: (() => void)[] = [];
  disk.open = async (path, mode) => {
    if (mode === 'read' && /^trash.*\.seg$/.test(path))
      await new Promise<void>((resume) => stalled.push(resume));
    return open(path, mode);
  };
  await shop.fillAndDelete();
  for (let round = 0; round < 4; round++) {
    await shop.story.stage.pass(HOUR_SECONDS + 60);
    assert.is(shop.trash.length, 1, 'the base delays the expiry, so only a full disk removes the log');
    shop.life.node.replicas.trash.makeRoom();
    await shop.story.stage.pass(1);
    assert.equal([shop.trash, stalled.length > 0], [[], true]);
    if (round < 3) await shop.fillAndDelete();
    for (const resume of stalled.splice(0)) resume();
  }
  await shop.story.stage.pass(60);
  assert.not.ok(shop.events.includes('base not written'));
  assert.ok(shop.life.owner!.status.lastBase > 0);
});

for (const losesFence of [false, true]) {
  test(`a restore ${losesFence ? 'that accepts a loss ' : ''}leaves the trash out`, async () => {
    const shop = new Shop();
    const { story } = shop;
    await shop.start();
    await shop.fillAndDelete();
    await shop.deploy();
    const fence = story.store.keys('packs/').at(-1)!;
    await shop.fillAndDelete();
    if (losesFence) story.store.remove(fence);
    const host = story.newHost();
    host.process = new SimProcess('restore', story.stage.scheduler, (error) => story.stage.failed(error));
    const ports = host.ports(host.process);
    const requests = new Requests(new Traffic(ports), RETRY_BRIEFLY);
    const { logs, faults } = await story.finish(restoreBucket(ports, requests, losesFence));
    assert.equal([logs.map(({ log }) => log), faults.length], [[LOG], Number(losesFence)]);
  });
}

test.run();
