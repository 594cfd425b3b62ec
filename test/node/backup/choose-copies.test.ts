// Which copies a restore takes from the backups of several nodes.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { chooseCopies, findDiscardedEnds } from '../../../src/node/backup/choose-copies.ts';

const test = suite('node/backup/choose-copies');

/** `logs` has the last index, the index of the progress, and the last term of each log. */
function backup(name: string, logs: Record<string, number[]>, facts = {}) {
  const copies = Object.entries(logs).map(([log, [lastIndex, progressIndex = 0, lastTerm = 1]]) => {
    return { log, logUid: log, logStart: 0, nextOffset: 0, lastIndex: lastIndex!, progressIndex, lastTerm };
  });
  return {
    name,
    logs: copies,
    damagedUids: [],
    isOrdered: true,
    isStale: false,
    beganMs: 0,
    endedMs: 1_000,
    ...facts,
  };
}

/** Describes each choice as "log records progress", with a "!" if it is not ordered. */
function choose(...backups: ReturnType<typeof backup>[]): string[] {
  const uids = new Set(backups.flatMap(({ logs }) => logs.map(({ logUid }) => logUid)));
  return chooseCopies(backups, uids).map(({ records, progress, isOrdered }) => {
    return `${records.copy.log} ${records.backup.name} ${progress.backup.name}${isOrdered ? '' : '!'}`;
  });
}

test('the newest copy has the highest term, and is not damaged', () => {
  assert.equal(choose(backup('a', { x: [9, 0, 1] }), backup('b', { x: [5, 0, 2] })), ['x b b']);
  assert.equal(choose(backup('a', { x: [9] }, { damagedUids: ['x'] }), backup('b', { x: [5] })), ['x b b']);
});

test('a damaged copy is reported only if it ends after the newest intact copy', () => {
  const damaged = backup('a', { x: [9] }, { damagedUids: ['x'] });
  const countWith = (...others: ReturnType<typeof backup>[]): number =>
    findDiscardedEnds([damaged, ...others], new Set(['x'])).length;
  assert.is(countWith(backup('b', { x: [5] })), 1);
  assert.is(countWith(backup('b', { x: [5] }), backup('c', { x: [9] })), 0);
  assert.is(countWith(backup('b', { x: [5, 0, 2] })), 0);
  assert.is(countWith(), 0);
});

test('progress comes from an older copy if only that backup has the other log', () => {
  const older = backup('a', { orders: [5, 5], invoices: [3] });
  assert.equal(choose(older, backup('b', { orders: [9, 9] })), ['orders b a', 'invoices a a']);
  assert.equal(choose(older, backup('b', { orders: [9, 9], invoices: [4] })), ['orders b b', 'invoices b b']);
});

test('logs without a common node are ordered only by a later backup that is not stale', () => {
  const withInvoices = (facts: object) =>
    choose(backup('a', { orders: [5, 5] }), backup('b', { invoices: [3] }, facts))[0];
  assert.is(withInvoices({ beganMs: 2_000 }), 'orders a a!');
  assert.is(withInvoices({ beganMs: 20_000 }), 'orders a a');
  assert.is(withInvoices({ beganMs: 20_000, isStale: true }), 'orders a a!');
  assert.is(withInvoices({ beganMs: 20_000, isStopped: true }), 'orders a a!');
});

test('the progress of an old disk snapshot does not replace newer progress', () => {
  const older = backup('a', { orders: [5, 5], invoices: [3] }, { isStopped: true });
  const newer = backup('b', { orders: [9, 9], invoices: [4] }, { isStopped: true, isOrdered: false });
  assert.equal(choose(older, newer), ['orders b b!', 'invoices b b']);
});

test('a backup that is not ordered itself is no witness', () => {
  assert.is(choose(backup('a', { orders: [5, 5], invoices: [3] }, { isOrdered: false }))[0], 'orders a a!');
});

test('a journal log is never extended, and its jobs are no newer than it', () => {
  const older = backup('a', { 'q.tasks.steps': [5, 5], q: [4, 4], out: [1] });
  const newer = backup('b', { 'q.tasks.steps': [9, 9], q: [8, 8] });
  const third = backup('c', { q: [8, 8], out: [1], 'q.tasks.steps': [5, 5] });
  assert.equal(choose(older, newer), ['q.tasks.steps a a', 'q b a', 'out a a']);
  assert.equal(choose(older, newer, third), ['q.tasks.steps a a', 'q b b', 'out a a']);
});

test.run();
