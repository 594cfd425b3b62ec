// Creating and deleting groups, permissions, bounds, and what trims and full disks do to them.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import {
  Blocked,
  GROUP_BY_KEY,
  GROUPS_MAX,
  OPEN_PER_GROUP_MAX,
  OPEN_PER_GROUP_MIN,
} from '../../../src/wire/groups/groups.ts';
import { FRAME_OVERHEAD_SIZE } from '../../../src/wire/limits.ts';
import { Durability, From } from '../../../src/wire/ops.ts';
import { World } from '../../replica/support.ts';
import { writeGroupsAtVersion } from './old-tables.ts';
import {
  AGAIN,
  ALREADY_SETTLED,
  DEAD,
  jobs,
  numbered,
  OK,
  offsetsOf,
  ok,
  replicaOf,
  textOf,
  UNKNOWN_TOKEN,
  Worker,
  withGroup,
} from './support.ts';

const test = suite('groups: managing');

let resumeUpgrades = (): void => {};
test.after.each(() => resumeUpgrades());

async function alter(world, change) {
  const altering = world.service
    .open({ name: 'ops', mechanism: 'local', admin: true })
    .alter({ log: 'jobs' }, change);
  await world.settle();
  await altering;
}

test('creating a group twice is no error, unless the settings differ', async () => {
  const { worker } = await withGroup();
  assert.is(ok(await worker.create({ leaseMs: 30_000 })).created, 0);
  const { code, error } = await worker.create({ leaseMs: 1_000 });
  assert.is(code, 'GROUP_EXISTS');
  assert.match(error.message, 'sidelog group show jobs mail');
});

test('a group starts at the earliest record, the next one, an offset or a time', async () => {
  const { world, worker } = await withGroup({}, ['a', 'b']);
  await world.advance(1_000);
  await worker.produce('c');
  const starts = [
    [From.EARLIEST, 0],
    [From.NEXT, 0],
    [From.OFFSET, 1],
    [From.TIME, world.clock.wall],
  ];
  for (const [from, value] of starts) ok(await worker.create({ group: `from-${from}`, from, value }));
  const { groups } = ok(await worker.describe({ group: '' }));
  const expected = [
    ['from-0', 1],
    ['from-1', 0],
    ['from-2', 3],
    ['from-3', 2],
    ['mail', 0],
  ];
  assert.equal(
    groups.map(({ group, nextOffset }) => [group, nextOffset]),
    expected,
  );
  assert.is((await worker.create({ group: 'far', from: From.OFFSET, value: 4 })).code, 'OFFSET_OUT_OF_RANGE');
});

test('a wrong name, lease or setting is refused in words, and changes nothing', async () => {
  const { world, worker } = await withGroup({}, ['a']);
  ok(await worker.client.createLog('soft', { durability: Durability.MEMORY }));
  ok(await worker.client.createLog('other'));
  const before = [replicaOf(world).commitIndex, world.node.directory.size];
  const create = (fields) => worker.create({ group: 'new', ...fields });
  const cases = [
    [() => worker.tryClaim({ group: 'mial' }), 'GROUP_NOT_FOUND', /no group mial \(it has mail\)/],
    [() => worker.tryClaim({ log: 'other' }), 'GROUP_NOT_FOUND', /sidelog group create other mail/],
    [() => worker.tryClaim({ log: 'none' }), 'LOG_NOT_FOUND', /./],
    [() => worker.tryClaim({ group: '../x' }), 'INVALID_ARGUMENT', /group/],
    [() => worker.tryClaim({ leaseMs: 5 }), 'INVALID_ARGUMENT', /a lease is 100 to/],
    [() => worker.tryClaim({ maxRecords: 1_001 }), 'INVALID_ARGUMENT', /1 to 1000/],
    [() => worker.trySettle([]), 'INVALID_ARGUMENT', /1 to 1000 tokens/],
    [() => create({ log: 'soft' }), 'INVALID_ARGUMENT', /durability fsync/],
    [() => create({ deadLog: 'jobs' }), 'INVALID_ARGUMENT', /its own dead letters/],
    [() => create({ deadLog: 'soft' }), 'INVALID_ARGUMENT', /dead-letter log soft cannot be used/],
    [() => create({ log: 'other', deadLog: 'jobs.mail.dead' }), 'INVALID_ARGUMENT', /dead letters of jobs/],
    [() => create({ group: 'g'.repeat(200) }), 'INVALID_ARGUMENT', /name a dead-letter log/],
    [() => create({ delayMs: 2_000, maxDelayMs: 1_000 }), 'INVALID_ARGUMENT', /longest delay/],
  ];
  for (const [ask, code, words] of cases) {
    const answer = await ask();
    assert.is(answer.code, code, String(ask));
    assert.match(answer.error.message, words);
  }
  assert.equal([replicaOf(world).commitIndex, world.node.directory.size], before);
});

