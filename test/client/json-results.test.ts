// JSON results keep their numbers in the client and in the command, and a dropped result causes a warning.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { describeJob } from '../../src/cli/groups/describe.ts';
import { exactJson, Queue } from '../../src/client/client.ts';
import { resultOfBody } from '../../src/client/groups/results.ts';
import { stringifyExactly } from '../../src/client/json.ts';
import { withClient } from '../support/clients.ts';
import { run, serve } from '../support/in-process.ts';
import { endAll } from '../support/sidecar.ts';

const test = suite('JSON results');
test.after.each(endAll);

const text = (json) => resultOfBody('application/json', Buffer.from(json));

async function store(values, args = []) {
  const { address } = await serve({ args });
  const warnings = [];
  const listener = ({ message }) => warnings.push(message);
  process.on('warning', listener);
  const jobs = await withClient(address, async (client) => {
    await client.ensureGroup('default', 'g', { resultsMs: 600_000 });
    await client.produce('default', Array(values.length).fill({ value: 'x' }));
    await client.work('default', 'g', ({ offset }) => values[offset], { untilEmpty: true });
    return Promise.all(values.map((_, offset) => client.groups.describeJob('default', 'g', offset)));
  }).finally(() => process.off('warning', listener));
  return { address, jobs, warnings };
}

test('only an integer whose digits a number would change becomes a BigInt', async () => {
  const plain = [2 ** 60, 1e21, 0.12345678901234568, '\\" 9007199254740993', { '9007199254740993': 1 }];
  const exact = { ids: [-9007199254740993n, 2n ** 80n], name: 'é' };
  const deep = `${'['.repeat(50_000)}9007199254740993${']'.repeat(50_000)}`;
  const { jobs, warnings } = await store([plain, exact, exactJson(7n), text(deep)]);
  assert.equal(jobs[0].result, plain);
  assert.equal(jobs[1].result, exact);
  assert.is(jobs[2].result, 7);
  assert.ok(jobs[3].resultJson === deep);
  assert.equal(warnings, []);
});

test('JSON.stringify keeps the digits of a status, its copy and its result', async () => {
  const ids = '{"ids":[9007199254740993,1]}';
  const { jobs } = await store([text(ids), text('9007199254740993'), text('{"toJSON":9007199254740993}')]);
  const digits = JSON.rawJSON ? '9007199254740993' : '"9007199254740993"';
  const [nested, alone, taken] = jobs;
  for (const value of [nested, { ...nested }, nested.result, nested.result.ids])
    assert.match(JSON.stringify(value), `[${digits},1]`);
  assert.match(JSON.stringify(alone), `"result":${digits}}`);
  assert.match(JSON.stringify(taken), `"result":{"toJSON":${digits}}`);
  assert.equal([nested.result.ids[0], alone.result], [9007199254740993n, 9007199254740993n]);
  assert.is(stringifyExactly(nested.result), ids);
  assert.is(BigInt.prototype.toJSON, undefined);
});

test("JSON.stringify keeps the digits of a task's status", async () => {
  const queue = new Queue('ids', { resultsMs: 600_000, connection: { address: (await serve()).address } });
  const { id } = await queue.task('next', () => 9007199254740993n).enqueue();
  await queue.work({ untilEmpty: true });
  const status = await queue.status(id).finally(() => queue.close());
  assert.is(status.result, 9007199254740993n);
  assert.match(JSON.stringify(status), /"result":"?9007199254740993/);
});

test('job show prints the stored numbers on one line', async () => {
  const { address, jobs } = await store([text('{\n "id": 9007199254740993, "a b": [1.10, 1e400] }')]);
  const compact = '{"id":9007199254740993,"a b":[1.10,1e400]}';
  const { stdout } = await run(['job', 'show', 'default', 'g', '0', '--to', address, '--json']);
  assert.match(stdout, `"result":${compact}}\n`);
  assert.match(describeJob('default', 'g', jobs[0]), ` ${compact}\n`);
});

test('a result that JSON changes is missing', async () => {
  const { jobs } = await store([{ tags: new Set([1]) }, [new Response()], [1n, Number.NaN]]);
  assert.equal(
    jobs.map(({ resultState, resultError }) => [resultState, /contains (a )?(\w+)/.exec(resultError)?.[2]]),
    ['Set', 'Response', 'NaN'].map((kind) => ['missing', kind]),
  );
});

test('each dropped result causes a warning with its reason', async () => {
  const values = [Symbol(), 'x'.repeat(300_000), 'x'.repeat(200_000)];
  const { jobs, warnings } = await store(values, ['--max-frame', '128KiB', '--max-batch', '64KiB']);
  assert.equal(
    jobs.map(({ resultState }) => resultState),
    ['missing', 'missing', 'missing'],
  );
  assert.is(warnings.length, 3);
  assert.match(warnings[0], /result of job 0 of the log default was dropped: .*symbol/);
  assert.match(warnings[1], /result of job 1 .* larger than/);
  assert.match(warnings[2], /--max-frame/);
});

test.run();
