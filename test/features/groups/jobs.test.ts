// Single jobs and dead letters: looking at them, running, canceling, retrying and discarding them.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { DeadLetterWriter } from '../../../src/features/dead-letters/writer.ts';
import { SERVER_IDENTITY } from '../../../src/serve/permissions/policy.ts';
import { buildBatch } from '../../../src/wire/batch.ts';
import { GROUP_BY_KEY } from '../../../src/wire/groups/groups.ts';
import { JobAction, JobState } from '../../../src/wire/groups/jobs.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { Operator } from './operator.ts';
import {
  AGAIN,
  ALREADY_SETTLED,
  DEAD,
  numbered,
  OK,
  offsetsOf,
  ok,
  replicaOf,
  textOf,
  Worker,
  withGroup,
} from './support.ts';

const test = suite('groups: single jobs');

const { RUN, CANCEL, RETRY, DISCARD } = JobAction;

test('each job tells its state, its worker, its time and its last error', async () => {
  const { world, worker } = await withGroup({}, numbered(5));
  const ops = new Operator(world);
  const began = world.clock.wall;
  const [done, dead, delayed] = await worker.claim(4, { workerName: 'box:7' });
  await worker.settle([done]);
  await worker.settle([dead], DEAD, { error: 'no such user' });
  await worker.settle([delayed], AGAIN, { error: 'busy', delayMs: 60_000 });
  await world.advance(2_000);
  const jobs = [];
  for (let offset = 0; offset < 5; offset++) jobs.push(await ops.job(offset));
  assert.equal(`${jobs.map(({ state }) => state)}`, 'finished,dead,delayed,held,not-reached');
  const [, { diedAt, error, reason, attempts, letterOffset }, { dueAt }, { worker: name, heldSince }] = jobs;
  assert.equal(
    [diedAt, error, reason, attempts, letterOffset],
    [began, 'no such user', 'it was given up', 1, 0],
  );
  assert.equal([dueAt, jobs[2].error, name, heldSince], [began + 60_000, 'busy', 'box:7', began]);
  assert.is((await ops.tryTo('describeJob', { offset: 5 })).code, 'OFFSET_OUT_OF_RANGE');
  const lists = [];
  for (const state of [JobState.DEAD, JobState.DELAYED, JobState.HELD])
    lists.push(await ops.offsetsIn(state));
  assert.equal(lists, [[1], [2], [3]]);
  await world.advance(60_000);
  assert.equal(await ops.offsetsIn(JobState.WAITING), [2, 3], 'their delays are over');
});

test('long lists come in pages that fit the smallest frame', async () => {
  const { world, worker } = await withGroup({}, numbered(300));
  const ops = new Operator(world);
  const held = await worker.claim(300);
  await worker.settle(held.slice(0, 150), DEAD, { error: 'x'.repeat(1_000) });
  await worker.settle(held.slice(150), AGAIN, { error: 'x'.repeat(1_000) });
  const offsets = [];
  for (const state of [JobState.DEAD, JobState.DELAYED]) {
    for (let from = 0; from !== NONE;) {
      const { jobs, next } = await ops.do('listJobs', { state, from, limit: 1_000 });
      assert.ok(jobs.length < 64);
      offsets.push(...offsetsOf(jobs));
      from = next;
    }
  }
  assert.equal(offsets, offsetsOf(held));
});

test('a delayed job can be run now, and a wrong state is refused in words', async () => {
  const { world, worker } = await withGroup({ delayMs: 60_000 }, ['a', 'b', 'c']);
  const ops = new Operator(world);
  const [a, b] = await worker.claim(3);
  await worker.settle([a], AGAIN);
  await worker.settle([b], DEAD);
  const refusals = [
    [2, RUN, 'job 2 is running: only a delayed job can be run now'],
    [1, CANCEL, 'job 1 is dead: only a job that is still to be done can be canceled'],
    [0, RETRY, 'job 0 is delayed: only a dead job can be retried'],
  ];
  for (const [offset, action, words] of refusals) {
    const { code, message } = await ops.tryTo('changeJob', { offset }, action);
    assert.equal([code, message], ['WRONG_STATE', words]);
  }
  await ops.do('changeJob', { offset: 0 }, RUN);
  const [again] = await (await Worker.of(await world.crash())).claim();
  assert.equal([again.offset, again.attempt], [0, 2]);
});