test('a waiting claim hears that its group or its log was deleted', async () => {
  const { world, worker } = await withGroup();
  const first = worker.sendClaim({ waitMs: 60_000 });
  ok(await worker.delete());
  assert.is(worker.claimed(first).code, 'GROUP_NOT_FOUND');
  ok(await worker.create());
  const second = worker.sendClaim({ waitMs: 60_000 });
  ok(await worker.client.deleteLog('jobs'));
  await world.advance(100);
  assert.is(worker.claimed(second).code, 'LOG_NOT_FOUND');
});

test('working takes the permission consume, and managing takes admin', async () => {
  const grants = {
    tester: [''],
    reader: ['read jobs', 'consume jobs', 'describe jobs'],
    writer: ['describe jobs'],
    owner: ['manage jobs'],
  };
  const allows = ({ name }, action, log) =>
    grants[name].some((grant) => ['', `${action} ${log}`].includes(grant));
  const { world, worker } = await withGroup({}, ['a'], { policy: { version: 0, allows } });
  const reader = await Worker.of(world, { name: 'reader' });
  const writer = await Worker.of(world, { name: 'writer' });
  const owner = await Worker.of(world, { name: 'owner' }, { group: 'own' });
  const held = await reader.claim();
  const refused = [await writer.tryClaim(), await writer.trySettle(held), await reader.delete()];
  refused.push(
    await reader.retryDead(),
    await reader.create({ group: 'g' }),
    await owner.create({ deadLog: 'x' }),
  );
  ok(await worker.client.createLog('jobs.taken.dead'));
  refused.push(await owner.create({ group: 'taken' }));
  assert.equal(
    refused.map(({ code }) => code),
    refused.map(() => 'FORBIDDEN'),
  );
  for (const step of ['create', 'delete', 'create']) ok(await owner[step]());
  await reader.settle(held, AGAIN, { error: 'secret' });
  assert.equal([(await reader.show()).open[0].error, (await writer.show()).open[0].error], ['secret', '']);
  const waiting = reader.sendClaim({ waitMs: 60_000 });
  grants.reader = [];
  await world.advance(2_000);
  const { code, error } = reader.claimed(waiting);
  assert.equal([code, error.detail.field], ['FORBIDDEN', 'log']);
  assert.is((await worker.claim())[0].attempt, 2);
});

test('a trim counts what was not done as lost, and frees its keys once they are not in work', async () => {
  const { worker } = await withGroup({ flags: GROUP_BY_KEY }, ['a:1', 'b:1', 'c:1']);
  await worker.produce('a:2');
  const held = await worker.claim(2);
  await worker.settle([held[1]]);
  ok(await worker.client.trim('jobs', 3));
  assert.equal(await worker.claim(10), []);
  assert.equal(await worker.settle([held[0], held[0]], AGAIN), [OK, ALREADY_SETTLED]);
  assert.equal((await worker.claim(10)).map(textOf), ['a:2']);
  const { done, lost, backlog } = await worker.show();
  assert.equal([done, lost, backlog], [1, 2, 1]);
});

