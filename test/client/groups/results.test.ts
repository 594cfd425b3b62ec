// The results of jobs, through the client, over HTTP and on the command line.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { resultOfBody } from '../../../src/client/groups/results.ts';
import { RESULT_SIZE_MAX } from '../../../src/wire/groups/job-outcomes.ts';
import { send } from '../../http/support.ts';
import { run } from '../../support/in-process.ts';
import { failureOf, numbered, withSidecar } from './support.ts';

const test = suite('client/groups/results');
withSidecar(test);

const KEEPS = { resultsMs: 3_600_000 };

async function resultOf({ groups }, log, offset) {
  const { outcome, resultState, result, resultError } = await groups.waitForJob(log, 'g', offset);
  assert.is(outcome, 'done');
  return [resultState, result ?? resultError];
}

test('a caller awaits what the handler returns, and a bad value leaves the job done', async ({
  client,
  jobs,
}) => {
  const large = 'x'.repeat(RESULT_SIZE_MAX - 2);
  const cases = [
    [{ width: 3 }, 'present', { width: 3 }],
    [Buffer.from([0xff]), 'present', Buffer.from([0xff])],
    [undefined, 'empty', null],
    [resultOfBody('application/problem+json', Buffer.from('[1]')), 'present', [1]],
    [resultOfBody('application/json', Buffer.from('[1')), 'present', Buffer.from('[1')],
    [resultOfBody('text/plain', Buffer.from('ok')), 'present', 'ok'],
    ...numbered(5).map(() => [large, 'present', large]),
    [`${large}x`, 'missing', 'the result is larger than 262144 bytes, which is the limit'],
    [1n, 'present', 1],
    [new Set([1]), 'missing', 'the result is not JSON: it contains a Set'],
  ];
  const log = await jobs(numbered(cases.length), KEEPS);
  const results = Promise.all(cases.map((_, offset) => resultOf(client, log, offset)));
  const handler = ({ offset }) => (offset % 2 ? Promise.resolve(cases[offset][0]) : cases[offset][0]);
  await client.work(log, 'g', handler, { untilEmpty: true, parallel: 20 });
  assert.equal(
    await results,
    cases.map(([, ...expected]) => expected),
  );
  assert.is((await client.groups.describe(log, 'g')).attempts, cases.length);
});

test('a group without results never serializes a return value, until results are switched on', async ({
  client,
  jobs,
}) => {
  const log = await jobs(['a']);
  let calls = 0;
  const work = () => client.work(log, 'g', () => ({ toJSON: () => ++calls }), { untilEmpty: true });
  await work();
  assert.equal([calls, await resultOf(client, log, 0)], [0, [null, null]]);
  assert.equal((await client.ensureGroup(log, 'g', KEEPS)).changed, ['resultsMs']);
  assert.equal((await client.ensureGroup(log, 'g', KEEPS)).changed, []);
  assert.is(
    (await failureOf(client.groups.create(log, 'g', { delayMs: 1, resultsMs: 1_000 }))).code,
    'GROUP_EXISTS',
  );
  await client.produce(log, [{ value: 'b' }]);
  await work();
  assert.equal(await resultOf(client, log, 1), ['present', 1]);
  assert.is((await resultOf(client, log, 0))[0], 'missing');
});

test('a stale worker cannot overwrite a result, and a trim of the job keeps it', async ({ client, jobs }) => {
  const log = await jobs(['a'], KEEPS);
  const [stale] = await client.claim(log, 'g', { leaseMs: 100 });
  const [fresh] = await client.claim(log, 'g', { maxWaitMs: 10_000 });
  const both = [
    { token: stale.token, action: 'release' },
    { token: fresh.token, result: 'fresh' },
  ];
  assert.equal(await client.settle(log, 'g', both), ['taken-over', 'ok']);
  for (const { token } of [stale, fresh]) await client.settle(log, 'g', { token, result: 'late' });
  await client.logs.trim(log, 1);
  assert.equal(await resultOf(client, log, 0), ['present', 'fresh']);
});

test('a job is done without its results log, and a stranger log of that name gets nothing', async ({
  client,
  jobs,
}) => {
  const log = await jobs(numbered(4), KEEPS);
  const name = `${log}.g.results`;
  const finish = async () => {
    const [{ token, record }] = await client.claim(log, 'g');
    await client.settle(log, 'g', { token, result: 1 });
    return (await resultOf(client, log, record.offset))[0];
  };
  assert.is(await finish(), 'present');
  await client.logs.delete(name);
  assert.is(await finish(), 'missing');
  await client.logs.create(name);
  await client.produce(name, [{ value: 'mine' }]);
  assert.equal([await finish(), (await client.logs.describe(name)).committedEnd], ['missing', 1]);
  assert.match((await failureOf(client.groups.alter(log, 'g', KEEPS))).message, /another log has that name/);
  await client.logs.delete(name);
  await client.groups.alter(log, 'g', KEEPS);
  assert.is(await finish(), 'present');
});

test('an admin can bind a log again that has the results of its group', async ({ client, jobs }) => {
  const log = await jobs(numbered(1), KEEPS);
  const name = `${log}.g.results`;
  const [{ token }] = await client.claim(log, 'g');
  await client.settle(log, 'g', { token, result: 1 });
  const [{ key, value, headers }] = (await client.fetchKey(name, '0')).records;
  await client.logs.delete(name);
  await client.logs.create(name, { compressions: ['none'] });
  await client.produce(name, [{ key, value, headers }]);
  await client.groups.alter(log, 'g', KEEPS);
  assert.equal(await resultOf(client, log, 0), ['present', 1]);
});

test('HTTP carries results exactly as they were written', async ({ client, server, jobs }) => {
  const log = await jobs(numbered(3));
  const url = `http://${server.address}/v1/logs/${log}/groups/g`;
  await run(['group', 'alter', log, 'g', '--results', '2h'], { env: { SIDELOG_TO: server.address } });
  assert.is((await send(url)).json.resultsMs, 7_200_000);
  const [a, b, c] = (await send(`${url}/claim?limit=3`, 'POST')).json.records.map(
    ({ token }) => `"token":"${token}"`,
  );
  const settle = (body) => fetch(`${url}/settle`, { method: 'POST', body });
  for (const bad of ['"action":"dead","result":1', '"result":1,"resultBase64":""', '"resultBase64":"?"']) {
    assert.is((await settle(`{${a},${bad}}`)).status, 400, bad);
  }
  const waiting = fetch(`${url}/jobs/0?wait=30s`);
  await settle(`[{${a},"result":{"id":12345678901234567890}},{${b},"resultBase64":"/w=="},{${c}}]`);
  assert.match(await (await waiting).text(), '"result":{"id":12345678901234567890}');
  assert.is((await send(`${url}/jobs/1`)).json.resultBase64, '/w==');
  assert.equal(await resultOf(client, log, 2), ['empty', null]);
  const shown = await run(['job', 'show', log, 'g', '1'], { env: { SIDELOG_TO: server.address } });
  assert.is(JSON.parse(shown.stdout).resultBase64, '/w==');
});

test.run();
