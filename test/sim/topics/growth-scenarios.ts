// The growth of a plain log under crashes, concurrent requests and outdated catalogs. The log must keep its records,
// and no feature may be left with partition 0 alone.
import * as assert from 'uvu/assert';
import { INCREMENTAL_ALTER_CONFIGS } from '../../../src/kafka/requests/configs.ts';
import { OFFSET_COMMIT } from '../../../src/kafka/requests/offset-commit.ts';
import { OFFSET_FETCH } from '../../../src/kafka/requests/offset-fetch.ts';
import { PRODUCE } from '../../../src/kafka/requests/produce.ts';
import { isCompactedTopic } from '../../../src/kafka/topics/compacted.ts';
import { topicNotes } from '../../../src/node/topics.ts';
import { NO_CHANGE } from '../../../src/replica/settings.ts';
import { ErrorCode } from '../../../src/wire/errors.ts';
import { NONE } from '../../../src/wire/limits.ts';
import {
  deleteLogRequest,
  emptyResponse,
  fenceRequest,
  fenceResponse,
  produceRequest,
  produceResponse,
} from '../../../src/wire/messages.ts';
import { SET_CRON } from '../../../src/wire/operations/cron.ts';
import { APPEND_ORIGIN } from '../../../src/wire/operations/origins.ts';
import {
  ADD_PARTITIONS,
  CHECK_GROWTH,
  GrowthStep,
  PartitionAction,
} from '../../../src/wire/operations/topics.ts';
import { Op } from '../../../src/wire/ops.ts';
import { DEFAULT_SETTINGS, type Logs } from '../../../src/wire/session/logs.ts';
import { NO_NOTE } from '../../../src/wire/streams/stream.ts';
import { cronRequest, encoded } from '../../features/cron/requests.ts';
import { encodeBatch } from '../../kafka/support/batches.ts';
import { records } from '../../replica/support.ts';
import { groupCalls } from '../../features/groups/calls.ts';
import { schedulesOf } from '../../features/schedules/calls.ts';
import type { SimNode } from '../node/sim-node.ts';
import { kill, partOf, replicaOn } from '../story.ts';
import { type Attempt, crashAtEachStep, type Race, raceAtEachStep } from './steps.ts';
import { type Change, COMPACTED, TopicStory } from './story.ts';

type Use = (logs: Logs, log: string) => Promise<unknown>;
type Scenario = [title: string, run: () => Promise<void>];

const BEFORE_OR_AFTER = /^(\+|\+\+\+)$/;
const EMPTY = Buffer.alloc(0);

const addGroup: Use = (logs, log) => groupCalls(logs, log, 'mail').create({});
const OBSTACLES: Record<string, Use> = {
  'a group': addGroup,
  'a cron': (logs, log) =>
    logs.invoke(SET_CRON, {
      ...cronRequest({ name: 'tick', everyMs: 3_600_000, record: encoded({ value: 'a' }) }),
      log,
    }),
  'a sender': (logs, log) =>
    logs.invoke(APPEND_ORIGIN, { log, origin: 'edge', expected: NONE, next: 1, check: EMPTY, batch: EMPTY }),
  'the closing of the log': (logs, log) =>
    logs.append({ log }, { batch: EMPTY, note: { ...NO_NOTE, closes: true }, expectedOffset: NONE }),
  'a scheduled record': (logs, log) =>
    schedulesOf(logs).add({ log }, { batch: records('a'), due: { afterMs: 3_600_000 } }),
};

function growth(story: TopicStory, log: string, value = 3): Change {
  return story.nativeChange((logs) =>
    logs.invoke(ADD_PARTITIONS, { log, action: PartitionAction.GROW, value }),
  );
}

function countOf(story: TopicStory, name: string): number | 'plain' {
  return story.directory.find(name)!.log.settings.partitionCount ?? 'plain';
}

/** Sends the same batch of an idempotent producer each time. Resolves with the error code and the offset. */
async function produceOnce(story: TopicStory, node: SimNode, name: string): Promise<number[]> {
  const batch = encodeBatch([{ key: 'once', value: 'once' }], { producerId: 7, epoch: 0, sequence: 0 });
  const topics = [{ name, partitions: [{ index: 0, records: batch }] }];
  const response = await story.ask(node, PRODUCE, {
    transactionalId: '',
    acks: -1,
    timeoutMs: 30_000,
    topics,
  });
  const { error, offset } = response.topics[0]!.partitions[0]!;
  return [error, offset];
}

