// Groups under the protocol of KIP-848, on the pure coordinator.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import {
  CONSUMER_SESSION_MS,
  Epoch,
  PROMPT_MEMBERS_MAX,
} from '../../../src/kafka/coordinator/consumer-group.ts';
import type { CallRequest } from '../../../src/kafka/coordinator/messages.ts';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { ClassicClient, codeOf, Harness, parse, REBALANCE_MS, show } from './support.ts';

const test = suite('kafka/coordinator/consumer');
const { STALE_MEMBER_EPOCH, FENCED_MEMBER_EPOCH, UNKNOWN_MEMBER_ID } = KafkaCode;
const ALL = 'orders:0 orders:1 orders:2 orders:3';
const [LOW, HIGH] = ['orders:0 orders:1', 'orders:2 orders:3'];

class Client {
  readonly id: string;
  epoch: number = Epoch.JOIN;
  /** The interval in the latest response. */
  heartbeatMs = 0;
  /** Null stands for a peer that sends the call `reconcile`. */
  defaultAssignor: string | null = null;
  readonly #harness: Harness;
  readonly #instanceId: string | null;

  constructor(harness: Harness, id: string, instanceId: string | null = null) {
    this.#harness = harness;
    this.id = id;
    this.#instanceId = instanceId;
  }

  /** Reports the partitions that the client reads, unless that is null. Returns the assignment, if one is sent. */
  beat(
    owned: string | null = null,
    changes: Partial<CallRequest<'reconcileWithAssignor'>> = {},
  ): string | null {
    const first =
      this.epoch === Epoch.JOIN ? { topics: ['orders'], rebalanceMs: REBALANCE_MS, owned: [] } : {};
    const { defaultAssignor } = this;
    const call = defaultAssignor === null ? 'reconcile' : 'reconcileWithAssignor';
    const { generation, heartbeatMs, assigned } = this.#harness.call(call, {
      assignor: null,
      defaultAssignor,
      ...{
        memberId: this.id,
        instanceId: this.#instanceId,
        clientId: '',
        clientHost: '',
        subscriptionsMax: -1,
      },
      ...{
        generation: this.epoch,
        rebalanceMs: -1,
        topics: null,
        owned: owned === null ? null : parse(owned),
      },
      ...first,
      ...changes,
    })!;
    this.epoch = generation;
    this.heartbeatMs = heartbeatMs;
    return assigned && show(assigned);
  }

  commit(partition: string, epoch = this.epoch): number {
    return this.#harness.commit(this.id, epoch, partition);
  }
}

/** `a` reads everything, and was told to give up the share of `b`. */
function revoking(instanceId: string | null = null): [Harness, Client, Client] {
  const h = new Harness();
  const [a, b] = [new Client(h, 'a', instanceId), new Client(h, 'b')];
  assert.equal([a.beat(), a.beat(ALL), a.beat(), b.beat(), a.beat()], [ALL, null, null, '', LOW]);
  return [h, a, b];
}

test('a partition moves only after its reader has given it up, and the reader may commit until then', () => {
  const [h, a, b] = revoking();
  assert.equal([b.beat(''), a.beat(ALL), b.beat(), a.commit('orders:3')], [null, LOW, null, 0]);
  assert.is(h.call('describe', {})!.state, 'Reconciling');
  assert.equal(
    [a.beat(LOW), a.commit('orders:3', 1), b.beat(), a.commit('orders:3', 1)],
    [null, 0, HIGH, STALE_MEMBER_EPOCH],
  );
  assert.equal(
    [a.commit('orders:0', 1), b.commit('orders:3'), h.call('describe', {})!.state],
    [0, 0, 'Stable'],
  );
  b.beat(null, { generation: Epoch.LEAVE });
  assert.equal([a.beat(), a.commit('orders:3', 2), a.commit('orders:3')], [ALL, STALE_MEMBER_EPOCH, 0]);
});

