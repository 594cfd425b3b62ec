// The expiry of committed offsets, on simulated time.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { setUnusedSince } from '../../../src/kafka/leader/details.ts';
import { OffsetRetention } from '../../../src/kafka/leader/retention.ts';
import { HEARTBEAT, LEAVE_GROUP } from '../../../src/kafka/requests/membership.ts';
import { ControlType } from '../../../src/replica/control.ts';
import type { LogReplica } from '../../../src/replica/replica.ts';
import { ErrorCode } from '../../../src/wire/errors.ts';
import { NONE, POSITIONS_MAX } from '../../../src/wire/limits.ts';
import { Op } from '../../../src/wire/ops.ts';
import { commit, committed, joinGroup, nonMember } from '../support/groups.ts';
import { SimulatedNode } from '../support/node.ts';

const test = suite('kafka/leader/retention');
const LOG = 'default';
const RETENTION_MS = 80_000;

function enable(node: SimulatedNode): SimulatedNode {
  node.world.node.leaderWork.add(new OffsetRetention(node.world.service, RETENTION_MS));
  return node;
}

const restart = async (node: SimulatedNode): Promise<SimulatedNode> =>
  new SimulatedNode(await node.world.restart());
const pass = (node: SimulatedNode, retentions: number): Promise<void> =>
  node.world.advance(retentions * RETENTION_MS);
const replicaOf = ({ world }: SimulatedNode): LogReplica => world.node.directory.find(LOG)!.here!.replica!;
const store = (node: SimulatedNode, group: string): Promise<number> =>
  node.run(commit(node.connect().client, nonMember(group), LOG, 0));
const groupsOf = async (node: SimulatedNode): Promise<string[]> =>
  (await node.run(node.logs.positions({ log: LOG }))).map(({ name }) => name);

/** Returns a node on which the group `g` has been unused for half of the retention. */
async function halfExpired(): Promise<SimulatedNode> {
  const node = enable(await SimulatedNode.start());
  assert.is(await store(node, 'g'), 0);
  await pass(node, 0.5);
  return node;
}

test('an unused offset expires despite a monitor, unlike a newer commit and a native position', async () => {
  const node = await halfExpired();
  await node.run(node.logs.putPosition({ log: LOG }, 'native', 0, NONE));
  await store(node, 'h');
  await pass(node, 0.45);
  assert.is((await node.run(committed(node.connect().client, 'g', LOG))).offset, 0);
  await store(node, 'h');
  await pass(node, 0.9);
  assert.equal(await groupsOf(node), ['h', 'native']);
});

test('a group that never commits again keeps its offset for the retention after its last member', async () => {
  const node = await halfExpired();
  const member = await node.run(joinGroup(node.connect().client, 'g', [LOG]));
  await pass(node, 2);
  assert.is((await node.run(node.connect().client.call(HEARTBEAT, member))).error, 0);
  await node.run(node.connect().client.call(LEAVE_GROUP, member));
  await pass(node, 0.95);
  assert.equal(await groupsOf(node), ['g']);
  await pass(node, 0.35);
  assert.equal(await groupsOf(node), []);
});

test('a member that reads its offset restarts the retention, even on a leader without the setting', async () => {
  const node = await restart(await halfExpired());
  await pass(node, 2);
  const { client } = node.connect();
  const member = await node.run(joinGroup(client, 'g', [LOG]));
  await node.run(committed(client, 'g', LOG));
  await node.run(client.call(LEAVE_GROUP, member));
  await pass(enable(node), 0.9);
  assert.equal(await groupsOf(node), ['g']);
});

test('the age survives a restart, after which consumers have one interval to return', async () => {
  const node = await restart(await halfExpired());
  await pass(node, 1);
  await pass(enable(node), 0.1);
  assert.equal(await groupsOf(node), ['g']);
  await pass(node, 0.2);
  assert.equal(await groupsOf(node), []);
});

test('a closed log is opened to expire its offsets', async () => {
  const node = await halfExpired();
  await node.run(node.world.node.replicas.opener.close(node.world.node.directory.find(LOG)!.here!));
  assert.is(replicaOf(node), null);
  await pass(node, 0.8);
  assert.equal(await groupsOf(node), []);
});

