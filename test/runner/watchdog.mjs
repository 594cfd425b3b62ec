// Decides when a test file hangs. The limit applies to each test and not to the file, so a file with many tests
// does not fail on a slow machine while it is making progress.
import { afterPatience } from '../support/patience.mjs';

/** Matches the marks that uvu prints after a test that has passed or failed. */
const TEST_ENDED = /[•✘] /;
const SUITE_ENDED = /^ +Duration: /m;

/**
 * Calls `onHang` with the reason if no test ends for `testMs`, or if the process still runs `endMs` after it has
 * printed its totals. Both limits grow with the load. Pass everything that the file prints to `sawOutput`.
 */
export function watchForHang({ testMs, endMs }, onHang, after = afterPatience) {
  let cancel = () => {};
  const restart = (ms, reason) => {
    cancel();
    cancel = after(ms, (waitedMs) => onHang(`${reason} for ${Math.round(waitedMs / 1000)} s: killed`));
  };
  const awaitTest = () => restart(testMs, 'no test has ended');
  awaitTest();
  return {
    stop: () => cancel(),
    sawOutput(text) {
      if (SUITE_ENDED.test(text)) restart(endMs, 'the process has outlived its last test');
      else if (TEST_ENDED.test(text)) awaitTest();
    },
  };
}
