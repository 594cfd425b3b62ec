// What tools see of groups: their names, states and offsets.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { groupNameOf, positionNameOf } from '../../../src/kafka/groups/names.ts';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import {
  DELETE_GROUPS,
  DESCRIBE_GROUPS,
  LIST_GROUPS,
  OFFSET_DELETE,
} from '../../../src/kafka/requests/group-admin.ts';
import { LEAVE_GROUP } from '../../../src/kafka/requests/membership.ts';
import { OFFSET_FETCH } from '../../../src/kafka/requests/offset-fetch.ts';
import { RoomFor } from '../../../src/replica/context.ts';
import { ErrorCode, ProtocolError } from '../../../src/wire/errors.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { Op } from '../../../src/wire/ops.ts';
import type { KafkaClient } from '../support/client.ts';
import { commit, committed, joinGroup, nonMember } from '../support/groups.ts';
import { SimulatedNode } from '../support/node.ts';

const test = suite('kafka/requests/group-admin');

async function start(...topics: string[]): Promise<[SimulatedNode, KafkaClient]> {
  const node = await SimulatedNode.start();
  const { client } = node.connect();
  await node.run(client.createTopics(...topics));
  return [node, client];
}

async function allOffsets(node: SimulatedNode, client: KafkaClient, group: string): Promise<string> {
  const { topics } = await node.run(client.call(OFFSET_FETCH, { group, topics: null }));
  return topics.map(({ name, partitions }) => `${name}:${partitions[0]!.offset}`).join();
}

test('a name is escaped only if a position cannot have it, and different names stay different', () => {
  assert.is(positionNameOf('shop::consumer'), 'kafka--shop_3a_3aconsumer');
  for (const name of ['billing', 'kafka--billing', 'kafka--_ff', 'kafka--a_3A', 'kafka--', 'n'.repeat(200)])
    assert.equal([positionNameOf(name), groupNameOf(name)], [name, name]);
  for (const name of ['a b', 'a_20 b', '.hidden', '$group', 'größe 😀', 'a\nb'])
    assert.is(groupNameOf(positionNameOf(name)), name);
  for (const name of ['', 'n'.repeat(201), ':'.repeat(65)])
    assert.throws(() => positionNameOf(name), /1 to 200 bytes/);
});

test('a group with an escaped name commits, is listed, and is deleted under its own name', async () => {
  const [node, client] = await start();
  const group = 'shop::consumer';
  const member = await node.run(joinGroup(client, group, ['default']));
  assert.is(await node.run(commit(client, member, 'default', 3)), 0);
  await node.run(commit(client, nonMember('idle'), 'default', 0));
  const list = async (...states: string[]): Promise<string[]> =>
    (await node.run(client.call(LIST_GROUPS, { states }))).groups.map(
      ({ name, state }) => `${name} ${state}`,
    );
  assert.equal(
    [await list(), await list('STABLE')],
    [['idle Empty', `${group} Stable`], [`${group} Stable`]],
  );
  const [described] = (await node.run(client.call(DESCRIBE_GROUPS, { names: [group] }))).groups;
  assert.equal([described!.name, described!.members.length], [group, 1]);
  assert.is(await allOffsets(node, client, group), 'default:3');
  assert.is((await node.run(client.call(LEAVE_GROUP, member))).error, 0);
  assert.is((await node.run(client.call(DELETE_GROUPS, { names: [group] }))).results[0]!.error, 0);
  assert.equal(await list(), ['idle Empty']);
});

test('OffsetDelete deletes the offsets of topics that no member reads', async () => {
  const [node, client] = await start('old');
  const member = await node.run(joinGroup(client, 'billing', ['default']));
  for (const topic of ['default', 'old']) await node.run(commit(client, member, topic, 1));
  const topics = ['default', 'old', 'missing'].map((name) => ({ name, partitions: [0] }));
  const response = await node.run(client.call(OFFSET_DELETE, { group: 'billing', topics }));
  assert.equal(
    response.topics.map(({ partitions }) => partitions[0]!.error),
    [KafkaCode.GROUP_SUBSCRIBED_TO_TOPIC, 0, KafkaCode.UNKNOWN_TOPIC_OR_PARTITION],
  );
  assert.is((await node.run(committed(client, 'billing', 'old'))).offset, NONE);
  assert.is(await allOffsets(node, client, 'billing'), 'default:1');
  assert.is(
    (await node.run(client.call(OFFSET_DELETE, { group: 'typo', topics }))).error,
    KafkaCode.GROUP_ID_NOT_FOUND,
  );
});

