// A release without job searches refuses a filter, directly and as the leader behind a newer node.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { errorOf, job, Queue, range } from '../features/groups/search/support.ts';
import { TestCluster, transferLeader } from '../support/cluster.ts';
import { endAll, run, serve } from '../support/sidecar.ts';
import { current, testEachRelease, untilHealthy, withClient } from './release.ts';

const test = suite('releases/job-search');
test.after.each(endAll);

async function checkMixedCluster({ program }) {
  const cluster = await TestCluster.prepare(3, { program });
  const [newer, older] = cluster.nodes;
  newer.options = {};
  await cluster.startAll();
  await withClient(current, newer.address, async (client) => {
    const queue = await Queue.create(client, [job('other'), job('acme')]);
    await queue.fail(2);
    await untilHealthy(cluster);
    await transferLeader(client, queue.log, older.name);
    assert.match((await errorOf(queue.find({ key: 'acme' }))).code, /UNKNOWN_OP|UNSUPPORTED_FEATURE/);
    for (const { address } of [older, newer]) {
      const command = (verb, ...args) => run(['job', verb, queue.log, 'mail', ...args, '--to', address]);
      for (const [verb, ...args] of [['list'], ['discard', '--yes']]) {
        const { code, stdout, stderr } = await command(verb, '--key', 'acme', ...args);
        assert.equal([code, stdout], [1, '']);
        assert.match(stderr, /install the current release|upgrade the server/);
      }
      assert.is((await command('list')).stdout.trim().split('\n').length, 2);
    }
    await transferLeader(client, queue.log, newer.name);
    assert.is((await queue.call('retryJobs', await queue.call('findJobs', { key: 'acme' }))).changed, 1);
    await transferLeader(client, queue.log, older.name);
    assert.equal(await queue.work(1), [1]);
  });
}

testEachRelease(
  test,
  'it refuses filters, and applies the bulk retry of a newer leader',
  checkMixedCluster,
  ({ version }) => version === '0.5.0',
);

async function checkRollback({ program }) {
  const first = await serve({ program });
  const { dataDir } = first;
  await first.end();
  const newer = await serve({ dataDir });
  const log = await withClient(current, newer.address, async (client) => {
    const queue = await Queue.create(client, [job('other'), ...range(11_000).map(() => job('acme'))]);
    await queue.fail(11_001);
    const found = await queue.call('summarizeJobs', { key: 'acme' });
    assert.is((await queue.call('discardJobs', found)).changed, 11_000);
    return queue.log;
  });
  await newer.end();
  await withClient(current, (await serve({ program, dataDir })).address, async (client) => {
    const queue = new Queue(client, log);
    assert.is((await queue.call('retryDead')).retried, 1);
    assert.equal(await queue.work(1), [0]);
  });
}

testEachRelease(
  test,
  'it opens a group that has discarded more dead letters out of order than its own limit',
  checkRollback,
  ({ version }) => version === '0.5.0',
);

test.run();
