// The name of a group neither grants a permission nor takes a helper log from the group of another log.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Queue } from '../../../src/http/sqs/queue.ts';
import { linksOf, linkTo } from '../../../src/node/backup/feeds.ts';
import { ResultKind } from '../../../src/wire/groups/job-outcomes.ts';
import { UNCOMPRESSED_ONLY } from '../../../src/wire/keys.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { COMPLETE, JOB_STATUS } from '../../../src/wire/operations/outcomes.ts';
import { From } from '../../../src/wire/ops.ts';
import { World } from '../../replica/support.ts';
import { Edge, Endpoint, forwardTo } from '../forwards/edge.ts';
import { Operator } from './operator.ts';
import { DEAD, numbered, ok, replicaOf, Worker, withGroup } from './support.ts';

const test = suite('groups/names');

const KEEPS = { resultsMs: 3_600_000 };
const RESULTS = 'jobs.mail.results';
const ONE = { name: 'one', log: 'orders', group: 'eu.mail' };
const TWO = { name: 'two', log: 'orders.eu', group: 'mail' };

/** `viewer` may use every log except `jobs`, and each team only its own log. */
const policy = {
  version: 0,
  allows({ name }, _action, log) {
    if (name === 'viewer') return log !== 'jobs';
    return [ONE, TWO].every((team) => team.name !== name || team.log === log);
  },
};

function call({ client, names }: Worker, { op, request, response }, fields: object) {
  return client.call(op, request, { ...names, ...fields }, response);
}

async function complete(worker: Worker, result: string): Promise<void> {
  await worker.produce('job');
  const [{ token }] = await worker.claim();
  const completions = [{ token, resultKind: ResultKind.BYTES, result: Buffer.from(result) }];
  ok(await call(worker, COMPLETE, { completions }));
}

async function resultOf(worker: Worker, offset: number): Promise<string> {
  return String(ok(await call(worker, JOB_STATUS, { offset, letterOffset: NONE, waitMs: 0 })).result);
}

async function readAsViewer(world: World, log: string): Promise<string> {
  return (await (await world.connect({ name: 'viewer' })).fetch(log, { from: From.EARLIEST })).code;
}

async function withTeams(options = {}) {
  const world = await World.start({ policy, ...options });
  const client = await world.connect();
  for (const { log } of [ONE, TWO]) ok(await client.createLog(log));
  return { world, client, one: new Operator(world, ONE), two: new Operator(world, TWO) };
}

const workerOf = (world: World, { log, group }) => Worker.of(world, {}, { log, group });
const deadLogOf = async (team: Operator) => (await team.do('config')).settings.deadLog;

test('a group named sqs does not open a results log, even under another name', async () => {
  const { world, worker } = await withGroup({}, [], { policy });
  await new Operator(world).do('alter', KEEPS);
  await complete(worker, 'secret');
  const viewer = await Worker.of(world, { name: 'viewer' }, { log: RESULTS, group: 'sqs' });
  ok(await viewer.create());
  assert.equal(
    [await readAsViewer(world, RESULTS), (await viewer.tryClaim()).code],
    Array(2).fill('FORBIDDEN'),
  );

  const restoreUid = replicaOf(world, RESULTS).uid;
  ok(await viewer.client.deleteLog(RESULTS));
  ok(await viewer.client.createLog('renamed', { restoreUid }));
  assert.is(await readAsViewer(world, 'renamed'), 'FORBIDDEN');
});

test('a results log is created again once it cannot be undeleted, and stays bound to its source', async () => {
  const { world, worker } = await withGroup({}, [], { policy });
  await new Operator(world).do('alter', KEEPS);
  await complete(worker, 'first');
  ok(await worker.client.deleteLog(RESULTS));
  await complete(worker, 'second');
  assert.is(world.service.find(RESULTS, null), null);

  world.node.replicas.trash.makeRoom();
  await world.advance(1000);
  await complete(worker, 'third');
  assert.is(await resultOf(worker, 2), 'third');
  assert.is(replicaOf(world, RESULTS).descriptor.settings.retainMs, KEEPS.resultsMs);
  assert.is(await readAsViewer(world, RESULTS), 'FORBIDDEN');
});

test('an empty log becomes the results log only if it has the settings that a recovery leaves', async () => {
  for (const [retainMs, result] of [
    [KEEPS.resultsMs, 'kept'],
    [0, null],
  ] as const) {
    const { world, worker } = await withGroup({}, [], { policy });
    await new Operator(world).do('alter', KEEPS);
    ok(await worker.client.deleteLog(RESULTS));
    ok(await worker.client.createLog(RESULTS, { retainMs, compressions: UNCOMPRESSED_ONLY }));
    await complete(worker, 'kept');
    assert.is(replicaOf(world, RESULTS).committedEnd, result === null ? 0 : 1);
    assert.is(await readAsViewer(world, RESULTS), result === null ? 'OK' : 'FORBIDDEN');
    if (result !== null) assert.is(await resultOf(worker, 0), result);
  }
});

