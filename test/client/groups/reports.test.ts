// An attempt that the server counts as failed reaches `onError`, even if its handler returns normally.
import { spawnSync } from 'node:child_process';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Queue } from '../../../src/client/client.ts';
import { BUILT } from '../../support/sidecar.ts';
import { aborted, block, withSidecar } from './support.ts';

const test = suite('client/groups/reports');
// The server must keep running while a handler blocks this thread.
withSidecar(test, [], { ownProcess: true });

const LIMIT_MS = 300;

async function reportedCodes(work): Promise<string[]> {
  const codes: string[] = [];
  await work({ untilEmpty: true, onError: (error) => codes.push(error.code) });
  return codes;
}

test('a handler that returns after its timeout is reported once', async ({ client, jobs }) => {
  const log = await jobs(['a'], { maxAttempts: 1, timeoutMs: LIMIT_MS });
  const codes = await reportedCodes((options) =>
    client.work(log, 'g', (_, job) => aborted(job.signal), options),
  );
  assert.equal(codes, ['TIMED_OUT']);
});

test('a handler that blocks the event loop beyond its timeout is reported', async ({ client, jobs }) => {
  const log = await jobs(['a'], { maxAttempts: 1, timeoutMs: LIMIT_MS });
  const codes = await reportedCodes((options) => client.work(log, 'g', () => block(2 * LIMIT_MS), options));
  assert.equal(codes, ['TIMED_OUT']);
});

test('a job that dies of an expired lease while its handler blocks is reported', async (context) => {
  const { client, server, jobs } = context;
  const log = await jobs(['a'], { maxAttempts: 1, leaseMs: LIMIT_MS });
  const waitForEnd = [BUILT, 'job', 'show', log, 'g', '0', '--wait', '30s', '--to', server.address];
  const handler = () => void spawnSync(process.execPath, waitForEnd);
  assert.equal(await reportedCodes((options) => client.work(log, 'g', handler, options)), ['LEASE_LOST']);
  assert.is((await client.groups.describe(log, 'g')).dead, 1);
});

test('a task that returns after its timeout is reported', async ({ server }) => {
  const settings = { maxAttempts: 1, timeoutMs: LIMIT_MS };
  const queue = new Queue('late', { ...settings, connection: { address: server.address } });
  await queue.task('slow', (_, job) => aborted(job.signal)).enqueue();
  const codes = await reportedCodes((options) => queue.work(options));
  await queue.close();
  assert.equal(codes, ['TIMED_OUT']);
});

test.run();
