import { suite } from 'uvu';
import { testSeed } from '../support/prng.ts';
import { ClockWorld } from './clocks/world.ts';

const test = suite('sim/clocks');
const RUN_COUNT = Number(process.env['RUNS'] ?? 4);

test('a single node deletes nothing before its real age, and its append times follow the clock', async () => {
  const first = testSeed('sim/clocks');
  for (let seed = first; seed < first + RUN_COUNT; seed++) await new ClockWorld(seed).run();
});

test.run();
