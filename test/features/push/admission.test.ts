// The rules of a push's concurrency, on simulated time.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Admission } from '../../../src/features/push/admission.ts';
import { Concurrency } from '../../../src/features/push/concurrency.ts';
import { overloadOf } from '../../../src/features/push/response.ts';

const test = suite('push/admission');
const STEP_MS = 50;
const HOUR_MS = 3_600_000;

/**
 * Runs jobs with three attempts and the default backoff. `app(offset, nowMs)` returns when the response
 * arrives, and whether it is a success or an overload.
 */
function simulate({ count, parallel = 8, timeoutMs = 3000 }, app) {
  const concurrency = new Concurrency(parallel);
  const admission = new Admission(concurrency);
  const jobs = new Set(Array.from({ length: count }, (_, offset) => ({ offset, attempt: 1, dueMs: 0 })));
  const open = new Set();
  const result = { dead: [], starts: [], concurrency };
  for (let nowMs = 0; jobs.size > 0; nowMs += STEP_MS) {
    assert.ok(nowMs < 10 * HOUR_MS, 'the jobs do not finish');
    for (const request of open) {
      const { job, atMs, ok, startedMs } = request;
      if (nowMs < Math.min(atMs, startedMs + timeoutMs)) continue;
      open.delete(request);
      admission.finished(job.offset);
      const ended = { ...request, isConcurrent: request.isConcurrent || open.size > 0 };
      const isDone = ok && atMs <= nowMs;
      if (isDone) concurrency.handled(ended, true, nowMs);
      else concurrency.overloaded(ended, atMs > nowMs ? 'timeout' : (request.kind ?? 'rejected'), nowMs);
      if (!isDone && job.attempt === 3) result.dead.push(job.offset);
      if (isDone || job.attempt === 3) jobs.delete(job);
      job.dueMs = nowMs + 1000 * job.attempt++;
    }
    for (const job of jobs) {
      if (admission.room(nowMs) === 0) break;
      if (job.dueMs > nowMs) continue;
      const { offset, attempt } = job;
      const verdict = admission.admit({ offset, attempt, maxAttempts: 3, wasInterrupted: false }, nowMs);
      job.dueMs = verdict === 'send' ? Infinity : nowMs + verdict;
      if (verdict !== 'send') continue;
      open.add({
        job,
        offset,
        timeoutMs,
        startedMs: nowMs,
        isConcurrent: open.size > 0,
        ...app(offset, nowMs),
      });
      result.starts.push(nowMs);
    }
  }
  return result;
}

const longestGap = (times) => Math.max(...times.slice(1).map((ms, i) => ms - times[i]));

for (const kind of ['queued', 'rejected', 'unavailable']) {
  const queues = kind === 'queued';
  test(`an application that serves one request at a time loses no job (others: ${kind})`, () => {
    const timings = [100, 1000, 1600, 2900].map((ms) => [ms, 3000]).concat([[50_000, 120_000]]);
    for (const [jobMs, timeoutMs] of timings) {
      for (const parallel of [2, 8, 64]) {
        for (const count of [3, 4, 16, 80]) {
          let freeMs = 0;
          const { dead } = simulate({ count, parallel, timeoutMs }, (_, nowMs) => {
            if (!queues && nowMs < freeMs) return { atMs: nowMs, ok: false, kind };
            freeMs = Math.max(freeMs, nowMs) + jobMs;
            return { atMs: freeMs, ok: true };
          });
          assert.equal(dead, [], JSON.stringify({ jobMs, parallel, count }));
        }
      }
    }
  });
}

test('an outage of an hour behind a proxy loses none of 1,000 jobs, and the concurrency recovers', () => {
  const { dead, starts, concurrency } = simulate({ count: 1000 }, (_, atMs) => ({
    atMs,
    ok: atMs > HOUR_MS,
    kind: 'bad-gateway',
  }));
  assert.equal([dead, longestGap(starts), concurrency.limit], [[], 5_000 + STEP_MS, 8]);
  assert.ok(starts.filter((ms) => ms <= HOUR_MS).length < 740);
});

test('the pauses of an outage grow to 30 s once every job has been tried', () => {
  const { dead, starts } = simulate({ count: 20 }, (_, atMs) => ({ atMs, ok: atMs > 600_000 }));
  assert.equal(dead, []);
  assert.ok(longestGap(starts) >= 30_000 && longestGap(starts) <= 32_000, `${longestGap(starts)}`);
  assert.ok(starts.filter((ms) => ms <= 600_000).length < 45);
});

