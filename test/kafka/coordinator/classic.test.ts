// Groups under the classic protocol, on the pure coordinator.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { ClassicClient, codeOf, Harness, MEMBERS_MAX, REBALANCE_MS, SESSION_MS, show } from './support.ts';

const test = suite('kafka/coordinator/classic');
const { REBALANCE_IN_PROGRESS, ILLEGAL_GENERATION, UNKNOWN_MEMBER_ID, GROUP_MAX_SIZE_REACHED } = KafkaCode;
const ALL = 'orders:0 orders:1 orders:2 orders:3';
const [LOW, HIGH] = ['orders:0 orders:1', 'orders:2 orders:3'];

type Options = ConstructorParameters<typeof ClassicClient>[2];

/** Returns a group in which `a` has read everything in generation 1, and `a` and `b` have joined generation 2. */
function joinTwo(
  first: Options = {},
  second: Options = {},
  h = new Harness(),
): [Harness, ClassicClient, ClassicClient] {
  const [a, b] = [new ClassicClient(h, 'a', first), new ClassicClient(h, 'b', second)];
  assert.ok(a.join());
  a.sync({ a: ALL });
  assert.equal([b.join(), a.heartbeat(), a.join(), b.poll()], [false, REBALANCE_IN_PROGRESS, true, true]);
  return [h, a, b];
}

function stableTwo(...args: Parameters<typeof joinTwo>): ReturnType<typeof joinTwo> {
  const [h, a, b] = joinTwo(...args);
  assert.equal([b.sync(), a.sync({ a: LOW, b: HIGH }), b.sync()], [null, LOW, HIGH]);
  return [h, a, b];
}

test('only the leader gets the members, and each member gets the share that the leader has computed', () => {
  const [, a, b] = stableTwo();
  assert.equal(
    a.joined!.members.map(({ metadata }) => String(metadata)),
    ['a ', 'b '],
  );
  assert.equal([b.joined!.leader, b.joined!.members, b.generation], ['a', [], 2]);
  assert.equal([a.heartbeat(), b.heartbeat()], [0, 0]);
});

test('a follower that rejoins unchanged keeps its generation, and the leader causes a rebalance', () => {
  const [, a, b] = stableTwo();
  assert.equal([b.join(), b.generation, a.heartbeat()], [true, 2, 0]);
  assert.equal([a.join(), b.heartbeat()], [false, REBALANCE_IN_PROGRESS]);
});

test('a commit from an older generation is accepted unless the partition has since gone to another member', () => {
  const [, a, b] = joinTwo();
  assert.equal([a.commit('orders:3', 1), a.commit('orders:3', 2)], [0, 0]);
  a.sync({ a: LOW, b: HIGH });
  assert.equal([a.commit('orders:0', 1), a.commit('orders:3', 1)], [0, ILLEGAL_GENERATION]);
  assert.equal(
    [a.commit('orders:3'), a.commit('audit:0'), a.commit('audit:0', 1)],
    [REBALANCE_IN_PROGRESS, 0, ILLEGAL_GENERATION],
  );
  b.leave();
  a.join();
  a.sync({ a: ALL });
  assert.equal(
    [a.commit('orders:3', 2), a.commit('orders:3', 3), a.commit('orders:0', 4)],
    [ILLEGAL_GENERATION, 0, ILLEGAL_GENERATION],
  );
  assert.is(b.commit('orders:3'), UNKNOWN_MEMBER_ID);
});

test('a member that still reads a partition which has gone to another is expelled when it rejoins', () => {
  const [, a, b] = stableTwo();
  assert.equal(
    [codeOf(() => b.join(HIGH)), codeOf(() => a.join(ALL)), b.poll()],
    [0, UNKNOWN_MEMBER_ID, true],
  );
});

test('a client that is not a member may commit only in topics that no member reads', () => {
  const [h] = stableTwo();
  assert.equal([h.commit('', -1, 'orders:0'), h.commit('', -1, 'audit:0')], [UNKNOWN_MEMBER_ID, 0]);
});

