// Decides when a test file hangs. The limit applies to each test and not to the file, so a file with many tests
// does not fail on a slow machine while it is making progress.

/** Matches the marks that uvu prints after a test that has passed or failed. */
const TEST_ENDED = /[•✘] /;
const SUITE_ENDED = /^ +Duration: /m;

/**
 * Calls `onHang` with the reason if no test ends for `testMs`, or if the process still runs `endMs` after it has
 * printed its totals. Pass everything that the file prints to `sawOutput`.
 */
export function watchForHang({ testMs, endMs }, onHang, timers = globalThis) {
  let timer = null;
  const stop = () => timers.clearTimeout(timer);
  const restart = (ms, reason) => {
    stop();
    timer = timers.setTimeout(() => onHang(`${reason} for ${ms / 1000} s: killed`), ms);
  };
  const awaitTest = () => restart(testMs, 'no test has ended');
  awaitTest();
  return {
    stop,
    sawOutput(text) {
      if (SUITE_ENDED.test(text)) restart(endMs, 'the process has outlived its last test');
      else if (TEST_ENDED.test(text)) awaitTest();
    },
  };
}
