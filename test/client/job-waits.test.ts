// More waits for jobs than a connection has long polls.
import { getEventListeners } from 'node:events';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../src/client/client.ts';
import { LocalError } from '../../src/client/errors.ts';
import { RequestLimiter } from '../../src/client/groups/request-limiter.ts';
import { withClient } from '../support/clients.ts';
import { endAll, serve } from '../support/sidecar.ts';

const test = suite('waits for jobs');
test.after.each(endAll);

const JOBS = 2_000;
const outcomeOf = (wait) =>
  wait.then(
    ({ outcome }) => outcome,
    ({ code }) => code,
  );
const distinct = async (waits) => [...new Set(await Promise.all(waits))];

async function withWaits(options, use) {
  const server = await serve();
  await withClient(server.address, async (client) => {
    await client.ensureGroup('default', 'g');
    await client.produce('default', Array(JOBS + 1).fill({ value: 'x' }));
    const wait = (offset, how) => outcomeOf(client.groups.waitForJob('default', 'g', offset, how));
    const waits = Array.from({ length: JOBS }, (_, offset) => wait(offset, options));
    await use({ client, wait, waits });
  });
}

test('waits leave long polls for fetches and claims, and all get their outcome', () =>
  withWaits({}, async ({ client, waits }) => {
    const fetches = Array.from({ length: 100 }, () =>
      client.fetch('default', { from: 'next', maxWaitMs: 50 }),
    );
    await Promise.all(fetches);
    await client.work('default', 'g', () => undefined, { parallel: 100, untilEmpty: true });
    assert.equal(await distinct(waits), ['done']);
  }));

test('a wait ends at its deadline or outcome while the others continue until the client closes', () =>
  withWaits({}, async ({ client, wait, waits }) => {
    const last = wait(JOBS);
    assert.is(await wait(JOBS, { maxWaitMs: 100 }), null);
    await client.groups.cancelJob('default', 'g', JOBS);
    assert.is(await last, 'canceled');
    await client.close();
    assert.equal(await distinct(waits), ['CLIENT_CLOSED']);
  }));

test('one signal cancels all waits through one listener', () => {
  const controller = new AbortController();
  return withWaits({ signal: controller.signal }, async ({ client, wait, waits }) => {
    await client.ping();
    assert.is(getEventListeners(controller.signal, 'abort').length, 1);
    controller.abort();
    assert.equal(await distinct(waits), ['CANCELED']);
    assert.is(getEventListeners(controller.signal, 'abort').length, 0);
    assert.is(await wait(0, { maxWaitMs: 1 }), null);
  });
});

test('a wait continues when fetches use every long poll', async () => {
  await withClient((await serve()).address, async (client) => {
    await client.ensureGroup('default', 'g');
    await client.produce('default', { value: 'x' });
    const fetches = Array.from({ length: 256 }, () =>
      client.fetch('default', { from: { offset: 1 }, maxWaitMs: 600_000 }),
    );
    await client.ping();
    assert.is(await outcomeOf(client.groups.waitForJob('default', 'g', 0, { maxWaitMs: 200 })), null);
    await client.produce('default', { value: 'y' });
    await Promise.all(fetches);
  });
});

test('a wait on a log that the client has not seen does not continue in a replacement', async () => {
  const [first, second] = await Promise.all([serve(), serve()]);
  for (const server of [first, second]) {
    await withClient(server.address, async (other) => {
      await other.ensureGroup('default', 'g');
      await other.produce('default', { value: 'x' });
      if (server === second) await other.groups.cancelJob('default', 'g', 0);
    });
  }
  const client = await connect(first.address);
  const waiting = outcomeOf(client.groups.waitForJob('default', 'g', 0));
  await client.groups.waitForJob('default', 'g', 0, { maxWaitMs: 50 });
  await Promise.all([first.end('SIGKILL'), second.end()]);
  await serve({ dataDir: second.dataDir, listen: first.address });
  const outcome = await waiting;
  await client.close();
  assert.is(outcome, 'LOG_CHANGED');
});

test('a timeout fails the queued polls of its log, and does not affect other logs', async () => {
  const limiter = new RequestLimiter(1);
  const poll = (log) => outcomeOf(limiter.run(log, undefined, async () => ({ outcome: 'done' })));
  let fail: (error: Error) => void;
  const first = outcomeOf(limiter.run('a', undefined, () => new Promise((_, reject) => (fail = reject))));
  const queued = poll('a');
  assert.is(await poll('b'), 'done');
  fail(new LocalError('TIMED_OUT', 'no response', 'none'));
  assert.equal([await first, await queued, await poll('a')], ['TIMED_OUT', 'TIMED_OUT', 'done']);
});

test.run();
