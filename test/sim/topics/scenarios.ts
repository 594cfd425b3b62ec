// What must never happen to a partitioned topic: a client sees only some of its partitions, it loses a partition or a
// record, a partition has other settings than its topic, or a missing partition is recreated silently.
import * as assert from 'uvu/assert';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { ErrorCode } from '../../../src/wire/errors.ts';
import { NO_NOTE } from '../../../src/wire/streams/stream.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { DEFAULT_SETTINGS } from '../../../src/wire/session/logs.ts';
import { plainSettings } from '../../../src/replica/settings.ts';
import { records } from '../../replica/support.ts';
import { GROWTH_SCENARIOS } from './growth-scenarios.ts';
import { type Attempt, crashAtEachStep, type Race, raceAtEachStep } from './steps.ts';
import { TopicStory } from './story.ts';

const ANY = /^/;
const BUDGET_BYTES = 1 << 30;

async function creation(story: TopicStory): Promise<Attempt> {
  const name = story.newName();
  const change = story.creation(name, 2);
  const recover = async (): Promise<void> => {
    const isFinished = (await story.shape(name)) === '++';
    if (isFinished) await story.checkSettings(name);
    assert.is(await story.finish(change(story.first)), isFinished ? KafkaCode.TOPIC_ALREADY_EXISTS : 0);
    assert.is(await story.shape(name), '++');
    assert.ok((await story.use(story.first, (logs) => logs.confirmedState({ log: name }))).compact);
    await story.checkSettings(name);
    assert.is(await story.append(name, 1, 'new'), 0);
    assert.equal(await story.contents(name, 2), ['', 'new']);
  };
  return { name, change, allowed: /^(absent|unfinished|\+\+)$/, recover };
}

async function growth(story: TopicStory): Promise<Attempt> {
  const name = await story.newTopic(2);
  await story.use(story.first, (logs) => logs.alter({ log: name }, { budgetBytes: BUDGET_BYTES }));
  const change = story.growth(name, 4);
  const recover = async (): Promise<void> => {
    await story.checkSettings(name);
    if ((await story.shape(name)) === '++') await story.apply(change);
    await story.checkSettings(name);
    assert.equal(await story.contents(name, 4), ['0', '1', '', '']);
  };
  return { name, change, allowed: /^(\+\+|\+\+\+\+)$/, recover };
}

async function deletion(story: TopicStory): Promise<Attempt> {
  const name = await story.newTopic(2);
  const change = story.deletion(name);
  const recover = async (): Promise<void> => {
    if ((await story.shape(name)) !== 'absent') await story.apply(change);
    await story.start();
    assert.equal(story.logsNamed(name), []);
    await story.apply(story.undeletion(name));
    await story.start();
    assert.equal(await story.contents(name, 2), ['0', '1']);
  };
  return { name, change, allowed: /^(absent|[+-]{2})$/, recover };
}

async function undeletion(story: TopicStory): Promise<Attempt> {
  const name = await story.newTopic(2);
  await story.apply(story.deletion(name));
  await story.start();
  const recover = async (): Promise<void> => {
    if ((await story.shape(name)) === 'absent') await story.apply(story.undeletion(name));
    await story.start();
    assert.equal(await story.contents(name, 2), ['0', '1']);
    await story.checkSettings(name);
  };
  return { name, change: story.undeletion(name), allowed: /^(absent|\+\+)$/, recover };
}

async function twoCreations(story: TopicStory): Promise<Race> {
  const name = story.newName();
  const check = async (codes: readonly (number | null)[]): Promise<void> => {
    const { TOPIC_ALREADY_EXISTS: EXISTS } = KafkaCode;
    assert.equal(codes, (await story.shape(name)) === '++' ? [0, EXISTS] : [EXISTS, 0]);
    await story.checkSettings(name);
  };
  const changes = [story.creation(name, 2), story.creation(name, 3)] as const;
  return { name, changes, allowed: /^(absent|unfinished|\+{2,3})$/, check };
}

async function growthAndSettings(story: TopicStory): Promise<Race> {
  const name = await story.newTopic(2, []);
  const alter = story.nativeChange((logs) =>
    logs.alter({ log: name }, { retainMs: 3_600_000, dropRead: true }),
  );
  const check = async (codes: readonly (number | null)[]): Promise<void> => {
    assert.equal(codes, [0, 0]);
    await story.checkSettings(name);
  };
  return { name, changes: [story.growth(name, 3), alter], allowed: /^\+{2,3}$/, check };
}

