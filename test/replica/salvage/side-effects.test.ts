// A remedy must prevent or announce the damage that forgotten state would cause to intact records.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { ControlType } from '../../../src/replica/control.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { DEAD, DONE, ok, replicaOf, textOf, Worker, withGroup } from '../../features/groups/support.ts';
import { World } from '../support.ts';
import { acceptAll, cutEnd, destroy, removeFiles, startOn, storedLog } from './damage.ts';

const test = suite('replica/salvage/side-effects');
const JOBS = { log: 'jobs' };

const call = (world, request) => Promise.all([world.service.asServer(request), world.settle()]);

/** Stops the node, and damages the chosen entries of a log that has no snapshot. */
async function lose(world, damage, isLost, log = 'jobs') {
  await world.stop();
  const { entries, snapshots } = storedLog(world.disk, log);
  damage(world.disk, entries.filter(isLost));
  removeFiles(world.disk, snapshots);
}

test('drop-read keeps the records of a position whose only entry is lost', async () => {
  const { world, worker } = await withGroup({}, ['a', 'b']);
  await call(world, (logs) => logs.putPosition(JOBS, 'slow', 0, NONE));
  await call(world, (logs) => logs.alter(JOBS, { dropRead: true }));
  await worker.settle(await worker.claim(2), DONE);
  await lose(world, destroy, ({ control }) => control?.type === ControlType.POSITIONS);
  const announced = await acceptAll(world.disk);
  const next = await startOn(world.disk, world);
  await (await Worker.of(next)).show();
  await next.advance(5_000);
  assert.is(replicaOf(next).logStart, 0);
  assert.match(announced, 'lost-reader');
  await call(next, (logs) => logs.putPosition(JOBS, 'lost-reader', NONE, NONE));
  await next.advance(5_000);
  assert.is(replicaOf(next).logStart, 2);
});

test('a group between two gaps does not get the progress of a lost group', async () => {
  const { world, worker } = await withGroup();
  const lost = [replicaOf(world).log.lastIndex];
  const audit = await Worker.of(world, {}, { group: 'audit' });
  ok(await audit.create());
  await worker.produce('a', 'b');
  const jobs = await worker.claim(2);
  lost.push(replicaOf(world).log.lastIndex);
  await worker.settle(jobs, DONE);
  await audit.claim();
  await lose(world, destroy, ({ index }) => lost.includes(index));
  await acceptAll(world.disk);
  const restarted = await Worker.of(await startOn(world.disk, world), {}, { group: 'audit' });
  assert.is((await restarted.show()).backlog, 2);
});

for (const [what, gaps, losesMark] of [
  ['a gap in a segment without a mark', [3], true],
  ['the loss of both the first entry and the mark', [1], true],
  ['the first of two corrupt headers in the newest segment', [3, 5], false],
]) {
  test(`the records after ${what} are kept`, async () => {
    const world = await World.start();
    const worker = await Worker.of(world);
    ok(await worker.client.createLog('jobs'));
    for (const value of 'abcdef') await worker.produce(value);
    const intact = storedLog(world.disk, 'jobs').entries.filter(({ index }) => !gaps.includes(index));
    await lose(world, losesMark ? cutEnd : destroy, ({ index }) => gaps.includes(index));
    await acceptAll(world.disk);
    const other = await Worker.of(await startOn(world.disk, world));
    ok(await other.create());
    const found = [];
    for (const _ of intact) found.push(...(await other.claim()).map(textOf));
    assert.equal(
      found,
      intact.flatMap(({ records }) => records.map(({ value }) => String(value))),
    );
  });
}

test('a flipped bit in log.json does not hide the effects of other damage from the preview', async () => {
  const { world } = await withGroup({}, ['a']);
  await lose(world, destroy, ({ records }) => records.length > 0);
  world.disk.corrupt(`${storedLog(world.disk, 'jobs').folder}/log.json`, 20, 1);
  assert.match(await acceptAll(world.disk), 'records: offsets 0..0 are lost');
});

test('a dead-letter log that has lost its binding announces who can read it', async () => {
  const { world, worker } = await withGroup({}, ['a']);
  await worker.settle(await worker.claim(), DEAD);
  await lose(world, destroy, ({ control }) => control !== null, 'jobs.mail.dead');
  assert.match(await acceptAll(world.disk), 'no longer needs the permission read on jobs');
});

test('a loss that may hold the only state of a sender announces its duplicates', async () => {
  const { world } = await withGroup({}, ['a']);
  await lose(world, destroy, ({ control }) => control !== null);
  const announced = await acceptAll(world.disk);
  assert.match(announced, /^Kafka: .*may store a retried batch twice/m);
  assert.match(announced, /^origin cursors: .*may be stored twice/m);
});

test('a dead letter of a job in a lost end is announced', async () => {
  const { world, worker } = await withGroup();
  const { lastIndex } = replicaOf(world).log;
  await worker.produce('a');
  await worker.settle(await worker.claim(), DEAD);
  await lose(world, cutEnd, ({ index }) => index > lastIndex);
  const announced = await acceptAll(world.disk);
  const other = await Worker.of(await startOn(world.disk, world));
  ok(await other.retryDead());
  assert.equal((await other.claim()).map(textOf), []);
  assert.match(announced, 'mail may be unable to retry the dead letters of the jobs from offset 0 on');
});

test.run();
