// A node fetches damaged entries from its bucket: while it runs, and at startup.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import type { AckKind } from '../../../src/features/bucket/ports.ts';
import { repairBeforeLoss } from '../../../src/features/bucket/repair/before-loss.ts';
import { BucketCopy } from '../../../src/features/bucket/repair/bucket-copy.ts';
import { Traffic } from '../../../src/features/bucket/requests.ts';
import { replaceFile } from '../../../src/index/disk.ts';
import { acceptLossOf, findLogs } from '../../../src/node/offline.ts';
import { listSetAside } from '../../../src/replica/catch-up/set-aside.ts';
import { ErrorCode, hasCode, type ProtocolError } from '../../../src/wire/errors.ts';
import { BATCH_HEADER_SIZE } from '../../../src/wire/limits.ts';
import { From } from '../../../src/wire/ops.ts';
import { DEFAULT_SETTINGS } from '../../../src/wire/session/logs.ts';
import { append, type Contents, read, roll, trim } from '../../sim/bucket/calls.ts';
import type { Host, Life } from '../../sim/bucket/host.ts';
import { AWAY, LOG, Story } from '../../sim/bucket/story.ts';
import { SimProcess } from '../../sim/node/process.ts';
import { testSeed } from '../../support/prng.ts';
import { SimDisk } from '../../support/sim-disk.ts';

const test = suite('features/bucket/repair');
const SEED = testSeed('bucket/repair');
const VALUES = Array.from({ length: 9 }, (_, offset) => `<record ${offset}>`);
const LATER = ['<later 0>', '<later 1>'];

type Target = 'body' | 'header' | 'segment' | 'emptied segment';

/** Appends three records to each segment. */
async function fill(story: Story, life: Life, values = VALUES): Promise<void> {
  for (const [i, value] of values.entries()) {
    if (i > 0 && i % 3 === 0) roll(life, LOG);
    await story.finish(append(life, LOG, value));
  }
}

function filesOf(host: Host): SimDisk {
  const disk = new SimDisk();
  disk.media = host.disk.media;
  return disk;
}

/** Returns the path of the segment. */
function destroy(disk: SimDisk, value: string, target: Target): string {
  const positionIn = (path: string): number => disk.contents(path).indexOf(value);
  const [path] = disk.media.files().find(([one]) => one.endsWith('.seg') && positionIn(one) >= 0)!;
  if (target === 'segment') disk.vanish(path);
  else if (target === 'emptied segment') disk.cutShort(path, 0);
  else disk.corrupt(path, positionIn(path) - (target === 'header' ? BATCH_HEADER_SIZE / 2 : 0));
  return path;
}

/** Returns a running node that has none of the records in memory. */
async function restartedNode(story: Story, ack: AckKind = 'bucket'): Promise<[Host, Life]> {
  const host = story.newHost();
  await fill(story, await story.start(host, ack));
  await story.finish(host.stop(5_000));
  return [host, await story.start(host, ack)];
}

/** Reads the log like a client, which retries only after OVERLOADED. */
async function readRetrying(story: Story, life: Life, seconds = 10): Promise<Contents> {
  for (const untilMs = story.stage.nowMs + 1000 * seconds; ; await story.stage.pass(0.2)) {
    const result = await story.finish(read(life, LOG).catch((error: ProtocolError) => error));
    if (!(result instanceof Error)) return result;
    if (!hasCode(result, ErrorCode.OVERLOADED) || story.stage.nowMs >= untilMs) throw result;
  }
}

async function valuesIn(story: Story, life: Life, seconds?: number): Promise<string[]> {
  return [...(await readRetrying(story, life, seconds)).records.values()].map(({ value }) => value);
}

function failureOf(story: Story, life: Life, seconds?: number): Promise<string | null> {
  return readRetrying(story, life, seconds).then(
    () => null,
    ({ code }: ProtocolError) => code,
  );
}

