// Nodes that start and stop: when they are ready, and what becomes of their leads and replicas.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { NONE } from '../../src/wire/limits.ts';
import type { SimNode } from '../sim/node/sim-node.ts';
import { kill, partOf, replicaOn, Story } from '../sim/story.ts';
import { TestCluster } from '../support/cluster.ts';
import type { ClusterNode } from '../support/cluster.ts';
import { endAll, run, until } from '../support/sidecar.ts';

const test = suite('cluster/coming-and-going');
test.after.each(endAll);

const WAIT_MS = 60_000;
type Three = [SimNode, SimNode, SimNode];

const isReady = ({ node }: SimNode): boolean => node?.cluster?.notReady === null;
const probeSays = ({ address }: ClusterNode, status: number) => until(async () => (await fetch(`http://${address}/readyz`, { method: 'HEAD' })).status === status, WAIT_MS);

for (const isWiped of [false, true]) {
  test(`a node that was ${isWiped ? 'wiped' : 'down'} is ready only when it has all that it missed, also of a log that is new to it`, async () => {
    const story = await new Story(3).start();
    const [late, other] = story.nodes as Three;
    kill(late);
    if (isWiped) late.wipe();
    await story.pass(3);
    await story.create(other, 'new');
    for (const log of ['default', 'new']) for (let i = 0; i < 20; i++) await story.produce(other, log, 'x'.repeat(50_000));
    late.start();
    await story.until(() => isReady(late));
    assert.equal(['default', 'new'].map((log) => replicaOn(late, log)?.committedEnd), [20, 20]);
  });
}

test('nodes that all start anew get ready, although one log has lost its majority', async () => {
  const story = await new Story(5).start();
  const [one, another] = story.cluster.hosts(story.cluster.catalog!.named('default'));
  const left = story.nodes.filter((node) => node !== one && node !== another);
  kill(...story.nodes);
  for (const node of left) node.start();
  await story.until(() => left.every(isReady), 10);
});

test('/readyz of a real node says 503 while the others are gone, and 200 when one is back', async () => {
  const cluster = await TestCluster.start(3);
  // The founder goes: its catalog may still say that it has the only vote.
  const second = cluster.nodes.find(({ server }) => server!.ready['firstStart'])!;
  const [first, third] = cluster.nodes.filter((node) => node !== second) as [ClusterNode, ClusterNode];
  await cluster.voters('default', 3);
  await until(async () => (await run(['cluster', 'status', '--to', first.address])).stdout.match(/"copies":3/g)?.length === 2, WAIT_MS);
  await probeSays(first, 200);
  await Promise.all([second.end(), third.end()]);
  await probeSays(first, 503);
  await until(async () => (await run(['status', '--to', first.address])).stdout.includes('too few nodes'), WAIT_MS);
  await second.start();
  for (const node of [first, second]) await probeSays(node, 200);
});

test('nodes that may open few files refuse a new log before any log fails', async () => {
  const story = await new Story(3, { openLogsLimit: 12 }).start();
  const [node] = story.nodes as Three;
  const logs = Array.from({ length: 9 }, (_, i) => `log${i}`);
  for (const log of logs) await story.create(node, log);
  assert.match(await story.create(node, 'more').then(String, String), /n\d may open too few files for another log/);
  for (const log of ['one', 'copy']) await story.create(node, log, { replication: 1 });
  kill(...story.nodes);
  await story.start();
  for (const log of [...logs, 'one', 'copy']) await story.produce(node, log, 'x');
});

test('a node that comes back gets its share of the leads, one by one; those that an operator has placed stay', async () => {
  const story = await new Story(3).start();
  const [back, other] = story.nodes as Three;
  const logs = Array.from({ length: 10 }, (_, i) => `log${i}`);
  const leads = (): number[] => story.nodes.map(({ load }) => load.leads);
  for (const log of logs) await story.create(other, log);
  kill(back);
  await story.pass(3);
  await story.start();
  await story.until(() => back.load.leads > 0);
  await story.pass(5);
  assert.ok(back.load.leads <= 2, 'one of each other node');
  await story.pass(50);
  assert.ok(Math.max(...leads()) - Math.min(...leads()) <= 2, leads().join());

  for (const log of logs) await story.transfer(log, other);
  await story.pass(80);
  assert.equal(logs.filter((log) => story.leaderOf(log) !== other), []);
});

