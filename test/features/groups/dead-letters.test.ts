// Records that are given up, and those that come back, on one simulated node.
import { gzipSync } from 'node:zlib';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { chunkOf } from '../../../src/replica/records/chunk.ts';
import { readerLags } from '../../../src/replica/read.ts';
import { BatchBuilder, buildBatch, stampBatch } from '../../../src/wire/batch.ts';
import { Blocked, CLAIMED_RETRIED, contentOf, GROUP_BY_KEY } from '../../../src/wire/groups/groups.ts';
import { JobAction } from '../../../src/wire/groups/jobs.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { CHANGE_JOB } from '../../../src/wire/operations/groups.ts';
import { Compression, Durability } from '../../../src/wire/ops.ts';
import { World } from '../../replica/support.ts';
import { AGAIN, DEAD, numbered, offsetsOf, ok, replicaOf, textOf, Worker, withGroup } from './support.ts';

const test = suite('groups: dead letters');

const valuesOf = (letters) => letters.map(({ value }) => String(value));

function packed(values, pack = gzipSync) {
  const builder = new BatchBuilder();
  for (const value of values) builder.add({ value, key: value[0] });
  const raw = builder.records();
  return builder.finish({}, { compression: Compression.GZIP, rawLen: raw.length, packed: pack(raw) });
}

test('after its last attempt a record is a dead letter, with its origin and last error', async () => {
  const { worker } = await withGroup({ maxAttempts: 2 }, ['fine']);
  await worker.settle(await worker.claim());
  await worker.client.produce('jobs', buildBatch([{ value: 'bad', key: 'k', headers: [['trace', 't']] }]));
  await worker.settle(await worker.claim(), AGAIN, { delayMs: 0, error: 'first' });
  await worker.settle(await worker.claim(), AGAIN, { error: '€'.repeat(1_000) });
  const [{ key, value, facts, own }] = await worker.letters();
  assert.equal([`${key}`, `${value}`, own], ['k', 'bad', [['trace', Buffer.from('t')]]]);
  assert.equal([facts.log, facts.group, facts.offset, facts.attempts], ['jobs', 'mail', '1', '2']);
  assert.is(facts.error, `${'€'.repeat(169)} [...] ${'€'.repeat(169)}`);
  const { backlog, dead, lost, attempts, redeliveries } = await worker.show();
  assert.equal([backlog, dead, lost, attempts, redeliveries], [0, 1, 0, 3, 1]);
});

test('a crash at any step of a death leaves one letter', async () => {
  for (let steps = 0, isOver = false; !isOver; steps++) {
    const { world, worker } = await withGroup({}, ['a', 'b']);
    const held = await worker.claim(2);
    const crashAt = world.disk.operationCount + steps;
    let left = null;
    world.disk.onOperation = () => {
      if (left === null && world.disk.operationCount > crashAt) left = world.disk.after();
    };
    await worker.settle(held, DEAD);
    isOver = left === null;
    const after = await (isOver ? world.crash() : World.start({ ...world.config, disk: left, seed: 8 }));
    const back = await Worker.of(after);
    await back.settle(held, DEAD);
    await after.advance(2_000);
    assert.equal(valuesOf(await back.letters()), ['a', 'b'], `after ${steps} steps`);
    assert.is((await back.show()).dead, 2);
  }
});

test('retry-dead brings each letter back once, as it was, also when the original is gone', async () => {
  const { world, worker } = await withGroup();
  const record = { value: 'a', key: 'k', headers: [['dead-record', 'mine']], clientTime: 5 };
  await worker.client.produce('jobs', buildBatch([record, { value: 'b' }, { value: null }]));
  const first = await worker.claim(3);
  await worker.settle(first, DEAD);
  await world.advance(5_000);
  ok(await worker.client.trim('jobs', 3));
  assert.equal(ok(await worker.retryDead(2)), { retried: 2, skipped: 0, left: 1 });
  const back = await Worker.of(await world.restart());
  assert.equal(ok(await back.retryDead()), { retried: 1, skipped: 0, left: 0 });
  assert.equal(ok(await back.retryDead()), { retried: 0, skipped: 0, left: 0 });
  const again = await back.claim(10);
  const seen = ({ offset, appendTime, attempt, record }) => [offset, appendTime, attempt, contentOf(record)];
  assert.equal(again.map(seen), first.map(seen));
  assert.is(again[0].flags, CLAIMED_RETRIED);
  await back.settle([again[0]], DEAD);
  assert.equal(valuesOf(await back.letters()), ['a', 'b', 'null', 'a']);
  assert.is(ok(await back.retryDead()).retried, 1);
  assert.equal(seen((await back.claim())[0]), seen(first[0]));
  assert.is(ok(await back.client.describe('jobs')).committedEnd, 3, 'other readers see nothing twice');
});

