// Random work of each kind of group alternates with remedies, each of which accepts several gaps.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { QUEUE_GROUP } from '../../../src/wire/groups/groups.ts';
import { JobAction } from '../../../src/wire/groups/jobs.ts';
import { Operator } from '../../features/groups/operator.ts';
import { AGAIN, DEAD, DONE, ok, RELEASE, replicaOf, textOf, Worker } from '../../features/groups/support.ts';
import { Prng } from '../../support/prng.ts';
import { seeds } from '../state/support.ts';
import { World } from '../support.ts';
import { acceptAll, cutEnd, destroy, removeFiles, startOn, storedLog } from './damage.ts';

const test = suite('replica/salvage/repeated');
const SETTINGS = { leaseMs: 1_000, delayMs: 1, maxDelayMs: 1, maxAttempts: 100 };
const KINDS = [{}, { byKey: true }, { fair: true }, { fair: true, maxHeldPerKey: 1 }];

/** Each job in `jobs` notes the indexes of the entries that stored it and that ended it. */
async function work(world, group, jobs, prng) {
  const worker = await Worker.of(world, {}, { group });
  const operator = new Operator(world, { group });
  const lastIndex = () => replicaOf(world).log.lastIndex;
  const end = (job) => Object.assign(job, { endIndex: job.endIndex ?? lastIndex() });
  const held = [];
  for (let step = 0; step < 12; step++) {
    const value = `k${prng.next(3)}:${jobs.size}`;
    const { baseOffset: offset } = await worker.produce(value);
    jobs.set(value, { offset });
    if (prng.chance(0.6)) held.push(...(await worker.claim(prng.between(1, 3))));
    for (const claim of prng.shuffle(held).splice(0, prng.between(0, 2))) {
      const action = prng.pick([DONE, DONE, DEAD, AGAIN, RELEASE]);
      await worker.settle([claim], action);
      if (action === DONE) end(jobs.get(textOf(claim)));
      if (action === DEAD) jobs.get(textOf(claim)).hasDied = true;
    }
    const chosen = prng.pick([...jobs.values()].filter(({ isLost }) => !isLost));
    if (prng.chance(0.3) && !(await operator.tryTo('changeJob', chosen, JobAction.CANCEL))) end(chosen);
    if (prng.chance(0.05) && (await operator.do('purge')) >= 0) for (const job of jobs.values()) end(job);
    if (prng.chance(0.3)) ok(await worker.retryDead(1));
    await world.advance(5);
  }
}

/** Damages entries after `afterIndex`, and returns them. */
function damage(disk, afterIndex, prng) {
  const { entries, snapshots } = storedLog(disk, 'jobs');
  const recent = entries.filter(({ index }) => index > afterIndex);
  const end = prng.chance(0.3) ? recent.splice(-prng.between(1, 8)) : [];
  const gaps = recent.slice(0, -1).filter(() => prng.chance(0.1));
  destroy(disk, gaps);
  if (end.length > 0) cutEnd(disk, end);
  if (prng.chance(0.8)) removeFiles(disk, snapshots.slice(-1));
  return [...gaps, ...end];
}

async function drain(world, worker) {
  const values = [];
  for (let round = 0; round < 2; round++) {
    for (let left = 100; (await worker.show()).backlog > 0; left--) {
      assert.ok(left > 0, 'the backlog does not shrink');
      const claims = await worker.claim(50);
      values.push(...claims.map(textOf));
      await (claims.length > 0 ? worker.settle(claims, DONE) : world.advance(1_100));
    }
    if (round === 0) ok(await worker.retryDead());
  }
  return values;
}

for (const seed of seeds(10)) {
  test(`repeated remedies lose no intact job, and revive none whose end is intact (seed ${seed})`, async () => {
    const prng = new Prng(seed);
    const group = prng.pick(['mail', QUEUE_GROUP]);
    const jobs = new Map();
    let world = await World.start();
    ok(await (await world.connect()).createLog('jobs'));
    await new Operator(world, { group }).do('create', { ...SETTINGS, ...prng.pick(KINDS) });
    for (let round = prng.between(1, 3); round > 0; round--) {
      await (await Worker.of(world, {}, { group })).show();
      await world.advance(2_000);
      const { log } = replicaOf(world);
      const { lastIndex } = log;
      // `storedLog` reads a segment only up to its first damage.
      log.completeSegment();
      await work(world, group, jobs, prng);
      await world.stop();
      for (const { index, records } of damage(world.disk, lastIndex + 1, prng)) {
        for (const { value } of records) jobs.get(String(value)).isLost = true;
        for (const job of jobs.values()) job.isEndLost ||= job.endIndex === index;
      }
      await acceptAll(world.disk);
      world = await startOn(world.disk, world);
    }
    const runs = await drain(world, await Worker.of(world, {}, { group }));
    for (const [value, { isLost, endIndex, isEndLost, hasDied }] of jobs) {
      if (endIndex === undefined) assert.ok(isLost || runs.includes(value), `${value} is lost`);
      else assert.ok(isEndLost || hasDied || !runs.includes(value), `${value} is revived`);
    }
  });
}

test.run();