for (const status of [502, 503]) {
  test(`only the job that crashes an application is lost if a proxy reports ${status}`, () => {
    const kind = overloadOf({ status, retryAfterMs: null, isDead: false });
    for (const restartMs of [200, 500, 1000, 2000, 4000]) {
      for (const count of [8, 80]) {
        let upMs = 0;
        const { dead } = simulate({ count, parallel: 1 }, (offset, nowMs) => {
          if (nowMs < upMs) return { atMs: nowMs, ok: false, kind };
          if (offset > 0) return { atMs: nowMs + 600, ok: true };
          upMs = nowMs + 300 + restartMs;
          return { atMs: nowMs + 300, ok: false, kind };
        });
        assert.equal(dead, [0], JSON.stringify({ restartMs, count }));
      }
    }
  });
}

test('a job that always gets 502 pauses the push for 1 s per retry, and not at all beside other requests', () => {
  for (const isConcurrent of [false, true]) {
    const concurrency = new Concurrency(8);
    for (let ms = 0; ms <= HOUR_MS; ms += 60_000) {
      concurrency.overloaded({ offset: 7, startedMs: ms, isConcurrent }, 'bad-gateway', ms);
    }
    assert.is(concurrency.backoff.pausedUntilMs, isConcurrent ? 0 : HOUR_MS + 1000);
  }
});

test('hanging jobs run out of attempts, and delay the next job by at most 30 s', () => {
  const healthy = [];
  const { dead } = simulate({ count: 50, timeoutMs: 600_000 }, (offset, nowMs) => {
    if (offset >= 10) healthy.push(nowMs);
    return { atMs: offset < 10 ? Infinity : nowMs, ok: true };
  });
  assert.equal([dead.length, healthy.length], [10, 40]);
  assert.ok(healthy[0] <= 660_000, `${healthy[0]}`);
});

test('one rejected job lowers the limit only once, and never causes a backoff', () => {
  const concurrency = new Concurrency(8);
  for (let ms = 0; ms < 10; ms++) concurrency.overloaded({ offset: 7, startedMs: ms }, 'rejected', ms);
  assert.equal([concurrency.limit, concurrency.isBackingOff], [4, false]);
});

test('a marked job runs alone; if it hangs, only unmarked jobs start beside it', () => {
  const admission = new Admission(new Concurrency(8));
  const sends = (offset, wasInterrupted, nowMs) =>
    admission.admit({ offset, attempt: 1, maxAttempts: 3, wasInterrupted }, nowMs) === 'send';
  assert.equal([sends(0, false, 0), sends(1, true, 0), sends(2, false, 0)], [true, false, false]);
  admission.finished(0);
  assert.equal([sends(1, true, 0), sends(2, false, 29_999)], [true, false]);
  assert.equal([sends(3, true, 30_000), sends(2, false, 30_000)], [false, true]);
});

test('a job that got 503 need not run alone if the application survived, except on its last attempt', () => {
  for (const [startedMs, attempt, expected] of [
    [900, 1, 'send'],
    [900, 3, 0],
    [5_000, 1, 0],
  ]) {
    const concurrency = new Concurrency(8);
    const admission = new Admission(concurrency);
    concurrency.overloaded({ offset: 7, startedMs: 990, isConcurrent: true }, 'unavailable', 1_000);
    concurrency.handled({ offset: 8, startedMs }, true, 6_000);
    admission.admit({ offset: 9, attempt: 1, maxAttempts: 3, wasInterrupted: false }, 6_000);
    assert.is(admission.admit({ offset: 7, attempt, maxAttempts: 3, wasInterrupted: true }, 6_000), expected);
  }
});

test('a claim lists at most 64 failing keys, and none that has been idle for minutes', () => {
  const concurrency = new Concurrency(8);
  const admission = new Admission(concurrency);
  for (let offset = 1; offset <= 1_000; offset++) {
    concurrency.overloaded({ offset, keyHash: offset, startedMs: offset }, 'rejected', offset);
    concurrency.handled({ offset: 0, startedMs: offset }, true, offset);
  }
  assert.is(admission.planKeys(1_000).limits.length, 64);
  assert.equal([admission.planKeys(300_000).limits, admission.planKeys(300_000)], [[], null]);
});

test.run();
