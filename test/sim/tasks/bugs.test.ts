// The simulation of tasks must find each planted bug, with the check that the bug violates.
import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { build } from 'esbuild';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { namesIn, PRELUDE, planting } from '../../planted/plant.ts';
import { taskBugs } from '../../planted/task-bugs.ts';

const test = suite('sim/tasks/bugs');
const SEEDS_MAX = 500;
let runWorld = null;

test.before(async () => {
  const outfile = resolve('build/sim/tasks.mjs');
  await build({
    entryPoints: ['test/sim/tasks/world.ts'],
    outfile,
    bundle: true,
    platform: 'node',
    format: 'esm',
    packages: 'external',
    banner: { js: PRELUDE },
    plugins: [planting(taskBugs)],
  });
  ({ runWorld } = await import(pathToFileURL(outfile).href));
});

test('no run fails without a planted bug', async () => {
  for (let seed = 1; seed <= SEEDS_MAX; seed++) {
    const { violation } = await runWorld(seed);
    assert.is(violation, null, `SEED=${seed}: ${violation}`);
  }
});

for (const patch of taskBugs) {
  for (const bug of namesIn(patch)) {
    test(`${bug} fails the check "${patch.check}"`, async () => {
      globalThis.sidelogMutant = bug;
      let seed = 1;
      while (seed <= SEEDS_MAX && !(await runWorld(seed)).violation?.startsWith(`${patch.check}:`)) seed++;
      assert.ok(seed <= SEEDS_MAX, 'no run has found it');
      console.log(`# ${bug}: SEED=${seed}`);
    });
  }
}

test.run();
