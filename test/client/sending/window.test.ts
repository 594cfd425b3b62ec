// How the send window adapts to a link, in simulated time.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { SendWindow } from '../../../src/client/connection/send-window.ts';

const test = suite('client/sending/window');
const MB = 1_000_000;

/** Sends full windows and waits only for the probes, which is the worst case. Returns the figures of the last one. */
function transfer(
  window: SendWindow,
  bytesPerSecond: number,
  roundTripMs: number,
  startMs = 0,
): { delayMs: number; utilization: number; endMs: number } {
  let nowMs = startMs;
  let delayMs = 0;
  for (let round = 0; round < 12; round++) {
    const positions: number[] = [];
    while (!window.isFull) positions.push(window.sent(50_000, nowMs));
    window.probeSent();
    delayMs = (1000 * 50_000 * positions.length) / bytesPerSecond;
    nowMs += delayMs + roundTripMs;
    window.probeAnswered(nowMs);
    for (const position of positions) window.answered(position, nowMs);
  }
  return { delayMs, utilization: delayMs / (delayMs + roundTripMs), endMs: nowMs };
}

for (const [bytesPerSecond, roundTripMs] of [
  [0.1 * MB, 50],
  [MB, 1],
  [MB, 600],
  [100 * MB, 150],
  [1000 * MB, 0.1],
] as const) {
  test(`the window fills a link of ${bytesPerSecond} B/s and ${roundTripMs} ms, with a short queue`, () => {
    const { delayMs, utilization } = transfer(new SendWindow(1024, roundTripMs), bytesPerSecond, roundTripMs);
    assert.ok(delayMs < 700, `the delay is ${delayMs} ms`);
    assert.ok(utilization >= 0.5, `the utilization is ${utilization}`);
  });
}

test('the window shrinks when the link slows down', () => {
  const window = new SendWindow(1024, 1);
  const { endMs } = transfer(window, 1000 * MB, 1);
  assert.ok(transfer(window, MB, 1, endMs).delayMs < 700);
});

test('the window starts small again after an idle time', () => {
  const window = new SendWindow(1024, 1);
  const { endMs } = transfer(window, 1000 * MB, 1);
  window.sent(MB, endMs + 60_000);
  assert.ok(window.isFull);
});

test('a server with a max_inflight of 1 gets one append at a time', () => {
  const window = new SendWindow(1, 1);
  assert.ok(!window.isFull && window.admits({ count: 0, bytes: 0 }));
  window.sent(1, 0);
  assert.ok(window.isFull);
});

test.run();
