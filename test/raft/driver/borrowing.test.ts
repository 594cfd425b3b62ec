// Damaged replicas repair each other without a leader, and get only the entries that they had before.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { CatchUpKind } from '../../../src/raft/codec.ts';
import { entriesToLend } from '../../../src/replica/catch-up/lending.ts';
import { ControlType } from '../../../src/replica/control.ts';
import { appendTime, batchIndex, batchTerm, stampBatch } from '../../../src/wire/batch.ts';
import { records, sized } from '../../replica/support.ts';
import { batchOf, createLog, Model, split } from '../../segment/support.ts';
import { Cluster, LOG, UID } from './cluster.ts';

const test = suite('raft/driver/borrowing');
const BLOCK = 4096;
const COUNT = 60;

const segmentsOf = ({ disk }) =>
  disk.media
    .files()
    .map(([path]) => path)
    .filter((path) => path.startsWith(`logs/${UID}/`) && path.endsWith('.seg'))
    .sort();
const segmentOf = (member) => segmentsOf(member)[0];

async function filled(perSegment = COUNT) {
  const { cluster, leader } = await Cluster.led({ cacheBytes: 4096 });
  const client = await leader.connect();
  for (let count = 0; count < COUNT; count++) {
    if (count > 0 && count % perSegment === 0) for (const { log } of cluster.members) log.completeSegment();
    const id = client.sendProduce(LOG, sized(1000));
    await cluster.settle();
    assert.is(client.produced(id).code, 'OK');
  }
  await cluster.converge();
  return { cluster, leader, entries: await leader.entries() };
}

/** Stops all members, and starts those that have a list of blocks again, after `damage` to each block. */
async function damageAll(cluster, damage, blocksOfMembers) {
  for (const member of cluster.members) member.crash({ keep: 'all' });
  for (const [number, blocks] of blocksOfMembers.entries()) {
    const member = cluster.members[number];
    for (const block of blocks) member.disk[damage](segmentOf(member), block);
    await member.start(true);
  }
}

async function expectRepaired(cluster, entries) {
  const isRepaired = async (member) => {
    const found = member.isOpen ? await member.entries().catch(() => []) : [];
    return member.isOpen && member.log.damage.length === 0 && entries.every((entry, i) => found[i] === entry);
  };
  for (const member of cluster.running) {
    for (let seconds = 0; !(await isRepaired(member)); seconds++) {
      assert.ok(seconds < 40, `node ${member.number} is not repaired`);
      await cluster.advance(1000);
    }
  }
  await cluster.converge();
  assert.is((await cluster.leader.values()).length, COUNT);
  for (const { world } of cluster.running) assert.is(world.node.counters.snapshotsInstalled, 0);
  await cluster.stop();
}

for (const damage of ['zeroBlock', 'makeUnreadable']) {
  for (const [what, blocks] of [
    ['different blocks', [[3], [7], [11]]],
    [
      'one good copy of each block',
      [
        [3, 7, 9],
        [7, 9, 12],
        [3, 12],
      ],
    ],
    [
      'overlapping ranges',
      [
        [3, 4, 5, 6],
        [5, 6, 7, 8, 9],
        [2, 3, 9, 10],
      ],
    ],
    ['one node down', [[3], [7]]],
  ]) {
    test(`all replicas are damaged, with ${what}: ${damage}`, async () => {
      const { cluster, entries } = await filled();
      await damageAll(cluster, damage, blocks);
      await expectRepaired(cluster, entries);
    });
  }

  test(`two replicas have lost their last block after a shutdown: ${damage}`, async () => {
    const { cluster, entries } = await filled();
    await cluster.stop();
    await damageAll(cluster, damage, [[15], [15], [4]]);
    await expectRepaired(cluster, entries);
  });
}

for (const [what, missing] of [
  ['different segments', [[1], [2], [3]]],
  [
    'all but one copy of each segment',
    [
      [1, 2],
      [2, 3],
      [1, 3],
    ],
  ],
  ['different segments, with one node down', [[1, 4], [2]]],
]) {
  test(`the replicas lack ${what}`, async () => {
    const { cluster, entries } = await filled(10);
    for (const member of cluster.members) member.crash({ keep: 'all' });
    for (const [number, positions] of missing.entries()) {
      const member = cluster.members[number];
      const paths = segmentsOf(member);
      for (const position of positions) member.disk.vanish(paths[position]);
      await member.start(true);
    }
    await expectRepaired(cluster, entries);
  });
}