const CASES: readonly [Target, number][] = [
  ['body', 4],
  ['body', 8],
  ['header', 3],
  ['header', 7],
  ['segment', 4],
  ['segment', 0],
  ['emptied segment', 4],
];

for (const [target, offset] of CASES) {
  test(`a running node repairs the ${target} of offset ${offset}, and its readers only retry`, async () => {
    const story = new Story(SEED);
    const [host, life] = await restartedNode(story);
    await story.finish(life.node.replicas.opener.close(life.node.replicas.slots()[0]!));
    destroy(filesOf(host), VALUES[offset]!, target);
    assert.equal(await valuesIn(story, life), VALUES);
    await fill(story, life, LATER);
    await story.finish(host.stop(5_000));
    assert.equal(await valuesIn(story, await story.start()), [...VALUES, ...LATER]);
  });

  for (const ending of ['kill', 'shutdown']) {
    test(`the ${target} of offset ${offset} is repaired after a ${ending}, and newer records stay`, async () => {
      const story = new Story(SEED);
      const host = story.newHost();
      const first = await story.start(host, 'disk');
      await fill(story, first);
      await story.stage.pass(2);
      story.store.fate = AWAY;
      await fill(story, first, LATER);
      const { uid } = await readRetrying(story, first);
      if (ending === 'kill') host.kill({ mode: 'process', keep: 'all' });
      else await story.finish(host.stop(1_000));
      story.store.fate = () => ({});
      destroy(filesOf(host), VALUES[offset]!, target);
      const life = await story.start(host, 'disk');
      // A base that was written before the first read must not drop the entries.
      await story.stage.pass(2);
      assert.equal(await valuesIn(story, life), [...VALUES, ...LATER]);
      assert.is((await readRetrying(story, life)).uid, uid);
      assert.equal(await story.finish(listSetAside(host.disk)), []);
      await story.finish(host.stop(5_000));
      assert.equal(await valuesIn(story, await story.start()), [...VALUES, ...LATER]);
    });
  }
}

test('the scrubber starts a repair without a reader', async () => {
  const story = new Story(SEED);
  const [host] = await restartedNode(story);
  const path = destroy(filesOf(host), VALUES[4]!, 'body');
  await story.stage.pass(20);
  assert.ok(filesOf(host).contents(path).includes(VALUES[4]!));
});

test('appends that are in flight during a repair are acknowledged', async () => {
  const story = new Story(SEED);
  const [host, life] = await restartedNode(story);
  destroy(filesOf(host), VALUES[4]!, 'body');
  const later = Array.from({ length: 50 }, (_, i) => `<later ${i}>`);
  const appends = later.map((value, i) => story.stage.sleep(20 * i).then(() => append(life, LOG, value)));
  await readRetrying(story, life);
  await story.finish(Promise.all(appends));
  assert.is(life.node.counters.repairs, 1);
  assert.equal(await valuesIn(story, life), [...VALUES, ...later]);
});

test('a log that got a new uid is repaired from the objects of its predecessor', async () => {
  const story = new Story(SEED);
  const [first] = await restartedNode(story, 'disk');
  await fill(story, first.life!, LATER);
  await story.stage.pass(2);
  first.kill();
  const host = story.newHost();
  const life = await story.start(host, 'disk');
  for (const value of [VALUES[4]!, LATER[0]!]) destroy(filesOf(host), value, 'body');
  assert.equal(await valuesIn(story, life), [...VALUES, ...LATER]);
});

test('readers retry for as long as the bucket is unreachable', async () => {
  const story = new Story(SEED);
  const [host, life] = await restartedNode(story, 'disk');
  destroy(filesOf(host), VALUES[4]!, 'body');
  story.store.fate = AWAY;
  assert.is(await failureOf(story, life), 'OVERLOADED');
  story.store.fate = () => ({});
  assert.equal(await valuesIn(story, life, 20), VALUES);
});

