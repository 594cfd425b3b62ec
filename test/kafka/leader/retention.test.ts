// The expiry of committed offsets, on simulated time.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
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