test('without UPGRADE_V5, a group stops at the limit on waiting records, and names what blocks', async () => {
  resumeUpgrades = writeGroupsAtVersion(4);
  const values = [...numbered(OPEN_PER_GROUP_MAX + 1, 'a:'), 'b:1'];
  const world = await World.start();
  const worker = await Worker.of(world);
  ok(await worker.client.createLog('jobs'));
  ok(await worker.create({ flags: GROUP_BY_KEY }));
  await worker.produce(...values);
  const held = await worker.claim(10);
  assert.equal(offsetsOf(held), [0]);
  const { blocked, blockedReason } = await worker.show();
  assert.is(blocked, Blocked.GROUP_FULL);
  assert.match(blockedReason, '10000 of them wait for offset 0');
  for (const group of numbered(5, 'g')) {
    ok(await worker.create({ group, flags: GROUP_BY_KEY }));
    await worker.claim(10, { group });
  }
  const [last] = ok(await worker.describe({ group: 'g4' })).groups;
  assert.equal([last.blocked, last.nextOffset], [Blocked.LOG_FULL, OPEN_PER_GROUP_MIN + 1]);
  await (await Worker.of(world, {}, { group: 'g0' })).delete();
  await worker.settle(held);
  assert.equal((await worker.claim(10)).map(textOf), ['a:1', 'b:1']);
});

test('a log has a limited number of groups', async () => {
  const { worker } = await withGroup();
  for (const group of numbered(GROUPS_MAX - 1, 'g')) ok(await worker.create({ group, deadLog: 'dead' }));
  assert.is((await worker.create({ group: 'more' })).error.detail.limit, GROUPS_MAX);
});

test('a used-up budget can be worked off, and drop-read waits for the lowest open record', async () => {
  const { world, worker } = await withGroup();
  await alter(world, { budgetBytes: 8 << 20, dropRead: true });
  const produce = async () => (await worker.client.produce('jobs', jobs('x'.repeat(600_000)))).code;
  while ((await produce()) === 'OK');
  const [stuck] = await worker.claim();
  for (let held = await worker.claim(5); held.length > 0; held = await worker.claim(5))
    await worker.settle(held);
  await world.advance(5_000);
  assert.equal([replicaOf(world).logStart, await produce()], [0, 'STORAGE_FULL']);
  assert.equal(await worker.settle([stuck], DEAD), [OK]);
  await world.advance(5_000);
  assert.equal([await produce(), (await worker.show()).lost], ['OK', 0]);
});

test("claims, settlements and dead letters pass the disk's reserve", async () => {
  const { world, worker } = await withGroup({}, ['a', 'b'], { diskOptions: { totalBytes: 64 << 20 } });
  world.disk.totalBytes = world.disk.usedBytes + (2 << 20);
  await world.advance(5_000);
  assert.is((await worker.client.produce('jobs', jobs('c'))).code, 'STORAGE_FULL');
  const [a, b] = await worker.claim(2);
  assert.equal([await worker.settle([a]), await worker.settle([b], DEAD)], [[OK], [OK]]);
  assert.is((await worker.letters()).length, 1);
});

test('a group survives an undelete, and the tokens from before do not', async () => {
  const { world, worker } = await withGroup({ leaseMs: 1_000 }, ['a', 'b', 'c', 'd']);
  const held = await worker.claim(3);
  await worker.settle([held[0]]);
  await worker.settle([held[1]], DEAD);
  const restoreUid = replicaOf(world).uid;
  ok(await worker.client.deleteLog('jobs'));
  ok(await worker.client.createLog('jobs', { restoreUid }));
  assert.equal(await worker.settle([held[2]]), [UNKNOWN_TOKEN]);
  await world.advance(3_000);
  const again = await worker.claim(10);
  assert.equal(
    again.map(({ offset, attempt }) => [offset, attempt]),
    [[2, 2]],
  );
  await worker.settle(again, DEAD);
  assert.equal(
    (await worker.letters()).map(({ value }) => `${value}`),
    ['b', 'c'],
  );
  assert.is(ok(await worker.retryDead()).retried, 2);
});

test('after a start the figures are known though nobody has asked for the log', async () => {
  const { world, worker } = await withGroup({}, ['a', 'b']);
  await worker.claim();
  await world.advance(2_000);
  const after = await world.restart();
  await after.advance(3_000);
  const [{ log, groups }] = after.features.groups.stats();
  assert.equal([log, groups[0].backlog, groups[0].held, groups[0].oldestAgeMs], ['jobs', 2, 1, 5_000]);
});

