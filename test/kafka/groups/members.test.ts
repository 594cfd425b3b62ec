// Members with leases on simulated nodes: failover, elections, shutdowns and stale requests.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { KafkaCode } from '../../../src/kafka/protocol/errors.ts';
import { HEARTBEAT, JOIN_GROUP, LEAVE_GROUP, SYNC_GROUP } from '../../../src/kafka/requests/membership.ts';
import { OFFSET_COMMIT } from '../../../src/kafka/requests/offset-commit.ts';
import {
  assignedTopics,
  commitRequest,
  GROUP,
  joinRequest,
  type Membership,
} from '../../sim/kafka/group-requests.ts';
import { KafkaStory } from '../../sim/kafka/story.ts';
import type { SimNode } from '../../sim/node/sim-node.ts';
import { replicaOn } from '../../sim/story.ts';

const test = suite('kafka/groups/members');

const { NONE: OK, REBALANCE_IN_PROGRESS, ILLEGAL_GENERATION } = KafkaCode;
const SESSION_SECONDS = 10;
/** A log with one replica is closed when it has not been used for a second. */
const story = new KafkaStory({ openLogsMax: 1, unusedMs: 1_000 });

test.before(async () => {
  await story.start();
  story.holdVersion();
});

class Member {
  node: SimNode;
  readonly #log: string;
  #membership: Membership;

  constructor(name: string, node: SimNode, log: string) {
    this.node = node;
    this.#log = log;
    this.#membership = { group: GROUP, memberId: `${name}-${log}`, generation: -1 };
  }