test('a record that has come back counts as lag until it is done', async () => {
  const { world, worker } = await withGroup({}, ['a', 'b']);
  const lags = () => readerLags(replicaOf(world), 10).map(({ position, lag }) => [position, lag]);
  assert.equal(lags(), [['group:mail', 2]]);
  await worker.settle(await worker.claim(2), DEAD);
  ok(await worker.retryDead(1));
  assert.equal(lags(), [['group:mail', 1]]);
  await worker.settle(await worker.claim());
  assert.equal(lags(), [['group:mail', 0]]);
});

test('by key, a record that comes back waits for the one that is in work', async () => {
  const { worker } = await withGroup({ flags: GROUP_BY_KEY }, ['a:1', 'a:2', 'a:3']);
  await worker.settle(await worker.claim(), DEAD);
  const second = await worker.claim();
  ok(await worker.retryDead());
  assert.equal(await worker.claim(), []);
  await worker.settle(second);
  assert.equal((await worker.claim(10)).map(textOf), ['a:1']);
});

test('groups that share a dead-letter log get only their own letters back', async () => {
  const { world, worker } = await withGroup({ deadLog: 'failed' }, ['a', 'b']);
  const sibling = await Worker.of(world, {}, { group: 'sms' });
  ok(await sibling.create({ deadLog: 'failed' }));
  await sibling.settle(await sibling.claim(2), DEAD);
  const [a, b] = await worker.claim(2);
  await worker.settle([a]);
  await worker.settle([b], DEAD);
  await worker.client.produce('failed', buildBatch([{ value: 'no letter' }]));
  assert.is(ok(await worker.retryDead()).retried, 1);
  assert.equal(offsetsOf(await worker.claim(10)), [1]);
});

test('letters that were brought back stay so when their log gets another log_uid', async () => {
  const { worker } = await withGroup({}, ['a', 'b']);
  await worker.settle(await worker.claim(2), DEAD);
  ok(await worker.retryDead(1));
  await worker.settle(await worker.claim());
  const { logUid: restoreUid } = ok(await worker.client.describe('jobs.mail.dead'));
  ok(await worker.client.deleteLog('jobs.mail.dead'));
  ok(await worker.client.createLog('jobs.mail.dead', { restoreUid }));
  assert.is(ok(await worker.retryDead()).retried, 1);
  assert.equal((await worker.claim(10)).map(textOf), ['b']);
});

test('while letters cannot be written their rows stay, and the group says why', async () => {
  const { world, worker } = await withGroup({}, ['a', 'b']);
  ok(await worker.client.deleteLog('jobs.mail.dead'));
  ok(await worker.client.createLog('jobs.mail.dead', { durability: Durability.MEMORY }));
  await worker.settle(await worker.claim(), DEAD);
  const { dying, blocked, blockedReason, lowestOffset } = await worker.show();
  assert.equal([dying, blocked, lowestOffset], [1, Blocked.DEAD_LETTERS, 0]);
  assert.match(blockedReason, /jobs\.mail\.dead.*fsync/);
  assert.equal(offsetsOf(await worker.claim()), [1]);
  ok(await worker.client.deleteLog('jobs.mail.dead'));
  await world.advance(2_000);
  assert.equal(valuesOf(await worker.letters()), ['a']);
  assert.is((await worker.show()).blocked, Blocked.NO);
});