test('a member is removed when its session ends, when it does not rejoin, or when it leads and does not assign', () => {
  const [silent, a, b] = stableTwo();
  silent.pass(SESSION_MS - 1);
  assert.is(a.heartbeat(), 0);
  silent.pass(1);
  assert.equal([a.heartbeat(), b.heartbeat()], [REBALANCE_IN_PROGRESS, UNKNOWN_MEMBER_ID]);

  const long = { sessionMs: 2 * REBALANCE_MS };
  const [stubborn, c, d] = stableTwo(long, long);
  c.join();
  stubborn.pass(REBALANCE_MS - 1);
  assert.not(c.poll());
  stubborn.pass(1);
  assert.equal([c.poll(), d.heartbeat()], [true, UNKNOWN_MEMBER_ID]);

  const [idle, e, f] = joinTwo(long, long);
  idle.pass(REBALANCE_MS);
  assert.equal([e.heartbeat(), codeOf(() => f.sync())], [UNKNOWN_MEMBER_ID, REBALANCE_IN_PROGRESS]);
});

test('an id must have been issued to the same identity, and can be used only until the session timeout', () => {
  const h = new Harness();
  const join = (id: string, identity = 'app'): number =>
    codeOf(() => new ClassicClient(h, id, { isNew: false, identity }).join());
  for (const memberId of ['a', 'b']) h.call('issue', { memberId, sessionMs: SESSION_MS });
  assert.equal([join('c'), join('a', 'other'), join('a')], [UNKNOWN_MEMBER_ID, UNKNOWN_MEMBER_ID, 0]);
  h.pass(SESSION_MS);
  assert.is(join('b'), UNKNOWN_MEMBER_ID);
  assert.equal([h.coordinator.isEmpty, h.coordinator.totalSize], [true, 0]);
});

test('the next coordinator continues a group at each step of a rebalance', () => {
  const [h, a, b] = joinTwo();
  h.failOver();
  assert.equal([b.poll(), b.sync(), a.sync({ a: LOW, b: HIGH })], [true, null, LOW]);
  h.pass(SESSION_MS - 1);
  h.failOver();
  h.pass(SESSION_MS - 1);
  assert.equal(
    [b.sync(), a.heartbeat(), a.commit('orders:0'), a.commit('orders:3', 1)],
    [HIGH, 0, 0, ILLEGAL_GENERATION],
  );
  assert.not(a.join());
  h.failOver();
  assert.equal(
    [b.heartbeat(), a.poll(), b.join(), a.poll(), a.generation],
    [REBALANCE_IN_PROGRESS, false, true, true, 3],
  );
});

test('a restored log has no members', () => {
  const [h, a] = stableTwo();
  h.failOver('restored');
  assert.equal([...h.coordinator.unstored], ['g']);
  assert.is(a.heartbeat(), UNKNOWN_MEMBER_ID);
});

test('a restarted static member takes over its partitions without a rebalance, and fences its predecessor', () => {
  const [h, a, b] = stableTwo({ instanceId: 'pod-0' }, { instanceId: 'pod-1' });
  const c = new ClassicClient(h, 'c', { instanceId: 'pod-0' });
  assert.ok(c.join());
  assert.equal([c.joined!.leader, c.joined!.skipsAssignment, c.sync(), b.heartbeat()], ['c', true, LOW, 0]);
  h.failOver();
  assert.equal([a.heartbeat(), codeOf(() => a.join()), c.commit('orders:0')], [82, 82, 0]);
  const changed = new ClassicClient(h, 'd', { instanceId: 'pod-1', topics: ['orders', 'audit'] });
  assert.equal([changed.join(), c.heartbeat()], [false, REBALANCE_IN_PROGRESS]);
});

test('an identity that may not consume its topics can neither replace nor remove a static member', () => {
  const [h, a] = stableTwo({ instanceId: 'pod-0' });
  h.grant('other', 'audit');
  const thief = new ClassicClient(h, 'c', { instanceId: 'pod-0', identity: 'other', topics: ['audit'] });
  const remove = (identity: string): number =>
    codeOf(() => h.call('leave', { memberId: '', instanceId: 'pod-0' }, identity));
  assert.equal([codeOf(() => thief.join()), remove('other'), a.heartbeat()], [30, UNKNOWN_MEMBER_ID, 0]);
  assert.equal([remove('admin'), a.heartbeat()], [0, UNKNOWN_MEMBER_ID]);
});

test('the reader of a replaced log is expelled, and so is a member that loses its permission', () => {
  const [h, a, b] = stableTwo({}, { identity: 'other' });
  h.grant('other', 'audit');
  assert.equal([b.heartbeat(), a.heartbeat()], [UNKNOWN_MEMBER_ID, REBALANCE_IN_PROGRESS]);
  h.setTopic('orders', 4, 'second');
  assert.is(a.commit('orders:0'), UNKNOWN_MEMBER_ID);
});

