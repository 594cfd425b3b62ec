// Handovers between real processes, also beside a release. A handover takes over a minute, so the pairs
// run concurrently.
import { setTimeout as sleep } from 'node:timers/promises';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { post, valuesOf } from '../features/bucket/processes.ts';
import { S3Mock } from '../support/s3-mock.ts';
import { endAll, serve, spawnSidelog, until } from '../support/sidecar.ts';
import { readValues } from '../support/clients.ts';
import { current, testEachRelease, withClient } from './release.ts';

const test = suite('releases/bucket-handover');
const HANDOVER_MS_MAX = 240_000;

let store: S3Mock;

test.before.each(async () => {
  store = await S3Mock.start();
});

test.after.each(async () => {
  await endAll();
  store.close();
});

const serveAt = ({ program }, prefix) =>
  serve({ program, args: ['--bucket', store.url(prefix)], env: store.env });
const accepts = (server, value) =>
  post(server, 'default', value).then(
    ({ ok }) => ok,
    () => false,
  );

/** Starts an old node and its successor. The build `creator` determines the bucket's active version. */
async function rollOut(prefix, creator, oldBuild, newBuild) {
  const first = await serveAt(creator, prefix);
  assert.ok(await accepts(first, 'before'));
  const old = oldBuild === creator ? first : await first.end().then(() => serveAt(oldBuild, prefix));
  return { old, next: await serveAt(newBuild, prefix) };
}

/** Rejects when the server exits. The server ends each response after a minute. */
async function followEvents({ address }) {
  for (;;) {
    const response = await fetch(`http://${address}/v1/stream/default?offset=now&live=sse`);
    assert.is(response.status, 200);
    await response.text();
    // With this delay, the requests alone are too infrequent to keep the owner in place.
    await sleep(30_000, null, { ref: false });
  }
}

async function expectHealing({ old }, values) {
  await until(async () => (await accepts(old, 'after')) || sleep(500, false), HANDOVER_MS_MAX);
  assert.equal(await valuesOf(old, 'default'), [...values, 'after']);
}

testEachRelease(
  test,
  'failed rollouts heal in both directions, and only open requests keep an owner in place',
  async (release) => {
    const subscribed = await rollOut('subscribed', current, current, current);
    const consumer = spawnSidelog(['consume', 'default', '--follow', '--to', subscribed.next.address]);
    const streaming = await rollOut('streaming', current, current, current);
    followEvents(streaming.next).catch(() => {});
    const staying = [subscribed, streaming];
    const traffic = setInterval(() => staying.map(({ old }) => accepts(old, 'rejected')), 2_000).unref();

    const upgrade = await rollOut('upgrade', release, release, current);
    assert.ok(await accepts(upgrade.next, 'one request'));
    const rollback = await rollOut('rollback', release, current, release);
    const idle = await rollOut('idle', current, current, current);
    await withClient(current, idle.next.address, async (client) => {
      await readValues(client, 'default');
      await Promise.all([
        expectHealing(upgrade, ['before', 'one request']),
        expectHealing(rollback, ['before']),
        expectHealing(idle, ['before']),
      ]);
    });
    clearInterval(traffic);
    assert.is(consumer.exitCode, null);
    for (const { next } of staying) assert.not.match(next.output.stderr, 'handing the bucket over');
    consumer.kill();
  },
);

test.run();
