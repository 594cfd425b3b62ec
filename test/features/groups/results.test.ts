// Who may keep and read results, and what happens to them in a cluster and in a backup.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import {
  parseResult,
  resultRecord,
  selectResult,
  voidOf,
} from '../../../src/features/groups/results/result-records.ts';
import { linksOf, linkTo } from '../../../src/node/backup/feeds.ts';
import { SERVER_IDENTITY } from '../../../src/serve/permissions/policy.ts';
import { buildBatch } from '../../../src/wire/batch.ts';
import { JobOutcome, ResultKind } from '../../../src/wire/groups/job-outcomes.ts';
import { BATCH_HEADER_SIZE, NONE } from '../../../src/wire/limits.ts';
import { CLAIM, DEFINE_GROUP } from '../../../src/wire/operations/groups.ts';
import { COMPLETE, JOB_STATUS } from '../../../src/wire/operations/outcomes.ts';
import { From } from '../../../src/wire/ops.ts';
import { World } from '../../replica/support.ts';
import { kill, Story } from '../../sim/story.ts';
import { Operator } from './operator.ts';
import { ok, replicaOf, Worker, withGroup } from './support.ts';

const test = suite('groups/results');

const NAMES = { log: 'jobs', group: 'mail' };
const KEEPS = { resultsMs: 3_600_000 };
const SECRET = { resultKind: ResultKind.BYTES, result: Buffer.from('secret') };

function policyOf(grants: Record<string, string[]>) {
  const allows = ({ name }, action, log) => grants[name]?.includes(`${action} ${log}`) ?? true;
  return { version: 0, allows };
}

function call({ client }: Worker, { op, request, response }, fields: object) {
  return client.call(op, request, { ...NAMES, ...fields }, response);
}

test('a result needs read on its source, is copied after it, and survives a restart', async () => {
  const policy = policyOf({ writer: ['describe jobs'], reader: ['read jobs.mail.results'] });
  const { world, worker } = await withGroup({}, ['a'], { policy });
  await new Operator(world).do('alter', KEEPS);
  const before = linksOf('jobs', replicaOf(world).state);
  const [{ token }] = await worker.claim();
  ok(await call(worker, COMPLETE, { completions: [{ token, ...SECRET }] }));
  const { progress, outgoing } = linksOf('jobs', replicaOf(world).state);
  assert.ok(progress > before.progress && outgoing.includes(linkTo('jobs.mail.results')));
  const statusFor = async (asker: Worker) => {
    const status = ok(await call(asker, JOB_STATUS, { offset: 0, letterOffset: NONE, waitMs: 0 }));
    return [status.outcome, status.resultKind, String(status.result)];
  };
  const [writer, reader] = [
    await Worker.of(world, { name: 'writer' }),
    await Worker.of(world, { name: 'reader' }),
  ];
  assert.equal(await statusFor(writer), [JobOutcome.DONE, ResultKind.FORBIDDEN, '']);
  assert.is((await reader.client.fetch('jobs.mail.results', { from: From.EARLIEST })).code, 'FORBIDDEN');
  assert.equal(await statusFor(await Worker.of(await world.restart())), [
    JobOutcome.DONE,
    ResultKind.BYTES,
    'secret',
  ]);
});

test('the admin of one log gets a bounded number of results logs', async () => {
  const world = await World.start({ logsMax: 20, policy: policyOf({ app: ['manage jobs'] }) });
  const worker = await Worker.of(world);
  ok(await worker.client.createLog('jobs'));
  const outcomes = [];
  for (const group of ['a', 'b', 'c']) {
    await new Operator(world, { group }).do('create', {});
    outcomes.push(await new Operator(world, { name: 'app', group }).tryTo('alter', KEEPS));
  }
  assert.equal(
    outcomes.map((error) => error?.code),
    [undefined, undefined, 'FORBIDDEN'],
  );
  assert.match(outcomes[2].message, 'jobs may have 2 logs named jobs.*.results');
});

