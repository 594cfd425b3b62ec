// Following a key from Python and Go while servers are killed and restarted, or lack that feature.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { withClient } from '../support/clients.ts';
import { TestCluster } from '../support/cluster.ts';
import { endAll, hasProgram, serve, skipUnless } from '../support/sidecar.ts';
import { proxyWithoutFeatures } from './missing-features.ts';
import { eventually, GO, Program, PYTHON } from './support.ts';

const test = suite('libraries/follow-key');
const hasToolchains = () => skipUnless(hasProgram('python3') && hasProgram('go'), 'it needs python3 and go');

test.after.each(endAll);

let built = null;
function programs() {
  built ??= Promise.all([PYTHON.build(), GO.build()]);
  return built;
}

/** Starts three followers of the key k. `round` appends records, and checks all that each has printed. */
async function startFollowers(client, to) {
  const [python, go] = await programs();
  const start = (program, command) => new Program(program, [command, 'chat', 'k'], { SIDELOG_TO: to });
  const followers = [start(python, 'follow_key'), start(python, 'follow_key_async'), start(go, 'follow_key')];
  const expected = [];
  return async function round() {
    for (let i = 0; i < 10; i++) {
      const value = String(expected.length);
      const records = ['k', 'other'].map((key) => ({ key, value }));
      await client.produce('chat', records, { idempotencyKey: value });
      expected.push(value);
    }
    for (const follower of followers) {
      await follower.says(expected.at(-1));
      assert.equal(follower.lines, expected);
    }
  };
}

test('followers get each record once across a failover, a shutdown and a restart of all nodes', async () => {
  if (!hasToolchains()) return;
  const cluster = await TestCluster.start(3);
  await withClient(cluster.addresses.join(), async (client) => {
    await client.logs.create('chat', { keyIndex: true });
    await cluster.voters('chat', 3);
    const leader = await cluster.leaderOf('chat');
    const round = await startFollowers(client, [...new Set([leader.address, ...cluster.addresses])].join());
    await round();
    await Promise.all([round(), leader.end('SIGKILL')]);
    await leader.start();
    await Promise.all([round(), cluster.nodes.find((node) => node !== leader).end('SIGTERM')]);
    await cluster.stopAll('SIGKILL');
    await cluster.startAll();
    await round();
  });
});

test('followers poll a server that cannot follow a key, which also refuses a limit per key', async () => {
  if (!hasToolchains()) return;
  const { address } = await serve();
  const proxy = await proxyWithoutFeatures(address, 'followKey');
  await withClient(address, async (client) => {
    await client.logs.create('chat', { keyIndex: true });
    for (const command of await programs()) {
      const refused = new Program(command, ['limit_per_key', 'chat', 2], { SIDELOG_TO: proxy.address });
      await refused.endsWith(1);
      assert.match(refused.stderr, 'failed with UNSUPPORTED_FEATURE');
    }
    assert.equal(await client.groups.list('chat'), []);
    const round = await startFollowers(client, proxy.address);
    await round();
    // Each follower sends at most two requests without a pause, so 12 requests include a whole pause.
    const [before, startedMs] = [proxy.writes.length, performance.now()];
    await eventually(() => proxy.writes.length >= before + 12);
    assert.ok(performance.now() - startedMs >= 450, 'the followers pause between polls');
    await round();
  });
});

test.run();
