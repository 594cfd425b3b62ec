// What an application does at a deploy: the old workers shut down, and the new code ensures its groups.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { JobError } from '../../../src/client/client.ts';
import { until } from '../../support/sidecar.ts';
import { aborted, failureOf, withSidecar } from './support.ts';

const test = suite('client/groups/deploy');
withSidecar(test);

test('a job that the shutdown timeout interrupts uses no attempt', async ({ client, jobs }) => {
  const log = await jobs(['interrupted', 'returned', 'dead'], { maxAttempts: 1, delayMs: 60_000 });
  const stop = new AbortController();
  const reasons = [];
  let running = 0;
  const handler = async ({ value }, { signal }) => {
    running += 1;
    await aborted(signal);
    reasons.push(signal.reason.code);
    if (String(value) === 'dead') throw new JobError('no such user', { action: 'dead' });
    if (String(value) === 'interrupted') throw signal.reason;
  };
  const options = { parallel: 3, signal: stop.signal, shutdownTimeoutMs: 50, onError: () => undefined };
  const working = client.work(log, 'g', handler, options);
  await until(() => running === 3);
  stop.abort();
  await working;
  assert.equal(reasons, Array(3).fill('SHUTTING_DOWN'));
  const claims = await client.claim(log, 'g', { limit: 3, maxWaitMs: 5_000 });
  assert.equal(
    claims.map(({ record, attempt }) => [String(record.value), attempt]),
    [
      ['interrupted', 1],
      ['returned', 1],
    ],
  );
  assert.is((await client.groups.describe(log, 'g')).done, 0);
});

test('ensureGroup creates a group once, however many call it', async ({ client, jobs }) => {
  const log = await jobs(['old']);
  const ensure = (maxAttempts) => client.ensureGroup(log, 'new', { from: 'next', maxAttempts });
  const results = await Promise.all([3, 3, 4, 4].map(ensure));
  assert.is(results.filter(({ created }) => created).length, 1);
  assert.is((await client.groups.describe(log, 'new')).backlog, 0);
});

test('ensureGroup alters only the given settings, also back to the first ones', async ({ client, jobs }) => {
  const log = await jobs(['a'], { maxAttempts: 3 });
  await client.groups.alter(log, 'g', { paused: true, labels: { team: 'mail' } });
  const settings = { from: 'next', delayMs: 1, maxAttempts: 5, labels: { release: '2' } };
  const { changed } = await client.ensureGroup(log, 'g', settings);
  assert.equal(changed, ['maxAttempts', 'labels']);
  assert.equal(await client.ensureGroup(log, 'g', settings), { created: false, changed: [] });
  await client.ensureGroup(log, 'g', { delayMs: 1, maxAttempts: 3 });
  const { maxAttempts, paused, backlog, labels } = await client.groups.describe(log, 'g');
  assert.equal([maxAttempts, paused, backlog, { ...labels }], [3, true, 1, { team: 'mail', release: '2' }]);
});

test('ensureGroup refuses another byKey, and changes nothing', async ({ client, jobs }) => {
  const log = await jobs([]);
  const error = await failureOf(client.ensureGroup(log, 'g', { byKey: true, maxAttempts: 2 }));
  assert.is(error.code, 'GROUP_EXISTS');
  assert.is((await client.groups.describe(log, 'g')).maxAttempts, 10);
});

test.run();
