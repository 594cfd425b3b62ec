// After a rollback, the last release reads the time.json that an idle node of this build leaves in a crash.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { readTime, TimeFile, type TimeKept } from '../../src/node/time/ages.ts';
import { TrustedClock } from '../../src/node/time/clock.ts';
import { endAll, memoryFolder, serve, until } from '../support/sidecar.ts';
import { SimDisk } from '../support/sim-disk.ts';
import { isLatest, testEachRelease, withClient } from './release.ts';

const test = suite('releases/time-file');
test.after.each(endAll);

const HOUR = 3_600_000;

async function decode(bytes: Buffer): Promise<TimeKept> {
  const disk = new SimDisk();
  disk.place('time.json', bytes);
  return (await readTime(disk, assert.unreachable))!;
}

/** Returns the file of a node that has restarted after a crash, two hours after its records were written. */
async function idleFileOf({ clock: stored, ages }: TimeKept): Promise<Buffer> {
  const crashed = { ...stored, passedMs: stored.passedMs + 2 * HOUR, idleMs: 300_000 };
  const clock = new TrustedClock({ wallMs: () => stored.nowMs, monotonicMs: () => 0 }, () => {}, crashed);
  const disk = new SimDisk();
  const file = new TimeFile(disk, () => ({ clock: clock.store(), ages }), assert.unreachable);
  for (const nowMs of [0, 15_000]) {
    file.tick(nowMs);
    await nextTurn();
  }
  return disk.contents('time.json');
}

testEachRelease(
  test,
  'it continues the ages of an idle node',
  async (release) => {
    const options = { program: release.program, dataDir: `${memoryFolder()}/data` };
    const path = join(options.dataDir, 'time.json');
    const first = await serve(options);
    await withClient(release, first.address, async (client) => {
      await client.logs.create('hour', { retainMs: HOUR });
      await client.produce('hour', { value: 'x' });
    });
    assert.is(await first.end(), 0);
    const bytes = await idleFileOf(await decode(readFileSync(path)));
    const { clock } = await decode(bytes);
    assert.ok(clock.idleMs && clock.hiddenStepBack && clock.earlierLateStamps);
    writeFileSync(path, bytes);

    const second = await serve(options);
    await withClient(release, second.address, (client) =>
      until(async () => (await client.logs.describe('hour')).logStart === 1),
    );
  },
  isLatest,
);

test.run();