test('of five servers that all want to leave, two do, one after the other, and every log keeps its copies and records', async () => {
  const story = await new Story(5).start();
  const [first] = story.nodes as Three;
  const logs = ['a', 'b', 'c', 'd', 'e'];
  for (const log of logs) {
    await story.create(first, log, { replication: log === 'a' ? 3 : 1 });
    await story.produce(first, log, log);
  }
  const leavers = (): string[] => [...story.cluster.catalog!.nodes.values()].filter(({ standing }) => standing === 'leaving').map(({ name }) => name);
  await story.finish(Promise.all(story.nodes.map(async (node) => {
    await partOf(node).leave();
    assert.ok(leavers().length <= 1);
    if (leavers().includes(node.name)) node.stop();
  })));
  await story.until(() => story.cluster.catalog!.nodes.size === 3);
  const left = story.nodes.filter(({ node }) => node !== null);
  for (const log of logs) assert.equal(await story.read(left[0]!, log), [`0:${log}`]);
  assert.equal(left.map((node) => replicaOn(node, 'a')?.committedEnd), [1, 1, 1]);
});

test('a node that is killed while it leaves, and started again, is a member as before', async () => {
  const story = await new Story(4).start();
  const [node] = story.nodes as Three;
  void partOf(node).leave();
  await story.until(() => story.cluster.catalog!.nodeNamed(node.name)!.standing === 'leaving');
  kill(node);
  await story.start();
  await story.until(() => isReady(node));
});

test('with --leave-on-term a real node leaves where there is a spare, and stays a member where there is none', async () => {
  const cluster = await TestCluster.prepare(4, { expect: 3, args: () => ['--leave-on-term'] });
  const [first, second, third, spare] = cluster.nodes as [ClusterNode, ClusterNode, ClusterNode, ClusterNode];
  const listed = (at: ClusterNode, count: number) => until(async () => (await at.ask((client) => client.describeCluster())).nodes.length === count, WAIT_MS);
  const ends = async (node: ClusterNode, words: string): Promise<void> => {
    const { output } = node.server!;
    assert.is(await node.end(), 0);
    await until(() => output.stderr.includes('"stopped"'));
    assert.ok(output.stderr.includes(words), output.stderr);
  };
  await Promise.all([first, second, third].map((node) => node.start(['--shutdown-grace', '30s'])));
  await cluster.voters('default', 3);
  assert.is((await run(['produce', 'default', '--to', first.address], { input: 'a\n' })).code, 0);
  await spare.start();
  await listed(first, 4);
  await ends(first, 'left the cluster');
  await listed(second, 3);
  await ends(second, 'no other server can take its place');
  await until(async () => (await spare.ask((client) => client.fetch('default', { from: 'earliest' }))).records.length === 1, WAIT_MS);
  await listed(third, 3);
});

test('a log that nobody writes to moves, although its followers were restarted since its last entry', async () => {
  const story = await new Story(3).start();
  const leader = story.leaderOf('default')!;
  for (const node of story.nodes.filter((one) => one !== leader)) {
    kill(node);
    await story.pass(3);
    await story.start();
  }
  const { directory } = partOf(leader);
  await story.finish(directory.alter(directory.find('default')!, { retainBytes: NONE, retainMs: NONE, replication: 1, compressions: 0 }));
  await story.until(() => story.cluster.unfinished() === '');
});

test('a leader below its reserve hands over, and records are taken again', async () => {
  const story = await new Story(3, { reserveBytes: 1 << 22 }).start();
  const full = story.leaderOf('default')!;
  full.disk.totalBytes = full.disk.usedBytes + (1 << 21);
  await story.until(() => (story.leaderOf('default') ?? full) !== full, 5);
  await story.produce(full, 'default', 'a');
});

test.run();