test('a canceled job is never handed out, and one in work keeps its key until it ends', async () => {
  const { world, worker } = await withGroup({ flags: GROUP_BY_KEY }, [
    'a:1',
    'b:1',
    'a:2',
    'c:1',
    'd:1',
    'e:1',
  ]);
  const ops = new Operator(world);
  const [a, b] = await worker.claim(2);
  await worker.settle([b], AGAIN);
  for (const offset of [0, 1, 3, 5]) await ops.do('changeJob', { offset }, CANCEL);
  assert.is((await ops.tryTo('changeJob', { offset: 3 }, CANCEL)).code, 'WRONG_STATE');
  const after = await world.restart();
  const back = await Worker.of(after);
  assert.equal(await back.extend([a]), [ALREADY_SETTLED]);
  assert.equal((await back.claim(10)).map(textOf), ['d:1']);
  assert.equal(await back.settle([a], AGAIN), [OK]);
  await after.advance(5_000);
  assert.equal((await back.claim(10)).map(textOf), ['a:2']);
  const { canceled, backlog, lost } = await new Operator(after).do('describe');
  assert.equal([canceled, backlog, lost], [4, 2, 0]);
});

test('a job that was canceled ahead is not counted as lost too', async () => {
  const { world, worker } = await withGroup({}, ['a', 'b']);
  const ops = new Operator(world);
  await worker.produce('c', 'd');
  for (const offset of [1, 3]) await ops.do('changeJob', { offset }, CANCEL);
  ok(await worker.client.trim('jobs', 2));
  const { canceled, lost, backlog } = await ops.do('describe');
  assert.equal([canceled, lost, backlog], [2, 1, 1]);
});

test('a purge moves the group to the end of the log, and no other group', async () => {
  const { world, worker } = await withGroup({}, numbered(6));
  const ops = new Operator(world);
  ok(await worker.create({ group: 'other' }));
  const [held, delayed, dead] = await worker.claim(3);
  await worker.settle([delayed], AGAIN);
  await worker.settle([dead], DEAD);
  assert.equal([await ops.do('purge'), await ops.do('purge')], [5, 0]);
  await worker.produce('new');
  await world.advance(40_000);
  assert.equal((await worker.claim(10)).map(textOf), ['new']);
  assert.equal(await worker.settle([held]), [ALREADY_SETTLED]);
  const { canceled, deadWaiting } = await ops.do('describe');
  assert.equal([canceled, deadWaiting, (await worker.claim(10, { group: 'other' })).length], [5, 1, 7]);
});

test('a letter that was handled out of turn comes back no second time', async () => {
  const { world, worker } = await withGroup({}, numbered(5));
  const ops = new Operator(world);
  await worker.settle(await worker.claim(5), DEAD);
  await ops.do('changeJob', { offset: 3, letterOffset: 0 }, RETRY);
  await ops.do('changeJob', { offset: 1, letterOffset: 1 }, DISCARD);
  const again = await worker.claim(5);
  assert.equal([offsetsOf(again), again[0].attempt], [[3], 1]);
  await worker.settle(again);
  const after = await world.restart();
  const [later, back] = [new Operator(after), await Worker.of(after)];
  for (const offset of [1, 3])
    assert.is((await later.tryTo('changeJob', { offset }, RETRY)).code, 'WRONG_STATE');
  assert.equal(
    [await later.offsetsIn(JobState.DEAD), (await later.do('describe')).deadWaiting],
    [[0, 2, 4], 3],
  );
  assert.equal(await later.do('discardDead', 1), { discarded: 1, left: 3 });
  assert.equal(ok(await back.retryDead()), { retried: 2, skipped: 0, left: 0 });
  assert.equal(offsetsOf(await back.claim(5)), [2, 4]);
  const { dead, retried, discarded, deadWaiting } = await later.do('describe');
  assert.equal([dead, retried, discarded, deadWaiting], [5, 3, 2, 0]);
});

