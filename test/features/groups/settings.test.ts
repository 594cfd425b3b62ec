// Changing a group: its settings, pause, limits, timeout, labels and dead-letter log.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { LABELS_SIZE_MAX } from '../../../src/wire/groups/group-settings.ts';
import { GROUP_BY_KEY } from '../../../src/wire/groups/groups.ts';
import { JobAction } from '../../../src/wire/groups/jobs.ts';
import { Operator } from './operator.ts';
import { AGAIN, DEAD, EXPIRED, numbered, OK, offsetsOf, ok, Worker, withGroup } from './support.ts';

const test = suite('groups: settings');

test('more attempts repeat no finished job, and open ones keep their count', async () => {
  const { world, worker } = await withGroup({ maxAttempts: 2 }, ['a', 'b']);
  const [a, b] = await worker.claim(2);
  await worker.settle([a]);
  await worker.settle([b], AGAIN, { delayMs: 0 });
  await new Operator(world).do('alter', { maxAttempts: 3 });
  const back = await Worker.of(await world.crash());
  await back.settle(await back.claim(5), AGAIN, { delayMs: 0 });
  const last = await back.claim(5);
  assert.equal([offsetsOf(last), last[0].attempt], [[1], 3]);
  await back.settle(last, AGAIN);
  assert.is((await back.show()).dead, 1);
});

test('a group may be created with its first or its present settings; others are told of alter', async () => {
  const { world, worker } = await withGroup({ maxAttempts: 3 }, ['a', 'b']);
  await new Operator(world).do('alter', { maxAttempts: 5, paused: true, maxHeld: 2, labels: { team: 'x' } });
  const after = await world.restart();
  const ops = new Operator(after);
  for (const asked of [
    { maxAttempts: 3 },
    { maxAttempts: 5 },
    { maxAttempts: 5, maxHeld: 2, paused: false },
  ]) {
    assert.is(await ops.do('create', asked), false);
  }
  assert.match((await ops.tryTo('create', { maxAttempts: 4 })).message, 'sidelog group alter jobs mail');
  assert.is((await ops.tryTo('create', { maxAttempts: 5, maxHeld: 3 })).code, 'GROUP_EXISTS');
  assert.match((await ops.tryTo('create', { byKey: true })).message, 'order by key cannot change');
  const { maxAttempts, paused } = await ops.do('describe');
  assert.equal([maxAttempts, paused], [5, true]);
  const app = new Worker(await after.connect(), worker.names);
  assert.equal(ok(await app.create({ group: 'new', wantsBacklog: true })), { created: 1, backlog: 2 });
  assert.equal(ok(await app.create({ group: 'unasked' })), { created: 1 });
});

test('a paused group hands out nothing, and what is in work goes on', async () => {
  const { world, worker } = await withGroup({}, ['a', 'b']);
  const ops = new Operator(world);
  const held = await worker.claim();
  await ops.do('alter', { paused: true });
  assert.equal(await worker.claim(), []);
  const waiting = worker.sendClaim({ waitMs: 30_000 });
  await world.advance(5_000);
  assert.equal([await worker.extend(held), await worker.settle(held)], [[OK], [OK]]);
  assert.is((await worker.show()).attempts, 1);
  await ops.do('alter', { paused: false });
  assert.equal(offsetsOf(ok(worker.claimed(waiting)).records), [1]);
});

test('the concurrency limit holds over all workers', async () => {
  const { world, worker } = await withGroup({}, numbered(10));
  await new Operator(world).do('alter', { maxHeld: 3 });
  const other = await Worker.of(world);
  const held = await worker.claim(2);
  assert.equal(offsetsOf(await other.claim(5)), [2]);
  const waiting = other.sendClaim({ waitMs: 30_000, maxRecords: 5 });
  await worker.settle(held);
  assert.equal(offsetsOf(ok(other.claimed(waiting)).records), [3, 4]);
});

test('no span sees more attempts than the rate allows, also while the log has nothing open', async () => {
  const { world, worker } = await withGroup({}, numbered(40), { openLogsMax: 0 });
  await new Operator(world).do('alter', { rateLimit: 5, ratePerMs: 60_000 });
  const begun = [];
  for (let second = 0; second <= 105; second += 15) {
    const held = await worker.claim(2);
    if (held.length > 0) await worker.settle(held);
    begun.push(held.length);
    await world.advance(15_000);
  }
  assert.equal(begun, [2, 2, 1, 0, 2, 2, 1, 0]);
});

