// What the requests about groups may cost a node, and what they show to whom.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { GROUPS } from '../../../src/replica/modules/groups/groups.ts';
import { JobAction, JobState } from '../../../src/wire/groups/jobs.ts';
import { listLogsRequest, listLogsResponse } from '../../../src/wire/messages.ts';
import { Op } from '../../../src/wire/ops.ts';
import { shortened } from '../../../src/wire/shortened.ts';
import { World } from '../../replica/support.ts';
import { Operator } from './operator.ts';
import { AGAIN, DEAD, numbered, ok, replicaOf, Worker, withGroup } from './support.ts';

const test = suite('groups: permissions and bounds');

/** `tester` may do everything; others what is listed, as "action log". */
function policyOf(grants: Record<string, string[]>) {
  const allows = ({ name }, action, log) => name === 'tester' || grants[name]!.includes(`${action} ${log}`);
  return { version: 0, allows };
}

async function withApp() {
  const world = await World.start({ logsMax: 20, policy: policyOf({ app: ['manage jobs'] }) });
  const worker = await Worker.of(world);
  ok(await worker.client.createLog('jobs'));
  const appOf = (group: string) => new Operator(world, { name: 'app', group });
  return { world, worker, appOf, deadLogs: () => world.node.directory.list('jobs.').length };
}

test('the admin of one log may make and delete groups for ever, within a tenth of the logs', async () => {
  const { appOf, deadLogs } = await withApp();
  for (const group of numbered(25, 'run')) {
    await appOf(group).do('create', {});
    await appOf(group).do('delete');
  }
  assert.is(deadLogs(), 2);
});

test('neither letters that are left behind nor requests that come at once get it more logs', async () => {
  const { world, worker, appOf, deadLogs } = await withApp();
  await worker.produce('a');
  await appOf('old').do('create', {});
  const old = await Worker.of(world, {}, { group: 'old' });
  await old.settle(await old.claim(), DEAD);
  await appOf('old').do('delete');
  const outcomes = await Promise.all(numbered(10, 'g').map((group) => appOf(group).tryTo('create', {})));
  assert.equal([outcomes.filter((outcome) => outcome === true).length, deadLogs()], [1, 2]);
  assert.match(outcomes.at(-1).message, 'jobs may have 2 logs named jobs.*.dead');
  assert.is((await old.letters('jobs.old.dead')).length, 1);
  assert.is((await appOf('g0').tryTo('alter', { deadLog: 'elsewhere' })).code, 'FORBIDDEN');
});

test('changes take admin, and errors are shown only to who may read the records', async () => {
  const grants = {
    writer: ['describe jobs'],
    reader: ['describe jobs', 'read jobs'],
    'dead-reader': ['describe jobs.mail.dead', 'read jobs.mail.dead'],
  };
  const { world, worker } = await withGroup({}, ['a', 'b'], { policy: policyOf(grants) });
  const [a, b] = await worker.claim(2);
  await worker.settle([a], DEAD, { error: 'secret' });
  await worker.settle([b], AGAIN, { error: 'secret' });
  const errorsFor = async (ops: Operator) => [
    (await ops.do('listJobs', { state: JobState.DELAYED })).jobs[0].error,
    (await ops.do('describe')).open[0].error,
    (await ops.job(0)).error,
  ];
  const [writer, reader] = ['writer', 'reader'].map((name) => new Operator(world, { name }));
  assert.equal(
    [await errorsFor(writer), await errorsFor(reader)],
    [Array(3).fill(''), Array(3).fill('secret')],
  );
  const changes = [
    ['alter', {}],
    ['purge'],
    ['discardDead', 0],
    ['changeJob', { offset: 0 }, JobAction.RETRY],
  ];
  for (const change of changes) assert.is((await reader.tryTo(...change)).code, 'FORBIDDEN');

  // A dead letter is a record of its source.
  const ofLetters = await Worker.of(world, {}, { log: 'jobs.mail.dead' });
  ok(await ofLetters.create());
  await ofLetters.settle(await ofLetters.claim(), AGAIN, { error: 'secret' });
  const deadReader = await Worker.of(world, { name: 'dead-reader' }, ofLetters.names);
  assert.is((await deadReader.show()).open[0].error, '');
});

test('when all jobs fail with long errors, most keep only the two ends', async () => {
  const { world, worker } = await withGroup({ delayMs: 60_000 }, numbered(3_001));
  const error = `begin${'x'.repeat(1_000)}end`;
  for (let round = 0; round < 3; round++) await worker.settle(await worker.claim(1_000), AGAIN, { error });
  const errors = [...replicaOf(world).state.modules.of(GROUPS).get('mail').rows()].map((row) => row.error);
  assert.ok(errors.join('').length < 1.3 * 1024 * 1024);
  assert.equal([errors[0], errors.every((kept) => /^begin.*end$/.test(kept))], [error, true]);
  await worker.settle(await worker.claim(), DEAD, { error });
  assert.is((await worker.letters())[0].facts.error, error);
});

test('a text is cut in its middle, between characters', () => {
  for (const character of ['a', 'é', '€', '😀']) {
    for (let sizeMax = 0; sizeMax < 40; sizeMax++) {
      const cut = shortened(character.repeat(50), sizeMax);
      assert.ok(Buffer.byteLength(cut) <= sizeMax);
      assert.is(cut.replace(' [...] ', '').replaceAll(character, ''), '');
    }
  }
});

test('a list of groups opens no log that has none', async () => {
  const { world, worker } = await withGroup();
  for (const log of numbered(3, 'plain')) ok(await worker.client.createLog(log));
  const after = await world.restart();
  const back = await Worker.of(after);
  ok(await back.client.call(Op.LIST_LOGS, listLogsRequest, { prefix: '' }, listLogsResponse));
  const counts = [];
  for (const log of ['jobs', ...numbered(3, 'plain')]) {
    counts.push(ok(await back.describe({ log, group: '' })).groups.length);
  }
  assert.equal(counts, [1, 0, 0, 0]);
  assert.equal(
    numbered(3, 'plain').map((log) => replicaOf(after, log)),
    [null, null, null],
  );
});

test.run();
