// A forward from a plain log into a compacted log on the same node, on simulated time.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { LocalUpstream } from '../../../../src/features/forwards/sidelog-target/local-upstream.ts';
import { CopyOrder } from '../../../../src/node/backup/copy-order.ts';
import { linksOf } from '../../../../src/node/backup/feeds.ts';
import { buildBatch } from '../../../../src/wire/batch.ts';
import { compactedTargetAlert } from '../../../../src/wire/forwards/forward-states.ts';
import { DEFAULT_SETTINGS } from '../../../../src/wire/session/logs.ts';
import { ADMIN, Edge } from '../edge.ts';
import {
  changes,
  createSource,
  createTarget,
  feed,
  loadCompaction,
  logsWith,
  RETAIN_MS,
  startFeed,
  tableOf,
} from './support.ts';

const test = suite('a forward into a compacted log');
test.before(loadCompaction);

const NO_RULES = { budgetBytes: 0, dropRead: false };
const rulesOf = async (edge: Edge) => (await edge.run(edge.logs.state({ log: 'orders' }))).rules;
const retentionOf = (edge: Edge, log: string) => edge.world.node.directory.find(log)?.log.settings.retainMs;

/** Appends a record that the target refuses. */
async function deadLetter(edge: Edge, change: string): Promise<void> {
  await edge.advance(500);
  const { append } = LocalUpstream.prototype;
  LocalUpstream.prototype.append = () => {
    LocalUpstream.prototype.append = append;
    return Promise.resolve({ outcome: 'refused', reason: 'too large' });
  };
  await edge.produceBatch(changes(change));
  await edge.advance(2_000);
}

test('a record without a key becomes a dead letter, and the others arrive', async () => {
  const edge = await startFeed();
  const keyed = (from, to) =>
    Array.from({ length: to - from }, (_, i) => ({ key: `k${from + i}`, value: 'v' }));
  await edge.produceBatch(buildBatch([...keyed(0, 50), { value: 'no key' }, ...keyed(50, 100)]));
  await edge.advance(3_000);
  const letters = await edge.deadLetters();
  assert.equal(
    letters.map(({ value, answer }) => [value, answer]),
    [['no key', 'the log is compacted, so every record must have a key']],
  );
  assert.equal(await edge.figures('behind', 'dead'), { behind: 0, dead: 1 });
});

test('keys, headers, client times, tombstones and order survive', async () => {
  const edge = await startFeed();
  const records = [
    { key: 'a', value: '1', headers: [['by', 'shop']], clientTime: 7 },
    { key: 'b', value: '' },
    { key: 'a', value: null, headers: [['by', 'support']] },
  ];
  await edge.produceBatch(buildBatch(records));
  await edge.advance(1_000);
  const contents = async (log: string) =>
    (await edge.records(log)).map(({ key, value, headers, clientTime }) => ({
      key,
      value,
      headers,
      clientTime,
    }));
  assert.equal(await contents('customers'), await contents('orders'));
  assert.equal(await tableOf(edge), { b: '' });
  assert.equal(await edge.figures('sent', 'dead', 'compactedTarget', 'lastError'), {
    sent: 3,
    dead: 0,
    compactedTarget: 'customers',
    lastError: '',
  });
});

test('the forward is not a sender of its target', async () => {
  const edge = await startFeed();
  await edge.produceBatch(changes('a=1'));
  await edge.advance(1_000);
  assert.equal(await tableOf(edge), { a: '1' });
  assert.equal((await edge.run(edge.logs.senders({ log: 'customers' }, ''))).senders, []);
});

