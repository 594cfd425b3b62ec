// The metadata of commits: how it is stored, limited and cleared.
import { deepEqual } from 'node:assert/strict';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { OFFSET_COMMIT } from '../../../src/kafka/requests/offset-commit.ts';
import { OFFSET_FETCH } from '../../../src/kafka/requests/offset-fetch.ts';
import { decodeSnapshot, encodeSnapshot } from '../../../src/replica/snapshot.ts';
import type { ReplicaState } from '../../../src/replica/state.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { decodeResponse, encodeRequest, withInvalidUtf8 } from '../support/client.ts';
import { nonMember } from '../support/groups.ts';
import { SimulatedNode } from '../support/node.ts';

const test = suite('kafka/requests/commit-metadata');
const LOG = 'default';
const LARGEST = 'é'.repeat(2048);

async function codesOf(
  node: SimulatedNode,
  groups: string[],
  offset: number,
  metadata: string,
): Promise<number[]> {
  const topics = [{ name: LOG, partitions: [{ index: 0, offset, metadata }] }];
  const calls = groups.map((group) =>
    node.connect().client.call(OFFSET_COMMIT, { ...nonMember(group), topics }),
  );
  return (await node.run(Promise.all(calls))).map((response) => response.topics[0]!.partitions[0]!.error);
}

async function store(...args: Parameters<typeof codesOf>): Promise<void> {
  for (const code of await codesOf(...args)) assert.is(code, 0);
}

async function read(node: SimulatedNode, group: string, isNamed = true): Promise<unknown[]> {
  const request = { group, topics: isNamed ? [{ name: LOG, partitions: [0] }] : null };
  const { topics } = await node.run(node.connect().client.call(OFFSET_FETCH, request));
  const { offset, metadata } = topics[0]!.partitions[0]!;
  return [offset, metadata];
}

const stateOf = ({ world }: SimulatedNode): ReplicaState =>
  world.node.directory.find(LOG)!.here!.replica!.state;
test('metadata survives a power cut, a snapshot and an undelete', async () => {
  let node = await SimulatedNode.start();
  await node.run(node.logs.putPosition({ log: LOG }, 'native', 1, NONE));
  await store(node, ['g'], 3, LARGEST);
  node = new SimulatedNode(await node.world.crash({ mode: 'power' }));
  deepEqual(await read(node, 'g'), [3, LARGEST]);
  const state = stateOf(node);
  deepEqual(decodeSnapshot(encodeSnapshot(state), state.logUid).positions.list(), state.positions.list());
  node = new SimulatedNode(await node.world.restart());
  await node.run(node.logs.delete({ log: LOG }));
  await node.run(node.world.node.directory.undelete(LOG, state.logUid.toString('hex')));
  deepEqual(await read(node, 'g', false), [3, LARGEST]);
});

test('metadata and a client id that are not UTF-8 get replacement characters', async () => {
  const node = await SimulatedNode.start();
  for (const offset of [1, 2]) {
    const { client } = node.connect();
    const topics = [{ name: LOG, partitions: [{ index: 0, offset, metadata: 'a~' }] }];
    const header = { version: offset === 1 ? 2 : 8, clientId: 'c~' };
    const request = encodeRequest(OFFSET_COMMIT, { ...nonMember('g'), topics }, header);
    client.socket.write(withInvalidUtf8(request, /(?<=[ac])~+/g));
    const response = decodeResponse(OFFSET_COMMIT, await node.run(client.nextFrame()), header);
    deepEqual([response.topics[0]!.partitions[0]!.error, await read(node, 'g')], [0, [offset, 'a\ufffd']]);
  }
});

test('a native write of the same offset clears the metadata and the commit time', async () => {
  const node = await SimulatedNode.start();
  await store(node, ['g'], 3, 'note');
  assert.is(stateOf(node).positions.get('g')!.details!.committedMs, node.world.clock.wall);
  await node.run(node.logs.putPosition({ log: LOG }, 'g', 3, NONE));
  deepEqual(await read(node, 'g'), [3, '']);
  deepEqual([stateOf(node).positions.detailsCount, stateOf(node).positions.metadataBytes], [0, 0]);
});

test('a commit with too much metadata is refused', async () => {
  const node = await SimulatedNode.start();
  await store(node, ['g'], 1, 'note');
  deepEqual(await codesOf(node, ['g'], 2, `${LARGEST}x`), [KafkaCode.OFFSET_METADATA_TOO_LARGE]);
  deepEqual(await read(node, 'g'), [1, 'note']);
});

test("concurrent commits stay within the log's limit, at which a group can still replace its metadata", async () => {
  let node = await SimulatedNode.start({ maxBatchBytes: 64 * 1024 });
  await store(node, ['first'], 1, LARGEST);
  const groups = Array.from({ length: 270 }, (_, i) => `g${i}`);
  const storedCount = (await codesOf(node, groups, 1, LARGEST)).filter((code) => code === 0).length;
  deepEqual([stateOf(node).positions.metadataBytes, storedCount], [1024 * 1024, 255]);
  node = new SimulatedNode(await node.world.restart());
  deepEqual(await codesOf(node, ['first', 'late'], 2, LARGEST), [0, KafkaCode.INVALID_REQUEST]);
  deepEqual(await read(node, 'first'), [2, LARGEST]);
  deepEqual(await read(node, 'late'), [-1, '']);
  await store(node, ['first'], -1, 'deleted');
  await store(node, ['late'], 3, LARGEST);
  deepEqual(await read(node, 'late'), [3, LARGEST]);
});

test('an OffsetFetch that repeats a partition cannot build an unbounded response', async () => {
  const node = await SimulatedNode.start();
  await store(node, ['g'], 3, LARGEST);
  const request = { group: 'g', topics: [{ name: LOG, partitions: Array(4097).fill(0) }] };
  const { error, topics } = await node.run(node.connect().client.call(OFFSET_FETCH, request));
  deepEqual([error, topics.length], [KafkaCode.POLICY_VIOLATION, 0]);
});

test.run();
