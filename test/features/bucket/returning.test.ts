// A returning node moves its own segment files into the downloaded logs. A crash at any point must lose nothing.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { listSetAside } from '../../../src/replica/catch-up/set-aside.ts';
import { append, roll, valuesOf } from '../../sim/bucket/calls.ts';
import { AWAY, LOG, Story } from '../../sim/bucket/story.ts';
import { testSeed } from '../../support/prng.ts';

const test = suite('features/bucket/returning');
const SEED = testSeed('bucket/returning');

/** Returns a stopped host that lacks one record of the bucket, and has one that the bucket lacks. */
async function replacedHost(story, ack) {
  const [host, successor] = [story.newHost(), story.newHost()];
  const life = await story.start(host, ack);
  for (const value of ['a', 'b', 'c']) {
    roll(life, LOG);
    await story.finish(append(life, LOG, value));
  }
  await story.stage.pass(2);
  story.store.fate = AWAY;
  append(life, LOG, 'never uploaded').catch(() => {});
  await story.stage.pass(0.2);
  host.kill();
  story.store.fate = () => ({});
  await story.finish(append(await story.start(successor), LOG, 'd'));
  if (story.stage.prng.chance(0.5)) await story.finish(successor.stop(2_000));
  successor.kill();
  return host;
}

for (const ack of ['bucket', 'disk']) {
  test(`a returning node survives a power loss at each directory sync, with --bucket-ack ${ack}`, async () => {
    for (let crashAt = 1, hasStarted = false; !hasStarted; crashAt++) {
      const story = new Story(SEED + crashAt);
      const host = await replacedHost(story, ack);
      const syncDirectory = host.disk.syncDirectory.bind(host.disk);
      let syncs = 0;
      host.disk.syncDirectory = (path) => {
        syncs++;
        return syncDirectory(path);
      };
      void host.start({ ack, intervalMs: 100, limits: story.limits });
      await story.stage.pass(10, () => syncs >= crashAt || host.life !== null);
      hasStarted = syncs < crashAt;
      host.kill({ mode: 'power' });
      const values = await story.finish(valuesOf(await story.start(host, ack), LOG));
      assert.equal(values, ['a', 'b', 'c', 'd'], `sync ${crashAt}`);
      const aside = await story.finish(listSetAside(host.disk));
      assert.ok(
        aside.some(({ lastOffset }) => lastOffset === 3),
        `sync ${crashAt}`,
      );
    }
  });
}

test.run();