test('a record whose letter is gone comes from the log', async () => {
  const removals = [
    (client) => client.trim('jobs.mail.dead', 2),
    (client) => client.deleteLog('jobs.mail.dead'),
  ];
  for (const remove of removals) {
    const { world, worker } = await withGroup({}, ['a', 'b']);
    await worker.settle(await worker.claim(2), DEAD);
    ok(await worker.retryDead());
    ok(await remove(worker.client));
    const back = await Worker.of(await world.restart());
    const again = [...(await back.claim()), ...(await back.claim())];
    assert.equal(again.map(textOf), ['a', 'b']);
    await back.settle([again[1]], DEAD);
    assert.equal(valuesOf(await back.letters()), ['b']);
    assert.is((await back.show()).lost, 0);
  }
});

test("lost records are told in the server's log, once", async () => {
  const { world, worker } = await withGroup({}, ['a', 'b']);
  await worker.client.produce(
    'jobs',
    packed(['x'], (raw) => raw),
  );
  ok(await worker.client.trim('jobs', 2));
  await world.advance(3_000);
  await worker.claim();
  await world.advance(3_000);
  const warnings = world.events.filter(({ event }) => event === 'group lost records');
  assert.equal(
    warnings.map(({ level, fields }) => `${level} ${fields.group} ${fields.records}`),
    ['warn mail 2', 'warn mail 1'],
  );
});

const lossesOf = ({ events }) =>
  events
    .filter(({ event }) => event === 'group lost records')
    .map(({ fields }) => `${fields.group} ${fields.records}`);

test('lost records are told also of a further group that nobody has asked for', async () => {
  const { world, worker } = await withGroup({}, ['a', 'b']);
  ok(await worker.create({ group: 'sms' }));
  ok(await worker.client.trim('jobs', 2));
  await world.advance(3_000);
  assert.equal(lossesOf(world), ['mail 2', 'sms 2']);
});

test('lost records are told also when their log was opened for the trim', async () => {
  const { world, worker } = await withGroup({}, ['a', 'b'], { openLogsMax: 0 });
  await worker.produce('c');
  for (const offset of [2, 3]) {
    await world.advance(30_000);
    assert.not(replicaOf(world));
    ok(await worker.client.trim('jobs', offset));
  }
  await world.advance(3_000);
  assert.equal(lossesOf(world), ['mail 2', 'mail 1']);
});

test('a record that is gone with its letter counts as lost', async () => {
  const { world, worker } = await withGroup({}, ['a']);
  await worker.settle(await worker.claim(), DEAD);
  ok(await worker.retryDead());
  ok(await worker.client.trim('jobs', 1));
  ok(await worker.client.deleteLog('jobs.mail.dead'));
  const back = await Worker.of(await world.restart());
  assert.equal(await back.claim(), []);
  const { backlog, lost } = await back.show();
  assert.equal([backlog, lost], [0, 1]);
  assert.equal(ok(await back.retryDead()), { retried: 0, skipped: 1, left: 0 });
});

test('compressed batches are shared record by record, and a broken one stops nothing', async () => {
  const { worker } = await withGroup({ flags: GROUP_BY_KEY });
  for (const batch of [packed(['a1', 'a2']), packed(['x', 'y'], (raw) => raw), packed(['b1'])]) {
    ok(await worker.client.produce('jobs', batch));
  }
  assert.equal((await worker.claim(10)).map(textOf), ['a1', 'b1']);
  const stubs = (await worker.letters()).map(({ facts }) => [facts.offset, facts.record]);
  assert.equal(stubs, [
    ['2', 'lost'],
    ['3', 'lost'],
  ]);
  assert.is((await worker.show()).lost, 2);
});

test('small batches that promise very many records are not all unpacked at once', async () => {
  const broken = Array.from({ length: 50 }, (_, i) => {
    const builder = new BatchBuilder();
    builder.count = 65_535;
    const batch = builder.finish({}, { compression: Compression.GZIP, rawLen: 1, packed: Buffer.alloc(1) });
    stampBatch(batch, 0, i + 1, 1, i * 65_535, 1);
    return batch;
  });
  assert.is(chunkOf(broken).end, 65_535);
});

