// The permission `jobs` allows canceling, retrying and running jobs, and nothing else that `admin` allows.
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import { type Client, connect, Queue } from '../../src/client/client.ts';
import { FilePolicy } from '../../src/serve/permissions/policy.ts';
import { parseRules } from '../../src/serve/permissions/rules.ts';
import { cleanUp, createQueue, snoozeWithSteps } from '../cli/groups/job-id-queue.ts';
import { run, serve } from '../support/in-process.ts';
import { temporaryFolder, until } from '../support/sidecar.ts';

const test = suite('access/jobs-permission');
const RULES = ['boss, *, admin', 'boss, *, produce', 'boss, *, consume', 'desk, shop*, jobs'];
const cwd = temporaryFolder();
const tokens = {};
let address: string;
let desk: Client;

test.before(async () => {
  for (const name of ['boss', 'desk', 'reader'])
    tokens[name] = (await run(['token', 'create', name], { cwd })).stdout.trim();
  const rules = [...RULES, 'reader, shop-steps, consume'];
  writeFileSync(join(cwd, 'policy.csv'), rules.map((rule) => `p, ${rule}\n`).join(''));
  const args = ['--tokens', 'tokens.csv', '--policy', 'policy.csv', '--no-local-identity'];
  ({ address } = await serve({ cwd, args: [...args, '--audit-log', 'audit'] }));
  desk = await connect({ address, token: tokens.desk });
});
test.after(async () => {
  await desk.close();
  await cleanUp();
});

const queueOfBoss = (log) => createQueue({ address, token: tokens.boss }, log);
const isForbidden = { code: 'FORBIDDEN' };

test('jobs changes single jobs, selected jobs and the delayed jobs of others, and is audited', async () => {
  const queue = await queueOfBoss('shop');
  await queue.enqueue();
  await queue.settle({ action: 'dead' });
  await desk.groups.retryJob('shop', 'tasks', 0);
  await queue.settle({ action: 'dead' });
  assert.equal((await desk.groups.retryDead('shop', 'tasks')).retried, 1);
  const found = await queue.client.groups.summarizeJobs('shop', 'tasks', { state: 'waiting' });
  assert.equal((await desk.groups.cancelJobs('shop', 'tasks', found)).changed, 1);

  const tasks = new Queue('shop', { connection: { address, token: tokens.desk } });
  for (const id of [await queue.delay(), await queue.enqueue()]) assert.equal(await tasks.cancel(id), true);
  await tasks.close();
  const headers = { authorization: `Bearer ${tokens.desk}` };
  const url = `http://${address}/v1/jobs/${await queue.delay()}/run`;
  assert.equal((await fetch(url, { method: 'POST', headers })).status, 204);
  const audit = () => readFileSync(join(cwd, 'audit'), 'utf8');
  await until(() => /"allowed".*"desk".*RUN_SCHEDULED/.test(audit()));
  assert.match(audit(), /"allowed".*"desk".*CHANGE_JOB.*"retry"/);
});

test('jobs cannot discard, purge, delete, read or append', async () => {
  const queue = await queueOfBoss('shop-eu');
  await queue.enqueue();
  await queue.settle({ action: 'dead' });
  const found = await queue.client.groups.summarizeJobs('shop-eu', 'tasks', { state: 'dead' });
  const { groups, logs, schedules } = desk;
  await assert.rejects(groups.discardJob('shop-eu', 'tasks', 0), isForbidden);
  await assert.rejects(groups.discardJobs('shop-eu', 'tasks', found), isForbidden);
  await assert.rejects(groups.discardDead('shop-eu', 'tasks'), isForbidden);
  await assert.rejects(groups.purge('shop-eu', 'tasks'), isForbidden);
  await assert.rejects(groups.delete('shop-eu', 'tasks'), isForbidden);
  await assert.rejects(schedules.cancelAll('shop-eu'), isForbidden);
  await assert.rejects(logs.delete('shop-eu'), isForbidden);
  await assert.rejects(desk.fetch('shop-eu'), isForbidden);
  await assert.rejects(desk.schedule('shop-eu', [{ value: 'x' }], { afterMs: 1 }), isForbidden);
  await assert.rejects(groups.cancelJob('default', 'tasks', 0), /it needs admin or jobs/);
});

test('job show hides the record, the reason of a snooze and the steps without consume on their logs', async () => {
  const queue = await queueOfBoss('shop-steps');
  const id = await queue.enqueue();
  await snoozeWithSteps(queue, 'shop-steps', ['{"seq":1,"step":"charge"}'], 'approval');
  for (const [name, task, snoozeReason] of [['desk'], ['reader', 'invoice', 'approval']]) {
    const { stdout } = await run(['job', 'show', id, '--to', address, `--token=${tokens[name]}`]);
    const shown = JSON.parse(stdout);
    assert.deepEqual([shown.task, shown.snoozeReason, shown.steps], [task, snoozeReason, undefined]);
    assert.match(shown.detailsError, /^FORBIDDEN: .*consume/);
  }
});

test('a changed policy tells jobs apart from the other permissions', () => {
  const grants = ['produce', 'consume', 'jobs', 'admin'];
  const lines = grants.flatMap((grant) => [`p, desk, shop, ${grant}`, `p, desk, shop*, ${grant}`]);
  for (const before of lines) {
    for (const after of lines.filter((line) => line.split(' ').at(-1) !== before.split(' ').at(-1))) {
      const hasLost = new FilePolicy(parseRules(before)).replace(parseRules(after));
      assert.ok(hasLost('desk'), `${before} was replaced by ${after}`);
    }
  }
});

test.run();
