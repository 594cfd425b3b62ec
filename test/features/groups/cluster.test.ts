// Groups through any node of a simulated cluster, whose leaders move and die.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Errand } from '../../../src/serve/client.ts';
import { SERVER_IDENTITY } from '../../../src/serve/permissions/policy.ts';
import * as wire from '../../../src/wire/groups/groups.ts';
import { fenceOf } from '../../../src/wire/groups/tokens.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { ALTER_GROUP } from '../../../src/wire/operations/groups.ts';
import { Op } from '../../../src/wire/ops.ts';
import { kill, replicaOn, Story } from '../../sim/story.ts';
import { CREATE, DEAD, DONE, EXPIRED, OK, textOf } from './support.ts';

const test = suite('groups: in a cluster');

const NAMES = { log: 'jobs', group: 'mail' };

/** One connection. Its calls resolve with the answer or the error, once the story has let time pass. */
async function workerAt(story, node) {
  const link = await story.connect(node);
  const worker = {
    link,
    lastId: 0,
    send: (op, layout, fields, answer) =>
      new Promise((resolve) => {
        const done = (outcome) => resolve(outcome.ok ? outcome.value : outcome.error);
        link.deliver(() => {
          worker.lastId = link.call(op, layout, { ...NAMES, ...fields }, answer, done);
        });
      }),
    sendClaim(fields = {}) {
      const request = { maxRecords: 10, maxBytes: 0, waitMs: 0, leaseMs: 0, ...fields };
      return worker.send(Op.CLAIM, wire.claimRequest, request, wire.claimResponse);
    },
    sendSettle(records, action = DONE) {
      const settlements = records.map(({ token }) => ({ token, action, delayMs: NONE, error: '' }));
      return worker.send(Op.SETTLE, wire.settleRequest, { settlements }, wire.outcomesResponse);
    },
    call: (...request) => story.finish(worker.send(...request)),
    claim: async (fields) => (await story.finish(worker.sendClaim(fields))).records,
    settle: async (records, action) => (await story.finish(worker.sendSettle(records, action))).outcomes,
    async extend(records) {
      const tokens = records.map(({ token }) => token);
      return (await worker.call(Op.EXTEND, wire.extendRequest, { tokens }, wire.outcomesResponse)).outcomes;
    },
    async show() {
      return (
        await worker.call(Op.DESCRIBE_GROUPS, wire.describeGroupsRequest, {}, wire.describeGroupsResponse)
      ).groups[0];
    },
  };
  return worker;
}

/** `others` do not lead the log. */
async function begin(settings = {}, values = [], logSettings = {}) {
  const story = await new Story(3).start();
  await story.create(story.nodes[0], 'jobs', logSettings);
  await story.pass(3);
  const leader = story.leaderOf('jobs');
  const others = story.nodes.filter((node) => node !== leader);
  const request = { ...NAMES, ...CREATE, ...settings };
  await story.call(others[0], Op.CREATE_GROUP, wire.createGroupRequest, request, wire.createGroupResponse);
  for (const value of values) await story.produce(leader, 'jobs', value);
  return { story, leader, others };
}

test('a node without a replica serves long polls, dead letters and retry-dead', async () => {
  const { story, leader, others } = await begin({}, [], { replication: 1 });
  const worker = await workerAt(story, others[0]);
  await story.transfer('jobs.mail.dead', others[1]);
  const startUs = story.scheduler.nowUs;
  assert.equal(await worker.claim({ waitMs: 2_500 }), []);
  assert.is(Math.floor((story.scheduler.nowUs - startUs) / 500_000), 5, 'it waited as long as it asked for');
  const waiting = worker.sendClaim({ waitMs: 50_000 });
  await story.pass(40);
  await story.produce(leader, 'jobs', 'a');
  assert.equal(await worker.settle((await story.finish(waiting)).records, DEAD), [OK]);
  await story.pass(1);
  assert.equal(await story.read(others[0], 'jobs.mail.dead'), ['0:a']);
  const result = await worker.call(
    Op.RETRY_DEAD,
    wire.retryDeadRequest,
    { maxRecords: 0 },
    wire.retryDeadResponse,
  );
  assert.is(result.retried, 1);
  assert.equal((await worker.claim()).map(textOf), ['a']);
  assert.is((await story.finish(worker.sendClaim({ group: 'none' }))).code, 'GROUP_NOT_FOUND');
});

