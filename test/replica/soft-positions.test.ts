// Soft positions on simulated nodes: what they keep, when they yield, and how Kafka's groups get and lose them.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { encodeAssignment } from '../../src/kafka/groups/consumer-protocol.ts';
import { DELETE_GROUPS } from '../../src/kafka/requests/group-admin.ts';
import { JOIN_GROUP, LEAVE_GROUP, SYNC_GROUP } from '../../src/kafka/requests/membership.ts';
import { OFFSET_FETCH } from '../../src/kafka/requests/offset-fetch.ts';
import { Reader } from '../../src/wire/bytes.ts';
import { SOFT_POSITIONS } from '../../src/replica/modules/soft-positions.ts';
import { ModuleStates } from '../../src/replica/modules/states.ts';
import { SOFT_POSITIONS_MAX } from '../../src/replica/soft-positions/changes.ts';
import { yieldOffset } from '../../src/replica/soft-positions/holding.ts';
import { NONE } from '../../src/wire/limits.ts';
import { SOFT_POSITION, SoftAction, SoftReader } from '../../src/wire/operations/soft-positions.ts';
import { ADD_PARTITIONS, PartitionAction } from '../../src/wire/operations/topics.ts';
import { trimRequest, trimResponse } from '../../src/wire/messages.ts';
import { Op } from '../../src/wire/ops.ts';
import { DEFAULT_SETTINGS, type Logs } from '../../src/wire/session/logs.ts';
import { GROUP, joinRequest, type Membership } from '../sim/kafka/group-requests.ts';
import { KafkaStory } from '../sim/kafka/story.ts';
import type { SimNode } from '../sim/node/sim-node.ts';
import { replicaOn } from '../sim/story.ts';

const test = suite('replica/soft-positions');

const log = 'orders';
const MIB = 1 << 20;
const DAY_MS = 86_400_000;

/** One node with a drop-read log. */
class BufferStory extends KafkaStory {
  static async create(budgetBytes = 0): Promise<BufferStory> {
    const story = new BufferStory({}, 1);
    story.node.start();
    await story.until(() => story.node.listening);
    await story.run((logs) => logs.create(log, DEFAULT_SETTINGS));
    await story.run((logs) => logs.alter({ log }, { dropRead: true, budgetBytes }));
    return story;
  }

  get node(): SimNode {
    return this.nodes[0]!;
  }

  get logStart(): number {
    return replicaOn(this.node, log)!.logStart;
  }

  get yielded(): number[] {
    return this.node.features!.softPositions.positions(10).map(({ yielded }) => yielded);
  }

  run<T>(work: (logs: Logs) => Promise<T>): Promise<T> {
    return this.use(this.node, work);
  }

  async hold(...names: string[]): Promise<boolean[]> {
    const request = { log, reader: SoftReader.MIRROR, action: SoftAction.HOLD, offset: 0 };
    const responses = await this.run((logs) =>
      Promise.all(names.map((name) => logs.invoke(SOFT_POSITION, { ...request, name }))),
    );
    return responses.map(({ exists }) => exists);
  }

  /** Appends a record, which the reader with the position `fast` passes at once. */
  async appendAndRead(size = 1): Promise<void> {
    const { baseOffset } = await this.produce(this.node, log, 'x'.repeat(size));
    await this.run((logs) => logs.putPosition({ log }, 'fast', baseOffset + 1, NONE));
  }

  async softNames(name = log): Promise<string[]> {
    const positions = await this.run((logs) => logs.positions({ log: name }, { withSoft: true }));
    return positions.flatMap((position) => (position.softReader === undefined ? [] : position.name));
  }

  async sleep(days: number): Promise<void> {
    this.node.clock.addSleep(days * DAY_MS);
    this.node.clock.jumpWall(days * DAY_MS);
    await this.pass(620);
  }

  async join(): Promise<Membership> {
    const request = joinRequest({ memberId: '', sessionMs: 1_800_000, topics: [log], owned: [] });
    const { memberId } = await this.ask(this.node, JOIN_GROUP, request);
    const { generation } = await this.ask(this.node, JOIN_GROUP, { ...request, memberId });
    const member = { group: GROUP, memberId, generation };
    const assignments = [{ memberId, assignment: encodeAssignment([{ topic: log, index: 0 }]) }];
    await this.ask(this.node, SYNC_GROUP, { ...member, assignments });
    return member;
  }
}

test('a soft position keeps records through a crash, until a position replaces it', async () => {
  const story = await BufferStory.create();
  await story.hold('slow');
  await story.appendAndRead();
  story.node.crash({ mode: 'power', keep: 'none' });
  story.node.start();
  await story.until(() => story.node.listening);
  assert.equal(await story.softNames(), ['slow']);
  await story.pass(12);
  assert.is(story.logStart, 0);
  assert.equal(await story.hold('fast'), [false]);
  await story.run((logs) => logs.putPosition({ log }, 'slow', 1, 0));
  assert.equal(await story.softNames(), []);
  await story.until(() => story.logStart === 1);
});

