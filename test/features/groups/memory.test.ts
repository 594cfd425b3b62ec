// The heap that a leader needs for the messages in flight of one SQS queue. bench/sqs-in-flight.mjs runs a whole
// server with the same number of messages.
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { JobQueue } from '../../../src/features/groups/job-queue.ts';
import { GroupChangeType } from '../../../src/replica/modules/groups/group-changes.ts';
import { GroupTable } from '../../../src/replica/modules/groups/groups.ts';
import { Reader, Writer } from '../../../src/wire/bytes.ts';
import { QUEUE_GROUP } from '../../../src/wire/groups/groups.ts';

const test = suite('groups: memory');

setFlagsFromString('--expose-gc');
const collectGarbage = runInNewContext('gc');

const MESSAGES = 120_000;
const LEASE_MS = 43_200_000;

function heapMiB() {
  collectGarbage();
  return process.memoryUsage().heapUsed / 2 ** 20;
}

/** Returns the snapshot of a queue in which every message has timed out once and is in flight again. */
function snapshotOfQueue(byKey) {
  const table = new GroupTable();
  const settings = { leaseMs: LEASE_MS, maxAttempts: 5, delayMs: 0, maxDelayMs: 0, deadLog: 'dead', byKey };
  table.apply({ type: GroupChangeType.UPGRADE });
  table.apply({ type: GroupChangeType.UPGRADE_V4 });
  table.apply({ type: GroupChangeType.CREATE, name: QUEUE_GROUP, series: 's', next: 0, settings });
  const group = table.get(QUEUE_GROUP);
  for (let offset = 0; offset < MESSAGES; offset++) {
    group.open(1, byKey ? [2 ** 50 + offset] : []);
    group.delay({ offset, isExpiry: true, error: 'the lease expired' }, 0, 0);
    group.claim(offset, ++table.lastClaim, LEASE_MS);
    group.setLease(offset, LEASE_MS, Date.UTC(2027, 0, 1) + offset);
  }
  const w = new Writer();
  table.write(w);
  return w.copy();
}

function load(snapshot) {
  const table = new GroupTable();
  table.read(new Reader(snapshot));
  return table;
}

for (const [kind, byKey, limitMiB] of [
  ['standard messages', false, 33],
  ['FIFO messages of different groups', true, 39],
]) {
  test(`120,000 ${kind} in flight take less than ${limitMiB} MiB of a leader's heap`, () => {
    const snapshot = snapshotOfQueue(byKey);
    const beforeMiB = heapMiB();
    const committed = load(snapshot);
    const view = load(snapshot);
    const queue = new JobQueue(view, view.get(QUEUE_GROUP), (change) => view.apply(change), 0.5);
    const usedMiB = heapMiB() - beforeMiB;
    assert.ok(usedMiB < limitMiB, `they take ${usedMiB.toFixed(1)} MiB`);
    assert.equal([committed.rowCount, queue.slots.leases.size], [MESSAGES, MESSAGES]);
  });
}

test.run();
