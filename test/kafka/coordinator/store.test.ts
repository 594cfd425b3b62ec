// Reading the stored groups while compaction trims their log.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { GroupStore } from '../../../src/kafka/coordinator/store.ts';
import { READ_AHEAD_SIZE } from '../../../src/replica/records/log-records.ts';
import { buildBatch } from '../../../src/wire/batch.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { NO_NOTE } from '../../../src/wire/streams/stream.ts';
import { SimulatedNode } from '../support/node.ts';

const test = suite('kafka/coordinator/store');
const log = 'default';

test('a group stays deleted if its tombstone is trimmed after its record was read', async () => {
  const node = await SimulatedNode.start();
  const admin = await node.world.connect();
  // The first record fills one read.
  for (const [key, value] of [
    ['deleted', Buffer.alloc(READ_AHEAD_SIZE)],
    ['deleted', null],
    ['kept', Buffer.alloc(1)],
  ] as const) {
    const batch = buildBatch([{ key, value }]);
    await node.finish(node.logs.append({ log }, { batch, note: NO_NOTE, expectedOffset: NONE }));
  }
  const replica = node.world.service.find(log, null)!.here!.replica!;
  let resume = (): void => {};
  const paused = new Promise<void>((resolve) => (resume = resolve));
  Object.assign(replica.context, { yieldTurn: () => paused });
  const reading = new GroupStore(replica).read();
  await node.settle();
  await admin.trim(log, 2);
  assert.is(replica.logStart, 2);
  resume();
  assert.equal([...(await node.finish(reading)).keys()], ['kept']);
});

test.run();