test('a replica with an unknown end borrows a missing segment, and its end stays unknown', async () => {
  const { cluster, entries } = await filled(10);
  for (const member of cluster.members) member.crash({ keep: 'all' });
  const [member, lender] = cluster.members;
  member.disk.vanish(segmentsOf(member).at(-2));
  for (const position of [520, 1030]) member.disk.corrupt(segmentsOf(member).at(-1), position);
  for (const one of [member, lender]) await one.start(true);
  await cluster.advance(10_000);
  assert.equal(await member.entries(), entries);
  assert.ok(member.log.isEndUnknown);
  assert.is(cluster.leader, null);
  await cluster.stop();
});

for (const [termsAhead, perSegment] of [
  [0, COUNT],
  [5, COUNT],
  [5, 40],
]) {
  test(`a foreign block is replaced without a leader: term +${termsAhead}, segments of ${perSegment}`, async () => {
    const { cluster, leader, entries } = await filled(perSegment);
    const [first] = (await leader.log.read(1, 1, 1)).buffers;
    const block = Buffer.alloc(BLOCK);
    for (let index = 1, at = 0; index <= 2; index++) {
      const foreign = Buffer.from(batchOf('foreign'));
      stampBatch(foreign, 0, index, batchTerm(first, 0) + termsAhead, index - 1, appendTime(first, 0));
      at += foreign.copy(block, at);
    }
    await cluster.stop();
    const [member] = cluster.members;
    const stored = member.disk.contents(segmentOf(member)).subarray(BLOCK);
    for (const [at, byte] of block.entries()) {
      if (byte !== stored[at]) member.disk.corrupt(segmentOf(member), BLOCK + at, byte ^ stored[at]);
    }
    cluster.onBytes = (kind) => kind !== CatchUpKind.Ask;
    await damageAll(cluster, 'zeroBlock', [[], [7]]);
    await expectRepaired(cluster, entries);
  });
}

test('a missing segment is borrowed from a replica that has missed the next term', async () => {
  const { cluster, leader: lender, entries } = await filled(10);
  const { lastIndex } = lender.log;
  lender.crash({ keep: 'all' });
  const [borrower] = cluster.running;
  borrower.log.completeSegment();
  await cluster.until('the next term', () => borrower.log.lastIndex > lastIndex);
  await cluster.settle();
  assert.is(borrower.log.parts.list.last.firstIndex, lastIndex + 1);
  for (const member of cluster.running) member.crash({ keep: 'all' });
  borrower.disk.vanish(segmentsOf(borrower).at(-2));
  for (const member of [borrower, lender]) await member.start(true);
  await expectRepaired(cluster, entries);
});

test('a replica keeps asking until the node with the only good copy returns', async () => {
  const { cluster, entries } = await filled();
  await damageAll(cluster, 'zeroBlock', [[3], [3]]);
  await cluster.advance(30_000);
  assert.is(cluster.leader, null);
  await cluster.members[2].start(true);
  await expectRepaired(cluster, entries);
});

test('an entry without any good copy does not keep its neighbors from being repaired', async () => {
  const { cluster, leader } = await filled();
  const bytes = leader.disk.contents(segmentOf(leader));
  const [entry] = (await leader.log.read(20, 1, 20)).buffers;
  const at = bytes.indexOf(entry);
  for (const member of cluster.members) member.disk.corrupt(segmentOf(member), at + 500);
  const block = Math.floor(at / BLOCK);
  await damageAll(cluster, 'zeroBlock', [[block - 1, block, block + 1], [], []]);
  await cluster.advance(10_000);
  const [member] = cluster.members;
  const lost = [];
  for (let index = 1; index <= member.log.lastIndex; index++)
    await member.log.read(index, 1, index).catch(() => lost.push(index));
  assert.equal(lost, [20]);
  const { repairs } = member.world.node.counters;
  await cluster.advance(10_000);
  assert.is(member.world.node.counters.repairs, repairs, 'it reopens its log without any progress');
  await cluster.stop();
});

test('a damaged leader whose followers cannot take over repairs itself', async () => {
  const { cluster, leader, entries } = await filled();
  const [first, second] = cluster.members.filter((member) => member !== leader);
  second.crash();
  // The follower cannot borrow, and its copy from the leader stops at the leader's damage.
  cluster.onBytes = (kind, _bytes, from) => kind !== CatchUpKind.Borrow || from !== first.number;
  for (const [member, block] of [
    [first, 3],
    [leader, 7],
  ]) {
    member.disk.zeroBlock(segmentOf(member), block);
    await member.log.check(member.log.lastIndex, () => true).catch(() => {});
  }
  await cluster.until('the repair', () => leader.world.node.counters.repairs > 0, 30_000);
  await cluster.until('both replicas', () => first.isOpen && first.log.damage.length === 0, 120_000);
  await cluster.converge();
  assert.equal((await first.entries()).slice(0, entries.length), entries);
  await cluster.stop();
});