test('records that cannot be read for now fail a claim, and the group and the log say why', async () => {
  const { world } = await withGroup({}, ['a']);
  const after = await world.restart();
  const worker = await Worker.of(after);
  ok(await worker.client.produce('jobs', jobs('b')));
  const mend = after.disk.fail(({ call, path }) => (call === 'read' && path.endsWith('.seg') ? 'EIO' : null));
  for (let round = 0; round < 10; round++) {
    const { code, error } = await worker.tryClaim();
    assert.equal([code, error?.detail.reason], ['OVERLOADED', 'unreadable']);
    await after.advance(1_000);
  }
  assert.is((await worker.show()).blocked, Blocked.UNREADABLE);
  mend();
  await after.advance(2_000);
  assert.equal((await worker.claim(2)).map(textOf), ['a', 'b']);
  assert.equal(await worker.claim(), []);
  assert.equal(
    after.events.map(({ event }) => event).filter((event) => event.startsWith('group ')),
    ['group cannot read records', 'group reads recovered'],
  );
  assert.is((await worker.show()).blocked, Blocked.NO);
});

test('a claim that a full disk has cut from the log never happened', async () => {
  const { world, worker } = await withGroup({}, ['a', 'b']);
  const held = await worker.claim();
  world.disk.failNext('writeNow', 'ENOSPC', /\.seg$/);
  assert.ok((await worker.tryClaim()).error.retriable);
  assert.equal(await worker.settle(held), [OK]);
  const [next] = await worker.claim();
  assert.equal([textOf(next), next.attempt], ['b', 1]);
});

test('a log with open records stays open, and one without keeps its figures when it is closed', async () => {
  const { world, worker } = await withGroup({ leaseMs: 60_000 }, ['a', 'b'], { openLogsMax: 0 });
  const held = await worker.claim();
  await world.advance(30_000);
  assert.ok(replicaOf(world));
  await worker.settle(held);
  await world.advance(30_000);
  assert.not(replicaOf(world));
  const [{ backlog, oldestAgeMs }] = world.features.groups.stats()[0].groups;
  assert.equal([backlog, oldestAgeMs], [1, 60_000]);
  assert.equal((await worker.claim()).map(textOf), ['b']);
});

test('a backlog on disk is handed out in order, around damage', async () => {
  const { world, worker } = await withGroup();
  for (const name of numbered(12)) await worker.produce(`<${name}>`.padEnd(300_000));
  await world.stop();
  const { disk } = world;
  const [path] = disk.media
    .files()
    .find(([one]) => one.endsWith('.seg') && disk.contents(one).includes('<1> '));
  disk.corrupt(path, disk.contents(path).indexOf('<1> '));
  const back = await Worker.of(await World.start({ ...world.config, disk, clock: world.clock, seed: 8 }));
  const offsets = [];
  for (let held = await back.claim(5); held.length > 0; held = await back.claim(5))
    offsets.push(...offsetsOf(held));
  assert.equal(offsets, [0, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11]);
  assert.equal(
    (await back.letters()).map(({ facts }) => facts.lost),
    ['the records are damaged on disk'],
  );
});

test('a record that does not fit the frames of a worker is refused to it, and loses no attempt', async () => {
  const { world } = await withGroup({}, ['small', 'large'.padEnd(500_000)]);
  const after = await world.restart({ maxBatchBytes: 64 * 1024 });
  const worker = new Worker(await after.connect({}, after.config.maxBatchBytes + FRAME_OVERHEAD_SIZE));
  assert.equal(offsetsOf(await worker.claim(2)), [0]);
  const { code, error } = await worker.tryClaim();
  assert.is(code, 'BATCH_TOO_LARGE');
  assert.match(error.message, /offset 1 .*max_frame/);
  const [{ offset, attempt }] = await (await Worker.of(after)).claim();
  assert.equal([offset, attempt], [1, 1]);
});

test.run();
