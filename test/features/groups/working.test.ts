// Claims, leases and settlements on one simulated node.
import { buildStreamBatch } from '../../support/stream-batch.ts';
import { groupCalls } from './calls.ts';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { CLAIMED_ALONE, contentOf, GROUP_BY_KEY } from '../../../src/wire/groups/groups.ts';
import { fenceOf, makeToken, readToken } from '../../../src/wire/groups/tokens.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { NO_NOTE } from '../../../src/wire/streams/stream.ts';
import { buildBatch } from '../../../src/wire/batch.ts';
import {
  AGAIN,
  ALREADY_SETTLED,
  DEAD,
  DONE,
  EXPIRED,
  jobs,
  numbered,
  OK,
  offsetsOf,
  ok,
  RELEASE,
  replicaOf,
  TAKEN_OVER,
  textOf,
  UNKNOWN_TOKEN,
  Worker,
  withGroup,
} from './support.ts';

const test = suite('groups: working');

test('workers share the records, and each comes with all that was appended', async () => {
  const { world, worker } = await withGroup();
  const headers = [['trace', Buffer.from('t1')]];
  await worker.client.produce('jobs', buildBatch([{ value: 'a', key: 'k', headers, clientTime: 7 }]));
  await worker.produce('b', 'c', 'd');
  const other = await Worker.of(world);
  const first = await worker.claim(2);
  const second = await other.claim(10);
  assert.equal(
    [offsetsOf(first), offsetsOf(second)],
    [
      [0, 1],
      [2, 3],
    ],
  );
  const content = { value: Buffer.from('a'), key: Buffer.from('k'), headers, clientTime: 7 };
  assert.equal(contentOf(first[0].record), content);
  assert.equal([first[0].attempt, first[0].appendTime], [1, world.clock.wall]);
  assert.equal(
    [...first, ...second].map(({ token }) => fenceOf(token)),
    [1, 2, 3, 4],
  );
  assert.equal(await other.claim(), []);
  assert.equal(await other.settle([...second, first[1]]), [OK, OK, OK]);
  await world.advance(2_000);
  const { backlog, held, done, lowestOffset, oldestAgeMs } = await worker.show();
  assert.equal([backlog, held, done, lowestOffset, oldestAgeMs], [1, 1, 3, 0, 2_000]);
});

test("a record that came over HTTP has its producer's headers and no other", async () => {
  const { world, worker } = await withGroup();
  const headers = [['trace', Buffer.from('t1')]];
  const note = { ...NO_NOTE, streamSeq: '1' };
  const logs = world.service.open({ name: 'http', mechanism: 'local', admin: false });
  const batch = buildStreamBatch([Buffer.from('a')], note, headers);
  const appending = logs.append({ log: 'jobs' }, { batch, note, expectedOffset: NONE });
  await world.settle();
  await appending;
  assert.equal(contentOf((await worker.claim())[0].record).headers, headers);
});

test('a record that is appended reaches a waiting worker with one sync', async () => {
  const { world, worker } = await withGroup();
  const syncs = () => world.node.counters.syncLatency.counts.reduce((sum, count) => sum + count);
  const syncsOf = async (work) => {
    const before = syncs();
    await work();
    return syncs() - before;
  };
  await worker.produce('warm');
  await worker.settle(await worker.claim());
  const id = worker.sendClaim({ waitMs: 10_000 });
  await world.settle();
  assert.is(worker.claimed(id), null);
  assert.is(await syncsOf(() => worker.produce('a')), 1);
  assert.equal(ok(worker.claimed(id)).records.map(textOf), ['a']);
});

test('a settlement and a claim of one turn are one entry', async () => {
  const { world, worker } = await withGroup({ flags: GROUP_BY_KEY }, ['a:1', 'a:2']);
  const held = await worker.claim();
  const before = replicaOf(world).commitIndex;
  worker.sendSettle(held);
  assert.equal((await worker.claim()).map(textOf), ['a:2']);
  assert.is(replicaOf(world).commitIndex, before + 1);
});