/** `b` may consume only `orders`, and `a` also reads `audit`. */
function mixedGroup(): ReturnType<typeof joinTwo> {
  const h = new Harness();
  h.grant('limited', 'orders');
  return joinTwo({ topics: ['orders', 'audit'] }, { identity: 'limited' }, h);
}

test('the coordinator assigns ranges itself if a member may not consume all topics of the group', () => {
  const [h, a, b] = mixedGroup();
  assert.equal([a.joined!.leader, a.joined!.members, b.joined!.members], ['sidelog', [], []]);
  assert.equal([b.sync({ b: `${ALL} audit:0` }), a.sync()], [HIGH, `${LOW} audit:0`]);
  const seen = h.call('describe', {}, 'limited')!.members;
  assert.equal(
    seen.map(({ assigned, topics, metadata }) => [show(assigned), topics, metadata.length > 0]),
    [
      [LOW, ['orders'], false],
      [HIGH, ['orders'], true],
    ],
  );
  h.grant('outsider');
  assert.equal([h.call('describe', {}, 'outsider')!.state, h.call('list', {}, 'outsider')], ['Dead', []]);
  assert.is(a.heartbeat(), 0);
  h.setTopic('orders', 6);
  assert.is(a.heartbeat(), REBALANCE_IN_PROGRESS);
});

test('in its own ranges, the coordinator moves the partition of a cooperative member in two rebalances', () => {
  const [h, a, b] = mixedGroup();
  const c = new ClassicClient(h, 'c');
  assert.equal(
    [c.join(), a.join(`${LOW} audit:0`), b.join(HIGH), a.poll(), c.poll()],
    [false, false, true, true, true],
  );
  assert.equal(
    [c.sync(), c.heartbeat(), b.sync(), b.commit('orders:3')],
    ['', REBALANCE_IN_PROGRESS, 'orders:2', 0],
  );
  assert.equal(
    [c.join(), a.join(`${LOW} audit:0`), b.join('orders:2'), c.poll()],
    [false, false, true, true],
  );
  assert.equal([c.sync(), c.heartbeat(), b.commit('orders:3')], ['orders:3', 0, REBALANCE_IN_PROGRESS]);
});

test('plain consumers without a common assignor share a group, each under its own name for it', () => {
  const [, a, b] = joinTwo({}, { protocols: [{ name: 'RoundRobinAssigner', metadata: Buffer.alloc(1) }] });
  assert.equal(
    [a.joined!.protocol, b.joined!.protocol, a.sync(), b.sync()],
    ['range', 'RoundRobinAssigner', LOW, HIGH],
  );
});

test('a group with its own assignor refuses a member that does not fit, and is not disturbed by it', () => {
  const h = new Harness();
  const protocols = [{ name: 'stream', metadata: Buffer.alloc(1) }];
  const a = new ClassicClient(h, 'a', { protocols, topics: ['orders', 'audit'] });
  a.join();
  a.sync({ a: ALL });
  h.grant('limited', 'orders');
  const join = (options: Options): number => codeOf(() => new ClassicClient(h, 'b', options).join());
  assert.equal(
    [join({ protocols, identity: 'limited' }), join({}), join({ protocols, protocolType: 'connect' })],
    [30, 23, 23],
  );
  assert.is(a.heartbeat(), 0);
});

test('the protocol is the favorite of most members among those that all have', () => {
  const h = new Harness();
  const offer = (...names: string[]): Options => ({
    protocols: names.map((name) => ({ name, metadata: Buffer.from(name) })),
  });
  const [, a, b] = joinTwo(offer('x', 'y', 'z'), offer('z', 'y', 'x'), h);
  new ClassicClient(h, 'c', offer('w', 'z', 'x')).join();
  b.join();
  a.join();
  assert.equal(
    [a.joined!.protocol, ...a.joined!.members.map(({ metadata }) => String(metadata))],
    ['z', 'z', 'z', 'z'],
  );
});

