// When the runner kills a test file, on simulated time.
import { availableParallelism } from 'node:os';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { afterPatience, patienceMs } from '../support/patience.mjs';
import { watchForHang } from './watchdog.mjs';

const test = suite('runner/watchdog');

/**
 * Prints each text after its delay in seconds, and returns when and why the file was killed. `loadAt` gives the
 * number of processes per core at each second.
 */
function killUnderLoad(loadAt, outputs) {
  let nowMs = 0;
  let pending = null;
  let reason = null;
  const timers = {
    setTimeout: (run, ms) => (pending = { run, atMs: nowMs + ms }),
    clearTimeout: () => (pending = null),
  };
  const limitOf = (ms) => patienceMs(ms, loadAt(nowMs / 1000) * availableParallelism());
  const after = (ms, onHang) => afterPatience(ms, onHang, timers, limitOf);
  const watchdog = watchForHang({ testMs: 240_000, endMs: 90_000 }, (why) => (reason = why), after);
  for (const [seconds, text] of outputs) {
    nowMs += seconds * 1000;
    if (pending.atMs <= nowMs) break;
    watchdog.sawOutput(text);
  }
  while (reason === null) {
    nowMs = pending.atMs;
    pending.run();
  }
  return [nowMs / 1000, reason];
}

const killOf = (...outputs) => killUnderLoad(() => 0, outputs);

test('each test that ends, passed or failed, restarts the limit', () => {
  assert.equal(killOf([200, '• '], [200, '✘ '], [200, '• ']), [840, 'no test has ended for 240 s: killed']);
});

test('other output does not restart the limit', () => {
  assert.equal(killOf([100, 'retrying\n'], [100, 'retrying\n']), [
    240,
    'no test has ended for 240 s: killed',
  ]);
});

test('a file that has printed its totals gets the shorter limit', () => {
  const totals = '•   (1 / 1)\n\n  Total:     1\n  Duration:  5.00ms\n';
  assert.equal(killOf([10, totals]), [100, 'the process has outlived its last test for 90 s: killed']);
});

test('the limit grows with a load that begins during the wait', () => {
  const loadAt = (seconds) => (seconds < 100 ? 1 : 3);
  assert.equal(killUnderLoad(loadAt, []), [720, 'no test has ended for 720 s: killed']);
});

test.run();
