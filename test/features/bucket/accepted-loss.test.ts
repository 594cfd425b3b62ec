// A bucket stores the salvaged state and the intact records of a log whose loss was accepted.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { acceptLossOf, findLogs } from '../../../src/node/offline.ts';
import { replayStartOf } from '../../../src/replica/modules/accepted-loss.ts';
import type { LogReplica } from '../../../src/replica/replica.ts';
import { BATCH_HEADER_SIZE } from '../../../src/wire/limits.ts';
import { From } from '../../../src/wire/ops.ts';
import { append } from '../../sim/bucket/calls.ts';
import type { Host, Life } from '../../sim/bucket/host.ts';
import { LOG, Story } from '../../sim/bucket/story.ts';
import { testSeed } from '../../support/prng.ts';
import { SimDisk } from '../../support/sim-disk.ts';

const test = suite('features/bucket/accepted-loss');
const SEED = testSeed('bucket/accepted-loss');
const OFFSETS = [0, 1, 2, 3, 4, 5, 6, 7, 8];

type Target = 'body' | 'header' | 'segment';

function replicaOf({ node }: Life): LogReplica {
  return node.replicas.slots().find(({ name }) => name === LOG)!.replica!;
}

async function fill(story: Story, life: Life): Promise<void> {
  for (const offset of OFFSETS) {
    if (offset > 0 && offset % 3 === 0) replicaOf(life).log.completeSegment();
    await story.finish(append(life, LOG, `<record ${offset}>`));
  }
}

async function destroyAndAccept(host: Host, offset: number, target: Target): Promise<void> {
  const disk = new SimDisk();
  disk.media = host.disk.media;
  const positionIn = (path: string): number => disk.contents(path).indexOf(`<record ${offset}>`);
  const [path] = disk.media.files().find(([one]) => one.endsWith('.seg') && positionIn(one) >= 0)!;
  if (target === 'segment') disk.vanish(path);
  else disk.corrupt(path, positionIn(path) - (target === 'header' ? BATCH_HEADER_SIZE / 2 : 0));
  for (const found of await findLogs(disk)) await acceptLossOf(found, disk, async () => {});
}

/** Checks a node that has only the bucket, and then its successor. Returns the offsets that the latter lacks. */
async function lostBySuccessors(story: Story): Promise<number[]> {
  let lost: number[] = [];
  for (const host of [story.newHost(), story.newHost()]) {
    const life = await story.start(host);
    await story.finish(append(life, LOG, 'later'));
    assert.ok(replayStartOf(replicaOf(life).state.modules) > 0, 'the successor has the salvaged state');
    lost = [];
    for (const value of OFFSETS) {
      const read = life.logs.read({ log: LOG }, { from: From.OFFSET, value }, { maxBytes: 1, waitMs: 0 });
      const result = await story.finish(read.catch(() => null));
      if (!result?.batches.some((bytes) => bytes.includes(`<record ${value}>`))) lost.push(value);
    }
    assert.equal(replicaOf(life).log.damage, []);
    await story.finish(host.stop(5_000));
  }
  return lost;
}

const CASES: readonly [Target, number[]][] = [
  ['body', [4]],
  ['header', [3]],
  ['header', [8]],
  ['segment', [3, 4, 5]],
  ['segment', [0, 1, 2]],
];

for (const ending of ['kill', 'shutdown']) {
  const runOwner = async (story: Story, host: Host): Promise<void> => {
    await story.start(host);
    if (ending === 'kill') host.kill();
    else await story.finish(host.stop(5_000));
  };

  for (const [target, lost] of CASES) {
    test(`the first upload skips the lost ${target} of offset ${lost[0]}: ${ending}`, async () => {
      const story = new Story(SEED);
      const host = story.newHost();
      await fill(story, await story.finish(host.start(null)));
      await story.finish(host.stop(5_000));
      await destroyAndAccept(host, lost[0]!, target);
      await runOwner(story, host);
      assert.equal(await lostBySuccessors(story), lost);
    });
  }

  test(`the owner uploads the snapshot of a remedy: ${ending}`, async () => {
    const story = new Story(SEED);
    const host = story.newHost();
    await fill(story, await story.start(host));
    await story.finish(host.stop(5_000));
    await destroyAndAccept(host, 7, 'header');
    await runOwner(story, host);
    assert.equal(
      (await lostBySuccessors(story)).filter((offset) => offset !== 7),
      [],
    );
  });
}

test.run();
