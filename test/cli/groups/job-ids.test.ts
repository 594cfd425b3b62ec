// Job ids in `sidelog job` and in the HTTP API.
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import { describeJob } from '../../../src/cli/groups/describe.ts';
import { JobById } from '../../../src/cli/groups/job-ids/job-by-id.ts';
import { run, serve } from '../../support/in-process.ts';
import { temporaryFolder } from '../../support/sidecar.ts';
import { cleanUp, createQueue, snoozeWithSteps, withTypo } from './job-id-queue.ts';

const test = suite('cli/groups/job-ids');
let address: string;

test.before(async () => {
  ({ address } = await serve());
});
test.after(cleanUp);

const job = (...args) => run(['job', ...args], { env: { SIDELOG_TO: address } });

async function json(...args) {
  const { code, stdout, stderr } = await job(...args, '--json');
  assert.equal(code, 0, stderr);
  return JSON.parse(stdout);
}

async function refused(args, expectedCode, pattern) {
  const { code, stderr } = await job(...args);
  assert.match(stderr, pattern);
  assert.match(stderr, /^sidelog: .*\n$/);
  assert.equal(code, expectedCode);
}

async function resolve(id, server = address, headers = {}) {
  const response = await fetch(`http://${server}/v1/jobs/${id}`, { headers });
  return { status: response.status, ...(await response.json()) };
}

test('an id alone shows, retries and discards its job', async () => {
  const queue = await createQueue({ address }, 'plain');
  await queue.client.groups.create('plain', 'audit');
  const id = await queue.enqueue();
  await queue.settle({ action: 'dead', error: 'no tax rate' });
  assert.equal((await json('show', id)).error, 'no tax rate');
  assert.equal((await json('show', 'plain', 'audit', id)).outcome, null);
  const place = { log: 'plain', group: 'tasks', offset: 0 };
  assert.deepEqual(await json('retry', id), { id, ...place, action: 'retry' });
  await queue.settle({ action: 'dead' });
  await json('discard', 'plain', id);
  assert.equal((await queue.client.groups.describeJob('plain', 'tasks', 0)).outcome, 'discarded');
  const { logUid } = queue;
  assert.deepEqual(await resolve(id), { status: 200, ...place, logUid, state: 'appended', scheduleId: null });
});

test('a delayed id follows its job into the log, and resolves after a trim', async () => {
  const queue = await createQueue({ address }, 'delayed');
  await queue.client.groups.alter('delayed', 'tasks', { resultsMs: 3_600_000 });
  const id = await queue.delay();
  const waiting = json('show', id, '--wait', '5m');
  const { state, due } = await json('show', id);
  assert.deepEqual([state, due], ['scheduled', (await queue.client.schedules.describe('delayed')).nextDue]);
  assert.equal((await job('show', id, '--wait', '1ms')).code, 1);
  assert.equal((await resolve(id)).state, 'pending');
  await refused(['retry', id], 1, /is scheduled, not dead/);
  await json('run', id);
  await queue.settle({ result: { total: 5 } });
  const done = await waiting;
  assert.deepEqual([done.id, done.result], [queue.idAt(0), { total: 5 }]);
  await queue.client.logs.trim('delayed', 1);
  assert.equal((await json('show', id)).outcome, 'done');
  assert.equal((await resolve(id)).offset, 0);
});

test('cancel accepts several ids, and continues after one that it refuses', async () => {
  const queue = await createQueue({ address }, 'several');
  const ids = [await queue.delay(), await queue.enqueue()];
  await refused(['cancel', queue.delayedId(5), ...ids], 1, /no longer remembers/);
  for (const id of ids) assert.equal((await json('show', id)).outcome, 'canceled');
  assert.equal((await resolve(ids[0])).state, 'canceled');
  assert.equal((await resolve(queue.delayedId(5))).code, 'WRONG_STATE');
});

test('the schedule commands and HTTP change a job by its id', async () => {
  const queue = await createQueue({ address }, 'actions');
  const schedule = (...args) => run(['schedule', ...args, '--to', address]);
  const post = async (id, action) =>
    (await fetch(`http://${address}/v1/jobs/${id}/${action}`, { method: 'POST' })).status;
  const [first, second, third] = [await queue.delay(), await queue.delay(), await queue.delay()];
  assert.equal((await schedule('cancel', 'actions', '0', first)).code, 2);
  assert.equal((await schedule('cancel', first)).code, 0);
  assert.equal(JSON.parse((await schedule('show', first)).stdout).outcome, 'canceled');
  assert.deepEqual([await post(second, 'retry'), await post(second, 'cancel')], [409, 204]);
  assert.deepEqual([await post(second, 'run'), await post(withTypo(third), 'run')], [409, 404]);
  assert.equal((await schedule('run', 'actions', third)).code, 0);
  await queue.settle({ action: 'dead' });
  assert.deepEqual([await post(third, 'retry'), await post(third, 'cancel')], [204, 204]);
  assert.equal((await queue.client.groups.describeJob('actions', 'tasks', 0)).outcome, 'canceled');
});

