// A node fetches damaged entries from its bucket: while it runs, and at startup.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import type { AckKind } from '../../../src/features/bucket/ports.ts';
import { listSetAside } from '../../../src/replica/catch-up/set-aside.ts';
import { ErrorCode, hasCode, type ProtocolError } from '../../../src/wire/errors.ts';
import { BATCH_HEADER_SIZE } from '../../../src/wire/limits.ts';
import { append, type Contents, read, roll, trim } from '../../sim/bucket/calls.ts';
import type { Host, Life } from '../../sim/bucket/host.ts';
import { AWAY, LOG, Story } from '../../sim/bucket/story.ts';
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
    host.disk.fail(({ call, path }) => (call.startsWith('write') && path.startsWith(missing) ? 'EIO' : null));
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
