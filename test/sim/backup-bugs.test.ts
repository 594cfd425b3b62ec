// Each planted bug in the checks of a cluster's backup must fail its scenario.
import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { build } from 'esbuild';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { lagBugs } from '../planted/lag-bugs.ts';
import { namesIn, PRELUDE, planting } from '../planted/plant.ts';

const test = suite('sim/backup-bugs');
let scenarios = new Map<string, () => Promise<void>>();

test.before(async () => {
  const outfile = resolve('build/sim/lagging-backups.mjs');
  await build({
    entryPoints: ['test/node/backup/lagging-backups.ts'],
    outfile,
    bundle: true,
    platform: 'node',
    format: 'esm',
    packages: 'external',
    define: { __SIDELOG_VERSION__: '"sim"' },
    banner: { js: PRELUDE },
    plugins: [planting(lagBugs)],
  });
  scenarios = (await import(pathToFileURL(outfile).href)).SCENARIOS;
});

for (const patch of lagBugs) {
  const [bug] = namesIn(patch);
  test(`${bug} fails its scenario`, async () => {
    globalThis.sidelogMutant = bug;
    const [, run] = [...scenarios].find(([title]) => title.includes(patch.scenario))!;
    const error = await run().catch((failure: unknown) => failure);
    assert.instance(error, assert.Assertion, `the scenario ended with ${error}`);
  });
}

test.run();
