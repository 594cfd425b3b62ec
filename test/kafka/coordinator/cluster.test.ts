// The coordinator on simulated nodes: its log, elections, delayed commits, and peers that still use leases.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { encodeAssignment } from '../../../src/kafka/groups/consumer-protocol.ts';
import { NO_CLAIM, KAFKA_COMMIT } from '../../../src/wire/operations/kafka-offsets.ts';
import { KAFKA_LEASE, LeaseAction } from '../../../src/kafka/leader/operations.ts';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { HEARTBEAT, JOIN_GROUP, LEAVE_GROUP, SYNC_GROUP } from '../../../src/kafka/requests/membership.ts';
import { OFFSET_COMMIT } from '../../../src/kafka/requests/offset-commit.ts';
import { OFFSET_FETCH } from '../../../src/kafka/requests/offset-fetch.ts';
import { PRODUCE } from '../../../src/kafka/requests/produce.ts';
import { COMPACTION } from '../../../src/replica/modules/compaction/compaction.ts';
import { Reader } from '../../../src/wire/bytes.ts';
import { ErrorCode, hasCode } from '../../../src/wire/errors.ts';
import { KAFKA_GROUPS_LOG } from '../../../src/wire/hidden-logs.ts';
import {
  assignedTopics,
  commitRequest,
  joinRequest,
  type Membership,
} from '../../sim/kafka/group-requests.ts';
import { KafkaStory } from '../../sim/kafka/story.ts';
import type { SimNode } from '../../sim/node/sim-node.ts';
import { replicaOn } from '../../sim/story.ts';
import { produceRequest } from '../support/client.ts';

const test = suite('kafka/coordinator/cluster');
const { UNKNOWN_MEMBER_ID, COORDINATOR_LOAD_IN_PROGRESS: BUSY } = KafkaCode;
const SESSION_MS = 6_000;
const story = new KafkaStory();

test.before(() => story.start());

/** A member of the group that has the log's name. If it leads the group, it takes the log for itself. */
class Member {
  node: SimNode;
  membership: Membership;

  constructor(node: SimNode, log: string) {
    this.node = node;
    this.membership = { group: log, memberId: '', generation: -1 };
  }

  /** Resolves with the assigned topics, or with an error code. */
  async join(owned: readonly string[] = []): Promise<string[] | number> {
    const { group, memberId: formerId } = this.membership;
    const request = joinRequest({ memberId: formerId, sessionMs: SESSION_MS, topics: [group], owned });
    const { error, memberId, generation } = await story.ask(this.node, JOIN_GROUP, { ...request, group });
    this.membership = { group, memberId: error === UNKNOWN_MEMBER_ID ? '' : memberId, generation };
    if (error === KafkaCode.MEMBER_ID_REQUIRED) return this.join(owned);
    if (error !== 0) return error;
    const assignments = [{ memberId, assignment: encodeAssignment([{ topic: group, index: 0 }]) }];
    return assignedTopics(
      (await story.ask(this.node, SYNC_GROUP, { ...this.membership, assignments })).assignment,
    );
  }

  async heartbeat(): Promise<number> {
    return (await story.ask(this.node, HEARTBEAT, this.membership)).error;
  }

  async commit(offset: number): Promise<number> {
    const request = commitRequest(this.membership, this.membership.group, offset);
    return (await story.ask(this.node, OFFSET_COMMIT, request)).topics[0]!.partitions[0]!.error;
  }

  /** Resolves with the committed offset, or with `error N`. */
  async position(): Promise<number | string> {
    const { group } = this.membership;
    const { error, topics } = await story.ask(this.node, OFFSET_FETCH, {
      group,
      topics: [{ name: group, partitions: [0] }],
    });
    return error === 0 ? topics[0]!.partitions[0]!.offset : `error ${error}`;
  }
}

async function startMember(): Promise<[Member, string]> {
  const log = await story.newLog();
  const member = new Member(story.followersOf(log)[0], log);
  assert.equal(await member.join(), [log]);
  return [member, log];
}

test('a peer that still assumes active version 6 gets no lease, and its member cannot change the offset', async () => {
  const [member, log] = await startMember();
  assert.is(await member.commit(7), 0);
  const claim = {
    ...NO_CLAIM,
    log,
    group: log,
    memberId: 'late',
    token: 1,
    leaseMs: SESSION_MS,
    seenOffset: 7,
  };
  const { READ: _, ...actions } = LeaseAction;
  for (const action of Object.values(actions)) {
    const { isGranted } = await story.use(member.node, (logs) =>
      logs.invoke(KAFKA_LEASE, { ...claim, action }),
    );
    assert.is(isGranted, 0);
  }
  const refusal = await story
    .use(member.node, (logs) => logs.invoke(KAFKA_COMMIT, { ...claim, offset: 3 }))
    .catch((error) => error);
  assert.ok(hasCode(refusal, ErrorCode.FENCED));
  assert.is(await member.position(), 7);
});