async function growthAndDeletion(story: TopicStory): Promise<Race> {
  const name = await story.newTopic(2, []);
  const check = async (codes: readonly (number | null)[]): Promise<void> => {
    assert.is(codes[1], 0);
    assert.equal(story.logsNamed(name), []);
  };
  return { name, changes: [story.growth(name, 3), story.deletion(name)], allowed: ANY, check };
}

/** The race at each step reaches this order only if the deletion needs fewer requests than the growth. */
async function deletionBeforeCreation(): Promise<void> {
  const story = await new TopicStory(3).start();
  const name = await story.newTopic(2, []);
  const { directory, first } = story;
  const create = directory.create.bind(directory);
  directory.create = async (...args) => {
    await story.deletion(name)(first);
    return create(...args);
  };
  assert.is.not(await story.finish(story.growth(name, 3)(first)), 0);
  await story.pass(5);
  assert.equal(story.logsNamed(name), []);
}

/** A restore can lack any log, and can have an unrelated log of its name. */
async function missingPartition(nodeCount: 1 | 3): Promise<void> {
  const story = await new TopicStory(nodeCount).start();
  const name = await story.newTopic(3, []);
  const lost = story.directory.find(`${name}.p1`)!;
  const { settings } = lost.log;
  await story.finish(story.directory.delete(lost));
  for (const node of story.nodes) node.crash({ mode: 'power' });
  await story.start();
  const OFFLINE = KafkaCode.NOT_LEADER_OR_FOLLOWER;
  const create = story.nativeChange((logs) => logs.create(`${name}.p1`, DEFAULT_SETTINGS));
  assert.is(await story.finish(create(story.first)), ErrorCode.INVALID_ARGUMENT);
  assert.is(await story.finish(story.creation(name, 3, [])(story.first)), KafkaCode.TOPIC_ALREADY_EXISTS);
  await story.apply(story.growth(name, 4));
  await story.pass(120);
  assert.is(await story.shape(name, true), '+-++');
  for (const other of [plainSettings(settings), { ...settings, series: '00'.repeat(8) }]) {
    const place = await story.finish(story.directory.create(`${name}.p1`, other));
    assert.is(await story.append(name, 1, 'lost'), OFFLINE);
    assert.equal(await story.contents(name, 4), ['0', OFFLINE, '2', '']);
    await story.finish(story.directory.delete(place));
  }
}

async function headStoresNothing(): Promise<void> {
  const story = await new TopicStory(3).start();
  const name = await story.newTopic(2, []);
  const append = story.nativeChange((logs) =>
    logs.append({ log: name }, { batch: records('a'), note: NO_NOTE, expectedOffset: NONE }),
  );
  for (const node of story.nodes) {
    assert.is(await story.finish(append(node)), ErrorCode.INVALID_ARGUMENT);
    const produced = await story.produce(node, name, 'a').then(
      () => 0,
      ({ status }) => status,
    );
    assert.is(produced, ErrorCode.INVALID_ARGUMENT);
  }
}

const CHANGES = { 'a creation': creation, growth, 'a deletion': deletion, 'an undeletion': undeletion };

/** By title. Each rejects with an assertion's error if it finds a violation. */
export const SCENARIOS: ReadonlyMap<string, () => Promise<void>> = new Map([
  ...([1, 3] as const).flatMap((nodeCount) => {
    const place = nodeCount === 1 ? 'a single node' : 'a cluster';
    return [
      ...Object.entries(CHANGES).map(([what, prepare]): [string, () => Promise<void>] => [
        `${place} finishes ${what} after a crash at any step`,
        () => crashAtEachStep(nodeCount, prepare),
      ]),
      [`${place} keeps a missing partition offline`, () => missingPartition(nodeCount)],
    ] as [string, () => Promise<void>][];
  }),
  ['only one of two concurrent creations succeeds', () => raceAtEachStep(twoCreations)],
  ['a new partition gets a setting that is changed concurrently', () => raceAtEachStep(growthAndSettings)],
  ['a deletion during growth leaves no partition', () => raceAtEachStep(growthAndDeletion)],
  ['growth removes a partition that it created after a deletion', deletionBeforeCreation],
  ['no node appends to a head', headStoresNothing],
  ...GROWTH_SCENARIOS,
]);
