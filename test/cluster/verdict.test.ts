// What a cluster tells its operator: when a node is ready, when all is well, and when a node may be removed.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import type { CatalogNode } from '../../src/catalog/types.ts';
import type { LogReplica } from '../../src/replica/replica.ts';
import { removeNodeRequest } from '../../src/wire/messages.ts';
import { Op } from '../../src/wire/ops.ts';
import type { SimNode } from '../sim/node/sim-node.ts';
import { kill, partOf, replicaOn, Story } from '../sim/story.ts';

const test = suite('cluster/verdict');

type Five = [SimNode, SimNode, SimNode, SimNode, SimNode];
const RECORDS = 60;
/** Filling a replica takes about half a minute. What is still in the cache would be sent at once. */
const SLOW = { catchUpRate: 100_000, cacheBytes: 1 << 17 };

const isReady = ({ node }: SimNode) => node?.cluster?.notReady === null;
const statusAt = (story: Story, node: SimNode) => story.finish(partOf(node).status());

async function logAt(story: Story, node: SimNode, name = 'default') {
  const log = (await statusAt(story, node)).logs.find((one) => one.name === name);
  assert.ok(log);
  return log;
}

function remove(story: Story, at: SimNode, { name }: SimNode) {
  return story.call(at, Op.REMOVE_NODE, removeNodeRequest, { node: name, flags: 0 }, { read: () => null });
}

async function fill(story: Story, at: SimNode, log = 'default') {
  for (let i = 0; i < RECORDS; i++) await story.produce(at, log, 'x'.repeat(50_000));
}

/** Only the first three nodes run. */
async function threeOf(count: number, config = {}) {
  const story = new Story(count, config);
  const first = story.nodes.slice(0, 3);
  for (const node of first) node.start();
  await story.until(() => first.every(isReady));
  await story.pass(3);
  return story;
}

test('three nodes are replaced, each when the last new one is ready, and no record is lost', async () => {
  const story = await threeOf(6, SLOW);
  await fill(story, story.nodes[0]);
  for (let i = 0; i < 3; i++) {
    const [old, other, , fresh] = story.nodes.slice(i);
    kill(old);
    await story.pass(10);
    await remove(story, other, old);
    fresh.start();
    await story.until(() => isReady(fresh), 120);
    assert.is((await logAt(story, fresh)).copies, 3);
  }
  assert.is((await story.read(story.nodes[5], 'default')).length, RECORDS);
});

test('a new server also waits for replicas that are filled on another node', async () => {
  const story = await threeOf(5, SLOW);
  const [old, other, , early, late] = story.nodes as Five;
  await fill(story, old);
  early.start();
  await story.until(() => isReady(early));
  kill(old);
  await story.pass(10);
  await remove(story, other, old);
  late.start();
  await story.pass(5);
  assert.match(partOf(late).notReady ?? '', /default has 2 of 3 replicas in sync/);
  assert.ok(isReady(early), 'a new replica makes no node unready');
  await story.until(() => isReady(late), 120);
  assert.is(replicaOn(early, 'default')?.committedEnd, RECORDS);
});

test('a new server beside a dead one is unready until it has taken over, also if restarted', async () => {
  const story = await threeOf(4);
  const [old, other, , fresh] = story.nodes as Five;
  kill(old);
  await story.pass(10);
  fresh.start();
  await story.pass(10);
  assert.not.ok(isReady(fresh));
  kill(fresh);
  await story.pass(2);
  fresh.start();
  await story.pass(90);
  assert.match(partOf(fresh).notReady ?? '', /2 of 3 replicas in sync|1 of 3/);
  await remove(story, other, old);
  await story.until(() => isReady(fresh));
});

test('a new server does not wait for a log whose only node is dead', async () => {
  const story = await threeOf(4);
  const [first] = story.nodes;
  await story.create(first, 'single', { replication: 1 });
  const host = story.leaderOf('single') as SimNode;
  const wiped = story.nodes.find((node) => node !== host) as SimNode;
  kill(host);
  host.wipe();
  await story.pass(10);
  host.start();
  await story.until(() => isReady(host), 20);
  assert.match((await logAt(story, wiped, 'single')).problem, /no majority/);
});

test('a replica that lacks a few large entries is not whole, and the cluster needs the others', async () => {
  const story = await threeOf(3, SLOW);
  const leader = story.leaderOf('default') as SimNode;
  const [slow, other] = story.nodes.filter((node) => node !== leader);
  kill(slow);
  await fill(story, leader);
  await story.pass(5);
  slow.start();
  await story.pass(4);
  const { copies, problem, isServed } = await logAt(story, leader);
  assert.equal([copies, isServed, (await statusAt(story, leader)).isWell], [2, true, false]);
  assert.match(problem, new RegExp(`^${slow.name} lacks \\d+ entries`));
  slow.disk.totalBytes = slow.disk.usedBytes;
  kill(other);
  await story.pass(10);
  assert.match(await remove(story, leader, other).then(String, String), /default would have no majority/);
  slow.disk.totalBytes = Number.MAX_SAFE_INTEGER;
  await story.pass(40);
  await remove(story, leader, other);
});

test('with full disks no log counts as writable, and the nodes stay ready for draining', async () => {
  const story = await threeOf(3, { reserveBytes: 1 << 22 });
  for (const { disk } of story.nodes) disk.totalBytes = disk.usedBytes + (1 << 21);
  await story.pass(3);
  const { isServed, copies, problem } = await logAt(story, story.nodes[0]);
  assert.equal([isServed, copies, story.nodes.every(isReady)], [false, 0, true]);
  assert.match(problem, /refuses records: the disk is nearly full/);
  for (const { disk } of story.nodes) disk.totalBytes = Number.MAX_SAFE_INTEGER;
  await story.pass(3);
  assert.is((await statusAt(story, story.nodes[0])).isWell, true);
});

test('damage in the only replica is a note, and keeps no new server unready', async () => {
  const story = await threeOf(4);
  const [first, , , fresh] = story.nodes as Five;
  await story.create(first, 'single', { replication: 1 });
  await story.produce(first, 'single', 'a');
  const { log } = replicaOn(story.leaderOf('single') as SimNode, 'single') as LogReplica;
  const found = {
    file: 'f',
    position: 0,
    firstIndex: 2,
    lastIndex: 2,
    firstOffset: 0,
    lastOffset: 0,
    reason: '',
  };
  Object.defineProperty(log, 'damage', { value: [found] });
  const { copies, problem, note } = await logAt(story, first, 'single');
  assert.equal([copies, problem], [0, '']);
  assert.match(note, /no replica can repair: offsets 0 to 0/);
  fresh.start();
  await story.until(() => isReady(fresh), 20);
});

test('a command that is refused, or that no node could read, is not written again and again', async () => {
  const story = await threeOf(3);
  const [first, second] = story.nodes;
  const { own } = partOf(first);
  const self = own.catalog.nodeNamed(first.name) as CatalogNode;
  const propose = (node: object) => {
    const command = { kind: 'setNode', node: { ...self, ...node }, isLeaving: false } as const;
    return story.finish(own.ask({ ask: 'command', command }, Infinity)).then(String, String);
  };
  const before = own.replica?.state.appliedIndex ?? 0;
  for (let i = 0; i < 10; i++) assert.match(await propose({ name: second.name }), /another node is called/);
  assert.match(await propose({ address: 'n1:0' }), /its port is not between/);
  assert.match(await propose({ zone: 7 }), /field zone/);
  await story.pass(1);
  assert.is(own.replica?.state.appliedIndex, before + 1);
});

test.run();
