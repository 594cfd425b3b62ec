// The code cache with which tests start the program, on a small file of the same name.
import { spawnSync } from 'node:child_process';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { temporaryFolder } from '../support/sidecar.ts';

const test = suite('runner/code-cache');

test('each start is counted, and a changed program of the same length never runs from an older cache', () => {
  const [folder, cache] = [temporaryFolder(), temporaryFolder()];
  const [program, counter] = [join(folder, 'sidelog.cjs'), join(folder, 'starts')];
  const env = {
    TEST_CODE_CACHE: cache,
    TEST_START_COUNTER: counter,
    NODE_OPTIONS: `--require "${resolve('test/runner/preload.cjs')}"`,
  };
  const write = (word) =>
    writeFileSync(program, `#!/usr/bin/env node\nconsole.log('${word}', require.main === module);`);
  const start = () => spawnSync(process.execPath, [program, 'status'], { env, encoding: 'utf8' }).stdout;
  write('one');
  assert.equal([start(), start()], ['one true\n', 'one true\n']);
  assert.is(readdirSync(cache).length, 1);
  write('two');
  assert.is(start(), 'two true\n');
  assert.is(readFileSync(counter).length, 3);
});

test.run();
