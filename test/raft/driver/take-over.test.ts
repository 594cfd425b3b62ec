// A log that is made of one replica of another: undeleted, or saved when a majority is permanently lost. Who voted in the
// old log, and that it was deleted, does not count in the new one.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import type { LogDescriptor } from '../../../src/replica/settings.ts';
import { ErrorCode } from '../../../src/wire/errors.ts';
import { records, valuesOf } from '../../replica/support.ts';
import { Cluster, idOf, LOG, UID } from './cluster.ts';
import type { Member } from './cluster.ts';

const test = suite('raft/driver/take over');
const NEW_UID = 'cd'.repeat(16);
const ENDING = { code: ErrorCode.LOG_NOT_FOUND, message: 'the log was deleted' };

function wishOf(member: Member, voters?: []): LogDescriptor {
  const { descriptor } = member.replica;
  return { uid: NEW_UID, name: LOG, createdMs: 1, replicaId: 1, settings: descriptor.settings, ...(voters === undefined ? {} : { voters }) };
}

async function done<T>(cluster: Cluster, work: Promise<T>): Promise<T> {
  let ended = false;
  void work.then(() => (ended = true), () => (ended = true));
  await cluster.until('the work to end', () => ended);
  return work;
}

async function read(member: Member): Promise<string[]> {
  const found = await (await member.connect()).fetch(LOG, { value: 0, maxBytes: 1 << 20 });
  return valuesOf(found.value.batches);
}

async function produce(member: Member, value: string): Promise<string> {
  const client = await member.connect();
  const id = client.sendProduce(LOG, records(value));
  await member.cluster.settle();
  return client.produced(id)?.code ?? 'none';
}

test('a deleted log of three is restored from one replica, takes records, and grows to three again', async () => {
  const { cluster, leader } = await Cluster.led();
  assert.is(await produce(leader, 'kept'), 'OK');
  const wish = wishOf(leader);
  const sealed = await done(cluster, leader.replica.writes.seal());
  assert.ok(sealed.holders.length >= 2);
  await cluster.until('everybody to know', () => cluster.running.every(({ replica }) => replica.seal === 'committed'));
  for (const { world } of cluster.running) {
    const { replicas } = world!.node;
    await done(cluster, replicas.retire(replicas.get(UID)!, ENDING));
  }
  const restored = await done(cluster, leader.world!.node.replicas.restore(UID, wish));
  const { group } = restored.replica!;
  assert.equal(group.core.config.config, { voters: [{ replicaId: 1, nodeId: idOf(leader.number) }], learners: [], generation: 0 });
  assert.is(await produce(leader, 'new'), 'OK');

  const others = cluster.running.filter((member) => member !== leader);
  for (const [i, other] of others.entries()) {
    await done(cluster, other.world!.node.replicas.make({ ...wish, replicaId: i + 2, voters: [] }));
    const { index } = group.core.config;
    await done(cluster, group.changeConfig(index, { kind: 'addLearner', member: { replicaId: i + 2, nodeId: idOf(other.number) } }));
    await cluster.until('it to catch up', () => group.core.configCommitted && group.core.peers.every(({ caughtUp }) => caughtUp));
    // It has an id that voted in the old log, and must not believe for a moment that it votes here.
    const history = other.group.core.configHistory.map(({ config }) => config.voters.length);
    assert.equal([...new Set(history)], [1]);
  }
  assert.type(await done(cluster, group.changeConfig(group.core.config.index, { kind: 'grow', replicaIds: [2, 3] })), 'number');
  await cluster.converge();
  for (const member of cluster.running) assert.equal(await read(member), ['0:kept', '1:new']);
  leader.crash();
  const next = await cluster.elect();
  assert.is(await produce(next, 'after'), 'OK');
  await cluster.stop();
});

test('the last replica of a log whose majority is gone becomes a log of its own, also after restarts', async () => {
  const { cluster, leader, follower } = await Cluster.led();
  assert.is(await produce(leader, 'a'), 'OK');
  await cluster.converge();
  for (const member of cluster.members) if (member !== follower) member.crash();
  await cluster.advance(2000);
  assert.is(await produce(follower, 'nobody leads'), 'NO_LEADER');
  const { replicas } = follower.world!.node;
  const wish = wishOf(follower);
  await done(cluster, replicas.retire(replicas.get(UID)!, ENDING));
  await done(cluster, replicas.restore(UID, wish));
  assert.is(await produce(follower, 'b'), 'OK');
  follower.crash();
  await follower.start(false);
  await cluster.advance(500);
  assert.is(await produce(follower, 'c'), 'OK');
  assert.equal(await read(follower), ['0:a', '1:b', '2:c']);
  await cluster.stop();
});

test.run();