test('a settlement and a claim that are sent together are one entry, also through a follower', async () => {
  const { story, leader, others } = await begin({}, ['a', 'b']);
  const worker = await workerAt(story, others[0]);
  const held = await worker.claim({ maxRecords: 1 });
  const before = replicaOn(leader, 'jobs').commitIndex;
  let both = null;
  worker.link.deliver(() => {
    both = Promise.all([worker.sendSettle(held), worker.sendClaim()]);
  });
  assert.equal((await story.finish(both))[1].records.map(textOf), ['b']);
  assert.is(replicaOn(leader, 'jobs').commitIndex, before + 1);
});

test('a new leader honours tokens, starts leases anew, and serves the claims that waited', async () => {
  const { story, leader, others } = await begin({ leaseMs: 20_000 }, ['a', 'b']);
  const worker = await workerAt(story, others[0]);
  const held = await worker.claim();
  const waiting = (await workerAt(story, others[1])).sendClaim({ waitMs: 59_000 });
  await story.pass(15);
  kill(leader);
  await story.pass(15);
  assert.equal(await worker.settle([held[0]]), [OK]);
  assert.is((await worker.show()).held, 1);
  const [again] = (await story.finish(waiting)).records;
  assert.equal([again.offset, again.attempt, fenceOf(again.token)], [1, 2, 3]);
});

test('claims go on waiting when leadership is handed over', async () => {
  const { story, leader, others } = await begin();
  const workers = [];
  for (const node of story.nodes) workers.push(await workerAt(story, node));
  const waiting = workers.map((worker) => worker.sendClaim({ waitMs: 30_000, maxRecords: 1 }));
  await story.transfer('jobs', others[0]);
  for (const value of ['a', 'b', 'c']) await story.produce(leader, 'jobs', value);
  const answers = await story.finish(Promise.all(waiting));
  assert.equal(answers.flatMap(({ records }) => records.map(textOf)).sort(), ['a', 'b', 'c']);
});

test('a leader that is cut off neither hands out records nor extends leases', async () => {
  const { story, leader, others } = await begin({}, ['a', 'b']);
  const worker = await workerAt(story, leader);
  const [{ token }] = await worker.claim({ maxRecords: 1 });
  story.cutOff(leader);
  const extending = worker.send(Op.EXTEND, wire.extendRequest, { tokens: [token] }, wire.outcomesResponse);
  const answers = await story.finish(Promise.all([extending, worker.sendClaim()]));
  assert.equal(
    answers.map(({ retriable }) => retriable),
    [true, true],
  );
  await story.pass(5);
  const [next] = await (await workerAt(story, others[0])).claim();
  assert.equal([next.offset, next.attempt], [1, 1]);
});

test('the end of a connection at a follower cuts its leases at the leader', async () => {
  const { story, leader, others } = await begin({ leaseMs: 600_000 }, ['a', 'b']);
  const worker = await workerAt(story, others[0]);
  const held = await worker.claim();
  const moved = await workerAt(story, others[1]);
  assert.equal(await moved.extend([held[1]]), [OK]);
  worker.link.close();
  await story.pass(7);
  const { held: stillHeld, expiredLeases } = await (await workerAt(story, leader)).show();
  assert.equal([stillHeld, expiredLeases], [1, 1]);
  moved.link.close();
  await story.pass(7);
  assert.equal(await (await workerAt(story, leader)).extend(held), [EXPIRED, EXPIRED]);
});

test('what the leader hands to a claim that was canceled at a follower is given back', async () => {
  const { story, leader, others } = await begin();
  const worker = await workerAt(story, others[0]);
  const waiting = worker.sendClaim({ waitMs: 30_000 });
  await story.pass(0.1);
  worker.link.deliver(() => worker.link.cancel(worker.lastId));
  assert.is((await story.finish(waiting)).code, 'CANCELED');
  await story.produce(leader, 'jobs', 'a');
  await story.pass(0.5);
  assert.is((await worker.show()).attempts, 1, 'the leader had not heard of the end');
  assert.is((await worker.claim())[0].attempt, 1);
});