for (const order of [
  [createSource, createTarget],
  [createTarget, createSource],
]) {
  test(`a local forward creates neither log, and starts after ${order.map(({ name }) => name).join(' and ')}`, async () => {
    const edge = await Edge.start([feed()]);
    await edge.advance(6_000);
    assert.is(retentionOf(edge, 'orders'), undefined);
    assert.match((await edge.status()).lastError, 'the source log orders does not exist');
    for (const create of order) {
      await edge.run(create(edge.logs));
      if (create === createSource) await edge.produceBatch(changes('a=1', 'a=2'));
      await edge.advance(6_000);
    }
    await edge.advance(12_000);
    assert.equal(await tableOf(edge), { a: '2' });
    assert.equal(await edge.values(), ['1', '2']);
    assert.equal(await rulesOf(edge), NO_RULES);
    assert.is(retentionOf(edge, 'orders.dead'), RETAIN_MS);
  });
}

test('a source that a forward created keeps its events if the target is compacted before or after startup', async () => {
  for (const when of ['before', 'after', 'in two steps']) {
    const edge = await Edge.start([feed(false)], {}, async (early: Edge) => {
      if (when === 'before') await early.run(createTarget(early.logs));
    });
    if (when === 'in two steps')
      await edge.run(edge.logs.create('customers', { ...DEFAULT_SETTINGS, compressions: 1 }));
    await edge.produceBatch(changes('a=1', 'a=2'));
    if (when === 'after') await edge.run(createTarget(edge.logs));
    if (when === 'in two steps') {
      while ((await edge.status()).sent === 0) await edge.advance(100);
      await edge.advance(4_500);
      await edge.run(edge.logs.alter({ log: 'customers' }, { compact: true, retainMs: RETAIN_MS }));
    }
    await edge.advance(15_000);
    assert.equal(await tableOf(edge), { a: '2' }, when);
    assert.equal(await edge.values(), ['1', '2'], when);
    assert.equal(await rulesOf(edge), NO_RULES, when);
    const { lastError } = await edge.status();
    assert.match(
      lastError,
      'keeps the values that customers erases: run "sidelog log alter orders --retain-time 40s"',
    );
  }
});

test('the source of a forward to a plain log on the same node is still a buffer', async () => {
  const edge = await Edge.start([feed(false)], {}, (early: Edge) =>
    early.run(early.logs.create('customers', DEFAULT_SETTINGS)),
  );
  await edge.produceBatch(changes('a=1'));
  await edge.advance(15_000);
  assert.equal(await edge.values(), []);
  assert.equal(await rulesOf(edge), { budgetBytes: 2 ** 30, dropRead: true });
  assert.equal(await edge.figures('sent', 'compactedTarget'), { sent: 1, compactedTarget: undefined });
  assert.is(retentionOf(edge, 'orders.dead'), 0);
});

test('a buffer that a user has configured stays a buffer', async () => {
  const rules = { budgetBytes: 2 ** 24, dropRead: true };
  const edge = await Edge.start([feed(false)], {}, async (early: Edge) => {
    await early.run(early.logs.create('orders', DEFAULT_SETTINGS));
    await early.run(early.logs.alter({ log: 'orders' }, rules));
    await early.run(createTarget(early.logs));
  });
  await edge.produceBatch(changes('a=1'));
  await edge.advance(7_000);
  assert.equal([await edge.values(), await rulesOf(edge)], [[], rules]);
});

test('a dead letter raises an alert that names the compacted log, until it is discarded', async () => {
  const edge = await startFeed();
  await deadLetter(edge, 'a=1');
  const alert = compactedTargetAlert(await edge.status());
  assert.match(alert, 'the compacted log customers lacks records of orders (1 dead, 0 lost)');
  assert.match(alert, 'Retrying a dead letter can overwrite a newer value');
  const logged = edge.world.events.filter(({ event }) => event === 'compacted log lacks records');
  assert.equal(
    logged.map(({ fields }) => fields),
    [{ target: 'customers', forward: 'out', log: 'orders', records: 1 }],
  );
  await edge.crash();
  assert.is(compactedTargetAlert(await edge.status()), alert);
  await edge.run(edge.forwards.discardDead(ADMIN, 'out', 'all'));
  assert.is(compactedTargetAlert(await edge.status()), '');
});