test('readers get DATA_LOSS if the bucket lacks the record too, and the node stops looking for it', async () => {
  const story = new Story(SEED);
  const [host, life] = await restartedNode(story, 'disk');
  destroy(filesOf(host), VALUES[4]!, 'body');
  for (const key of story.store.keys('runs/')) story.store.objects.get(key)!.bytes.fill(0, 100);
  assert.is(await failureOf(story, life), 'DATA_LOSS');
  let downloads = 0;
  story.store.fate = ({ key }) => {
    if (key.startsWith('runs/0')) downloads++;
    return {};
  };
  await story.stage.pass(5);
  assert.is(await failureOf(story, life), 'DATA_LOSS');
  assert.is(downloads, 0);
});

test('a disk that refuses the repair causes neither DATA_LOSS nor constant reopening', async () => {
  const story = new Story(SEED);
  const [host, life] = await restartedNode(story);
  const damaged = destroy(filesOf(host), VALUES[4]!, 'segment');
  host.disk.fail(({ call, path }) => (call.startsWith('write') && path.startsWith(damaged) ? 'EIO' : null));
  let attempts = 0;
  host.onLogged = (_level, event) => void (event === 'log closed badly' && attempts++);
  assert.is(await failureOf(story, life, 30), 'OVERLOADED');
  assert.ok(attempts >= 2 && attempts <= 6, `${attempts} attempts`);
  host.disk.clearFaults();
  assert.equal(await valuesIn(story, life, 70), VALUES);
});

/** Returns a stopped host whose log has a snapshot and lacks its oldest segment, and the path of that segment. */
async function withoutOldestSegment(story: Story, ack: AckKind, ending: string): Promise<[Host, string]> {
  const host = story.newHost();
  const life = await story.start(host, ack);
  await fill(story, life);
  await story.finish(life.node.replicas.slots()[0]!.upkeep!.freshSnapshot());
  await story.stage.pass(2);
  if (ending === 'kill') host.kill({ mode: 'process', keep: 'all' });
  else await story.finish(host.stop(5_000));
  return [host, destroy(filesOf(host), VALUES[0]!, 'segment')];
}

// After a shutdown, a base has the entries. After a kill, only packs have them.
for (const ending of ['shutdown', 'kill']) {
  test(`after a ${ending}, the bucket keeps an oldest segment that the disk cannot write back`, async () => {
    const story = new Story(SEED);
    const [host, missing] = await withoutOldestSegment(story, 'bucket', ending);
    refuseWrites(host, missing);
    await fill(story, await story.start(host), LATER);
    await story.stage.pass(5);
    await story.finish(host.stop(5_000));
    assert.equal(await valuesIn(story, await story.start()), [...VALUES, ...LATER]);
  });

  test(`after a ${ending}, a startup without the bucket repairs the oldest segment later`, async () => {
    const story = new Story(SEED);
    const [host, missing] = await withoutOldestSegment(story, 'disk', ending);
    story.store.fate = AWAY;
    const life = await story.start(host, 'disk');
    story.store.fate = () => ({});
    await story.stage.pass(30);
    assert.ok(await story.finish(host.disk.exists(missing)), 'the repair needs no reader');
    assert.equal(await valuesIn(story, life), VALUES);
    await story.finish(host.stop(5_000));
    assert.equal(await valuesIn(story, await story.start()), VALUES);
  });
}

test('bases are written if the bucket lacks the missing oldest segment too', async () => {
  const story = new Story(SEED);
  const [host] = await withoutOldestSegment(story, 'bucket', 'shutdown');
  for (const key of story.store.keys('runs/')) story.store.objects.delete(key);
  const life = await story.start(host);
  await story.stage.pass(20);
  assert.equal([life.owner.status.repairs, life.owner.status.missingObjects], [1, 0]);
});

/**
 * Returns a stopped host whose log lacks offsets 0 to 5, while the bucket has only 0 to 2. Also returns the deleted
 * segments, by path.
 */