// librdkafka uses the interval as the timeout of its next heartbeat, which can wait behind an OffsetFetch.
test("a member has Kafka's heartbeat interval until it confirms a revocation or an assignment", () => {
  const [, a, b] = revoking();
  assert.is(a.heartbeatMs, 5_000);
  assert.equal([a.beat(ALL), a.heartbeatMs], [LOW, 5_000]);
  assert.equal([a.beat(LOW), a.heartbeatMs], [null, 2_000]);
  assert.equal([b.beat(), b.heartbeatMs], [HIGH, 5_000]);
  assert.equal([b.beat(HIGH), b.heartbeatMs], [null, 2_000]);
});

test('a member that waits for a partition has a short heartbeat interval only if it has no other', () => {
  const [h, a, b] = revoking();
  assert.equal([b.beat(), b.heartbeatMs], [null, 200]);
  assert.equal([a.beat(LOW), b.beat(), b.beat(HIGH)], [null, HIGH, null]);
  const c = new Client(h, 'c');
  assert.equal([c.beat(), b.beat()], ['', 'orders:2']);
  a.beat(null, { generation: Epoch.LEAVE });
  assert.equal([b.beat('orders:2'), c.beat(), c.heartbeatMs], ['', 'orders:3', 5_000]);
  assert.equal([c.beat('orders:3'), c.heartbeatMs], [null, 2_000]);
  assert.equal([b.beat(''), c.beat()], [LOW, 'orders:3 orders:2']);
});

test('a member that has missed a response may use its previous epoch, and any other epoch is fenced', () => {
  const [, a] = revoking();
  a.beat(LOW);
  const withEpoch = (generation: number, owned: string): number =>
    codeOf(() => a.beat(owned, { generation }));
  assert.equal(
    [withEpoch(1, LOW), withEpoch(1, ALL), withEpoch(3, LOW)],
    [0, FENCED_MEMBER_EPOCH, FENCED_MEMBER_EPOCH],
  );
  assert.is(a.beat(LOW, { topics: ['orders'] }), LOW);
});

test('a member that does not give up its partitions in time is expelled, also by the next coordinator', () => {
  const [h, a, b] = revoking();
  h.failOver();
  h.pass(REBALANCE_MS - 1);
  assert.equal([a.beat(), b.beat()], [LOW, '']);
  h.pass(1);
  assert.equal([codeOf(() => a.beat()), b.beat()], [UNKNOWN_MEMBER_ID, ALL]);
});

test('new partitions, new topics and a new subscription are assigned', () => {
  const h = new Harness();
  const a = new Client(h, 'a');
  a.beat();
  h.setTopic('orders', 5);
  assert.is(a.beat(ALL), `${ALL} orders:4`);
  assert.equal([a.beat(null, { topics: ['later'] }), a.beat('')], ['', null]);
  h.setTopic('later', 1);
  assert.is(a.beat(), 'later:0');
});

test('a static member keeps its partitions while it restarts, but only for its session', () => {
  const [h, a, b] = revoking('pod-0');
  const c = new Client(h, 'c', 'pod-0');
  assert.is(
    codeOf(() => c.beat()),
    KafkaCode.UNRELEASED_INSTANCE_ID,
  );
  a.beat(null, { generation: Epoch.RESTART });
  assert.equal([b.beat(), c.beat(), a.commit('orders:0', 1)], [HIGH, LOW, UNKNOWN_MEMBER_ID]);
  c.beat(null, { generation: Epoch.RESTART });
  h.pass(CONSUMER_SESSION_MS - 1);
  assert.is(b.beat(HIGH), null);
  h.pass(1);
  assert.is(b.beat(), `${HIGH} ${LOW}`);
});

test('the members of a group use one protocol, which can change once they have all left', () => {
  const h = new Harness();
  const [modern, classic] = [new Client(h, 'a'), new ClassicClient(h, 'b', { isNew: true })];
  modern.beat();
  assert.is(
    codeOf(() => classic.join()),
    KafkaCode.INCONSISTENT_GROUP_PROTOCOL,
  );
  modern.beat(null, { generation: Epoch.LEAVE });
  assert.ok(classic.join());
  assert.is(
    codeOf(() => new Client(h, 'c').beat()),
    KafkaCode.GROUP_ID_NOT_FOUND,
  );
});

