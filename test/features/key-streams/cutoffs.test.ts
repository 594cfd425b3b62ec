// Which streams survive when their log gets a new log_uid, on simulated time.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Cutoffs } from '../../../src/features/key-streams/cutoffs.ts';
import { Action } from '../../../src/features/key-streams/operations.ts';
import { STREAM_START } from '../../../src/features/key-streams/reader.ts';
import { STREAM_CUTOFFS } from '../../../src/replica/modules/stream-cutoffs.ts';
import { ensureKeyedLog } from '../../../src/wire/session/keyed-logs.ts';
import { WALL_START_MS } from '../../replica/support.ts';
import { Story as BucketStory } from '../../sim/bucket/story.ts';
import { kill, Story } from '../../sim/story.ts';
import { Prng, testSeed } from '../../support/prng.ts';
import { ADMIN } from '../forwards/edge.ts';
import { LOG } from '../key-index/support.ts';
import { appending, creation } from './requests.ts';
import { change, KEY, StreamNode } from './support.ts';

const test = suite('features/key-streams/cutoffs');
const SEED = testSeed('features/key-streams/cutoffs');
/** A stream with this TTL expires after 9 s. */
const TTL = { ttlSeconds: 8 };
const DAY_MS = 86_400_000;

const appendRecord = ({ node }: StreamNode) => node.produce([[{ value: 'plain' }]]);

async function deleteLog({ node, world }: StreamNode): Promise<Buffer> {
  const { uid } = node.replica();
  assert.is((await (await world.connect()).deleteLog(LOG)).code, 'OK');
  return uid;
}

async function undelete({ world }: StreamNode, restoreUid: Buffer): Promise<void> {
  assert.is((await (await world.connect()).createLog(LOG, { restoreUid })).code, 'OK');
}

/** Deletes the log, and undeletes it after a pause. */
async function renewUid(streams: StreamNode, pauseMs = 0): Promise<void> {
  const uid = await deleteLog(streams);
  await streams.world.advance(pauseMs);
  await undelete(streams, uid);
}

test('an expired stream stays absent for readers and writers under every later log_uid', async () => {
  for (const expiry of [TTL, { expiresAtMs: WALL_START_MS + 9_000 }]) {
    const streams = await StreamNode.start(expiry);
    await streams.append('old');
    await streams.world.advance(10_000);
    await appendRecord(streams);
    for (const step of [renewUid, renewUid, () => streams.restart()]) {
      await step(streams);
      assert.equal(
        [await streams.read(STREAM_START, false), await streams.append('a')],
        Array(2).fill('NOT_FOUND'),
      );
    }
    assert.equal([await streams.change(creation()), await streams.read()], ['OK', '[]']);
  }
});

test('a stream that had not expired survives a late undelete, and a second one', async () => {
  const streams = await StreamNode.start(TTL);
  await streams.append('a');
  await streams.world.advance(8_500);
  await appendRecord(streams);
  for (let round = 0; round < 2; round++) {
    await renewUid(streams, 20_000);
    await streams.change(creation(TTL), `other/${round}`);
    assert.is(await streams.read(), '[a]');
  }
  assert.equal([await streams.append('b'), await streams.read()], ['OK', '[a,b]']);
});

test('a crash at any point of the first election after an undelete does not move the cutoff', async () => {
  for (let operation = 0, isInterrupted = true; isInterrupted; operation++) {
    const streams = await StreamNode.start(TTL);
    await streams.change(creation({ ttlSeconds: 1 }), 'expired');
    await streams.world.advance(2_000);
    await appendRecord(streams);
    const restoreUid = await deleteLog(streams);
    await streams.world.advance(10_000);
    const { disk } = streams.world;
    const client = await streams.world.connect();
    const haltsAt = disk.operationCount + operation;
    void disk.haltAt(haltsAt);
    void client.createLog(LOG, { restoreUid }).catch(() => null);
    await streams.world.settle();
    void streams.append('probe', { producer: { id: 'p', epoch: 0, seq: 5 } }).catch(() => null);
    await streams.world.settle();
    isInterrupted = disk.operationCount >= haltsAt;
    await streams.node.continueIn(streams.world.crash({ keep: 'random' }));
    if (streams.world.service.find(LOG, null) === null) await undelete(streams, restoreUid);
    const outcomes = [await streams.read(), await streams.change(creation(), 'expired')];
    assert.equal(outcomes, ['[]', 'OK'], `halted at ${operation}`);
  }
});

test('append times from a wrong date do not expire a stream', async () => {
  const streams = await StreamNode.start({ expiresAtMs: WALL_START_MS + DAY_MS });
  for (const jumpMs of [2 * DAY_MS, -2 * DAY_MS]) {
    await streams.world.advance(0, jumpMs);
    await streams.restart();
    await appendRecord(streams);
  }
  assert.ok(streams.node.replica().log.lastAppendTime > WALL_START_MS + DAY_MS);
  await renewUid(streams);
  assert.is(await streams.read(), '[]');
});