test('an unconfirmed jump of the clock expires nothing', async () => {
  const node = await halfExpired();
  await node.world.advance(0.4 * RETENTION_MS, 1000 * RETENTION_MS);
  assert.equal(await groupsOf(node), ['g']);
});

test('a drop-read log keeps its offsets', async () => {
  const node = await halfExpired();
  replicaOf(node).propose({ type: ControlType.BUFFER, rules: { budgetBytes: 0, dropRead: true } });
  await pass(node, 2);
  assert.equal(await groupsOf(node), ['g']);
});

test('nothing expires while the coordinator fails', async () => {
  const node = await halfExpired();
  node.world.service.addHandlers({
    [Op.KAFKA_COORDINATE]: (_service, client, id) =>
      client.fail(id, Op.KAFKA_COORDINATE, ErrorCode.LOG_STOPPED),
  });
  await pass(node, 2);
  assert.equal(await groupsOf(node), ['g']);
});

test('a commit that arrives while the coordinator is being asked is kept', async () => {
  const node = await halfExpired();
  await pass(node, 0.45);
  const { service } = node.world;
  const request = service.request.bind(service);
  let release = (): void => assert.unreachable('no request has reached the coordinator');
  service.request = (...args) => {
    service.request = request;
    release = () => request(...args);
  };
  await pass(node, 0.2);
  assert.is(await store(node, 'g'), 0);
  release();
  await node.settle();
  assert.equal(await groupsOf(node), ['g']);
});

const WEEK_MS = 7 * 86_400_000;

/** Returns a node with the default retention, on which these groups have been unused for this many weeks. */
async function withUnusedGroups(
  weeks: Record<string, number>,
  returning: string[] = [],
): Promise<SimulatedNode> {
  let node = await SimulatedNode.start();
  for (const group of Object.keys(weeks)) await store(node, group);
  for (const group of returning) {
    const { client } = node.connect();
    const member = await node.run(joinGroup(client, group, [LOG]));
    await node.run(committed(client, group, LOG));
    await node.run(commit(client, member, LOG, 0));
    await node.run(client.call(LEAVE_GROUP, member));
  }
  const nowMs = node.world.node.context.clock.stampMs();
  for (const [group, count] of Object.entries(weeks))
    setUnusedSince(replicaOf(node), group, nowMs - count * WEEK_MS);
  await node.settle();
  node = await restart(node);
  node.world.node.leaderWork.add(new OffsetRetention(node.world.service, null));
  await groupsOf(node);
  await node.world.advance(2 * 3_600_000);
  await groupsOf(node);
  return node;
}

/** Adds native positions up to this size, and returns the Kafka groups that remain after the next check. */
async function groupsAtSize(node: SimulatedNode, size: number): Promise<string[]> {
  const replica = replicaOf(node);
  const { positions } = replica.state;
  const names = Array.from({ length: size - positions.size }, (_, i) => `native-${replica.commitIndex}-${i}`);
  replica.propose({ type: ControlType.POSITIONS, updates: names.map((name) => ({ name, offset: 0 })) });
  await node.world.advance(15_000);
  return (await groupsOf(node)).filter((name) => !name.startsWith('native'));
}

test('by default, offsets expire only to make room, beginning with groups that ran once', async () => {
  const node = await withUnusedGroups({ monthly: 9, old: 5, once: 2, recent: 0.9 }, ['monthly']);
  assert.equal(await groupsAtSize(node, 0.7 * POSITIONS_MAX), ['monthly', 'old', 'once', 'recent']);
  assert.equal(await groupsAtSize(node, 0.75 * POSITIONS_MAX + 1), ['monthly', 'once', 'recent']);
  assert.equal(await groupsAtSize(node, POSITIONS_MAX), ['recent']);
  assert.is(await store(node, 'new'), 0);
});

test('the refusal at a full table names the setting', async () => {
  const node = await SimulatedNode.start();
  await store(node, 'g0');
  const updates = Array.from({ length: POSITIONS_MAX }, (_, i) => ({ name: `g${i}`, offset: 0 }));
  replicaOf(node).propose({ type: ControlType.POSITIONS, updates });
  assert.is.not(await store(node, 'new'), 0);
  assert.match(node.refusals.join(), '--kafka-offsets-retention');
  assert.is(await store(node, 'g1'), 0);
});

test.run();