test('a claim that waits for a node that has died takes no record', async () => {
  const { story, leader, others } = await begin();
  void (await workerAt(story, others[0])).sendClaim({ waitMs: 30_000 });
  await story.pass(0.1);
  kill(others[0]);
  await story.pass(0.1);
  await story.produce(leader, 'jobs', 'a');
  await story.pass(0.1);
  const records = await (await workerAt(story, leader)).claim();
  assert.equal(
    records.map(({ attempt }) => attempt),
    [1],
  );
});

test('a claim that its deposed leader sent to nobody costs no attempt', async () => {
  const { story, leader, others } = await begin({ leaseMs: 600_000 }, ['a']);
  const worker = await workerAt(story, leader);
  await worker.show();
  const names = others.map(({ name }) => name);
  story.network.partition([leader.name], names, 'toLeft');
  assert.is((await story.finish(worker.sendClaim())).code, 'LEADERSHIP_LOST');
  story.network.heal();
  const [again] = await (await workerAt(story, others[0])).claim({ waitMs: 10_000 });
  assert.equal([again?.attempt, fenceOf(again.token)], [1, 2]);
});

test('a deposed leader releases no claim of a later one, though that has the same number', async () => {
  const { story, leader, others } = await begin({ leaseMs: 600_000 }, ['a']);
  const { term } = replicaOn(leader, 'jobs').group;
  await story.transfer('jobs', others[0]);
  const worker = await workerAt(story, leader);
  const held = await worker.claim();
  for (const next of [others[0], others[1]]) {
    if (story.leaderOf('jobs') !== next) await story.transfer('jobs', next);
    const request = { ...NAMES, term, tokens: [held[0].token] };
    const errand = new Errand(next.service, SERVER_IDENTITY);
    await story.finish(errand.ask(Op.RELEASE_UNSEEN, (w) => wire.releaseUnseenRequest.write(w, request)));
    await story.pass(0.1);
    assert.equal(await worker.extend(held), [OK]);
  }
});

test('a retry-dead that a change of leader interrupts may be repeated', async () => {
  const { story, leader, others } = await begin();
  await story.transfer('jobs.mail.dead', others[0]);
  const worker = await workerAt(story, leader);
  story.cutOff(others[0]);
  const retrying = worker.send(
    Op.RETRY_DEAD,
    wire.retryDeadRequest,
    { maxRecords: 0 },
    wire.retryDeadResponse,
  );
  await story.pass(0.01);
  await story.transfer('jobs', others[1]);
  const { code, retriable } = await story.finish(retrying);
  assert.equal([code, retriable], ['LEADERSHIP_LOST', true]);
});

test('a new leader goes on with a delay', async () => {
  const { story, leader, others } = await begin({ delayMs: 40_000 }, ['a']);
  const worker = await workerAt(story, others[0]);
  await worker.settle(await worker.claim(), wire.Settle.AGAIN);
  await story.pass(30);
  kill(leader);
  await story.pass(9);
  assert.equal(await worker.claim(), []);
  assert.is((await worker.claim({ waitMs: 9_500 })).length, 1);
});

test('a new leader waits for the commit of a job that it must read from disk, and reports no failure', async () => {
  const { story, leader } = await begin();
  const changes = { ...NAMES, changes: { fair: true } };
  await story.call(leader, Op.ALTER_GROUP, ALTER_GROUP.request, changes, ALTER_GROUP.response);
  await story.produce(leader, 'jobs', 'a');
  kill(...story.nodes);
  for (const node of story.nodes) node.start();
  await story.until(() => story.nodes.every(({ listening }) => listening));
  const isElected = (node) => replicaOn(node, 'jobs')?.group.office === 'leading';
  await story.until(() => story.nodes.some(isElected));
  const elected = story.nodes.find(isElected);
  story.cutOff(elected);
  await story.pass(0.1);
  story.network.heal();
  await story.pass(0.5);
  const worker = await workerAt(story, elected);
  const answer = await story.finish(worker.sendClaim());
  assert.equal(answer.records?.map(textOf), ['a'], answer.message);
});

test.run();