test('the requests about all groups share one visit of each log', async () => {
  const names = Array.from({ length: 20 }, (_, i) => `name-${i}`);
  const [node, client] = await start(...names);
  for (const [i, name] of names.entries()) await node.run(commit(client, nonMember(name), name, i));
  const { service } = node.world;
  const request = service.request.bind(service);
  let visitCount = 0;
  service.request = (session, op, ...rest) => {
    if (op === Op.GET_POSITION || op === Op.KAFKA_LEASE || op === Op.LIST_POSITIONS) visitCount++;
    request(session, op, ...rest);
  };
  for (const [i, name] of names.entries()) assert.is(await allOffsets(node, client, name), `${name}:${i}`);
  const logCount = names.length + 1;
  assert.is(visitCount, logCount + names.length);
  assert.is((await node.run(client.call(LIST_GROUPS, {}))).groups.length, names.length);
  const described = await node.run(client.call(DESCRIBE_GROUPS, { names }));
  assert.ok(described.groups.every(({ state }) => state === 'Empty'));
  assert.is(visitCount, logCount + 2 * names.length);
  const groups = [...names, ''].map((group) => ({ group, topics: null }));
  const batched = await node.run(client.call(OFFSET_FETCH, { groups }, 8));
  assert.equal(
    batched.groups.map(({ error, topics }) => error || topics[0]!.name),
    [...names, KafkaCode.INVALID_GROUP_ID],
  );
});

test('offsets are always current, and a position from another interface is listed within five seconds', async () => {
  const [node, client] = await start('a', 'b');
  const put = (log: string, offset: number): Promise<void> =>
    node.run(node.logs.putPosition({ log }, 'billing', offset, NONE));
  assert.is(await allOffsets(node, client, 'billing'), '');
  await node.run(commit(client, nonMember('billing'), 'a', 1));
  await put('a', 2);
  assert.is(await allOffsets(node, client, 'billing'), 'a:2');
  await put('b', 3);
  await node.advance(5_000, 1_000);
  assert.is(await allOffsets(node, client, 'billing'), 'a:2,b:3');
});

test('a position that is newer than the index is described, and is deleted with its group', async () => {
  const [node, client] = await start('a', 'b');
  const names = ['billing'];
  const put = (log: string): Promise<void> => node.run(node.logs.putPosition({ log }, 'billing', 0, NONE));
  assert.is(await allOffsets(node, client, 'billing'), '');
  await put('a');
  assert.is((await node.run(client.call(DESCRIBE_GROUPS, { names }))).groups[0]!.state, 'Empty');
  await put('b');
  assert.is((await node.run(client.call(DELETE_GROUPS, { names }))).results[0]!.error, 0);
  assert.equal(await node.run(node.logs.positions({ log: 'b' })), []);
});

test('a member joins and commits although the disk has only its reserve, and --max-logs is reached', async () => {
  const node = await SimulatedNode.start({ logsMax: 1 });
  const { client } = node.connect();
  const { space } = node.world.node.context;
  const admits = space.admits.bind(space);
  space.admits = (purpose, bytes) => purpose !== RoomFor.RECORDS && admits(purpose, bytes);
  const member = await node.run(joinGroup(client, 'billing', ['default']));
  assert.is(await node.run(commit(client, member, 'default', 0)), 0);
});

test('a log whose positions could not be listed is still asked for every group', async () => {
  const [node, client] = await start('a');
  await node.run(commit(client, nonMember('billing'), 'a', 1));
  const { service } = node.world;
  const open = service.open.bind(service);
  service.open = (identity) =>
    Object.assign(open(identity), {
      positions: () => Promise.reject(new ProtocolError(ErrorCode.NO_LEADER)),
    });
  assert.is(await allOffsets(node, client, 'billing'), 'a:1');
});

test.run();
