// Checkpoints and output in a simulation. SEED replays one run, and SEEDS sets their number.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { misfits } from '../../planted/plant.ts';
import { taskBugs } from '../../planted/task-bugs.ts';
import { runWorld } from './world.ts';

const test = suite('sim/tasks');
const FIRST_SEED = Number(process.env.SEED ?? 1);
const SEEDS = Number(process.env.SEEDS ?? (process.env.SEED === undefined ? 30 : 1));
const EVENTS = [
  'crashes',
  'freezes',
  'overlaps',
  'late requests',
  'lost responses',
  'restores',
  'replays',
  'cancels',
  'shutdowns',
  'snoozes',
  'cut-off steps',
  'waits for steps',
  'kept outputs',
  'expired jobs',
  'retries of dead jobs',
  'reset events',
  'end events',
];

test('a stored step keeps its value and does not run again, and readers end with one complete output', async () => {
  const missing = new Set(EVENTS);
  for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
    const { violation, counts } = await runWorld(seed);
    assert.is(violation, null, `SEED=${seed}: ${violation}`);
    for (const event of Object.keys(counts)) missing.delete(event);
  }
  if (SEEDS >= 30) assert.equal([...missing], []);
});

test('a seed determines its run', async () => {
  assert.equal(await runWorld(FIRST_SEED), await runWorld(FIRST_SEED));
});

test('each planted bug matches the sources', () => {
  assert.equal(misfits(taskBugs), []);
});

test.run();
