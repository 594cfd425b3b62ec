// A host is rolled back to a snapshot, so a majority goes on without records that were acked. The replica
// that still has them is set aside, not cut.
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { listSetAside } from '../../src/replica/catch-up/set-aside.ts';
import { trimRequest, trimResponse } from '../../src/wire/messages.ts';
import { Op } from '../../src/wire/ops.ts';
import { kill, replicaOn, Story } from '../sim/story.ts';
import { run, serve } from '../support/in-process.ts';
import { temporaryFolder } from '../support/sidecar.ts';

const test = suite('cluster/rolled-back');

const LOG = 'orders';

async function stop(story, node) {
  node.stop();
  await story.until(() => node.process === null);
}

/** n1 is stopped, and alone has `lost` from offset 1 on. The others have elected a leader. */
async function rolledBack(lost) {
  const story = await new Story(3).start();
  const [n1, n2, n3] = story.nodes;
  await story.create(n1, LOG);
  await story.transfer(LOG, n1);
  await story.produce(n1, LOG, 'common');
  await story.pass(1);
  const snapshot = n3.disk.after({ mode: 'process', keep: 'all' });
  kill(n2);
  for (const value of lost) await story.produce(n1, LOG, value);
  kill(n3);
  await story.pass(2);
  await stop(story, n1);
  n3.disk = snapshot;
  n2.start();
  n3.start();
  await story.pass(5);
  return { story, n1, n2 };
}

/** Returns its folder. */
async function assertSetAside(story, node, lost) {
  const found = await story.finish(listSetAside(node.disk));
  const ranges = found.map(({ log, firstOffset, lastOffset }) => [log, firstOffset, lastOffset]);
  assert.equal(ranges, [[LOG, 1, lost.length]]);
  return found[0].folder;
}

/** Copies a folder of a simulated disk to the real one. */
async function copyOut(story, disk, from, to) {
  const names = await story.finish(disk.list(from)).catch(() => null);
  if (names === null) return writeFileSync(to, disk.contents(from));
  mkdirSync(to);
  for (const name of names) await copyOut(story, disk, `${from}/${name}`, join(to, name));
}

test('what was set aside is restored like a backup, and read', async () => {
  const lost = ['acked 0', 'acked 1'];
  const { story, n1 } = await rolledBack(lost);
  n1.start();
  await story.pass(10);
  const [kept, dataDir] = ['kept', 'data'].map((name) => join(temporaryFolder(), name));
  await copyOut(story, n1.disk, await assertSetAside(story, n1, lost), kept);
  const restored = await run(['restore', kept, '--data-dir', dataDir]);
  assert.is(restored.code, 0, restored.stderr);
  const server = await serve({ dataDir });
  const { stdout } = await run(['consume', LOG, '--from', '1', '--to', server.address]);
  await server.end();
  assert.is(stdout.toString(), 'acked 0\nacked 1\n');
});

for (const [lostCount, newCount] of [
  [1, 0],
  [1, 5],
  [5, 1],
]) {
  test(`${lostCount} acked records that gave way to ${newCount} others are set aside`, async () => {
    const lost = Array.from({ length: lostCount }, (_, i) => `acked ${i}`);
    const { story, n1, n2 } = await rolledBack(lost);
    for (let i = 0; i < newCount; i++) await story.produce(n2, LOG, `other ${i}`);
    n1.start();
    await story.pass(10);
    await assertSetAside(story, n1, lost);
    assert.is(story.cluster.unfinished(), '');
    await story.produce(n1, LOG, 'last');
    await story.transfer(LOG, n1);
    await story.pass(1);
    assert.equal(await story.read(n1, LOG), await story.read(n2, LOG));
    assert.is(replicaOn(n1, LOG).committedEnd, newCount + 2);
    await stop(story, n1);
    n1.start();
    await story.pass(3);
    await assertSetAside(story, n1, lost);
  });
}

test('a replica that only lags behind a trim is replaced, and nothing is set aside', async () => {
  const { story, n1, n2 } = await rolledBack([]);
  for (let i = 0; i < 40; i++) await story.produce(n2, LOG, 'x'.repeat(60_000));
  await story.call(n2, Op.TRIM, trimRequest, { log: LOG, offset: 39 }, trimResponse);
  await story.until(() => replicaOn(story.leaderOf(LOG), LOG).log.firstOffset > 1);
  n1.start();
  await story.until(() => replicaOn(n1, LOG)?.committedEnd === 41);
  assert.is(n1.node.counters.snapshotsInstalled, 1);
  assert.equal(await story.finish(listSetAside(n1.disk)), []);
});

test.run();