test("a member's assignor outranks the default, and the next coordinator keeps it and moves no partition", () => {
  const h = new Harness();
  h.setTopic('orders', 1);
  const topics = ['audit', 'orders'];
  const [a, b] = ['a', 'b'].map((id) => Object.assign(new Client(h, id), { defaultAssignor: 'range' }));
  assert.equal([a.beat(null, { topics }), b.beat(null, { topics })], ['audit:0 orders:0', '']);
  b.beat('', { assignor: 'uniform' });
  assert.equal([a.beat(), a.beat('audit:0'), b.beat()], ['audit:0', null, 'orders:0']);
  h.failOver();
  assert.equal([b.beat(), a.beat(), h.call('describe', {})!.protocol], ['orders:0', 'audit:0', 'uniform']);
});

test("a group has the record of version 7 until its members' nodes send their default assignor", () => {
  const h = new Harness();
  const a = new Client(h, 'a');
  const state = () => [h.call('describe', {})!.protocol, h.coordinator.encode('g', 'uid')![0]![0]];
  a.beat();
  assert.equal(state(), ['range', 1]);
  a.defaultAssignor = 'uniform';
  assert.equal([a.beat(), state()], [ALL, ['uniform', 3]]);
});

test('an offline partition stays with its reader, and gets no new one until it is back', () => {
  const [h, a, b] = revoking('pod-0');
  h.offline = ['orders:0', 'orders:2'];
  assert.equal([a.beat(LOW), b.beat()], [null, 'orders:3']);
  a.beat(null, { generation: Epoch.RESTART });
  const restarted = new Client(h, 'c', 'pod-0');
  assert.is(restarted.beat(), 'orders:1');
  h.offline = [];
  assert.equal([restarted.beat(), b.beat()], [LOW, 'orders:3 orders:2']);
});

/** Each member reads one partition, and the group is too large to get new targets at once. */
function large(): [Harness, Client[]] {
  const h = new Harness();
  h.membersMax = 1_000;
  h.setTopic('orders', PROMPT_MEMBERS_MAX + 2);
  const clients = Array.from({ length: PROMPT_MEMBERS_MAX + 2 }, (_, i) => new Client(h, `m${i}`, `i${i}`));
  const owned = clients.map(() => '');
  for (let round = 0; round < 5; round++) {
    for (const [i, client] of clients.entries()) owned[i] = client.beat(owned[i]) ?? owned[i]!;
    h.pass(250);
  }
  assert.equal(
    owned,
    Array.from(clients.keys(), (i) => `orders:${i}`),
  );
  assert.is(h.call('describe', {})!.state, 'Stable');
  return [h, clients];
}

test('the joins of a large group share one computation of the targets, in the next tick', () => {
  const [h] = large();
  h.setTopic('audit', 100);
  h.pass(250);
  const joiners = Array.from({ length: 100 }, (_, i) => new Client(h, `new${i}`));
  for (const client of joiners)
    assert.equal([client.beat(null, { topics: ['audit'] }), client.heartbeatMs], ['', 200]);
  const targetCount = (): number =>
    h.call('describe', {})!.members.flatMap(({ target }) => target.filter(({ topic }) => topic === 'audit'))
      .length;
  assert.equal([targetCount(), h.call('describe', {})!.state], [0, 'Reconciling']);
  h.pass(250);
  assert.equal(
    joiners.map((client) => client.beat()),
    Array.from(joiners.keys(), (i) => `audit:${i}`),
  );
});

test('until that tick, a static successor keeps its partitions, and a member loses a topic that it has left', () => {
  const [h, [first, second]] = large();
  first!.beat(null, { generation: Epoch.RESTART });
  assert.is(new Client(h, 'successor', 'i0').beat(), 'orders:0');
  assert.is(second!.beat('orders:1', { topics: ['audit'] }), '');
});

test('a new coordinator computes the targets that were pending', () => {
  const [h] = large();
  const client = new Client(h, 'new');
  assert.is(client.beat(null, { topics: ['audit'] }), '');
  h.failOver();
  assert.is(client.beat(), 'audit:0');
});

test.run();