test('records that expire before the target exists are reported as lost to it', async () => {
  const edge = await Edge.start([feed()], {}, (early: Edge) => early.run(createSource(early.logs)));
  await edge.produceBatch(changes('a=1', 'b=1'));
  await edge.advance(RETAIN_MS + 15_000, 1_000);
  assert.match((await edge.status()).lastError, 'the target log customers does not exist');
  await edge.run(createTarget(edge.logs));
  await edge.advance(31_000, 1_000);
  assert.match(
    compactedTargetAlert(await edge.status()),
    'customers lacks records of orders (0 dead, 2 lost)',
  );
});

test('an erased value leaves the files of the source, the dead-letter log and the target', async () => {
  const edge = await startFeed();
  await edge.produceBatch(changes('ada=secret-1', 'bob=kept'));
  await deadLetter(edge, 'ada=secret-2');
  await edge.produceBatch(changes('ada'));
  assert.equal(await logsWith(edge, 'secret'), ['customers', 'orders', 'orders.dead']);
  // Later records keep the source's newest segment in use.
  for (let elapsedMs = 0; elapsedMs < 2 * RETAIN_MS + 20_000; elapsedMs += 10_000) {
    await edge.produceBatch(changes('cy=busy'));
    await edge.advance(10_000, 1_000);
  }
  assert.equal(await logsWith(edge, 'secret'), []);
  assert.equal(await tableOf(edge), { bob: 'kept', cy: 'busy' });
});

test('dead letters from before compaction get a warning instead of a retention time', async () => {
  const edge = await Edge.start([feed()], {}, async (early: Edge) => {
    await early.run(createSource(early.logs));
    await early.run(early.logs.create('customers', { ...DEFAULT_SETTINGS, compressions: 1 }));
  });
  await deadLetter(edge, 'a=1');
  await edge.run(edge.logs.alter({ log: 'customers' }, { compact: true, retainMs: RETAIN_MS }));
  await edge.advance(2_000);
  assert.is(retentionOf(edge, 'orders.dead'), 0);
  assert.match((await edge.status()).lastError, 'orders.dead has no retention time');
});

test('status warns while the source keeps records longer than the target', async () => {
  const edge = await startFeed();
  await edge.advance(2_000);
  assert.is((await edge.status()).lastError, '');
  await edge.run(edge.logs.alter({ log: 'orders' }, { retainMs: 10 * RETAIN_MS }));
  assert.match((await edge.status()).lastError, 'orders has a longer retention time');
});

test('moving the forward back revives a value that was erased only in the target', async () => {
  const edge = await startFeed();
  await edge.produceBatch(changes('ada=1', 'bob=1', 'bob'));
  await edge.advance(500);
  await edge.produceBatch(changes('ada'), 'customers');
  assert.equal(await tableOf(edge), {});
  await edge.run(edge.forwards.move(ADMIN, 'out', 'earliest'));
  await edge.advance(500);
  assert.equal(await tableOf(edge), { ada: '1' });
});

test('a source cannot become compacted, even before the forward has a position in it', async () => {
  const edge = await startFeed();
  await edge.run(edge.logs.delete({ log: 'orders' }));
  assert.match((await edge.status()).lastError, 'or create it again');
  await edge.run(createSource(edge.logs));
  const refusal = await edge.refusal(edge.logs.alter({ log: 'orders' }, { compact: true, compressions: 1 }));
  assert.match(refusal.message, 'has groups or forwards');
});

test('a backup copies the target after the source, although its name sorts first', async () => {
  const edge = await startFeed();
  await edge.produceBatch(changes('a=1'));
  await edge.advance(2_000);
  const order = new CopyOrder();
  order.add(['customers', 'orders'].map((name) => ({ uid: name, name })));
  const copies: string[] = [];
  for (let log = order.next(); log !== null; log = order.next()) {
    copies.push(log.name);
    order.copied(log, linksOf(log.name, edge.world.node.directory.find(log.name)!.here!.replica!.state));
  }
  assert.equal(copies, ['customers', 'orders', 'customers']);
});

test.run();
