// The rules of crons, on one node with a simulated disk and clock.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { CRONS, CronChangeType } from '../../../src/replica/modules/schedules/crons.ts';
import { FilePolicy } from '../../../src/serve/permissions/policy.ts';
import { parseRules } from '../../../src/serve/permissions/rules.ts';
import { buildBatch } from '../../../src/wire/batch.ts';
import { CRON_CHANGED, CRON_CREATED, WITH_RECORDS } from '../../../src/wire/schedules/cron.ts';
import { Settle } from '../../../src/wire/groups/groups.ts';
import { NONE } from '../../../src/wire/limits.ts';
import * as ops from '../../../src/wire/operations/cron.ts';
import * as groups from '../../../src/wire/operations/groups.ts';
import { Durability, From } from '../../../src/wire/ops.ts';
import { NO_NOTE } from '../../../src/wire/streams/stream.ts';
import { cronRequest, encoded } from './requests.ts';
import { CronNode, DAY, errorOf, HOUR, MINUTE } from './support.ts';

const test = suite('crons on one node');

const run = (due, more = {}) => ({ name: 'c', due: String(due), ...more });

test('a run is appended at its due time, with its record and the headers of the cron', async () => {
  const node = await CronNode.start();
  const record = encoded({ value: null, key: 'k', headers: [['h', 'x']], clientTime: 7 });
  const { flags, nextDue } = await node.set({ everyMs: 2000, record });
  assert.equal([flags, nextDue], [CRON_CREATED, node.nowMs + 2000]);
  await node.advance(1999);
  assert.equal(await node.runs(), []);
  await node.advance(1);
  const [{ value, key, clientTime }] = await node.records('jobs');
  assert.equal([value, String(key), clientTime], [null, 'k', 7]);
  await node.advance(2000);
  assert.equal(await node.runs(), [run(nextDue, { h: 'x' }), run(nextDue + 2000, { h: 'x' })]);
  const { lastDue, lastOffset, runs } = await node.get();
  assert.equal([lastDue, lastOffset, runs], [nextDue + 2000, 1, 2]);
});

test('after a crash and a downtime, the log opens by itself and one record replaces all missed runs', async () => {
  const node = await CronNode.start();
  const { nextDue } = await node.set({ expression: '@hourly' });
  await node.crash(5 * HOUR + MINUTE);
  await node.advance(2000);
  assert.is(node.slot.replica?.committedEnd, 1);
  assert.equal(await node.runs(), [run(nextDue + 4 * HOUR, { missed: '4' })]);
  assert.equal(await node.counts(), { runs: 1, missed: 4, skipped: 0 });
  node.world = await node.world.restart();
  assert.is((await node.get()).nextDue, nextDue + 5 * HOUR, 'the snapshot has the cron');
});

test('setting the same schedule at startup keeps an overdue run, and an identical cron writes nothing', async () => {
  const node = await CronNode.start();
  const { nextDue } = await node.set({ expression: '0 * * * *' });
  const index = node.slot.replica.commitIndex;
  assert.is((await node.set({ expression: ' 0 *  * * *', zone: 'utc' })).flags, 0);
  assert.is(node.slot.replica.commitIndex, index);
  await node.crash(HOUR + MINUTE);
  const changed = await node.set({ expression: '0 * * * *', record: encoded({ value: 'new' }) });
  assert.is(changed.flags, CRON_CHANGED);
  assert.equal(await node.runs(), [run(nextDue)]);
});

test('a full log holds a run back and reports why, and a new schedule counts the overdue runs', async () => {
  const node = await CronNode.start();
  const { nextDue } = await node.set({ everyMs: 1000 });
  await node.run(node.logs.alter({ log: 'jobs' }, { budgetBytes: 1 << 19 }));
  await node.produceBatch(buildBatch([{ value: Buffer.alloc(1 << 19) }]), 'jobs');
  await node.advance(3000);
  const { lateMs, blocked } = await node.get();
  assert.is(lateMs, node.nowMs - nextDue);
  assert.match(blocked, /budget/);
  assert.is((await errorOf(node.invoke(ops.RUN_CRON))).code, 'STORAGE_FULL');
  assert.is((await node.set({ everyMs: 2000 })).missed, 3);
  await node.advance(4000);
  await node.run(node.logs.alter({ log: 'jobs' }, { budgetBytes: 0 }));
  await node.advance(100);
  assert.equal(await node.counts(), { runs: 1, missed: 4, skipped: 0 });
});