test('a waiting claim ends empty at its time, and takes nothing once it is canceled', async () => {
  const { world, worker } = await withGroup();
  const timed = worker.sendClaim({ waitMs: 3_000 });
  const canceled = worker.sendClaim({ waitMs: 60_000 });
  await world.advance(2_000);
  assert.is(worker.claimed(timed), null);
  await world.advance(2_000);
  assert.equal(ok(worker.claimed(timed)).records, []);
  worker.client.cancel(canceled);
  await worker.produce('a');
  assert.is(worker.claimed(canceled).code, 'CANCELED');
  assert.is((await worker.claim())[0].attempt, 1);
});

test('a claim whose client goes during its commit is given back uncounted', async () => {
  const { world, worker } = await withGroup({}, ['a']);
  worker.sendClaim();
  await worker.hangUp();
  const [record] = await (await Worker.of(world)).claim();
  assert.equal([record.offset, record.attempt, record.flags], [0, 1, 0]);
});

test('a lease ends at its time and not before; the record then comes alone', async () => {
  const { world, worker } = await withGroup({ leaseMs: 10_000 }, ['a', 'b']);
  const held = await worker.claim(2);
  await world.advance(9_000);
  assert.equal(await worker.extend([held[1]]), [OK]);
  await world.advance(1_000);
  assert.equal(await worker.extend(held), [EXPIRED, OK]);
  assert.equal(await worker.claim(), [], 'it waits for a second');
  await world.advance(1_200);
  await worker.produce('c');
  const again = await worker.claim(10);
  assert.equal(
    again.map(({ offset, attempt, flags }) => [offset, attempt, flags]),
    [[0, 2, CLAIMED_ALONE]],
  );
  assert.equal(await worker.settle([held[0]]), [TAKEN_OVER]);
  assert.equal(await worker.settle([again[0], again[0]]), [OK, ALREADY_SETTLED]);
});

test('late work counts until the record is claimed again', async () => {
  const { world, worker } = await withGroup({ leaseMs: 1_000 }, ['a']);
  const held = await worker.claim();
  await world.advance(5_000);
  assert.equal(await worker.settle(held), [OK]);
  assert.equal(await worker.claim(), []);
});

test('redelivery waits twice as long each time, up to the longest delay', async () => {
  const { world, worker } = await withGroup({ maxDelayMs: 5_000 }, ['a']);
  let held = await worker.claim();
  for (const delayMs of [1_000, 2_000, 4_000, 5_000, 5_000]) {
    assert.equal(await worker.settle([...held, ...held], AGAIN), [OK, ALREADY_SETTLED]);
    await world.advance(delayMs - 1);
    assert.equal(await worker.claim(), []);
    await world.advance(1 + delayMs / 5);
    held = await worker.claim();
  }
  await worker.settle(held, AGAIN, { delayMs: 0 });
  assert.is((await worker.claim())[0].attempt, 7);
});

test('what is given back comes at once, and a repeated request does not lower its attempts', async () => {
  const { worker } = await withGroup({}, ['a']);
  await worker.settle(await worker.claim(), AGAIN, { delayMs: 0 });
  const held = await worker.claim();
  assert.equal(await worker.settle([...held, ...held], RELEASE), [OK, ALREADY_SETTLED]);
  assert.is((await worker.claim())[0].attempt, 2);
});

test('by key, a stuck record holds back its own key and nothing else', async () => {
  const values = ['a:1', 'a:2', 'b:1', 'none', 'b:2', 'none'];
  const { world, worker } = await withGroup({ flags: GROUP_BY_KEY }, values);
  const held = await worker.claim(10);
  assert.equal(offsetsOf(held), [0, 2, 3, 5]);
  await worker.settle([held[0]], AGAIN, { error: 'no route' });
  await worker.settle(held.slice(1));
  assert.equal((await worker.claim(10)).map(textOf), ['b:2']);
  const [{ offset, blocks, error, leftMs }] = (await worker.show()).open;
  assert.equal([offset, blocks, error], [0, 1, 'no route']);
  await world.advance(leftMs - 1);
  assert.equal(await worker.claim(), []);
  await world.advance(1);
  const again = await worker.claim(10);
  assert.equal(again.map(textOf), ['a:1']);
  await worker.settle(again, DEAD);
  assert.equal((await worker.claim(10)).map(textOf), ['a:2']);
});

test('the leases of a connection that ends are cut, unless another one extends them', async () => {
  const { world, worker } = await withGroup({ leaseMs: 60_000 }, ['a', 'b']);
  const held = await worker.claim(2);
  await worker.hangUp();
  const back = await Worker.of(world);
  await world.advance(4_000);
  assert.equal(await back.extend([held[1]]), [OK]);
  await world.advance(3_000);
  assert.equal(offsetsOf(await back.claim()), [0]);
  assert.equal(await back.claim(), []);
});