  /** Sends only JoinGroup, and resolves with the generation. */
  async sendJoin(owned: readonly string[]): Promise<number> {
    const options = { ...this.#membership, sessionMs: SESSION_SECONDS * 1_000, topics: [this.#log], owned };
    const { error, generation } = await story.ask(this.node, JOIN_GROUP, joinRequest(options));
    assert.is(error, OK);
    return generation;
  }

  /** Resolves with true if the member is assigned the log. */
  async join(owned: readonly string[] = []): Promise<boolean> {
    this.#membership = { ...this.#membership, generation: await this.sendJoin(owned) };
    const { assignment } = await story.ask(this.node, SYNC_GROUP, this.#membership);
    return assignedTopics(assignment).includes(this.#log);
  }

  async heartbeat(): Promise<number> {
    return (await story.ask(this.node, HEARTBEAT, this.#membership)).error;
  }

  async commit(offset: number): Promise<number> {
    const { topics } = await story.ask(
      this.node,
      OFFSET_COMMIT,
      commitRequest(this.#membership, this.#log, offset),
    );
    return topics[0]!.partitions[0]!.error;
  }

  async leave(): Promise<void> {
    assert.is((await story.ask(this.node, LEAVE_GROUP, this.#membership)).error, OK);
  }

  /** Sends a heartbeat every two seconds, and resolves with the seconds until it is told to rejoin. */
  async waitForRebalance(): Promise<number> {
    for (let seconds = 0; seconds <= 3 * SESSION_SECONDS; seconds += 2) {
      if ((await this.heartbeat()) === REBALANCE_IN_PROGRESS) return seconds;
      await story.pass(2);
    }
    throw new Error('the member was not told to rejoin');
  }
}

/** Starts a holder and a waiting member on the two nodes that do not lead a new log. */
async function startGroup(replication: 0 | 1 = 0): Promise<{ log: string; holder: Member; waiter: Member }> {
  const log = await story.newLog({ replication });
  const [first, second] = story.followersOf(log);
  const [holder, waiter] = [new Member('a', first, log), new Member('b', second, log)];
  assert.equal([await holder.join(), await waiter.join()], [true, false]);
  return { log, holder, waiter };
}

const positionIn = (log: string): Promise<number> =>
  story.use(story.nodes[0]!, (logs) => logs.position({ log }, GROUP));

test('REBALANCE_IN_PROGRESS repeats until the member rejoins, and it cannot commit before', async () => {
  const { holder, waiter } = await startGroup();
  assert.is(await waiter.heartbeat(), OK);
  await holder.leave();
  for (let i = 0; i < 3; i++) assert.is(await waiter.heartbeat(), REBALANCE_IN_PROGRESS);
  assert.is(await waiter.commit(5), ILLEGAL_GENERATION);
  assert.ok(await waiter.join());
  assert.equal([await waiter.heartbeat(), await waiter.commit(5)], [OK, OK]);
});

test('the holder keeps its log through an election, although the waiting member asks first', async () => {
  const { log, holder, waiter } = await startGroup();
  assert.is(await holder.commit(10), OK);
  await story.transfer(log, waiter.node);
  assert.equal([await waiter.heartbeat(), await holder.heartbeat(), await holder.commit(20)], [OK, OK, OK]);
  assert.is(await waiter.heartbeat(), OK);
});

test('after an election, a former holder cannot move back the position of its successor', async () => {
  const { log, holder, waiter } = await startGroup();
  assert.is(await holder.commit(5), OK);
  await story.transfer(log, waiter.node);
  const newcomer = new Member('c', waiter.node, log);
  assert.ok(await newcomer.join());
  assert.is(await newcomer.commit(100), OK);
  await story.transfer(log, holder.node);
  assert.is(await holder.commit(10), ILLEGAL_GENERATION);
  assert.is(await newcomer.commit(101), OK);
  assert.is(await positionIn(log), 101);
});

test('a cooperative member gets a log under a new lease only after it has given the log up', async () => {
  const { log, holder } = await startGroup();
  assert.ok(await holder.join([log]));
  holder.node = story.leaderOf(log)!;
  assert.not(await holder.join([log]));
  assert.is(await holder.heartbeat(), REBALANCE_IN_PROGRESS);
  assert.ok(await holder.join());
});

test('a delayed JoinGroup does not let a cooperative member keep its offset under a new lease', async () => {
  const { log, holder, waiter } = await startGroup();
  await waiter.waitForRebalance();
  assert.ok(await waiter.join());
  assert.is(await waiter.commit(100), OK);
  await waiter.leave();
  // The holder sent this request before it owned the log, on a connection that it then abandoned.
  await holder.sendJoin([]);
  assert.not(await holder.join([log]));
});

test('a member cannot commit its old offset in a recreated log, and gets the log when it rejoins', async () => {
  const { log, holder } = await startGroup();
  await story.use(holder.node, (logs) => logs.delete({ log }));
  await story.create(holder.node, log);
  assert.is(await holder.commit(10), ILLEGAL_GENERATION);
  assert.is(await holder.heartbeat(), REBALANCE_IN_PROGRESS);
  assert.equal(await story.use(holder.node, (logs) => logs.positions({ log })), []);
  assert.ok(await holder.join());
});

test('heartbeats keep a log open, so that it does not forget the lease', async () => {
  const { log, holder } = await startGroup(1);
  const [leader, replica] = [story.leaderOf(log)!, story.leadingReplica(log)];
  for (let i = 0; i < 6; i++) {
    assert.is(await holder.heartbeat(), OK);
    await story.pass(0.5);
  }
  assert.ok(replicaOn(leader, log) === replica, 'the log was closed');
});

test('a waiting member takes over a log that is closed between its heartbeats', async () => {
  const { waiter } = await startGroup(1);
  const seconds = await waiter.waitForRebalance();
  assert.ok(seconds >= SESSION_SECONDS && seconds <= 2 * SESSION_SECONDS, `it has waited ${seconds} s`);
  assert.ok(await waiter.join());
});

test("a node that shuts down shortens its members' leases", async () => {
  const { holder, waiter } = await startGroup();
  const { node } = holder;
  node.stop();
  await story.until(() => node.process === null);
  assert.is(await waiter.heartbeat(), OK, 'the holder does not know yet that it must stop reading');
  const seconds = await waiter.waitForRebalance();
  assert.ok(seconds < SESSION_SECONDS / 2, `it has waited ${seconds} s`);
  assert.ok(await waiter.join());
});

test.run();