async function commit(story: TopicStory, node: SimNode, name: string, offset: number): Promise<void> {
  const topics = [{ name, partitions: [{ index: 0, offset }] }];
  const response = await story.ask(node, OFFSET_COMMIT, {
    group: 'app',
    generation: -1,
    memberId: '',
    topics,
  });
  assert.is(response.topics[0]!.partitions[0]!.error, 0);
}

async function committed(story: TopicStory): Promise<number[]> {
  const { topics } = await story.ask(story.first, OFFSET_FETCH, { group: 'app', topics: null });
  return topics.flatMap(({ partitions }) => partitions.map(({ offset }) => offset));
}

async function interruptedGrowth(story: TopicStory): Promise<Attempt> {
  const name = await story.newTopic(1);
  const { uid } = story.directory.find(name)!.log;
  assert.equal(await produceOnce(story, story.first, name), [0, 1]);
  await commit(story, story.first, name, 1);
  assert.equal(await committed(story), [1]);
  const change = growth(story, name);
  const recover = async (): Promise<void> => {
    assert.is(
      /has not finished growing/.test(topicNotes(story.directory).join()),
      countOf(story, name) === 1,
    );
    assert.equal(await story.contents(name, 1), ['0,once']);
    await story.apply(change);
    await story.checkSettings(name);
    assert.equal(await produceOnce(story, story.first, name), [0, 1]);
    assert.equal(await story.contents(name, 3), ['0,once', '', '']);
    assert.equal(await committed(story), [1]);
    assert.is(story.directory.find(`${name}.p0`)!.log.uid, uid);
  };
  return { name, change, allowed: BEFORE_OR_AFTER, recover };
}

/** `check` gets the codes of the growth and of `use`. */
function raceWith(
  use: Use,
  check: (story: TopicStory, name: string, codes: readonly (number | null)[]) => unknown,
  allowed = BEFORE_OR_AFTER,
): () => Promise<void> {
  const prepare = async (story: TopicStory): Promise<Race> => {
    const name = await story.newTopic(1, []);
    const changes = [growth(story, name), story.nativeChange((logs) => use(logs, name))] as const;
    return { name, changes, allowed, check: async (codes) => void (await check(story, name, codes)) };
  };
  return async () => {
    await raceAtEachStep(prepare, 1);
    await raceAtEachStep(prepare, 3);
  };
}

function onlyOneSucceeds(story: TopicStory, name: string, codes: readonly (number | null)[]): void {
  assert.equal(
    [countOf(story, name), codes[1] === 0],
    codes[0] === 0 ? [3, false] : ['plain', true],
    `${codes}`,
  );
}

async function bothSucceed(
  story: TopicStory,
  name: string,
  codes: readonly (number | null)[],
): Promise<void> {
  assert.equal(codes, [0, 0]);
  await story.checkSettings(name);
  assert.equal(await story.contents(name, 3), ['0', '', '']);
}

/** Grows a log while one node's catalog receives no messages. The replicas of the log itself continue on that node. */
async function growBehind(): Promise<{ story: TopicStory; name: string; late: SimNode }> {
  const story = await new TopicStory(3).start();
  const name = await story.newTopic(1, []);
  await commit(story, story.first, name, 0);
  const late = story.followersOf('$cluster').find((node) => node !== story.first)!;
  await story.transfer(name, story.first);
  replicaOn(late, '$cluster')!.group.receive = () => {};
  await story.apply(growth(story, name));
  assert.is(story.shapeOn(late, name), '+');
  return { story, name, late };
}

async function olderCatalog(): Promise<void> {
  const { story, name, late } = await growBehind();
  assert.equal(await produceOnce(story, late, name), [0, 1]);
  await commit(story, late, name, 2);
  assert.is(story.shapeOn(late, name), '+');
  assert.equal(await committed(story), [2]);
  await story.use(late, (logs) => logs.alter({ log: name }, { budgetBytes: 1 << 30 }));
  await story.checkSettings(name);
}

async function leaderWithOlderCatalog(): Promise<void> {
  const { story, name, late } = await growBehind();
  await story.pass(11);
  await story.transfer(name, late);
  await story.until(() => replicaOn(late, name)!.condition.writes === 0);
  const code = await story.finish(story.nativeChange((logs) => OBSTACLES['a cron']!(logs, name))(late));
  assert.equal([story.shapeOn(late, name), code], ['+', ErrorCode.NO_LEADER]);
}

