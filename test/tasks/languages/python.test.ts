// The TypeScript and Python libraries share jobs, ids, checkpoints and output.
import { execFile } from 'node:child_process';
import { resolve } from 'node:path';
import { promisify } from 'node:util';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { JobError } from '../../../src/client/client.ts';
import { buildRelease, hasHistory, NO_HISTORY, RELEASES } from '../../releases/builds.mjs';
import { skipUnless } from '../../support/skip.ts';
import { drain, failureOf, start, stopAll } from '../queues.ts';

const test = suite('tasks/languages/python');
test.after.each(stopAll);

const VALUES = ['é🚚\u2028\0"', '\ud800', 2 ** 53 - 1, -0.1, 1e300, null, false, 0, '', { ключ: [null] }];
const OPTIONS = { key: 'société 🚚', headers: { note: 'é' } };

async function startBoth(options = {}) {
  const { server, client, queue: open } = await start(options);
  const env = { PATH: process.env.PATH, PYTHONPATH: resolve('clients/python'), SIDELOG_TO: server.address };
  const python = async (name, ...args) => {
    const command = ['-B', 'test/tasks/languages/peer.py', 'shared', name, JSON.stringify(args)];
    return JSON.parse((await promisify(execFile)('python3', command, { env, timeout: 120_000 })).stdout);
  };
  const queue = open('shared');
  const echo = queue.task('echo', (value) => value);
  const relay = queue.task('relay', async (value, job) => {
    const { key, ...stored } = await job.step('étape 🚚', async ({ idempotencyKey }) => {
      await job.step('inner', () => job.emit('typescript'));
      await job.emit(value);
      return { by: 'typescript', value, key: idempotencyKey };
    });
    await job.step('no value', () => assert.is(stored.by, 'typescript'));
    if (stored.by === 'typescript') throw new JobError('the other language continues', { action: 'dead' });
    assert.type(key, 'string');
    return { ...stored, id: job.id, tenant: job.key, headers: { note: job.headers.note } };
  });
  return { client, queue, echo, relay, python };
}

const relayed = (by, id) => ({ by, value: VALUES, id, tenant: OPTIONS.key, headers: OPTIONS.headers });

test('each language runs the jobs of the other and reads its results', async () => {
  const { queue, echo, python } = await startBoth();
  const ids = (await python('enqueue', 'echo', VALUES, {})).map(({ id }) => id);
  await drain(queue);
  assert.equal(await python('results', ids), VALUES);
  const jobs = await echo.enqueueMany([...VALUES, undefined]);
  await python('work');
  const expected = [...VALUES.map((value) => value ?? undefined), undefined];
  assert.equal(await Promise.all(jobs.map(({ id }) => echo.result(id))), expected);
  assert.match((await failureOf(python('enqueue_nan'))).stderr, 'must be JSON');
});

test('Python continues the checkpoints and the output of TypeScript', async () => {
  const { client, queue, relay, python } = await startBoth();
  const { id } = await relay.enqueue(VALUES, OPTIONS);
  await drain(queue);
  await client.groups.retryDead('shared', 'tasks');
  await python('work');
  assert.equal(await relay.result(id), relayed('typescript', id));
  const events = [];
  for await (const event of queue.output(id)) events.push(event.value ?? event.state ?? event.type);
  assert.equal(events, ['typescript', VALUES, 'reset', 'typescript', VALUES, 'done']);
});

test('TypeScript continues the checkpoints of Python, and replays big integers exactly', async () => {
  const { client, queue, relay, python } = await startBoth();
  const [{ id }] = await python('enqueue', 'relay', [VALUES], OPTIONS);
  await python('work');
  await client.groups.retryDead('shared', 'tasks');
  await drain(queue);
  assert.equal(await relay.result(id), relayed('python', id));
  const attempt = ['python', VALUES, 'exact'];
  assert.equal(await python('output', id), [...attempt, 'reset', ...attempt, 'done']);
});

test('idempotency keys, delayed ids and links are the same in both languages', async () => {
  const { queue, echo, python } = await startBoth();
  const { id } = await echo.enqueue(VALUES, { ...OPTIONS, idempotencyKey: 'clé' });
  const repeated = await python('enqueue', 'echo', [VALUES], { ...OPTIONS, idempotency_key: 'clé' });
  assert.equal(repeated, [{ id, duplicate: true }]);
  const [delayed] = await python('enqueue', 'echo', [1], { after: 3600, idempotency_key: 'later' });
  assert.is((await echo.enqueue(1, { afterMs: 3_600_000, idempotencyKey: 'later' })).id, delayed.id);
  assert.is(await python('cancel', delayed.id), true);
  assert.is((await queue.status(delayed.id)).state, 'canceled');
  const [secret, expiresMs] = ['s'.repeat(32), 4e12];
  assert.is(
    await python('link', id, secret, expiresMs),
    queue.link(id, { secret, expiresAt: new Date(expiresMs) }),
  );
});

test('a server of release 0.5 refuses a Python queue before anything is created', async () => {
  if (!skipUnless(hasHistory(), NO_HISTORY)) return;
  const { commit } = RELEASES.find(({ version }) => version === '0.5.0');
  const { client, python } = await startBoth({
    program: [process.execPath, `${buildRelease(commit)}/dist/sidelog.cjs`],
  });
  assert.match((await failureOf(python('enqueue', 'echo', [1], {}))).stderr, 'needs sidelog 0.6');
  assert.match((await failureOf(python('work'))).stderr, 'needs sidelog 0.6');
  assert.is((await failureOf(client.logs.describe('shared'))).code, 'LOG_NOT_FOUND');
});

test.run();
