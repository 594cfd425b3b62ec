// A node that cannot reach the majority of its cluster, on simulated time.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { FETCH } from '../../../src/kafka/requests/fetch.ts';
import { FIND_COORDINATOR, HEARTBEAT } from '../../../src/kafka/requests/membership.ts';
import { METADATA } from '../../../src/kafka/requests/metadata.ts';
import { PRODUCE } from '../../../src/kafka/requests/produce.ts';
import { KafkaStory } from '../../sim/kafka/story.ts';
import type { SimNode } from '../../sim/node/sim-node.ts';
import { fetchRequest, produceRequest } from '../support/client.ts';

const test = suite('kafka/connection/cut-off');
const story = new KafkaStory();
const metadataOf = (topics: string[] | null) => ({ topics, allowsCreation: false });
let local: string;
let replicated: string;
let holder: SimNode;

test.before(async () => {
  await story.start();
  [local, replicated] = [await story.newLog({ replication: 1 }), await story.newLog()];
  holder = story.leaderOf(local)!;
});

test.after.each(async () => {
  story.network.heal();
  await story.pass(10);
});

test('a local log with one replica is served on old and new connections', async () => {
  const old = story.dial(holder);
  story.cutOff(holder);
  await story.pass(7);
  for (const [offset, connection] of [old, story.dial(holder)].entries()) {
    for (const topics of [[local], null]) {
      const response = await story.finish(connection.call(METADATA, metadataOf(topics)));
      assert.is(response.topics.find(({ name }) => name === local).partitions[0].leader, 0);
    }
    const produced = await story.finish(connection.call(PRODUCE, produceRequest(local, ['a'])));
    assert.is(produced.topics[0].partitions[0].offset, offset);
    const fetched = await story.finish(connection.call(FETCH, fetchRequest({ [local]: offset })));
    assert.ok(fetched.topics[0].partitions[0].records.length > 0);
  }
});

test('a request that needs the other nodes closes its connection at once, until they are back', async () => {
  story.cutOff(holder);
  await story.pass(7);
  for (const [api, request, hasResponse] of [
    [METADATA, metadataOf([local, replicated]), false],
    [METADATA, metadataOf(['unknown']), false],
    [FIND_COORDINATOR, { key: 'billing', keyType: 0 }, false],
    [HEARTBEAT, { group: 'billing', generation: 1, memberId: 'a' }, true],
    [PRODUCE, produceRequest(replicated, ['a']), true],
    [FETCH, fetchRequest({ [replicated]: 0 }), true],
  ] as const) {
    const connection = story.dial(holder);
    const response = connection.call(api, request);
    await story.until(() => !connection.isOpen, 0.1);
    assert.is((await response) !== null, hasResponse, api.name);
  }
  story.network.heal();
  await story.pass(10);
  assert.is((await story.ask(holder, METADATA, metadataOf([replicated]))).topics[0].error, 0);
});

test('a batch for a local log is acknowledged before another log closes the connection', async () => {
  story.cutOff(holder);
  await story.pass(7);
  const topics = [replicated, local].flatMap((log) => produceRequest(log, ['a']).topics);
  const response = await story.ask(holder, PRODUCE, { ...produceRequest(local, ['a']), topics });
  assert.equal(
    response.topics.map(({ partitions }) => partitions[0].error),
    [KafkaCode.NOT_LEADER_OR_FOLLOWER, 0],
  );
});

test('a node that can serve no topic does not present itself as a broker', async () => {
  const [other] = story.followersOf(local);
  story.cutOff(other);
  await story.pass(7);
  for (const topics of [[], null])
    assert.is(await story.finish(story.dial(other).call(METADATA, metadataOf(topics))), null);
});

for (const role of ['leader', 'follower']) {
  test(`the requests that wait at a ${role} end when it notices that it is cut off`, async () => {
    const node = role === 'leader' ? story.leaderOf(replicated)! : story.followersOf(replicated)[0];
    await story.produce(node, replicated, 'a');
    const end = (await story.read(node, replicated)).length;
    story.cutOff(node);
    const startUs = story.scheduler.nowUs;
    const fetching = story.dial(node).call(FETCH, fetchRequest({ [replicated]: end }, { maxWaitMs: 500 }));
    await story.finish(
      Promise.all([fetching, story.dial(node).call(PRODUCE, produceRequest(replicated, ['b']))]),
    );
    const seconds = (story.scheduler.nowUs - startUs) / 1e6;
    assert.ok(seconds < 7, `${seconds} s`);
  });
}

test.run();
