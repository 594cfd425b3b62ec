// The rules of a leader's lease table. A new table stands for an election.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { LeaseTable } from '../../../src/kafka/leases/leases.ts';
import type { LeaseClaim } from '../../../src/wire/operations/kafka-offsets.ts';
import { POSITIONS_MAX } from '../../../src/wire/limits.ts';

const test = suite('kafka/leader/leases');

const LEASE_MS = 1_000;
const POSITION = 10;

function claim(memberId: string, token: number): LeaseClaim {
  const client = { memberId, clientId: '', clientHost: '', leaseMs: LEASE_MS };
  return {
    log: 'orders',
    group: 'g',
    ...client,
    token,
    serial: 0,
    seenOffset: POSITION,
    sentOffset: POSITION,
  };
}

const [A, B, TOOL] = [claim('a', 1), claim('b', 2), claim('', 0)];

function heldByA(): LeaseTable {
  const table = new LeaseTable(1, 0);
  assert.ok(table.acquire(A, false, 0));
  return table;
}

test('a lease excludes other members and tools until it expires', () => {
  const table = heldByA();
  assert.ok(table.renew(A, POSITION, 500));
  assert.not(table.acquire(B, false, 1_499));
  assert.not(table.mayCommit(B, POSITION, 1_499));
  assert.not(table.mayCommit(TOOL, POSITION, 1_499));
  assert.ok(table.mayCommit(TOOL, POSITION, 1_500));
  assert.ok(table.acquire(B, true, 1_500));
});

test('an expired or released lease is not renewed, although nobody has taken it', () => {
  assert.not(heldByA().renew(A, POSITION, LEASE_MS));
  assert.not(heldByA().mayCommit(A, POSITION, LEASE_MS));
  const table = heldByA();
  table.release(A, 1);
  assert.not(table.renew(A, POSITION, 2));
});

test('a lease that is released with a delay cannot be used, and only its member can acquire it meanwhile', () => {
  for (const table of [heldByA(), new LeaseTable(2, 0)]) {
    table.release(A, 1, 300);
    assert.not(table.mayCommit(A, POSITION, 2));
    assert.not(table.acquire(B, false, 300));
    assert.ok(table.acquire(B, true, 301));
  }
  const table = heldByA();
  table.release(A, 1, 300);
  assert.ok(table.acquire(claim('a', 3), false, 2));
});

test('a member replaces its own lease at once, and the old token neither commits nor releases', () => {
  const table = heldByA();
  const moved = claim('a', 3);
  assert.ok(table.acquire(moved, false, 1));
  assert.not(table.mayCommit(A, POSITION, 2));
  table.release(A, 3);
  assert.ok(table.mayCommit(moved, POSITION, 4));
});

test('a delayed commit does not replace a later one', () => {
  const table = heldByA();
  assert.ok(table.mayCommit({ ...A, serial: 2 }, POSITION, 1));
  assert.not(table.mayCommit({ ...A, serial: 1 }, 30, 2));
});

test('after an election, renewal requires the position that the member last saw or sent', () => {
  const renews = (position: number): boolean =>
    new LeaseTable(2, 0).renew({ ...A, sentOffset: 20 }, position, 0);
  assert.equal([POSITION, 20, 15, 100].map(renews), [true, true, false, false]);
  assert.not(new LeaseTable(2, 0).mayCommit(A, 100, 0));
});

test('after an election, the first of two former holders keeps the lease', () => {
  const table = new LeaseTable(2, 0);
  assert.ok(table.renew(B, POSITION, 0));
  assert.not(table.renew(A, POSITION, 1));
});

test('after an election, a waiting member leaves the holder one session timeout, unless the holder releases', () => {
  const table = new LeaseTable(2, 5_000);
  assert.not(table.acquire(B, true, 5_999));
  assert.ok(table.acquire(B, true, 6_000));
  const released = new LeaseTable(2, 5_000);
  released.release(A, 5_001);
  assert.ok(released.acquire(B, true, 5_001));
});

test('the number of leases is limited, and ended ones make room later', () => {
  const table = new LeaseTable(1, 0);
  for (let i = 0; i < POSITIONS_MAX; i++) table.acquire({ ...A, group: `g${i}` }, false, 0);
  assert.throws(() => table.acquire(B, false, 1), /at most 10000 active consumer groups/);
  assert.ok(table.acquire(B, false, 120_000));
});

test.run();