test('a log that has only soft positions deletes nothing, and one without drop-read has none', async () => {
  const story = await BufferStory.create();
  await story.produce(story.node, log, 'a');
  const request = { log, name: 'slow', reader: SoftReader.MIRROR, action: SoftAction.MOVE, offset: 1 };
  await story.run((logs) => logs.invoke(SOFT_POSITION, request));
  await story.pass(12);
  assert.is(story.logStart, 0);
  await story.run((logs) => logs.alter({ log }, { dropRead: false }));
  await story.until(() => story.yielded.length === 0);
  assert.equal(await story.hold('slow'), [false]);
});

test('a soft position yields its oldest records near the budget, and no append is refused', async () => {
  const story = await BufferStory.create(MIB);
  await story.hold('slow');
  for (let count = 0; count < 10; count++) await story.appendAndRead(60_000);
  await story.pass(6);
  assert.is(story.logStart, 0);
  for (let count = 0; count < 10; count++) await story.appendAndRead(60_000);
  await story.pass(6);
  assert.ok(story.logStart >= 7 && story.logStart <= 10, `the log starts at ${story.logStart}`);
  assert.equal(story.yielded, [story.logStart]);
  assert.is(story.node.features!.softPositions.logs()[0]!.yieldedTotal, story.logStart);
});

test('without a budget, soft positions keep 1 GiB of records that the other readers have passed', () => {
  const segments = Array.from({ length: 10 }, (_, at) => ({
    bytes: 300 * MIB,
    firstOffset: at,
    nextOffset: at + 1,
  }));
  assert.equal(
    [3, 4, 10].map((readOffset) => yieldOffset(segments, readOffset, 0)),
    [0, 1, 7],
  );
});

test('a soft position yields before the disk is full', async () => {
  const story = await BufferStory.create();
  await story.hold('slow');
  await story.appendAndRead();
  const { disk, node } = story.node;
  disk.totalBytes = disk.usedBytes + 200_000;
  await story.finish(node!.context.space.measure());
  assert.is(node!.context.space.full, false);
  await story.until(() => story.logStart === 1);
  assert.equal(story.yielded, [1]);
});

test('a soft position yields after seven days without its reader, and is deleted a week later', async () => {
  const story = await BufferStory.create();
  await story.hold('slow');
  await story.appendAndRead();
  await story.sleep(6);
  await story.hold('slow');
  await story.sleep(6);
  assert.equal(story.yielded, [0]);
  await story.sleep(2);
  assert.equal(story.yielded, [1]);
  await story.sleep(7);
  assert.equal(story.yielded, []);
});

test('soft positions have their own limit, and are part of a snapshot', async () => {
  const story = await BufferStory.create();
  const names = Array.from({ length: SOFT_POSITIONS_MAX }, (_, index) => `reader-${index}`);
  for (let at = 0; at < names.length; at += 128) await story.hold(...names.slice(at, at + 128));
  assert.equal(await story.hold('late'), [false]);
  await story.appendAndRead();
  assert.is((await story.softNames()).length, SOFT_POSITIONS_MAX);
  await story.call(story.node, Op.TRIM, trimRequest, { log, offset: 1 }, trimResponse);
  const { modules } = replicaOn(story.node, log)!.state;
  const restored = new ModuleStates();
  restored.read(new Reader(modules.encode()));
  assert.equal(restored.of(SOFT_POSITIONS).list(), modules.of(SOFT_POSITIONS).list());
  assert.is(restored.of(SOFT_POSITIONS).yieldedTotal, 1);
});

test('a Kafka group has a soft position from its assignment until its deletion, but no offset', async () => {
  const story = await BufferStory.create();
  const member = await story.join();
  assert.equal(await story.softNames(), [GROUP]);
  const asked = { group: GROUP, topics: [{ name: log, partitions: [0] }] };
  assert.is((await story.ask(story.node, OFFSET_FETCH, asked)).topics[0]!.partitions[0]!.offset, NONE);
  await story.ask(story.node, LEAVE_GROUP, member);
  assert.is((await story.ask(story.node, DELETE_GROUPS, { names: [GROUP] })).results[0]!.error, 0);
  assert.equal(await story.softNames(), []);
});

test('a running Kafka group gets a soft position after drop-read is enabled', async () => {
  const story = await BufferStory.create();
  await story.run((logs) => logs.alter({ log }, { dropRead: false }));
  await story.join();
  await story.run((logs) => logs.alter({ log }, { dropRead: true }));
  await story.pass(310);
  assert.equal(await story.softNames(), [GROUP]);
});

test('an added partition gets the soft positions of its topic', async () => {
  const story = await BufferStory.create();
  await story.hold('slow');
  await story.run((logs) => logs.invoke(ADD_PARTITIONS, { log, action: PartitionAction.GROW, value: 2 }));
  assert.equal(await story.softNames(`${log}.p1`), ['slow']);
});

test.run();
