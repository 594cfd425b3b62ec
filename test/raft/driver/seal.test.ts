// The last entry of a deleted log: after it nothing is acked, whoever leads and whatever a node has heard of the deletion.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import type { SealedLog } from '../../../src/replica/writes.ts';
import { ErrorCode } from '../../../src/wire/errors.ts';
import type { ProtocolError } from '../../../src/wire/errors.ts';
import { records } from '../../replica/support.ts';
import { Cluster, LOG } from './cluster.ts';
import type { Member } from './cluster.ts';

const test = suite('raft/driver/seal');

/** Begins to end the log at that node; `result` is set when it is known. */
function seal(member: Member): { result: SealedLog | ProtocolError | null } {
  const asked: ReturnType<typeof seal> = { result: null };
  member.replica.writes.seal().then((sealed) => (asked.result = sealed), (error: ProtocolError) => (asked.result = error));
  return asked;
}

async function produce(member: Member, value: string): Promise<string> {
  const client = await member.connect();
  const id = client.sendProduce(LOG, records(value));
  await member.cluster.settle();
  return client.produced(id)?.code ?? 'none';
}

test('records that came before are acked, later ones are refused on every node, also after a restart', async () => {
  const { cluster, leader } = await Cluster.led();
  const client = await leader.connect();
  const before = client.sendProduce(LOG, records('last'));
  const asked = seal(leader);
  const after = client.sendProduce(LOG, records('too late'));
  await cluster.settle();
  assert.is(client.produced(before)!.code, 'OK');
  assert.is(client.produced(after)!.code, 'NO_LEADER', 'another leader may still take it');
  const { figures, holders } = asked.result as SealedLog;
  assert.is(figures.committedEnd, 1);
  assert.ok(holders.length >= 2 && holders.includes(leader.replicaId));
  await cluster.until('everybody to know', () => cluster.running.every(({ replica }) => replica.seal === 'committed'));
  for (const member of cluster.members) assert.is(await produce(member, 'x'), 'LOG_NOT_FOUND');

  leader.crash();
  await cluster.advance(3000);
  for (const member of cluster.running) {
    assert.is(await produce(member, 'x'), 'LOG_NOT_FOUND');
    assert.equal(await member.values(), ['0:last'], 'what it holds can be read until its files go');
  }
  const again = seal(cluster.running.find(({ group }) => group.core.role === 'leader')!);
  await cluster.settle();
  assert.equal((again.result as SealedLog).figures.committedEnd, 1);
  await cluster.stop();
});

test('a new leader that finds the end in its log keeps it', async () => {
  const { cluster, leader } = await Cluster.led();
  // The others store the entry, and nobody hears that they did.
  cluster.onBytes = (_kind, _bytes, _from, to) => to !== leader.number;
  const asked = seal(leader);
  await cluster.settle();
  assert.is(asked.result, null);
  leader.crash();
  cluster.onBytes = null;
  await cluster.until('the end to be committed', () => cluster.running.every(({ replica }) => replica.seal === 'committed'));
  for (const member of cluster.running) assert.is(await produce(member, 'x'), 'LOG_NOT_FOUND');
  await cluster.stop();
});

test('an end that no other node got is taken back with its leader, and the log goes on', async () => {
  const { cluster, leader } = await Cluster.led();
  cluster.isolate(leader.number);
  const asked = seal(leader);
  await cluster.settle();
  assert.is(await produce(leader, 'x'), 'NO_LEADER');
  await cluster.until('another leader', () => cluster.leader !== null && cluster.leader !== leader);
  assert.is((asked.result as ProtocolError).status, ErrorCode.LEADERSHIP_LOST);
  assert.is(await produce(cluster.leader!, 'goes on'), 'OK');
  cluster.heal();
  await cluster.converge();
  assert.is(leader.replica.seal, 'none');
  assert.equal(await leader.values(), ['0:goes on']);
  assert.is(await produce(cluster.leader!, 'and on'), 'OK');
  await cluster.stop();
});

test('only a leader ends a log', async () => {
  const { cluster, follower } = await Cluster.led();
  const asked = seal(follower);
  await cluster.settle();
  assert.is((asked.result as ProtocolError).status, ErrorCode.NOT_LEADER);
  await cluster.stop();
});

test.run();
