// The downtime that a startup counts at once, because the store's clock confirms the date.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { settleTime } from '../../../src/features/bucket/start/time.ts';
import { readTime } from '../../../src/node/time/ages.ts';
import { TrustedClock } from '../../../src/node/time/clock.ts';
import { World } from '../../replica/support.ts';

const test = suite('features/bucket/start-time');
const DAY_MS = 86_400_000;

test('a step before the shutdown is not part of the downtime, for marks or for stamps', async () => {
  const world = await World.start();
  const { disk, clock } = world;
  const stampMs = world.node.context.clock.stampMs();
  await world.advance(1000, 30 * DAY_MS);
  await world.stop();
  clock.wall += DAY_MS;
  const ignore = (): void => {};
  await settleTime({ disk, clock, logEvent: ignore, store: { dateMs: () => clock.wall } }, null, null);
  const next = new TrustedClock(clock, ignore, (await readTime(disk, ignore)).clock);
  const inDays = (ms: number): number => Math.round(ms / DAY_MS);
  assert.equal([next.nowMs(), inDays(next.passedMs()), inDays(next.ageMs(stampMs))], [clock.wall, 1, 1]);
});

test.run();