async function withUnshippedGap(story: Story): Promise<[Host, [string, Buffer][]]> {
  const host = story.newHost();
  const life = await story.start(host, 'disk');
  await fill(story, life, VALUES.slice(0, 3));
  await story.stage.pass(2);
  story.store.fate = AWAY;
  roll(life, LOG);
  await fill(story, life, VALUES.slice(3));
  await story.finish(life.node.replicas.slots()[0]!.upkeep!.freshSnapshot());
  await story.finish(host.stop(1_000));
  story.store.fate = () => ({});
  const disk = filesOf(host);
  const files = new Map(disk.media.files().map(([path]) => [path, Buffer.from(disk.contents(path))]));
  const paths = [0, 3].map((offset) => destroy(disk, VALUES[offset]!, 'segment'));
  return [host, paths.map((path) => [path, files.get(path)!])];
}

async function readableOffsets(story: Story, life: Life): Promise<number[]> {
  const offsets: number[] = [];
  for (const [value, text] of VALUES.entries()) {
    const reading = life.logs.read({ log: LOG }, { from: From.OFFSET, value }, { maxBytes: 1, waitMs: 0 });
    const result = await story.finish(reading.catch(() => null));
    if (result?.batches.some((bytes) => bytes.includes(text))) offsets.push(value);
  }
  return offsets;
}

/** Takes the steps of `verify --accept-loss`. */
async function acceptLoss(story: Story, host: Host): Promise<void> {
  const { stage } = story;
  host.process = new SimProcess('verify', stage.scheduler, (error) => stage.failed(error));
  const ports = host.ports(host.process);
  const { disk, yieldTurn } = ports;
  const options = { disk, yieldTurn, repairIndex: false, progress: () => {} };
  const copy = new BucketCopy(new Traffic(ports), disk);
  for (const found of await story.finish(findLogs(disk))) {
    assert.is((await story.finish(repairBeforeLoss(found, options, copy))).refusal, null);
    await story.finish(acceptLossOf(found, disk, yieldTurn));
  }
  host.kill({ mode: 'process', keep: 'all' });
}

function refuseWrites(host: Host, missing: string): void {
  host.disk.fail(({ call, path }) => (call.startsWith('write') && path.startsWith(missing) ? 'EIO' : null));
}

for (const obstacle of ['none', 'unreachable bucket', 'failing disk']) {
  /** Starts a host from `withUnshippedGap` in ack mode `disk`. A failing disk keeps failing. */
  const startWithGap = async (story: Story): Promise<Host> => {
    const [host, deleted] = await withUnshippedGap(story);
    if (obstacle === 'unreachable bucket') story.store.fate = AWAY;
    if (obstacle === 'failing disk') refuseWrites(host, deleted[0]![0]);
    await story.start(host, 'disk');
    story.store.fate = () => ({});
    await story.stage.pass(30);
    return host;
  };

  test(`the bucket keeps the records before a gap, and gets the other logs (obstacle: ${obstacle})`, async () => {
    const story = new Story(SEED);
    const host = await startWithGap(story);
    const life = host.life!;
    await story.finish(life.logs.create('other', DEFAULT_SETTINGS));
    await story.finish(append(life, 'other', 'uploaded'));
    const { problem } = life.owner.status;
    await story.finish(host.stop(5_000));
    const successor = await story.start();
    assert.equal(await readableOffsets(story, successor), [0, 1, 2]);
    assert.is((await story.finish(read(successor, 'other'))).records.size, 1);
    assert.match(problem, /log default .* offset 3.*--accept-loss/);
  });

  test(`a log with a gap is uploaded after its loss is accepted (obstacle: ${obstacle})`, async () => {
    const story = new Story(SEED);
    const host = await startWithGap(story);
    host.disk.clearFaults();
    await story.stage.pass(70);
    assert.equal(await readableOffsets(story, host.life!), [0, 1, 2, 6, 7, 8]);
    await story.finish(host.stop(5_000));
    await acceptLoss(story, host);
    assert.is((await story.start(host, 'disk')).owner.status.problem, '');
    await story.finish(host.stop(5_000));
    assert.equal(await readableOffsets(story, await story.start()), [0, 1, 2, 6, 7, 8]);
  });

  test(`a log is uploaded again after its gap is trimmed (obstacle: ${obstacle})`, async () => {
    const story = new Story(SEED);
    const host = await startWithGap(story);
    trim(host.life!, LOG, 3);
    await story.stage.pass(70);
    assert.is(host.life!.owner.status.problem, '');
    host.kill();
    assert.equal(await readableOffsets(story, await story.start()), [6, 7, 8]);
  });
}