/** The first lock has expired, as it does if the catalog needs long for the change. */
async function lateObstacle(): Promise<void> {
  const story = await new TopicStory(1).start();
  const name = await story.newTopic(1, []);
  await story.use(story.first, (logs) => logs.invoke(CHECK_GROWTH, { log: name, step: GrowthStep.BEGIN }));
  await story.pass(11);
  await story.use(story.first, (logs) => addGroup(logs, name));
  await story.finish(
    story.directory.alter(story.directory.find(name)!, { ...NO_CHANGE, series: '00'.repeat(8) }),
  );
  assert.is(await story.finish(growth(story, name)(story.first)), ErrorCode.INVALID_ARGUMENT);
  await story.apply(story.deletion(name));
  await story.apply(story.undeletion(name));
  await story.use(story.first, (logs) => groupCalls(logs, `${name}.p0`, 'mail').delete());
  await story.apply(growth(story, name));
  assert.equal(await story.contents(name, 3), ['0', '', '']);
}

async function fenceDuringGrowth(): Promise<void> {
  const story = await new TopicStory(1).start();
  const log = await story.newTopic(1, []);
  await story.use(story.first, (logs) => logs.invoke(CHECK_GROWTH, { log, step: GrowthStep.BEGIN }));
  const fence = () => story.call(story.first, Op.FENCE, fenceRequest, { log, token: 1 }, fenceResponse);
  assert.match(await fence().then(() => 'fenced', String), 'is becoming a partitioned topic');
  await story.pass(11);
  await fence();
}

async function nativeProducer(): Promise<void> {
  for (const nodeCount of [1, 3] as const) {
    const story = await new TopicStory(nodeCount).start();
    const log = await story.newTopic(1, []);
    const link = await story.connect(nodeCount === 1 ? story.first : story.followersOf(log)[0]);
    const [responses, acknowledged]: [number[], string[]] = [[], ['0']];
    let [sentCount, isGrown] = [0, false];
    void growth(story, log)(story.first).then(() => (isGrown = true));
    while (responses.length === acknowledged.length - 1) {
      const number = sentCount++;
      const request = {
        log,
        flags: 0,
        timeoutMs: 0,
        expectedOffset: NONE,
        fence: 0,
        batch: records(`${number}`),
      };
      link.deliver(() =>
        link.call(Op.PRODUCE, produceRequest, request, produceResponse, ({ ok }) => {
          responses.push(number);
          if (ok) acknowledged.push(`${number}`);
        }),
      );
      await story.pass(0.0005);
      assert.ok(sentCount < 2_000, 'the producer was not refused');
    }
    await story.until(() => isGrown && responses.length === sentCount);
    assert.equal(responses, [...responses.keys()]);
    assert.equal(
      await story.read(story.first, `${log}.p0`),
      acknowledged.map((value, i) => `${i}:${value}`),
    );
  }
}

/** Gives up partition 0 of a compacted topic, whose only replica is on a node that is down. */
async function losePartition(): Promise<{ story: TopicStory; name: string }> {
  const story = await new TopicStory(3).start();
  let name: string;
  do {
    name = await story.newLog({ replication: 1 });
  } while (story.leaderOf(name) === story.first);
  const resources = [{ type: 2, name, configs: COMPACTED.map((config) => ({ ...config, operation: 0 })) }];
  await story.ask(story.first, INCREMENTAL_ALTER_CONFIGS, { resources, validateOnly: false });
  await story.apply(growth(story, name, 2));
  for (const index of [0, 1]) assert.is(await story.append(name, index, `${index}`), 0);
  assert.is.not(story.leaderOf(name), story.leaderOf(`${name}.p1`));
  kill(story.leaderOf(name)!);
  await story.pass(15);
  await story.call(story.first, Op.ABANDON_LOG, deleteLogRequest, { log: `${name}.p0` }, emptyResponse);
  assert.is(await story.shape(name), '-+');
  assert.ok(await story.use(story.first, (logs) => isCompactedTopic(logs, { log: name })));
  return { story, name };
}

async function recreatedPartition(): Promise<void> {
  const { story, name } = await losePartition();
  const request = { log: name, action: PartitionAction.RECREATE, value: 0 };
  await story.use(story.first, (logs) => logs.invoke(ADD_PARTITIONS, request));
  await story.start();
  await story.checkSettings(name);
  assert.equal(await story.contents(name, 2), ['', '1']);
}

