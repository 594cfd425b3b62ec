// One run of the command of `sidelog work`, in a worker that is kept from the processor.
import { subscribe } from 'node:diagnostics_channel';
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { RunningProgram } from '../../../src/cli/groups/program.ts';
import { Watchdog } from '../../../src/cli/run/watchdog.ts';
import { temporaryFolder } from '../../support/sidecar.ts';

const test = suite('cli/groups/program');

/** Longer than a worker waits for the end of stderr. */
const STALL_MS = 150;

test('the last line of stderr is read though the worker stalls right after the exit', async () => {
  const folder = temporaryFolder();
  const [go, said] = [join(folder, 'go'), join(folder, 'said')];
  const script = '(until [ -e "$0" ]; do sleep 0.01; done; echo why >&2; : > "$1") & exit 3';
  const stall = () => {
    writeFileSync(go, '');
    do Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, STALL_MS);
    while (!existsSync(said));
  };
  subscribe('child_process', ({ process: child }) => child.once('exit', () => setImmediate(stall)));
  const run = { input: '', env: process.env, watchdog: new Watchdog(0) };
  const program = new RunningProgram(['sh', '-c', script, go, said], run);
  const { code, stderr } = await program.ended;
  assert.equal([code, stderr], [3, 'why']);
});

test.run();
