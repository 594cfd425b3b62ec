// The server and the other commands survive what makes V8 14 abort: a collection inside Buffer.copy that invalidates the caller.
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { BUILT, endAll, run, serve, spawnSidelog, temporaryFolder, until } from '../support/sidecar.ts';

const test = suite('deploy/fast-api');
test.after.each(endAll);

/**
 * A small buffer lies on the heap until a copy moves its bytes out, which counts as external memory. When
 * that passes 64 MiB, V8 collects at once. The collection frees a shape that the optimized code depends on.
 */
const PROVOCATION = `
const source = Buffer.alloc(1000);
const small = (count) => Array.from({ length: count }, () => Buffer.alloc(64));
function copyTo(shaped, targets) {
  let sum = shaped === null ? 0 : shaped.value;
  for (let at = 0; at < targets.length; at++) sum += source.copy(targets[at], 0, 1, 9);
  return sum;
}
function optimize() {
  const shaped = { ['only here ' + process.pid]: 1, value: 1 };
  %PrepareFunctionForOptimization(copyTo);
  for (let round = 0; round < 100; round++) copyTo(round % 2 === 0 ? shaped : null, small(20));
  %OptimizeFunctionOnNextCall(copyTo);
  copyTo(shaped, small(2));
}
process.on('SIGWINCH', () => {
  const targets = small(150_000);
  // The second collection finds the buffers of the start freed, so the count begins at zero.
  gc();
  gc();
  globalThis.ballast = Buffer.allocUnsafeSlow(60 * 2 ** 20);
  optimize();
  copyTo(null, targets);
  console.error('survived');
});`;

function provokedProgram() {
  const preload = join(temporaryFolder(), 'provocation.cjs');
  writeFileSync(preload, PROVOCATION);
  const flags = [
    '--allow-natives-syntax',
    '--expose-gc',
    '--retain-maps-for-n-gc=0',
    '--no-incremental-marking',
  ];
  return [process.execPath, ...flags, '--require', preload, BUILT];
}

async function expectSurvival(child: ChildProcess, output: { stderr: string }): Promise<void> {
  // As a line of its own: the report of an abort quotes the source.
  const hasSurvived = () => /^survived$/m.test(output.stderr);
  child.kill('SIGWINCH');
  await until(() => hasSurvived() || child.signalCode !== null || child.exitCode !== null, 60_000);
  assert.ok(hasSurvived(), output.stderr.slice(0, 1000));
}

test('a collection inside Buffer.copy does not end the server', async () => {
  const { child, output } = await serve({ program: provokedProgram() });
  await expectSurvival(child, output);
});

test('a collection inside Buffer.copy does not end another command', async () => {
  const { address } = await serve();
  await run(['produce', 'default', 'a', '--to', address]);
  const args = ['consume', 'default', '--from', '0', '--follow', '--to', address];
  const child = spawnSidelog(args, { program: provokedProgram() });
  const output = { stderr: '' };
  child.stderr!.on('data', (chunk) => (output.stderr += chunk));
  await once(child.stdout!, 'data');
  await expectSurvival(child, output);
});

test.run();