test('a thousand records that die at once, with long errors, all become letters', async () => {
  const { worker } = await withGroup({}, numbered(1_000));
  await worker.settle(await worker.claim(1_000), DEAD, { error: 'e'.repeat(1_024) });
  assert.is((await worker.show()).dead, 1_000);
  assert.is(ok(await worker.retryDead()).retried, 1_000);
  assert.equal((await worker.claim(1_000)).map(textOf), numbered(1_000));
});

async function enableDropRead(world, log = 'jobs') {
  const logs = world.service.open({ name: 'ops', mechanism: 'local', admin: true });
  await Promise.all([logs.alter({ log }, { dropRead: true }), world.settle()]);
}

test('without drop-read, a job that does not fit gets a dead letter without it, and stays in its log', async () => {
  const { world, worker } = await withGroup();
  const headers = Array.from({ length: 65_530 }, () => ['h', '']);
  await worker.client.produce('jobs', buildBatch([{ value: 'crowded', headers }, { value: 'next' }]));
  await worker.settle(await worker.claim(2), DEAD);
  const { lost, dying } = await worker.show();
  assert.equal([lost, dying, valuesOf(await worker.letters())], [1, 0, ['null', 'next']]);
  assert.is(replicaOf(world).logStart, 0);
});

test('a job that exceeds a lowered --max-batch is kept until its dead letter fits', async () => {
  const large = 'x'.repeat(100_000);
  const before = await withGroup({}, ['small', large, 'later']);
  await enableDropRead(before.world);
  const world = await before.world.restart({ maxBatchBytes: 65_536 });
  const worker = await Worker.of(world);
  await worker.settle(await worker.claim(2), DEAD);
  await world.advance(2_000);
  const { dead, lost, dying, lowestOffset, blockedReason } = await worker.show();
  assert.equal([dead, lost, dying, lowestOffset], [1, 0, 1, 1]);
  assert.match(blockedReason, /offset 1.*raise --max-batch/);
  assert.equal(offsetsOf(await worker.claim()), [2]);
  const raised = await world.restart({ maxBatchBytes: 131_072 });
  const back = await Worker.of(raised);
  await raised.advance(2_000);
  assert.equal(valuesOf(await back.letters()), ['small', large]);
});

test('a job with too many headers for a dead letter is kept until it is discarded', async () => {
  const { world, worker } = await withGroup();
  await enableDropRead(world);
  const headers = Array.from({ length: 65_530 }, () => ['h', '']);
  await worker.client.produce('jobs', buildBatch([{ value: 'crowded', headers }, { value: 'next' }]));
  await worker.settle(await worker.claim(2), DEAD);
  const { lost, dying, lowestOffset, blockedReason } = await worker.show();
  assert.equal([lost, dying, lowestOffset], [0, 2, 0]);
  assert.match(blockedReason, /too many headers.*"sidelog job discard jobs mail 0"/);
  const { op, request, response } = CHANGE_JOB;
  const fields = { log: 'jobs', group: 'mail', letterOffset: NONE, action: JobAction.DISCARD };
  const discard = (offset) => worker.client.call(op, request, { ...fields, offset }, response);
  assert.is((await discard(1)).code, 'WRONG_STATE');
  ok(await discard(0));
  await world.advance(2_000);
  assert.equal(valuesOf(await worker.letters()), ['null', 'next']);
  const after = await worker.show();
  assert.equal([after.blocked, after.lost, after.dead], [Blocked.NO, 1, 1]);
  assert.equal(ok(await worker.retryDead()), { retried: 1, skipped: 1, left: 0 });
});

test('a record that fails in one dead-letter log after another is kept when it no longer fits', async () => {
  const { world, worker: first } = await withGroup({}, ['x'.repeat(65_400)], { maxBatchBytes: 65_536 });
  let worker = first;
  for (let level = 1; level <= 40; level++) {
    await worker.settle(await worker.claim(), DEAD);
    const { lost, dying } = await worker.show();
    assert.is(lost, 0, `at level ${level}`);
    if (dying === 1) return;
    worker = new Worker(first.client, { log: level === 1 ? 'jobs.mail.dead' : `level${level}` });
    ok(await worker.create({ deadLog: `level${level + 1}` }));
    await enableDropRead(world, level === 1 ? 'jobs.mail.dead' : `level${level}`);
  }
  assert.unreachable('the dead letter never exceeded the limit');
});

test.run();