test('after its timeout an attempt is not extended, and a lease that was granted is not cut', async () => {
  const { world, worker } = await withGroup({ leaseMs: 60_000 }, ['a']);
  const ops = new Operator(world);
  await ops.do('alter', { timeoutMs: 10_000 });
  const { leaseMs, timeoutMs, records } = ok(await worker.tryClaim());
  assert.equal([leaseMs, timeoutMs], [10_000, 10_000]);
  await world.advance(9_000);
  assert.equal(await worker.extend(records), [OK]);
  await world.advance(9_000);
  assert.equal([await worker.extend(records), (await ops.job(0)).state], [[EXPIRED], 'held']);
  await world.advance(1_000);
  const { state, error } = await ops.job(0);
  assert.equal([state, error], ['delayed', 'the attempt timed out']);
});

test('labels are merged, and wrong changes are refused in words and change nothing', async () => {
  const { world } = await withGroup({ flags: GROUP_BY_KEY });
  const ops = new Operator(world);
  await ops.do('alter', { labels: JSON.parse('{"team":"a","old":"b","__proto__":"c"}') });
  await ops.do('alter', { labels: { old: null, tier: '1' }, maxDelayMs: 500 });
  const before = await ops.do('describe');
  assert.is(JSON.stringify(before.labels), '{"__proto__":"c","team":"a","tier":"1"}');
  assert.equal([before.delayMs, before.flags], [500, GROUP_BY_KEY]);
  const cases = [
    [{ labels: { big: 'x'.repeat(LABELS_SIZE_MAX - 10) } }, /at most 4096 bytes/],
    [{ labels: Object.fromEntries(numbered(100).map((key) => [key, ''])) }, /at most 100 labels/],
    [{ labels: { '': 'x' } }, /needs a key/],
    [{ maxAttempts: 0 }, /1 to 10000/],
    [{ timeoutMs: 5 }, /at least 100 ms/],
    [{ maxHeld: 10_001 }, /0 to 10000/],
    [{ delayMs: 2, maxDelayMs: 1 }, /longest delay/],
    [{ deadLog: 'jobs' }, /its own dead letters/],
  ];
  for (const [changes, words] of cases) {
    const { code, message } = await ops.tryTo('alter', { paused: true, ...changes });
    assert.is(code, 'INVALID_ARGUMENT');
    assert.match(message, words);
  }
  assert.equal(await ops.do('describe'), before);
});

test('the dead-letter log changes only while no open job needs it', async () => {
  const { world, worker } = await withGroup({}, ['a', 'b', 'c']);
  const ops = new Operator(world);
  await worker.settle(await worker.claim(2), DEAD);
  await ops.do('changeJob', { offset: 1 }, JobAction.RETRY);
  assert.is((await ops.tryTo('alter', { deadLog: 'failed' })).code, 'WRONG_STATE');
  assert.is(world.node.directory.find('failed'), null);
  await worker.settle(await worker.claim());
  await ops.do('alter', { deadLog: 'failed' });
  await worker.settle(await worker.claim(), DEAD);
  assert.equal(`${(await worker.letters('failed')).map(({ value }) => value)}`, 'c');
  assert.is((await ops.do('describe')).deadWaiting, 1);
  assert.is(ok(await worker.retryDead()).retried, 1);
  assert.equal(offsetsOf(await worker.claim(5)), [2]);
});

test('groups of several logs share a dead-letter log, whose readers need consume on each', async () => {
  const allows = ({ name }, _action, log) => name !== 'reader' || log !== 'other';
  const { world, worker } = await withGroup({ deadLog: 'failed' }, ['a'], { policy: { version: 0, allows } });
  const reader = await world.connect({ name: 'reader' });
  ok(await reader.fetch('failed'));
  ok(await worker.client.createLog('other'));
  const settings = { deadLog: 'failed', sharesDeadLog: true, delayMs: 0, maxAttempts: 10_000 };
  assert.is(await new Operator(world, { log: 'other' }).do('create', settings), true);
  const sibling = await Worker.of(world, {}, { log: 'other' });
  await sibling.produce('b');
  for (const one of [worker, sibling]) await one.settle(await one.claim(), DEAD);
  assert.equal(`${(await worker.letters('failed')).map(({ facts }) => facts.log)}`, 'jobs,other');
  assert.is((await reader.fetch('failed')).code, 'FORBIDDEN');
  assert.is(ok(await sibling.retryDead()).retried, 1);
});

test.run();