test('job show has the task, the key, the steps and the reason of a snooze', async () => {
  const queue = await createQueue({ address }, 'details');
  const id = await queue.enqueue();
  const checkpoints = [
    '{"seq":0,"fence":1,"logUid":""}',
    '{"seq":1,"step":"charge\\u001b[2J","value":{"value":[9007199254740993,"},"]},"emitted":0}',
    'not JSON',
    '{"seq":2,"step":"value"}',
    ...Array.from({ length: 150 }, (_, i) => JSON.stringify({ step: `page ${i}`, value: 'x'.repeat(1_000) })),
  ];
  await snoozeWithSteps(queue, 'details', checkpoints, 'waiting for\napproval');
  const shown = await json('show', id);
  const { task, key, snoozeReason, error, steps, stepsTruncated } = shown;
  assert.deepEqual([task, key, snoozeReason, error], ['invoice', 'acme', 'waiting for\napproval', '']);
  assert.deepEqual(
    steps.slice(0, 3).map(({ name, valueJson, valueTruncated }) => [name, valueJson, valueTruncated]),
    [
      ['charge\u001b[2J', '{"value":[9007199254740993,"},"]}', false],
      ['value', null, false],
      ['page 0', `"${'x'.repeat(199)}`, true],
    ],
  );
  assert.deepEqual([steps.length, stepsTruncated], [100, true]);
  const text = describeJob('details', 'tasks', shown);
  assert.match(text, /task +invoice\nkey +acme\nstate +snoozed\nsnooze reason +waiting for approval\n/);
  assert.match(text, /\ncharge.* \{"value":\[9007199254740993,/);
  assert.ok(!text.includes('\u001b'));

  await queue.client.groups.runJob('details', 'tasks', 0);
  await queue.settle({ action: 'dead' });
  await queue.client.logs.trim('details', 1);
  const dead = await json('show', 'details', 'tasks', '0');
  assert.deepEqual([dead.task, dead.steps, dead.snoozeReason], ['invoice', steps, undefined]);
});

test('cancel reaches a delayed job that becomes due during the call', async () => {
  const { client, delay } = await createQueue({ address }, 'race');
  const found = await JobById.find(client, await delay(), {});
  const cancel = client.schedules.cancel.bind(client.schedules);
  client.schedules.cancel = async (log, scheduleId) => {
    await client.schedules.run(log, scheduleId);
    await client.fetch(log, { from: 'earliest', maxWaitMs: 60_000 });
    return cancel(log, scheduleId);
  };
  assert.equal(await found.change('cancel'), 0);
  assert.equal((await found.status(0)).outcome, 'canceled');
});

test('the id of a deleted log does not reach the job that reuses its offset', async () => {
  const old = await createQueue({ address }, 'reused');
  const id = await old.enqueue();
  const bystander = await createQueue({ address }, 'bystander');
  const found = await JobById.find(bystander.client, id, {});
  await old.client.logs.delete('reused');
  const queue = await createQueue({ address }, 'reused');
  await queue.enqueue();
  await assert.rejects(found.change('cancel'), { code: 'LOG_CHANGED' });
  await refused(['cancel', id], 1, /does not belong to any log/);
  await refused(['cancel', 'reused', 'tasks', id], 1, /does not belong to the log "reused"/);
  assert.equal((await resolve(id)).code, 'LOG_NOT_FOUND');
  assert.equal((await queue.client.groups.describe('reused', 'tasks')).canceled, 0);
});

test('a malformed id changes nothing, and names may begin with job_', async () => {
  const queue = await createQueue({ address }, 'job_log', 'job_group');
  const id = await queue.enqueue();
  await refused(['cancel', id, withTypo(id)], 2, /wrong checksum/);
  await refused(['show', id.slice(0, 20)], 2, /must be "job_" followed by 40 characters/);
  await refused(['cancel', id, '--key', 'acme'], 2, /either job ids or --key/);
  await refused(['show', '7'], 2, /needs LOG GROUP OFFSET, or a job id/);
  assert.equal((await resolve(withTypo(id))).code, 'INVALID_ARGUMENT');
  assert.equal((await json('show', 'job_log', id)).group, 'job_group');
  assert.equal((await json('cancel', 'job_log', 'job_group', '--key', 'acme', '--yes')).changed, 1);
  await queue.client.groups.create('job_log', 'second');
  await refused(['show', id], 1, /must name its group/);
});

test('an id grants no permission, and does not reveal its log', async () => {
  const cwd = temporaryFolder();
  const tokens = {};
  for (const name of ['boss', 'web', 'guest'])
    tokens[name] = (await run(['token', 'create', name], { cwd })).stdout.trim();
  const rules = ['boss, *, admin', 'boss, *, produce', 'web, payroll, produce', 'guest, other, produce'];
  writeFileSync(join(cwd, 'policy.csv'), rules.map((rule) => `p, ${rule}\n`).join(''));
  const args = ['--tokens', 'tokens.csv', '--policy', 'policy.csv', '--no-local-identity'];
  const server = await serve({ cwd, args });
  const id = await (await createQueue({ address: server.address, token: tokens.boss }, 'payroll')).delay();
  const asWeb = ['--to', server.address, `--token=${tokens.web}`];
  await refused(['cancel', id, ...asWeb], 1, /FORBIDDEN/);
  const { state, due } = await json('show', id, ...asWeb);
  assert.deepEqual([state, due], ['scheduled', null]);
  const hidden = await resolve(id, server.address, { authorization: `Bearer ${tokens.guest}` });
  assert.equal(hidden.status, 404);
  assert.doesNotMatch(hidden.message, /payroll/);
});

test.run();