test('a results log that was a shared dead-letter queue needs consume on its source', async () => {
  const { world, worker } = await withGroup({}, [], { policy });
  ok(await worker.client.createLog(RESULTS, { compressions: UNCOMPRESSED_ONLY }));
  const earlier = new Operator(world, { group: 'earlier' });
  await earlier.do('create', { deadLog: RESULTS, sharesDeadLog: true });
  await new Operator(world, { log: RESULTS, group: 'sqs' }).do('create', {});
  await earlier.do('delete');
  assert.is(await readAsViewer(world, RESULTS), 'OK');
  await new Operator(world).do('alter', KEEPS);
  await complete(worker, 'secret');
  assert.is(await readAsViewer(world, RESULTS), 'FORBIDDEN');
});

test('dead letters of results and of dead letters need consume on the first source, for any group name', async () => {
  const { world, worker } = await withGroup({}, ['secret'], { policy });
  await worker.settle(await worker.claim(), DEAD);
  await new Operator(world).do('alter', KEEPS);
  await complete(worker, 'secret');
  for (const log of [RESULTS, 'jobs.mail.dead']) {
    for (const group of ['audit', 'sqs']) {
      const second = await workerOf(world, { log, group });
      ok(await second.create());
      await second.settle(await second.claim(), DEAD);
      const deadLog = `${log}.${group}.dead`;
      assert.is((await second.letters(deadLog)).length, 1);
      assert.is(await readAsViewer(world, deadLog), 'FORBIDDEN', deadLog);
    }
  }
});

test('the second group with the same default names gets its own dead letters and results', async () => {
  const { world, client, one, two } = await withTeams();
  for (const team of [one, two]) await team.do('create', KEEPS);
  const deadLogs = [await deadLogOf(one), await deadLogOf(two)];
  assert.equal(deadLogs, ['orders.eu.mail.dead', 'orders.eu.mail.dead-4']);
  for (const [at, team] of [ONE, TWO].entries()) {
    const worker = await workerOf(world, team);
    await complete(worker, team.name);
    await worker.produce(team.name);
    await worker.settle(await worker.claim(), DEAD);
    const letters = (await worker.letters(deadLogs[at])).map(({ value }) => String(value));
    assert.equal([await resultOf(worker, 0), letters], [team.name, [team.name]]);
  }
  assert.ok(
    linksOf(TWO.log, replicaOf(world, TWO.log).state).outgoing.includes(linkTo('orders.eu.mail.results-4')),
  );

  // The names stay when the usual ones become free.
  await one.do('delete');
  for (const log of ['orders.eu.mail.dead', 'orders.eu.mail.results']) ok(await client.deleteLog(log));
  assert.is(await two.do('create', KEEPS), false);
  await two.do('alter', { deadLog: '', resultsMs: 7_200_000 });
  assert.is(await deadLogOf(two), deadLogs[1]);
  assert.is(await resultOf(await workerOf(await world.restart(), TWO), 0), 'two');
});

test('groups with the same default name can be created at the same time', async () => {
  const { one, two } = await withTeams();
  await Promise.all([one.do('create', {}), two.do('create', {})]);
  assert.is.not(await deadLogOf(one), await deadLogOf(two));
});

test('a return to the default avoids a taken name, and an explicit name is never replaced', async () => {
  const { world, one } = await withTeams();
  await one.do('create', {});
  const admin = new Operator(world, { ...TWO, name: 'ops' });
  assert.match(
    (await admin.tryTo('create', { deadLog: 'orders.eu.mail.dead' })).message,
    'dead letters of orders',
  );
  await admin.do('create', { deadLog: 'elsewhere' });
  await admin.do('alter', { deadLog: '' });
  assert.is(await deadLogOf(admin), 'orders.eu.mail.dead-4');
});

test("a group avoids a forward's dead-letter log", async () => {
  const { world } = await Edge.start([forwardTo(new Endpoint(), { deadLetterLog: 'jobs.mail.dead' })]);
  ok(await (await world.connect()).createLog('jobs'));
  await new Operator(world).do('create', {});
  assert.is(await deadLogOf(new Operator(world)), 'jobs.mail.dead-4');
});

test('an SQS queue with the alternate dead-letter log has no redrive policy', async () => {
  const { world } = await withTeams();
  await new Operator(world, { ...ONE, group: 'eu.sqs' }).do('create', {});
  const queue = new Operator(world, { ...TWO, group: 'sqs' });
  await queue.do('create', {});
  assert.is(await deadLogOf(queue), 'orders.eu.sqs.dead-3');
  assert.is(new Queue({ log: TWO.log }, await queue.do('config')).deadLetterQueue, null);
});

test('only its own helper logs count toward the share of a log, including those with alternate names', async () => {
  const { world } = await withTeams({ logsMax: 20 });
  const create = (team, group: string) => new Operator(world, { ...team, group }).tryTo('create', {});
  for (const group of numbered(2, 'eu.g')) assert.is(await create(ONE, group), true);
  for (const group of numbered(2, 'g')) assert.is(await create(TWO, group), true);
  assert.match((await create(TWO, 'third')).message, 'orders.eu may have 2 logs');
});

test.run();