test('a stream that was written before the clock confirmed a long downtime survives', async () => {
  const streams = await StreamNode.start({ ttlSeconds: 3_600 });
  await streams.world.advance(50, 30 * DAY_MS);
  await streams.append('a');
  for (let minute = 0; minute < 22; minute++) await streams.world.advance(30_000);
  await appendRecord(streams);
  assert.ok(streams.node.replica().log.lastAppendTime > WALL_START_MS + 30 * DAY_MS);
  await renewUid(streams);
  assert.is(await streams.read(), '[a]');
});

test('a trim removes the cutoffs that no record needs', async () => {
  const streams = await StreamNode.start(TTL);
  await renewUid(streams);
  await appendRecord(streams);
  const hasCutoffs = () => streams.node.replica().state.modules.has(STREAM_CUTOFFS);
  assert.ok(hasCutoffs());
  await streams.trim(1);
  assert.not(hasCutoffs());
});

test('a log_uid that release 0.6 left unregistered never gets a cutoff', async () => {
  const streams = await StreamNode.start();
  await deleteLog(streams);
  const { registerUid } = Cutoffs.prototype;
  Cutoffs.prototype.registerUid = () => {};
  try {
    await streams.node.use((logs) => ensureKeyedLog(logs, LOG));
    await streams.change(creation(TTL));
    assert.not(streams.node.replica().state.modules.has(STREAM_CUTOFFS));
    await renewUid(streams, 20_000);
  } finally {
    Cutoffs.prototype.registerUid = registerUid;
  }
  await streams.change(creation(TTL), 'other');
  await renewUid(streams);
  assert.is(await streams.read(), '[]');
});

test('random histories agree with a model', async () => {
  const prng = new Prng(SEED);
  const streams = await StreamNode.start();
  const nowMs = () => streams.world.clock.wallMs();
  /** When each stream expires. */
  const model = new Map<string, number>();
  for (let step = 0; step < 200; step++) {
    const key = `key/${prng.between(0, 30)}`;
    const action = prng.pick(['create', 'create', 'create', 'wait', 'wait', 'undelete', 'crash']);
    if (action === 'wait') await streams.world.advance(2_000);
    if (action === 'crash') await streams.node.continueIn(streams.world.crash({ keep: 'random' }));
    if (action === 'undelete') {
      await appendRecord(streams);
      for (const [name, endMs] of model) if (endMs > nowMs()) model.set(name, Infinity);
      await renewUid(streams, prng.pick([0, 10_000]));
    }
    if (action !== 'create') continue;
    const exists = (model.get(key) ?? 0) > nowMs();
    assert.is(await streams.change(creation(TTL), key), exists ? 'EXISTS' : 'OK', `step ${step}`);
    if (!exists) model.set(key, nowMs() + 9_000);
  }
});

test('in a cluster, the deletion is the cutoff, also for the next leader', async () => {
  const story = await new Story(3).start();
  const logs = () => story.nodes.find((node) => node === story.leaderOf(LOG))!.service.open(ADMIN);
  const send = (fields, key: string) => story.finish(change(logs(), fields, key));
  await story.finish(ensureKeyedLog(story.nodes[0].service.open(ADMIN), LOG));
  await send(creation({ ttlSeconds: 1 }), 'expired');
  await send(creation(TTL), KEY);
  await story.pass(2);
  const { logUid } = await story.finish(logs().confirmedState({ log: LOG }));
  await story.finish(logs().delete({ log: LOG }));
  await story.pass(15);
  await story.create(story.nodes[0], LOG, { restoreUid: logUid });
  await story.pass(3);
  await story.until(() => story.cluster.unfinished() === '');
  const first = story.leaderOf(LOG)!;
  kill(first);
  await story.until(() => ![first, undefined].includes(story.leaderOf(LOG)));
  await story.pass(1);
  const outcomes = [
    await send(appending('expired', ['a']), 'expired'),
    await send(appending(KEY, ['a']), KEY),
  ];
  assert.equal(outcomes, ['NOT_FOUND', 'OK']);
});

test('takeovers of a bucket keep an expired stream absent, and lose no other', async () => {
  const story = new BucketStory(SEED);
  let life = await story.start(undefined, 'disk');
  const send = (fields, key: string) => story.finish(change(life.logs, fields, key));
  await story.finish(ensureKeyedLog(life.logs, LOG));
  await send(creation({ ttlSeconds: 1 }), 'expired');
  await send(creation(TTL), KEY);
  await story.stage.pass(2);
  for (const round of [1, 2]) {
    await send(creation(TTL), `other/${round}`);
    await story.stage.pass(15);
    life = await story.start(undefined, 'disk');
    const outcomes = [
      await send({ action: Action.DESCRIBE }, 'expired'),
      await send({ action: Action.DESCRIBE }, KEY),
    ];
    assert.equal(outcomes, ['NOT_FOUND', 'OK'], `takeover ${round}`);
  }
});

test.run();
