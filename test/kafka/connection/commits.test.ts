// Commits on a connection that the client has closed, on simulated time.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { OFFSET_COMMIT } from '../../../src/kafka/requests/offset-commit.ts';
import { Op } from '../../../src/wire/ops.ts';
import type { KafkaClient } from '../support/client.ts';
import { commit, committed, joinGroup, type Member, nonMember } from '../support/groups.ts';
import { SimulatedNode } from '../support/node.ts';

const test = suite('kafka/connection/commits');

function sendCommit(client: KafkaClient, member: Member, offset: number, metadata = ''): void {
  const partitions = [{ index: 0, offset, metadata }];
  client.send(OFFSET_COMMIT, { ...member, topics: [{ name: 'a', partitions }] });
}

/** Holds the next request to the coordinator, until the returned function is called. */
function holdNextCall({ world: { service } }: SimulatedNode): () => void {
  const request = service.request.bind(service);
  let release = (): void => assert.unreachable('no request has reached the coordinator');
  service.request = (session, op, id, reader) => {
    if (op !== Op.KAFKA_COORDINATE) return request(session, op, id, reader);
    service.request = request;
    release = () => request(session, op, id, reader);
  };
  return () => release();
}

for (const isMember of [true, false])
  test(`the queued commits of a ${isMember ? 'member' : 'client'} that has reconnected are dropped`, async () => {
    const node = await SimulatedNode.start();
    const [former, current] = [node.connect().client, node.connect().client];
    await node.run(former.createTopics('a'));
    const member = isMember ? await node.run(joinGroup(former, 'g', ['a'])) : nonMember('g');
    assert.is(await node.run(commit(former, member, 'a', 1)), 0);
    const release = holdNextCall(node);
    for (const offset of [2, 3, 4]) sendCommit(former, member, offset);
    former.socket.end();
    await node.settle();
    assert.is(await node.run(commit(current, member, 'a', 30)), 0);
    release();
    await node.advance(1_000);
    assert.equal(await node.run(committed(current, 'g', 'a')), { error: 0, offset: 30 });
  });

test('a connection is read only up to a limit while its commit waits', async () => {
  const node = await SimulatedNode.start();
  const connection = node.connect();
  const { client } = connection;
  await node.run(client.createTopics('a'));
  assert.is(await node.run(commit(client, nonMember('g'), 'a', 1)), 0);
  const release = holdNextCall(node);
  for (let offset = 2; offset <= 50; offset++) sendCommit(client, nonMember('g'), offset, 'x'.repeat(4_000));
  await node.settle();
  assert.ok(connection.isPaused);
  release();
  await node.advance(1_000);
  const reader = node.connect().client;
  assert.equal(await node.run(committed(reader, 'g', 'a')), { error: 0, offset: 50 });
});

test.run();
