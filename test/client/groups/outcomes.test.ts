// The outcomes of jobs, through the client, over HTTP and on the command line.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { send } from '../../http/support.ts';
import { run } from '../../support/in-process.ts';
import { until } from '../../support/sidecar.ts';
import { failureOf, numbered, withSidecar } from './support.ts';

const test = suite('client/groups/outcomes');
withSidecar(test);

async function outcomesOf({ groups }, log, count, group = 'g') {
  const jobs = await Promise.all(numbered(count).map((_, offset) => groups.describeJob(log, group, offset)));
  return jobs.map(({ outcome }) => outcome);
}

test('each way in which a job ends has its own outcome', async ({ client, jobs }) => {
  const { groups } = client;
  const log = await jobs(numbered(7));
  // A trim keeps whole batches.
  await client.produce(log, [{ value: '7' }, { value: '8' }]);
  await groups.create(log, 'late', { from: { offset: 1 } });
  const claims = await client.claim(log, 'g', { limit: 5 });
  await client.settle(
    log,
    'g',
    claims.map(({ token }, i) => ({ token, action: ['done', 'dead', 'dead', 'dead', 'release'][i] })),
  );
  assert.is((await groups.waitForJob(log, 'g', 3)).outcome, 'dead');
  await groups.discardJob(log, 'g', 2);
  await groups.retryJob(log, 'g', 3);
  await groups.cancelJob(log, 'g', 5);
  assert.equal(await outcomesOf(client, log, 7), ['done', 'dead', 'discarded', null, null, 'canceled', null]);
  await client.settle(log, 'g', { token: (await client.claim(log, 'g'))[0].token });
  await client.logs.trim(log, 7);
  await groups.purge(log, 'g');
  const ended = ['done', 'dead', 'discarded', 'done', 'lost', 'canceled', 'lost', 'canceled', 'canceled'];
  assert.equal(await outcomesOf(client, log, 9), ended);
  assert.equal(await outcomesOf(client, log, 2, 'late'), ['unknown', 'lost']);
  await client.logs.trim(`${log}.g.dead`, 3);
  const { state, outcome } = await groups.describeJob(log, 'g', 1);
  assert.equal([state, outcome], ['finished', 'dead']);
});

test('a caller waits for an outcome until its time is over or it aborts', async ({ client, jobs }) => {
  const { groups } = client;
  const log = await jobs(numbered(2));
  const waits = [0, 1].map((offset) => groups.waitForJob(log, 'g', offset));
  assert.is((await groups.waitForJob(log, 'g', 0, { maxWaitMs: 60 })).outcome, null);
  const aborted = await failureOf(groups.waitForJob(log, 'g', 0, { signal: AbortSignal.timeout(20) }));
  assert.is(aborted.code, 'CANCELED');
  await groups.cancelJob(log, 'g', 1);
  await client.work(log, 'g', () => undefined, { untilEmpty: true });
  assert.equal(
    (await Promise.all(waits)).map(({ outcome }) => outcome),
    ['done', 'canceled'],
  );
  assert.is((await failureOf(groups.waitForJob(log, 'g', 2))).code, 'OFFSET_OUT_OF_RANGE');
  await client.produce(log, [{ value: 'x' }]);
  const orphan = failureOf(groups.waitForJob(log, 'g', 2));
  await groups.delete(log, 'g');
  assert.is((await orphan).code, 'GROUP_NOT_FOUND');
});

test('HTTP and the command show the outcome, and wait for it', async ({ client, server, jobs }) => {
  const log = await jobs(numbered(2));
  const url = `http://${server.address}/v1/logs/${log}/groups/g/jobs`;
  assert.is((await send(`${url}/0?wait=50ms`)).json.outcome, null);
  const waiting = send(`${url}/0?wait=30s`);
  await client.groups.cancelJob(log, 'g', 1);
  await client.work(log, 'g', () => undefined, { untilEmpty: true });
  const { state, outcome } = (await waiting).json;
  assert.equal([state, outcome], ['finished', 'done']);
  const show = (offset) =>
    run(['job', 'show', log, 'g', offset, '--wait', '30s'], { env: { SIDELOG_TO: server.address } });
  const [done, canceled] = await Promise.all([show('0'), show('1')]);
  assert.equal([done.code, canceled.code], [0, 1]);
  assert.is(JSON.parse(canceled.stdout).outcome, 'canceled');
});

test('a dead job is found in a dead-letter log that also holds other records', async ({ client, jobs }) => {
  const log = await jobs(numbered(20));
  for (const { token, record } of (await client.claim(log, 'g', { limit: 20 })).reverse()) {
    await client.settle(log, 'g', { token, action: 'dead', error: `why ${record.offset}` });
    await until(async () => (await client.groups.describeJob(log, 'g', record.offset)).state === 'dead');
    await client.produce(
      `${log}.g.dead`,
      numbered((record.offset % 3) + 1).map((value) => ({ value })),
    );
  }
  for (let offset = 0; offset < 20; offset++) {
    assert.is((await client.groups.describeJob(log, 'g', offset)).error, `why ${offset}`);
  }
});

test.run();