for (const isRepaired of [true, false]) {
  test(`a gap stops a startup whose acks wait for the bucket (repaired: ${isRepaired})`, async () => {
    const story = new Story(SEED);
    const [host, deleted] = await withUnshippedGap(story);
    if (!isRepaired) refuseWrites(host, deleted[0]![0]);
    const refusal = await story.start(host).then(
      () => 'it has started',
      ({ message }: Error) => message,
    );
    assert.match(refusal, /log default .* offset 3.*--accept-loss/);
    host.kill({ mode: 'process', keep: 'all' });
    // The operator finds the segment that was never uploaded, and the bucket supplies the other one.
    await replaceFile(filesOf(host), ...deleted[1]!);
    host.disk.clearFaults();
    assert.equal(await valuesIn(story, await story.start(host)), VALUES);
    host.kill();
    assert.equal(await valuesIn(story, await story.start()), VALUES);
  });
}

test('accepting the loss of a gap keeps the records that only the bucket has', async () => {
  const story = new Story(SEED);
  const [host] = await withUnshippedGap(story);
  await acceptLoss(story, host);
  await fill(story, await story.start(host), LATER);
  host.kill();
  assert.equal(await readableOffsets(story, await story.start()), [0, 1, 2, 6, 7, 8]);
});

test('an idle owner does not hand the bucket over while a log has a gap', async () => {
  const story = new Story(SEED);
  const [host] = await withUnshippedGap(story);
  const { owner } = await story.start(host, 'disk');
  const standby = story.newHost();
  void standby.start({ ack: 'disk', intervalMs: 1_000, limits: story.limits, startsAsStandby: true });
  for (let seconds = 0; seconds < 120; seconds++) {
    standby.owner!.noteClient();
    await story.stage.pass(1);
  }
  assert.not.ok(owner.mustStandBy);
});

test('trimmed segments are not fetched', async () => {
  const story = new Story(SEED);
  const [host, life] = await restartedNode(story);
  await readRetrying(story, life);
  trim(life, LOG, 3);
  await story.stage.pass(5);
  host.kill({ mode: 'process', keep: 'all' });
  const events: string[] = [];
  host.onLogged = (_level, event) => void events.push(event);
  assert.equal(await valuesIn(story, await story.start(host)), VALUES.slice(6));
  assert.not.ok(events.includes('damage repaired'));
});

test('a directory is not repaired with the entries of its successor', async () => {
  const story = new Story(SEED);
  const host = story.newHost();
  const life = await story.start(host, 'disk');
  await story.finish(append(life, LOG, 'uploaded'));
  await story.stage.pass(2);
  story.store.fate = AWAY;
  await fill(story, life, ['<ours 0>', '<ours 1>', '<ours 2>']);
  host.kill({ mode: 'process', keep: 'all' });
  story.store.fate = () => ({});
  const successor = story.newHost();
  await fill(story, await story.start(successor), ['<next 0>', '<next 1>', '<next 2>']);
  await story.finish(successor.stop(5_000));
  destroy(filesOf(host), '<ours 1>', 'header');
  const problems: unknown[] = [];
  host.onLogged = (_level, event, { reason }) =>
    void (event === 'repair has failed' && problems.push(reason));
  const values = await valuesIn(story, await story.start(host, 'disk'));
  assert.equal(values, ['uploaded', '<next 0>', '<next 1>', '<next 2>']);
  assert.match(problems.join(), 'another node has written');
});

test.run();