const JOB = { series: 's', appendTime: 200 };

function resultOf(claim: number, fields = {}) {
  const completion = { attempts: 1, claimedAt: 0, settledAt: 0 };
  return { ...JOB, ...SECRET, result: Buffer.from(`${claim}`), logUid: 'new', claim, completion, ...fields };
}

function selected(results, appendTime = JOB.appendTime) {
  const records = results.map((one) => buildBatch([resultRecord(7, one)]).subarray(BATCH_HEADER_SIZE));
  return selectResult({ ...JOB, appendTime }, records.map(parseResult))?.result.toString();
}

test("among records without a log uid, the highest claim of the job's own history wins", () => {
  const others = [resultOf(20, { appendTime: 100 }), resultOf(30, { series: 'x' })];
  const results = [resultOf(5), resultOf(9), resultOf(6), ...others].map((one) => ({ ...one, logUid: '' }));
  assert.equal(
    [200, 100, 300, 0].map((appendTime) => selected(results, appendTime)),
    ['9', '20', undefined, '9'],
  );
  assert.is(selected([...results, resultOf(8)], 0), '9');
});

test('a claim from before a restore loses against a lower claim after it', () => {
  const failed = voidOf({ claim: 10, attempts: 1, isDone: false }, 's', 'old');
  assert.is(selected([resultOf(9, { logUid: 'old' }), failed, resultOf(5)]), '5');
});

test('a void applies to results that are stored after it, except the last one of a done job', () => {
  const [done, failed] = [true, false].map((isDone) => voidOf({ claim: 5, attempts: 2, isDone }, 's', 'new'));
  assert.match(selected([done, resultOf(4)]), 'not stored');
  assert.is(selected([resultOf(5), done]), '5');
  assert.is(selected([failed, resultOf(5)]), undefined);
  assert.is(selected([resultOf(6), failed]), '6');
});

/** A cluster whose third node leads neither the jobs nor the results. Job 0 is claimed there with a short lease. */
async function claimedInCluster(replication: number) {
  const story = await new Story(3).start();
  await story.create(story.nodes[0], 'jobs', { replication });
  await story.pass(3);
  const leader = story.leaderOf('jobs');
  const [keeper, third] = story.nodes.filter((node) => node !== leader);
  const logs = third.service.open(SERVER_IDENTITY);
  const send = (operation, fields) => logs.invoke(operation, { ...NAMES, ...fields });
  await story.finish(send(DEFINE_GROUP, { flags: 0, from: From.EARLIEST, value: 0, changes: KEEPS }));
  await story.pass(3);
  await story.transfer('jobs.mail.results', keeper);
  await story.produce(leader, 'jobs', 'a');
  const claim = (waitMs: number) => send(CLAIM, { maxRecords: 1, maxBytes: 0, waitMs, leaseMs: 200 });
  const [{ token }] = (await story.finish(claim(0))).records;
  const status = () => send(JOB_STATUS, { offset: 0, letterOffset: NONE, waitMs: 5_000 });
  const complete = () => send(COMPLETE, { completions: [{ token, ...SECRET }] });
  return { story, keeper, claim, status, complete };
}

test('a node without a replica waits for a result that another node stores', async () => {
  const { story, status, complete } = await claimedInCluster(1);
  const waiting = status();
  await story.pass(0.1);
  await story.finish(complete());
  assert.is(String((await story.finish(waiting)).result), 'secret');
});

test('a job does not run again while the results log elects a leader', async () => {
  const { story, keeper, claim, status, complete } = await claimedInCluster(3);
  kill(keeper);
  const rival = claim(4_500);
  assert.equal((await story.finish(complete())).outcomes, [0]);
  assert.equal((await story.finish(rival)).records, []);
  assert.is(String((await story.finish(status())).result), 'secret');
});

test.run();
