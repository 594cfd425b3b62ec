// The types that the compiler infers for tasks.
import { spawnSync } from 'node:child_process';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';

const test = suite('the types of tasks');

test('inputs, results and step values are inferred as JSON delivers them', () => {
  const args = ['node_modules/typescript/bin/tsc', '-p', 'test/client/tasks/tsconfig.inference.json'];
  const { status, stdout } = spawnSync(process.execPath, args, { encoding: 'utf8' });
  assert.is(status, 0, stdout);
});

test.run();
