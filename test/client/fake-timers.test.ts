// The built client under the fake timers of the real Vitest and Jest.
import { spawnSync } from 'node:child_process';
import { copyFileSync, existsSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { CACHE } from '../../.ci/cache.mjs';
import { BUILT, cleanEnvironment, endAll, serve, skipUnless, temporaryFolder } from '../support/sidecar.ts';

const test = suite('fake timers');
test.after.each(endAll);

const RUNNERS = {
  vitest: {
    args: ['run', '--globals'],
    file: 'client.test.mjs',
    source: `const defineTests = process.getBuiltinModule('module').createRequire(import.meta.url)('./scenarios.cjs');
      defineTests({ test, expect, fakes: vi, load: () => import('./client.mjs') });`,
  },
  jest: {
    args: ['--config', '{"transform":{},"cacheDirectory":"cache","watchman":false}'],
    file: 'client.test.js',
    source: `require('./scenarios.cjs')({ test, expect, fakes: jest, load: () => require('./sidelog.cjs') });`,
  },
};

for (const [name, { args, file, source }] of Object.entries(RUNNERS)) {
  for (const when of ['before loading', 'after connecting']) {
    test(`the client works when ${name} installs its fakes ${when}`, async () => {
      const runner = join(CACHE, 'test-runners/node_modules/.bin', name);
      if (!skipUnless(existsSync(runner), `${name} is not installed`)) return;
      const cwd = temporaryFolder();
      writeFileSync(join(cwd, file), source);
      copyFileSync('test/client/fake-timers/scenarios.cjs', join(cwd, 'scenarios.cjs'));
      for (const built of ['sidelog.cjs', 'client.mjs'])
        copyFileSync(join(dirname(BUILT), built), join(cwd, built));
      const env = cleanEnvironment({ ADDRESS: (await serve()).address, FAKES: when, NO_COLOR: '1' });
      const ran = spawnSync(process.execPath, [runner, ...args], {
        cwd,
        env,
        encoding: 'utf8',
        timeout: 90_000,
      });
      assert.is(ran.status, 0, ran.stdout + ran.stderr);
      assert.match(ran.stdout + ran.stderr, /Tests:? +1 passed/);
    });
  }
}

test.run();
