// Each planted bug in partitioned topics must fail its scenario.
import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { build } from 'esbuild';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { topicBugs } from '../../planted/topic-bugs.ts';
import { namesIn, PRELUDE, planting } from '../../planted/plant.ts';
import { WITHOUT_ASSERTIONS } from '../../planted/without-assertions.ts';

const test = suite('sim/topics/bugs');
let scenarios = new Map<string, () => Promise<void>>();

test.before(async () => {
  const outfile = resolve('build/sim/topic-scenarios.mjs');
  await build({
    entryPoints: ['test/sim/topics/scenarios.ts'],
    outfile,
    bundle: true,
    platform: 'node',
    format: 'esm',
    packages: 'external',
    define: { __SIDELOG_VERSION__: '"sim"' },
    banner: { js: PRELUDE },
    plugins: [planting([...topicBugs, WITHOUT_ASSERTIONS])],
  });
  scenarios = (await import(pathToFileURL(outfile).href)).SCENARIOS;
});

for (const patch of topicBugs) {
  const [bug] = namesIn(patch);
  test(`${bug} fails its scenario`, async () => {
    globalThis.sidelogMutant = bug;
    const [, run] = [...scenarios].find(([title]) => title.includes(patch.scenario))!;
    const error = await run().catch((failure: unknown) => failure);
    assert.instance(error, assert.Assertion, `the scenario ended with ${error}`);
  });
}

test.run();
