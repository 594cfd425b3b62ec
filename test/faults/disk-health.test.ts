import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { DiskError } from '../../src/index/disk.ts';
import { DiskHealth } from '../../src/node/disk/disk-health.ts';

const test = suite('faults/disk-health');

function watched() {
  const events = [];
  const health = new DiskHealth((_level, event) => events.push(event));
  let nowMs = 0;
  health.tick(nowMs);
  const pass = (ms, tickMs = 50) => {
    for (let left = ms; left > 0; left -= tickMs) {
      nowMs += tickMs;
      health.tick(nowMs);
    }
  };
  const begin = (path) => {
    let finish = null;
    const result = health.watch('sync', path, new Promise((resolve) => (finish = resolve)));
    return () => {
      finish();
      return result;
    };
  };
  const probe = (code) => health.probe(() => Promise.reject(new DiskError(code, 'sync', 'trial')));
  return { health, events, pass, begin, probe };
}

test('the age is that of the oldest unfinished operation, and excludes a pause of the process', async () => {
  const { health, pass, begin } = watched();
  const finishFirst = begin('a');
  pass(1000);
  begin('b');
  pass(30_000, 30_000);
  assert.is(health.oldestMs, 1100);
  await finishFirst();
  assert.is(health.oldestMs, 100);
  assert.not(health.isSuspect);
});

test('a series of slow operations is one incident, which names the longest', async () => {
  const { health, events, pass, begin } = watched();
  for (const [path, ms] of [
    ['a', 6000],
    ['b', 8000],
    ['c', 4000],
  ]) {
    const finish = begin(path);
    pass(ms);
    await finish();
  }
  assert.is(health.problem, 'its disk is stalled: "sync" on b has taken 8 s');
  pass(5000);
  assert.is(health.problem, '');
  assert.equal(events, ['disk stalled', 'disk works again']);
});

test('a suspect disk is trusted after a minute without a slow operation', async () => {
  const { health, pass, begin } = watched();
  health.noteLag();
  pass(50_000);
  const finish = begin('a');
  pass(1000);
  await finish();
  pass(59_000);
  assert.ok(health.isSuspect);
  pass(1000);
  assert.not(health.isSuspect);
});

test('a disk has failed only if a probe fails for another reason than a shortage', async () => {
  const { health, events, pass, probe } = watched();
  health.noteError(new DiskError('ENOENT', 'open', 'a'));
  assert.not(health.isSuspect);
  health.noteError(new DiskError('EIO', 'write', 'a'));
  await probe('ENOSPC');
  assert.equal([health.isSuspect, health.isBroken], [true, false]);
  await probe('EROFS');
  pass(10_000);
  await probe('EROFS');
  assert.ok(health.isBroken);
  assert.match(health.problem, 'its disk has failed: EROFS');
  assert.equal(events, ['disk failed']);
});

test.run();