test('a replica with an unknown end does not lend its uncommitted tail as if it were committed', async () => {
  const { cluster, leader: former } = await Cluster.led({ cacheBytes: 0 });
  const append = async (member, value) => {
    (await member.connect()).sendProduce(LOG, records(value));
    await cluster.settle();
  };
  cluster.isolate(former.number);
  // The new leader also begins with a no-op, so both histories have entries of the same sizes.
  former.replica.propose({ type: ControlType.NOOP });
  await append(former, 'never committed');
  former.crash({ keep: 'all' });
  for (const position of [520, 1030]) former.disk.corrupt(segmentOf(former), position);
  const leader = await cluster.elect();
  await append(leader, 'truly committed');
  await append(leader, 'later');
  await cluster.advance(1000);
  const victim = cluster.running.find((member) => member !== leader);
  for (const member of [leader, victim]) member.crash({ keep: 'all' });
  victim.disk.corrupt(segmentOf(victim), victim.disk.contents(segmentOf(victim)).indexOf('truly'));
  cluster.heal();
  for (const member of [former, victim]) await member.start(true);
  await cluster.advance(10_000);
  assert.is(victim.disk.contents(segmentOf(victim)).indexOf('never committed'), -1);
  await leader.start(true);
  await cluster.until('the repair', () => victim.isOpen && victim.log.damage.length === 0, 30_000);
  await cluster.elect();
  await cluster.advance(1000);
  assert.equal(await victim.values(), ['0:truly committed', '1:later']);
  await cluster.stop();
});

test('a segment is borrowed although all replicas lack an earlier one', async () => {
  const { cluster } = await filled(10);
  const [member] = cluster.members;
  const paths = segmentsOf(member);
  for (const one of cluster.members) one.crash({ keep: 'all' });
  member.disk.vanish(paths[3]);
  for (const one of cluster.members) {
    one.disk.vanish(paths[1]);
    await one.start(true);
  }
  await cluster.until('the repair', () => segmentsOf(member).includes(paths[3]), 60_000);
  await cluster.stop();
});

test('a replica whose repairs cannot be written gets a full copy', async () => {
  const { cluster } = await filled();
  await damageAll(cluster, 'zeroBlock', [[3], [], []]);
  const [member] = cluster.members;
  const damaged = segmentOf(member);
  member.disk.fail(({ call, path, position }) =>
    call === 'write' && path === damaged && position < 4 * BLOCK ? 'EIO' : null,
  );
  await cluster.until('the copy', () => member.world.node.counters.snapshotsInstalled === 1, 30_000);
  await cluster.converge();
  assert.is((await member.values()).length, COUNT);
  await cluster.stop();
});

/** The indexes that a log with these terms lends, if asked for 2 to 4. */
async function lent(terms, commitIndex, proof, duringRead = (_log, _model) => {}) {
  const log = await createLog();
  const model = new Model();
  for (const term of terms) model.append(log, batchOf('entry'), term);
  await log.whenIdle();
  const loadSome = async (from, bytesMax, to) => {
    await duringRead(log, model);
    return (await log.read(from, bytesMax, to)).buffers;
  };
  const borrow = { firstIndex: 2, lastIndex: 4, commitIndex: 0, anchorIndex: 5, ...proof };
  const bytes = await entriesToLend({ log, loadSome, commitIndex: () => commitIndex }, borrow, 1 << 20);
  return split(bytes).map((entry) => batchIndex(entry, 0));
}

test('a replica lends only what the commit indexes or the anchor prove', async () => {
  assert.equal(await lent([1, 1, 2, 2, 3, 4], 0, { anchorTerm: 3 }), [2, 3, 4], 'the same anchor');
  assert.equal(await lent([1, 1, 3], 0, { anchorTerm: 3 }), [2, 3], "a shorter log of the anchor's term");
  assert.equal(await lent([1, 1, 3, 4, 4], 0, { anchorTerm: 3 }), [2, 3], 'a later leader replaced the rest');
  assert.equal(await lent([1, 1, 2, 2, 2], 0, { anchorTerm: 3 }), [], 'another history');
  assert.equal(await lent([1, 1, 4, 4, 4], 5, { anchorTerm: 3 }), [], 'committed only at the lender');
  assert.equal(await lent([1, 1, 2, 2, 2], 2, { anchorTerm: 3, commitIndex: 5 }), [2], 'committed at both');
});

test('a replica lends nothing if its log is truncated during the read', async () => {
  const replaceTail = async (log, model) => {
    await log.truncateSuffix(3);
    model.truncate(3);
    for (let count = 0; count < 3; count++) model.append(log, batchOf('other'), 4);
  };
  assert.equal(await lent([1, 1, 2, 2, 3], 0, { anchorTerm: 3 }, replaceTail), []);
});

test.run();