test('members, their metadata, their assignments and all groups together are limited', () => {
  const h = new Harness();
  const join = (id: string, options: Options = {}): number =>
    codeOf(() => new ClassicClient(h, id, options).join());
  const withBytes = (size: number, group: string): Options => ({
    group,
    protocols: [{ name: 'range', metadata: Buffer.alloc(size) }],
  });
  h.limits = { groupSizeMax: 10_000, totalSizeMax: 15_000 };
  assert.equal(
    [join('a', withBytes(9_500, 'one')), join('a', withBytes(8_000, 'one'))],
    [GROUP_MAX_SIZE_REACHED, 0],
  );
  assert.ok(Buffer.concat(h.coordinator.encode('one', 'uid')!).length <= h.coordinator.totalSize);
  assert.is(join('a', withBytes(8_000, 'two')), GROUP_MAX_SIZE_REACHED);
  const leader = new ClassicClient(h, 'a');
  leader.join();
  const many = Array.from({ length: 200 }, (_, i) => `orders:${i}`).join(' ');
  assert.is(
    codeOf(() => leader.sync({ a: many })),
    GROUP_MAX_SIZE_REACHED,
  );
  assert.equal(
    [join('b', { subscriptionsMax: 2 }), join('b', { subscriptionsMax: 2, identity: 'other' })],
    [GROUP_MAX_SIZE_REACHED, 0],
  );

  h.limits = new Harness().limits;
  const request = { group: 'large', topics: [] };
  for (let i = 0; i < MEMBERS_MAX; i++) assert.is(join(`m${i}`, request), 0);
  assert.is(join('last', request), GROUP_MAX_SIZE_REACHED);
});

test("the coordinator assigns instead of kafkajs's assignors only if the members have different topics", () => {
  for (const name of ['RoundRobinAssigner', 'NestReplyPartitionAssigner']) {
    const protocols = [{ name, metadata: Buffer.alloc(1) }];
    const [, a, b] = joinTwo({ protocols }, { protocols, topics: ['audit'] });
    assert.equal([a.sync({ a: LOW, b: HIGH }), b.sync()], [ALL, 'audit:0']);
    const [, c] = joinTwo(
      { protocols, topics: ['orders', 'audit'] },
      { protocols, topics: ['audit', 'orders'] },
    );
    assert.is(c.joined!.leader, 'a');
  }
});

test('a static member that has dropped its id is not fenced', () => {
  const [h] = stableTwo({ instanceId: 'pod-0' });
  assert.is(new ClassicClient(h, '', { instanceId: 'pod-0' }).heartbeat(), UNKNOWN_MEMBER_ID);
});

test("a static member's delayed JoinGroup does not fence the member that has joined since", () => {
  const h = new Harness();
  const [delayed, current] = ['019000000001ff', '01900000000200'].map(
    (id) => new ClassicClient(h, id, { instanceId: 'pod-0', isNew: true }),
  );
  assert.equal([current.join(), current.sync({ [current.id]: ALL })], [true, ALL]);
  assert.equal(
    [codeOf(() => delayed.join()), current.heartbeat()],
    [KafkaCode.COORDINATOR_LOAD_IN_PROGRESS, 0],
  );
  // A node whose clock is behind delays a restarted member by one session at most.
  h.pass(SESSION_MS);
  assert.ok(delayed.join());
});

test('its own ranges leave an offline partition out, and the coordinator rebalances only when it is back', () => {
  const h = new Harness();
  h.grant('limited', 'orders');
  h.offline = ['orders:2'];
  const [, a, b] = joinTwo({ topics: ['orders', 'audit'] }, { identity: 'limited' }, h);
  assert.equal([b.sync(), b.heartbeat()], ['orders:3', 0]);
  h.offline.push('orders:3');
  assert.is(a.heartbeat(), 0);
  h.offline = [];
  assert.equal([a.heartbeat(), a.join(), b.join(), b.sync()], [REBALANCE_IN_PROGRESS, false, true, HIGH]);
});

test('a group rebalances once when a topic appears that its leader could not assign', () => {
  const h = new Harness();
  const a = new ClassicClient(h, 'a', { topics: ['audit', 'later'] });
  a.join();
  a.sync({ a: 'audit:0' });
  h.setTopic('other', 1);
  assert.is(a.heartbeat(), 0);
  h.setTopic('later', 2);
  assert.is(a.heartbeat(), REBALANCE_IN_PROGRESS);
  a.join();
  a.sync({ a: 'audit:0' });
  h.setTopic('other', 2);
  assert.is(a.heartbeat(), 0);
});

test.run();