test('a member cannot read its offset while a leader of release 0.10 reports a lease', async () => {
  const [member] = await startMember();
  assert.is(await member.commit(7), 0);
  const { response } = KAFKA_LEASE;
  const { write } = response;
  response.write = (w, value, grease) => write(w, { ...value, isHeld: 1 }, grease);
  const whileHeld = await member.position().finally(() => Object.assign(response, { write }));
  assert.equal([whileHeld, await member.position()], [`error ${BUSY}`, 7]);
});

test('the log is compacted and hidden, and its members count against the memory budget of its leader', async () => {
  await startMember();
  assert.ok(story.leadingReplica(KAFKA_GROUPS_LOG).state.modules.has(COMPACTION));
  const listed = await story.use(story.nodes[0]!, async (logs) => logs.list('', '', 1_000));
  assert.not(listed.some(({ log }) => log === KAFKA_GROUPS_LOG));
  const usage = (): number => story.leaderOf(KAFKA_GROUPS_LOG)!.node!.context.memoryBudget.usage().kafka;
  assert.ok(usage() > 1_000);
  await story.until(() => usage() === 0);
});

test('a drop-read log accepts a commit only as far as some replica can have served it', async () => {
  const [member, log] = await startMember();
  await story.use(member.node, (logs) => logs.alter({ log }, { dropRead: true }));
  assert.is(await member.commit(0), 0);
  const leader = story.leadingReplica(log);
  const appendWithSlowDisks = async (nodes: readonly SimNode[]): Promise<void> => {
    for (const { pace } of nodes) pace.slowness = 200;
    await story.dial(story.leaderOf(log)!).call(PRODUCE, produceRequest(log, ['value']));
    for (const { pace } of nodes) pace.slowness = 1;
  };

  let appending = appendWithSlowDisks([story.leaderOf(log)!]);
  await story.until(() => replicaOn(member.node, log)!.committedEnd === 1);
  assert.is(leader.committedEnd, 0, 'a follower serves the record before the leader does');
  assert.is(await member.commit(1), 0);
  await story.finish(appending);
  await story.until(() => leader.logStart === 1);

  appending = appendWithSlowDisks(story.followersOf(log));
  await story.until(() => leader.overlay.nextOffset === 2);
  assert.is(await member.commit(2), KafkaCode.INVALID_REQUEST);
  await story.finish(appending);
  assert.equal([leader.committedEnd, await member.position()], [2, 1]);
});

test('a leader that is cut off gives no final refusal for a commit beyond its end', async () => {
  const log = await story.newLog();
  const former = story.leaderOf(log)!;
  await story.use(former, (logs) => logs.alter({ log }, { dropRead: true }));
  story.cutOff(former);
  const refusal = await story
    .use(former, (logs) => logs.invoke(KAFKA_COMMIT, { ...NO_CLAIM, log, group: log, offset: 1 }))
    .catch((error) => error);
  story.network.heal();
  assert.is(refusal.retriable, true, refusal.message);
  await story.until(() => story.cluster.unfinished() === '');
});

test('a member notices neither a crash of the coordinator nor an election in its partition', async () => {
  const [member, log] = await startMember();
  assert.is(await member.commit(1), 0);
  const coordinator = story.leaderOf(KAFKA_GROUPS_LOG)!;
  [member.node] = story.followersOf(KAFKA_GROUPS_LOG);
  coordinator.crash({ mode: 'power' });
  assert.equal([await member.heartbeat(), await member.commit(2)], [0, 0]);
  coordinator.start();
  await story.until(() => story.cluster.unfinished() === '');
  await story.until(() => story.leadingReplica(log).group.core.peers.every(({ alive }) => alive));
  await member.heartbeat();
  await story.transfer(log, story.followersOf(log)[0]);
  assert.equal([await member.commit(3), await member.heartbeat(), await member.position()], [0, 0, 3]);
});