test('a lease that was taken through the typed service outlives its caller', async () => {
  const { world, worker } = await withGroup({}, ['a']);
  const logs = world.service.open({ name: 'http', mechanism: 'local', admin: false });
  const claiming = groupCalls(logs, 'jobs', 'mail').claim();
  await world.settle();
  const { records } = await claiming;
  logs.end();
  await world.advance(29_000);
  assert.equal(await worker.extend(records), [OK]);
});

test('a record that kills a worker with many free slots dies without its neighbours', async () => {
  const { world, worker: admin } = await withGroup({ maxAttempts: 4 }, [...numbered(5), 'poison']);
  for (let life = 0; life < 40 && (await admin.show()).backlog > 0; life++) {
    const worker = await Worker.of(world);
    const held = [];
    for (let slot = 0; slot < 8; slot++) held.push(...(await worker.claim()));
    if (held.some((record) => textOf(record) === 'poison')) await worker.hangUp();
    else if (held.length > 0) await worker.settle(held);
    await world.advance(10_000);
  }
  assert.equal(
    (await admin.letters()).map(({ value }) => String(value)),
    ['poison'],
  );
  assert.is((await admin.show()).done, 5);
});

test('a wrong token changes nothing', async () => {
  const { world, worker } = await withGroup({}, ['a', 'b']);
  const sibling = await Worker.of(world, {}, { group: 'sms' });
  await sibling.create();
  const [{ token }] = await worker.claim();
  const { uid, commitIndex } = replicaOf(world);
  const parts = readToken(token, uid);
  const wrong = [
    ...Array.from(token, (_, at) => Buffer.from(token.map((byte, i) => (i === at ? byte ^ 1 : byte)))),
    makeToken(Buffer.alloc(16, 9), parts),
    makeToken(uid, { ...parts, claim: 2 }),
    makeToken(uid, { ...parts, offset: 1 }),
  ].map((one) => ({ token: one }));
  const refused = wrong.map(() => UNKNOWN_TOKEN);
  for (const action of [DONE, AGAIN, RELEASE, DEAD])
    assert.equal(await worker.settle(wrong, action), refused);
  assert.equal(await worker.extend(wrong), refused);
  assert.equal(await sibling.settle([{ token }]), [UNKNOWN_TOKEN]);
  assert.is(replicaOf(world).commitIndex, commitIndex);
  await worker.delete();
  await worker.create();
  await worker.claim();
  assert.equal(
    await worker.settle([{ token }]),
    [UNKNOWN_TOKEN],
    'nor is it one of a new group of that name',
  );
});

test('a crash keeps attempts and tokens, and starts leases anew', async () => {
  const { world, worker } = await withGroup({ leaseMs: 10_000 }, ['a', 'b', 'c']);
  const held = await worker.claim(3);
  await worker.settle([held[2]]);
  await world.advance(9_000);
  const after = await world.crash();
  const back = await Worker.of(after);
  assert.equal(await back.settle(held.slice(1)), [OK, ALREADY_SETTLED]);
  await after.advance(9_000);
  assert.is((await back.show()).held, 1);
  await after.advance(2_200);
  const [again] = await back.claim();
  assert.equal([again.offset, again.attempt, fenceOf(again.token)], [0, 2, 4]);
});

test('after a crash a record that was given back without delay is still the first to be claimed', async () => {
  const { world, worker } = await withGroup({}, ['a', 'b']);
  await worker.settle(await worker.claim(), AGAIN, { delayMs: 0 });
  const back = await Worker.of(await world.crash());
  assert.equal(offsetsOf(await back.claim(2)), [0, 1]);
});

test('a client that reads no answers is not handed more and more records', async () => {
  const { world, worker } = await withGroup();
  for (let i = 0; i < 12; i++) ok(await worker.client.produce('jobs', jobs('x'.repeat(900_000))));
  const deaf = await Worker.of(world);
  deaf.client.stalled = true;
  for (let i = 0; i < 12; i++) deaf.sendClaim();
  await world.advance(1_000);
  assert.ok((await worker.show()).held <= 5);
});

test.run();