test('letters that are gone wait no more once the rest is handled', async () => {
  const removals = [
    (client) => client.trim('jobs.mail.dead', 2),
    (client) => client.deleteLog('jobs.mail.dead'),
  ];
  for (const remove of removals) {
    const { world, worker } = await withGroup({}, ['a', 'b']);
    const ops = new Operator(world);
    await worker.settle(await worker.claim(2), DEAD);
    ok(await remove(worker.client));
    assert.equal(await ops.offsetsIn(JobState.DEAD), []);
    await ops.do('discardDead', 0);
    assert.is((await ops.do('describe')).deadWaiting, 0);
  }
});

test('a log that is older than its dead-letter log passes over the letters of the lost history', async () => {
  const { world, worker } = await withGroup({}, ['a']);
  await worker.settle(await worker.claim(), DEAD);
  // What the log did after its backup was taken: two more jobs died.
  const [{ facts }] = await worker.letters();
  const source = { log: 'jobs', kind: 'group', name: 'mail' };
  const writer = new DeadLetterWriter(world.service.open(SERVER_IDENTITY), 'jobs.mail.dead', source, 1 << 20);
  const load = async (at) => {
    const details = { series: facts.series, number: String(1 + at), 'log-uid': facts['log-uid'] ?? '' };
    return { offset: 1 + at, record: { value: 'stray' }, details };
  };
  const writing = writer.write({
    series: facts.series,
    first: 1,
    offsets: [1, 2],
    load,
    confirm: async () => {},
  });
  await world.settle();
  await writing;
  const restoreUid = replicaOf(world).uid;
  ok(await worker.client.deleteLog('jobs'));
  ok(await worker.client.createLog('jobs', { restoreUid }));
  await worker.produce('done', 'done', 'b');
  const held = await worker.claim(3);
  await worker.settle(held.slice(0, 2));
  await worker.settle(held.slice(2), DEAD);
  const back = await Worker.of(await world.restart());
  assert.equal(ok(await back.retryDead()), { retried: 2, skipped: 2, left: 0 });
  assert.equal((await back.claim(5)).map(textOf), ['a', 'b']);
});

test('a job that fills a batch keeps its value as a dead letter, and comes back', async () => {
  const maxBatchBytes = 64 * 1024;
  const { worker } = await withGroup({}, [], { maxBatchBytes });
  const overhead = buildBatch([{ value: '' }]).length;
  const value = 'v'.repeat(maxBatchBytes - overhead);
  ok(await worker.client.produce('jobs', buildBatch([{ value }])));
  await worker.settle(await worker.claim(), DEAD, { error: `${'e'.repeat(5_000)}the end` });
  const [letter] = await worker.letters();
  assert.equal([`${letter.value}` === value, letter.facts.error.endsWith('the end')], [true, true]);
  ok(await worker.retryDead());
  assert.ok(textOf((await worker.claim())[0]) === value);
});

test('the error of a letter is cut before its value is given up', async () => {
  const { world } = await withGroup({}, ['v'.repeat(64 * 1024 + 3_300)]);
  const back = await Worker.of(await world.restart({ maxBatchBytes: 64 * 1024 }));
  await back.settle(await back.claim(), DEAD, { error: `${'e'.repeat(1_000)}the end` });
  const [{ facts }] = await back.letters();
  assert.equal(
    [facts.record, facts.error.length < 600, facts.error.endsWith('the end')],
    ['whole', true, true],
  );
});

test.run();
