import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Notices } from '../../src/kafka/notices.ts';
import { TestClock } from '../replica/support.ts';

const test = suite('kafka/notices');
const CLIENT = { clientId: 'app', address: '127.0.0.1:50000' };

function start(): { notices: Notices; clock: TestClock; lines: Record<string, unknown>[] } {
  const clock = new TestClock();
  const lines: Record<string, unknown>[] = [];
  const notices = new Notices({
    clock,
    logEvent: (_level, _event, fields) => void lines.push({ ...fields }),
  });
  return { notices, clock, lines };
}

test("a refusal is logged once, and a log's overtaken consumers once a minute", () => {
  const { notices, clock, lines } = start();
  for (const passedMs of [0, 59_999, 1]) {
    clock.monotonic += passedMs;
    notices.refused('reason', CLIENT, 'refused');
    notices.outOfRange('overtaken', 0, '', CLIENT);
  }
  assert.equal(
    lines.map(({ log }) => log),
    ['refused', 'overtaken', 'overtaken'],
  );
});

test('a flood of different refusals is limited for an hour, and does not hide an overtaken consumer', () => {
  const { notices, clock, lines } = start();
  for (let i = 0; i < 2_000; i++) notices.refused(`the topic ${i} does not exist`, CLIENT);
  assert.is(lines.length, 1_000);
  notices.outOfRange('orders', 0, '', CLIENT);
  assert.is(lines.at(-1)!['log'], 'orders');
  clock.monotonic += 3_600_000;
  notices.refused('a new reason', CLIENT);
  assert.is(lines.at(-1)!['reason'], 'a new reason');
});

test('a topic that no log can be named after is left out of the line', () => {
  const { notices, lines } = start();
  notices.refused('reason', CLIENT, '\u001b'.repeat(30_000));
  assert.equal(lines, [{ reason: 'reason', clientId: CLIENT.clientId, peer: CLIENT.address }]);
});

test.run();
