// Requests share a timer only if that changes nothing about when each of them expires.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Deadlines } from '../../src/client/deadlines.ts';

const test = suite('client/deadlines');

const HOUR_MS = 3_600_000;
const NEVER_EXPIRES = { expire: (): void => assert.unreachable('a removed request expired') };

function timerCount(): number {
  return process.getActiveResourcesInfo().filter((name) => name === 'Timeout').length;
}

test('only requests with the same timeout that start in the same millisecond share a timer', () => {
  let nowMs = 5.1;
  const deadlines = new Deadlines(() => nowMs);
  const start = (atMs: number, timeoutMs: number): (() => void) => {
    nowMs = atMs;
    const deadline = deadlines.after(timeoutMs);
    const slot = deadline.add(NEVER_EXPIRES);
    return () => deadline.remove(slot);
  };
  const before = timerCount();
  const ends = [start(5.1, HOUR_MS), start(5.9, HOUR_MS), start(6, HOUR_MS), start(6, HOUR_MS + 1)];
  const counts = ends.map((end) => {
    const count = timerCount() - before;
    end();
    return count;
  });
  assert.equal([...counts, timerCount() - before], [3, 3, 2, 1, 0]);
});

test('open requests expire in order, also if one of them ends another', async () => {
  const deadline = new Deadlines(() => 0).after(1);
  const expired: string[] = [];
  deadline.add({ expire: () => expired.push('first') });
  deadline.remove(deadline.add(NEVER_EXPIRES));
  deadline.add({
    expire: () => {
      expired.push('second');
      deadline.remove(endedSlot);
    },
  });
  const endedSlot = deadline.add(NEVER_EXPIRES);
  await new Promise<void>((expire) => deadline.add({ expire }));
  assert.equal(expired, ['first', 'second']);
});

test('a request does not join a timer that was cleared or has fired', async () => {
  const deadlines = new Deadlines(() => 0);
  const cleared = deadlines.after(1);
  cleared.remove(cleared.add(NEVER_EXPIRES));
  const fired = deadlines.after(1);
  assert.is.not(fired, cleared);
  await new Promise<void>((expire) => fired.add({ expire }));
  assert.is.not(deadlines.after(1), fired);
});

test.run();