test('skipWhile skips runs while the previous job waits or runs', async () => {
  const node = await CronNode.start();
  const fields = { everyMs: 1000, skipWhile: 'g' };
  assert.is((await errorOf(node.set(fields))).code, 'GROUP_NOT_FOUND');
  await node.invoke(groups.DEFINE_GROUP, {
    group: 'g',
    flags: 0,
    from: From.EARLIEST,
    value: 0,
    changes: {},
  });
  await node.set(fields);
  await node.advance(2000);
  const claim = { group: 'g', maxRecords: 1, maxBytes: 0, waitMs: 0, leaseMs: 0 };
  const [{ token }] = (await node.invoke(groups.CLAIM, claim)).records;
  await node.advance(1000);
  assert.equal(await node.counts(), { runs: 1, missed: 0, skipped: 2 });
  const settlements = [{ token, action: Settle.DONE, delayMs: NONE, error: '' }];
  await node.invoke(groups.SETTLE, { group: 'g', settlements });
  await node.advance(1000);
  assert.equal(await node.counts(), { runs: 2, missed: 0, skipped: 2 });
});

test('skipWhile skips runs while a fair group has passed over the previous job', async () => {
  const node = await CronNode.start();
  const changes = { fair: true, maxHeldPerKey: 1, leaseMs: HOUR };
  await node.invoke(groups.DEFINE_GROUP, { group: 'g', flags: 0, from: From.EARLIEST, value: 0, changes });
  const append = (key) => {
    const batch = buildBatch([{ key, value: 'x' }]);
    return node.run(node.logs.append({ log: 'jobs' }, { batch, note: NO_NOTE, expectedOffset: NONE }));
  };
  const request = { group: 'g', maxRecords: 1, maxBytes: 0, waitMs: 0, leaseMs: 0 };
  const claim = async () => (await node.invoke(groups.CLAIM, request)).records[0];
  const finish = ({ token }) => {
    const settlements = [{ token, action: Settle.DONE, delayMs: NONE, error: '' }];
    return node.invoke(groups.SETTLE, { group: 'g', settlements });
  };
  await append('acme');
  const blocker = await claim();
  await node.set({ everyMs: 1000, skipWhile: 'g', record: encoded({ key: 'acme', value: 'report' }) });
  await node.advance(1000);
  await append('other');
  assert.is((await claim()).offset, 2);
  await node.advance(2000);
  assert.equal(await node.counts(), { runs: 1, missed: 0, skipped: 2 });
  await finish(blocker);
  await finish(await claim());
  await node.advance(1000);
  assert.equal(await node.counts(), { runs: 2, missed: 0, skipped: 2 });
});

test('a manual run leaves the schedule alone, and a deleted cron runs no more', async () => {
  const node = await CronNode.start();
  const { nextDue } = await node.set({ everyMs: 1000 });
  assert.equal(await node.invoke(ops.RUN_CRON), { offset: 0 });
  const after = await node.get();
  assert.equal([after.nextDue, after.lastOffset, after.runs], [nextDue, 0, 0]);
  const expected = [run(node.nowMs, { manual: 'true' })];
  await node.invoke(ops.DELETE_CRON);
  await node.advance(3000);
  assert.equal(await node.runs(), expected);
  assert.is((await errorOf(node.invoke(ops.DELETE_CRON))).code, 'CRON_NOT_FOUND');
});

test('a clock that was years ahead does not stop a cron, and one that was hours ahead repeats no run', async () => {
  const node = await CronNode.start();
  await node.set({ everyMs: HOUR });
  await node.crash(3 * HOUR);
  await node.advance(2000);
  await node.crash(-2 * HOUR);
  await node.advance(2000);
  assert.is((await node.set({ expression: '@hourly' })).nextDue, Date.UTC(2027, 0, 1, 4));
  await node.crash(1000 * DAY);
  await node.advance(2000);
  assert.is(node.eventCount('cron rescheduled after a clock error'), 0);
  await node.crash(-1000 * DAY);
  await node.advance(2000);
  assert.is((await node.get()).nextDue, Date.UTC(2027, 0, 1, 2));
  assert.is(node.eventCount('cron rescheduled after a clock error'), 1);
});

test('an idle log with a cron is closed, keeps its statistics, and opens before its next run', async () => {
  const node = await CronNode.start({ openLogsMax: 0, createDefault: false });
  const { nextDue } = await node.set({ everyMs: 4 * MINUTE });
  await node.advance(20_000, 1000);
  assert.ok(node.slot.replica === null);
  assert.is(node.world.features.cron.stats()[0].crons[0].nextDue, nextDue);
  await node.advance(nextDue - node.nowMs, 1000);
  assert.is(node.slot.replica?.committedEnd, 1);
});