async function returnedPartition(): Promise<void> {
  const { story, name } = await losePartition();
  await story.start();
  await story.pass(5);
  await story.apply(story.undeletion(`${name}.p0`));
  assert.equal(await story.contents(name, 2), ['0', '1']);
}

/** The catalog ends a log without a readable replica, and the node that has asked for that does nothing more. */
async function interruptedRecovery(): Promise<void> {
  const story = await new TopicStory(3).start();
  const name = await story.newTopic(1);
  await story.apply(growth(story, name, 2));
  assert.is(await story.append(name, 1, '1'), 0);
  const { uid } = story.directory.find(name)!.log;
  const command = { kind: 'recoverLog', uid, newUid: 'ab'.repeat(16), replicaId: 0 } as const;
  await story.finish(
    partOf(story.first).own.ask({ ask: 'command', command }, story.first.service!.deadline()),
  );
  await story.start();
  assert.is(await story.shape(name), '-+');
  const request = { log: name, action: PartitionAction.RECREATE, value: 0 };
  await story.use(story.first, (logs) => logs.invoke(ADD_PARTITIONS, request));
  await story.checkSettings(name);
  assert.ok(await story.use(story.first, (logs) => isCompactedTopic(logs, { log: `${name}.p0` })));
  assert.equal(await story.contents(name, 2), ['', '1']);
}

async function undeletionAndName(story: TopicStory): Promise<Race> {
  const name = await story.newTopic(1, []);
  await story.apply(growth(story, name));
  await story.apply(story.deletion(name));
  await story.start();
  const creation = story.nativeChange((logs) => logs.create(`${name}.p0`, DEFAULT_SETTINGS));
  const check = async (codes: readonly (number | null)[]): Promise<void> => {
    assert.is(codes.filter((code) => code === 0).length, 1, `${codes}`);
    if (codes[0] === 0) assert.equal(await story.contents(name, 3), ['0', '', '']);
  };
  return { name, changes: [story.undeletion(name), creation], allowed: /^(absent|\+\+\+)$/, check };
}

export const QUICK_GROWTH_SCENARIOS: readonly Scenario[] = [
  ['a single node grows a plain log after a crash at any step', () => crashAtEachStep(1, interruptedGrowth)],
  ["a node with an older catalog serves Kafka's clients, and alters the whole topic", olderCatalog],
  ['a new leader with an older catalog refuses an obstacle', leaderWithOlderCatalog],
  ['a log cannot be fenced while its growth begins', fenceDuringGrowth],
  ['the count does not rise while an obstacle exists', lateObstacle],
  ['a native producer gets its responses in order, and no refused record is stored', nativeProducer],
  ['a topic survives the loss of its grown log, and partition 0 can be recreated', recreatedPartition],
  ['a lost grown log can be undeleted as partition 0 when its node returns', returnedPartition],
];

export const GROWTH_SCENARIOS: readonly Scenario[] = [
  ...QUICK_GROWTH_SCENARIOS,
  ['partition 0 is recreated with compaction after an interrupted recovery', interruptedRecovery],
  ['a cluster grows a plain log after a crash at any step', () => crashAtEachStep(3, interruptedGrowth)],
  ...Object.entries(OBSTACLES).map(
    ([what, use]): Scenario => [`either a growth or ${what} succeeds`, raceWith(use, onlyOneSucceeds)],
  ),
  [
    'either a growth or a new log gets the name of partition 0',
    raceWith((logs, log) => logs.create(`${log}.p0`, DEFAULT_SETTINGS), onlyOneSucceeds),
  ],
  [
    'either an undeletion or a new log gets the name of partition 0',
    () => raceAtEachStep(undeletionAndName, 1).then(() => raceAtEachStep(undeletionAndName, 3)),
  ],
  [
    'two growths of a plain log both succeed',
    raceWith(
      (logs, log) => logs.invoke(ADD_PARTITIONS, { log, action: PartitionAction.GROW, value: 3 }),
      bothSucceed,
    ),
  ],
  [
    'all partitions get a setting that is changed while a plain log grows',
    raceWith((logs, log) => logs.alter({ log }, { retainMs: 3_600_000, budgetBytes: 1 << 30 }), bothSucceed),
  ],
  [
    'a deletion of a growing plain log leaves no partition',
    raceWith(
      (logs, log) => logs.delete({ log }),
      (story, name, codes) => assert.equal([codes[1], story.logsNamed(name)], [0, []]),
      /^/,
    ),
  ],
];
