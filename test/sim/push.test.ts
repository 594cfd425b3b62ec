// Pushes in the simulator. SEED replays one run, and SEEDS sets their number.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { namesIn } from '../planted/plant.ts';
import { pushBugs } from '../planted/push-bugs.ts';
import { buildWorlds } from './push/build.ts';

const test = suite('sim/push');
const FIRST_SEED = Number(process.env['SEED'] ?? 1);
const SEEDS = Number(process.env['SEEDS'] ?? (process.env['SEED'] === undefined ? 6 : 1));
const BUG_SEEDS_MAX = 20;

const CHECKS = {
  'redirect-is-done': 'done',
  'not-found-is-done': 'done',
  'broken-connection-is-done': 'done',
  'cut-off-response-is-done': 'done',
  'refusal-uses-attempt': 'attempt',
  'connecting-outlasts-timeout': 'attempt',
  'claims-continue-in-outage': 'pause',
};

const plantedWorlds = buildWorlds(pushBugs);

test('no job is done without a complete 2xx, or loses an attempt without having been sent', async () => {
  const run = await buildWorlds();
  for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
    const violation = await run(seed);
    assert.is(violation, null, `SEED=${seed}: ${violation}`);
  }
});

test('each planted bug has its check', () => {
  assert.equal(pushBugs.flatMap(namesIn), Object.keys(CHECKS));
});

for (const [bug, check] of Object.entries(CHECKS)) {
  test(`${bug} fails the check "${check}"`, async () => {
    const run = await plantedWorlds;
    let seed = 1;
    while (seed <= BUG_SEEDS_MAX && !(await run(seed, bug))?.startsWith(`${check}:`)) seed++;
    assert.ok(seed <= BUG_SEEDS_MAX, 'no run has noticed it');
  });
}

test.run();