/** Stamps a commit of the offset 5 now. The returned function delivers it, and resolves with whether it was refused. */
async function delayCommit(member: Member, log: string): Promise<() => Promise<boolean>> {
  const claim = { ...NO_CLAIM, log, group: log };
  const read = { ...claim, action: LeaseAction.READ };
  const { tableId } = await story.use(member.node, (logs) => logs.invoke(KAFKA_LEASE, read));
  const delayed = {
    ...claim,
    offset: 5,
    token: tableId!,
    stamp: story.leadingReplica(KAFKA_GROUPS_LOG).committedEnd,
  };
  return () =>
    story
      .use(member.node, (logs) => logs.invoke(KAFKA_COMMIT, delayed))
      .then(
        () => false,
        (error) => hasCode(error, ErrorCode.FENCED),
      );
}

test("a commit that was stamped before a handover cannot replace the successor's, even after an election", async () => {
  const [member, log] = await startMember();
  const isRefused = await delayCommit(member, log);
  assert.not(await isRefused());
  await story.ask(member.node, LEAVE_GROUP, member.membership);
  const successor = new Member(member.node, log);
  assert.equal([await successor.join(), await successor.commit(9), await isRefused()], [[log], 0, true]);
  await story.transfer(log, story.followersOf(log)[0]);
  assert.equal([await isRefused(), await successor.position()], [true, 9]);
});

test('a commit that was stamped before a handover is refused once the successor has read the position', async () => {
  const [member, log] = await startMember();
  assert.is(await member.commit(2), 0);
  const isRefused = await delayCommit(member, log);
  await story.ask(member.node, LEAVE_GROUP, member.membership);
  const successor = new Member(story.followersOf(log)[1], log);
  assert.equal([await successor.join(), await successor.position()], [[log], 2]);
  assert.equal([await isRefused(), await successor.position()], [true, 2]);
});

test("a delayed commit cannot replace its member's next one, even under a new coordinator", async () => {
  const [member, log] = await startMember();
  const service = member.node.service!;
  const request = service.request.bind(service);
  const sent = [];
  service.request = (session, op, id, reader) => {
    const payload = Buffer.from(reader.rest());
    if (op === KAFKA_COMMIT.op) sent.push(KAFKA_COMMIT.request.read(new Reader(payload)));
    request(session, op, id, new Reader(payload));
  };
  assert.equal([await member.commit(1), await member.commit(2)], [0, 0]);
  service.request = request;
  [member.node] = story.followersOf(log).filter((node) => node !== member.node);
  const deliver = (fields): Promise<unknown> =>
    story.use(member.node, (logs) => logs.invoke(KAFKA_COMMIT, fields)).catch((error) => error);
  assert.ok(hasCode(await deliver(sent[0]), ErrorCode.FENCED));
  assert.is(await member.position(), 2);
  await story.moveCoordinator(story.followersOf(KAFKA_GROUPS_LOG)[0]);
  assert.is(await member.commit(3), 0);
  assert.ok(hasCode(await deliver(sent.at(-1)), ErrorCode.FENCED));
  assert.is(await member.position(), 3);
});

test("a monitor's OffsetFetch does not disturb the commits of the member that holds the partition", async () => {
  const [member, log] = await startMember();
  const isRefused = await delayCommit(member, log);
  const monitor = new Member(story.followersOf(log)[1], log);
  assert.equal([await monitor.position(), await isRefused()], [-1, false]);
  await startMember();
  assert.equal([await monitor.position(), await member.commit(6), await monitor.position()], [5, 0, 6]);
});

test('a commit to a partition without a leader ends in time for the next heartbeat', async () => {
  const log = await story.newLog({ replication: 1 });
  const holder = story.leaderOf(log)!;
  const member = new Member(story.followersOf(log)[0], log);
  if (story.leaderOf(KAFKA_GROUPS_LOG) === holder) await story.moveCoordinator(member.node);
  assert.equal([await member.join(), await member.commit(1)], [[log], 0]);
  story.cutOff(holder);
  const startUs = story.scheduler.nowUs;
  assert.is(await member.commit(2), BUSY);
  assert.ok(story.scheduler.nowUs - startUs < (SESSION_MS / 2) * 1000);
  assert.is(await member.heartbeat(), 0);
  story.network.heal();
  // The node may turn Kafka's clients away until it has reconnected to the others.
  await story.pass(10);
  await story.until(() => story.cluster.unfinished() === '');
});

test('a member cannot commit its old offset in a recreated log, and its successor need not wait', async () => {
  const [member, log] = await startMember();
  await story.use(member.node, (logs) => logs.delete({ log }));
  await story.create(member.node, log);
  assert.is.not(await member.commit(10), 0);
  await story.pass(0.5);
  assert.is(await member.heartbeat(), UNKNOWN_MEMBER_ID);
  const successor = new Member(member.node, log);
  assert.equal([await successor.join(), await successor.position()], [[log], -1]);
});

test.run();