test('a log without crons is not opened at startup', async () => {
  const node = await CronNode.start();
  await node.crash(0);
  await node.advance(3000);
  assert.ok(node.slot.replica === null);
});

test('a node with 1,000 crons stays idle, wakes by an alarm, and refuses one more', async () => {
  const node = await CronNode.start();
  const alarms = [];
  node.world.features.cron.alarm = (ms, task) => alarms.push({ ms, task });
  const { logs } = node;
  const set = (i) => logs.invoke(ops.SET_CRON, cronRequest({ name: `c${i}`, everyMs: 10_000 }));
  for (let from = 0; from < 1000; from += 100) {
    await node.run(Promise.all(Array.from({ length: 100 }, (_, i) => set(from + i))));
  }
  assert.is((await node.refusal(set(1000))).detail.limit, 1000);
  await node.advance(9200);
  assert.is(node.world.node.isBusy, false);
  assert.is(alarms.length, 1);
  node.world.clock.wall += 800;
  node.world.clock.monotonic += 800;
  alarms[0].task();
  await node.settle();
  assert.is(node.slot.replica.committedEnd, 1000);
  const page = (after) => node.invoke(ops.LIST_CRONS, { flags: 0, name: '', after });
  assert.is(new Set((await ops.allCrons(page)).map(({ name }) => name)).size, 1000);
});

test('oversized, malformed and reserved records are refused, and so is a log that does not sync', async () => {
  const node = await CronNode.start();
  const set = (name, record) => node.set({ name, everyMs: DAY, record });
  const large = encoded({ value: Buffer.alloc(32_000) });
  for (let i = 0; i < 32; i++) await set(`c${i}`, large);
  assert.match((await errorOf(set('more', large))).message, /1 MiB in total/);
  assert.is((await set('c0', large)).flags, 0, 'a cron does not count against its own replacement');
  assert.match((await errorOf(set('x', Buffer.from('junk')))).message, /malformed/);
  const reserved = encoded({ value: '', headers: [['sidelog-cron-due', '1']] });
  assert.match((await errorOf(set('x', reserved))).message, /reserved/);
  const unsynced = await CronNode.start({}, { durability: Durability.MEMORY });
  assert.match((await errorOf(unsynced.set({ everyMs: DAY }))).message, /durability fsync/);
});

test('a cron whose zone this node lacks is reported once, and does not stop the others', async () => {
  const node = await CronNode.start();
  await node.set({ everyMs: 1000 });
  const { modules } = node.slot.replica;
  const row = {
    ...modules.view(CRONS).get('c'),
    name: 'x',
    everyMs: 0,
    expression: '@daily',
    zone: 'New/Zone',
  };
  modules.stage(CRONS, { type: CronChangeType.SET, row });
  await node.advance(3000);
  assert.is((await node.get()).runs, 3);
  assert.match((await node.get('x')).blocked, /unknown time zone/);
  assert.is(node.eventCount('cron cannot run'), 1);
  assert.is((await node.set({ name: 'x', expression: '@daily' })).blocked, '');
});

test('setting and running need admin and produce, and only consume shows the record', async () => {
  const grants = ['both,admin', 'both,produce', 'admin,admin', 'producer,produce', 'consumer,consume'];
  const rules = parseRules(grants.map((grant) => `p,${grant.replace(',', ',jobs,')}`).join('\n'));
  const node = await CronNode.start({ policy: new FilePolicy(rules) });
  const outcomes = async (name) => {
    const logs = node.world.service.open({ name, mechanism: 'token', admin: false });
    const named = { log: 'jobs', name: 'c', after: '' };
    const requests = [
      [ops.SET_CRON, cronRequest({ everyMs: DAY })],
      [ops.RUN_CRON, named],
      [ops.LIST_CRONS, { ...named, flags: 0 }],
      [ops.LIST_CRONS, { ...named, flags: WITH_RECORDS }],
    ];
    const codes = requests.map(([op, fields]) => logs.invoke(op, fields).catch((error) => error));
    return (await node.run(Promise.all(codes))).map(({ code }) => code !== 'FORBIDDEN');
  };
  assert.equal(await outcomes('both'), [true, true, true, false]);
  assert.equal(await outcomes('admin'), [false, false, true, false]);
  assert.equal(await outcomes('producer'), [false, false, true, false]);
  assert.equal(await outcomes('consumer'), [false, false, true, true]);
});

test.run();
