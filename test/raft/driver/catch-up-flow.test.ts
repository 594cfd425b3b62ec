// How the parts of a catch-up flow: several at once, at the node's pace, with few syncs, and on after a lost connection.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { CatchUpKind } from '../../../src/raft/codec.ts';
import { decodeCatchUp, Piece } from '../../../src/replica/catch-up/messages.ts';
import type { Part } from '../../../src/replica/catch-up/messages.ts';
import { sized } from '../../replica/support.ts';
import { Prng } from '../../support/prng.ts';
import { Cluster, LOG } from './cluster.ts';
import type { ClusterOptions, Member } from './cluster.ts';

const test = suite('raft/driver/catch-up flow');
const MIB = 1024 * 1024;
/** Records of one part each, in one segment: 19 MiB. */
const PARTS = 40;

/** `parts` gets those with entries that arrive. The laggards run, but no time has passed since. */
async function lagging(options: ClusterOptions = {}, count = 1, isTrimmed = true): Promise<{ cluster: Cluster; leader: Member; laggard: Member; parts: Part[] }> {
  const { cluster, leader } = await Cluster.led({ segmentBytes: 64 * MIB, ...options });
  await cluster.converge();
  const laggards = cluster.members.filter((member) => member !== leader).slice(0, count);
  for (const member of laggards) member.crash({ keep: 'all' });
  const client = await leader.connect();
  for (let i = 0; i <= PARTS; i++) {
    client.sendProduce(LOG, sized(500_000));
    await cluster.settle();
    if (i === 0) for (const { log } of cluster.running) log.completeSegment();
  }
  if (isTrimmed) leader.replica.writes.trimByRetention(1);
  if (isTrimmed) await cluster.until('a segment to go', () => cluster.running.every(({ log }) => log.firstOffset === 1));
  const parts: Part[] = [];
  cluster.onBytes = (_kind, bytes) => {
    const message = decodeCatchUp(bytes);
    if (message?.kind === CatchUpKind.Part && message.piece === Piece.ENTRIES && message.bytes.length > 1000) parts.push(message);
    return true;
  };
  for (const member of laggards) await member.start(true);
  return { cluster, leader, laggard: laggards[0]!, parts };
}

async function finish(cluster: Cluster, laggard: Member, msMax = 20_000): Promise<void> {
  await cluster.until('equal logs', () => cluster.converged(), msMax);
  const entries = await cluster.leader!.entries();
  laggard.crash({ keep: 'none' });
  await laggard.start(true);
  assert.equal(await laggard.entries(), entries);
  await cluster.stop();
}

const sessionsOf = (parts: readonly Part[]): number => new Set(parts.map(({ session }) => session)).size;

test('eight parts are under way and no more, each is sent once, and 8 MiB share a sync', async () => {
  const { cluster, laggard, parts } = await lagging();
  let writes = 0;
  let syncs = 0;
  laggard.holds = ({ call, path }) => {
    if (!/\.tmp\/\d+\.seg$/.test(path) || parts.length === 0) return false;
    if (call === 'sync') syncs++;
    return call === 'write' && ++writes === 12;
  };
  await cluster.until('a slow disk', () => laggard.held.length > 0);
  await cluster.advance(8000);
  assert.is(parts.length, 11 + 8);
  laggard.held.pop()!();
  await finish(cluster, laggard);
  assert.equal([parts.length, syncs], [PARTS, 3]);
});

test('it goes on where it was after half a minute without a connection', async () => {
  const { cluster, laggard, parts } = await lagging({ catchUpRate: 16 * MIB });
  await cluster.until('half of it', () => parts.length >= PARTS / 2);
  cluster.isolate(laggard.number);
  await cluster.advance(30_000);
  cluster.heal();
  await finish(cluster, laggard);
  assert.equal([sessionsOf(parts), parts.length], [1, PARTS]);
});

for (const what of ['another node leads', 'the rest was trimmed'] as const) {
  test(`it begins anew without a long wait when ${what} meanwhile`, async () => {
    const { cluster, leader, laggard, parts } = await lagging({ catchUpRate: 16 * MIB });
    await cluster.until('some of it', () => parts.length >= 5);
    cluster.isolate(laggard.number);
    if (what === 'another node leads') leader.crash();
    else leader.replica.writes.trimByRetention(PARTS + 1);
    await cluster.advance(10_000);
    cluster.heal();
    await finish(cluster, laggard, 10_000);
  });
}

test('two replicas that catch up share the pace of the node', async () => {
  const { cluster, laggard, parts } = await lagging({ nodes: 5, catchUpRate: 4 * MIB }, 2);
  await cluster.until('both', () => sessionsOf(parts) === 2);
  parts.length = 0;
  await cluster.advance(5000);
  assert.ok(Math.abs(parts.length - 42) <= 2, `${parts.length} parts are not 20 MiB`);
  assert.ok(Math.abs(parts.filter(({ to }) => to === laggard.replicaId).length - 21) <= 2);
  await finish(cluster, laggard);
});

test('entries that a replica has missed go at that pace too, until a commit waits for it', async () => {
  const { cluster, leader, laggard } = await lagging({ catchUpRate: 2 * MIB }, 1, false);
  await cluster.advance(3000);
  const { nextOffset } = laggard.log;
  assert.ok(nextOffset >= 10 && nextOffset <= 17, `${nextOffset} records are not 6 MiB`);
  cluster.members.find((member) => member !== leader && member !== laggard)!.crash();
  await cluster.advance(1000);
  assert.is(laggard.log.nextOffset, PARTS + 1);
  await cluster.stop();
});

test('a replica waits for its turn however long other logs take', async () => {
  const { cluster, leader, laggard } = await lagging({ catchUpRate: 16 * MIB });
  const { events } = laggard.world!;
  leader.world!.node.context.catchUpPace.book(70 * 16 * MIB, cluster.clock.monotonic);
  await finish(cluster, laggard, 80_000);
  assert.not.ok(events.some(({ event }) => event === 'catching up has failed'));
});

test('parts may overtake each other, come late and come twice', async () => {
  const { cluster, laggard, parts } = await lagging();
  cluster.disorder = new Prng(3);
  await finish(cluster, laggard);
  assert.is(sessionsOf(parts), 1);
});

test.run();
