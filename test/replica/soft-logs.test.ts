// A log that promises less than fsync may lose its end in a power cut: also the entry of a trim, and what let a
// writer in. Records may be deleted only when the trim that let them go cannot be lost any more; a writer is let in
// only when the others are shut out for good.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { baseOffset } from '../../src/wire/batch.ts';
import { From, Op } from '../../src/wire/ops.ts';
import { fenceRequest, fenceResponse } from '../../src/wire/messages.ts';
import type { DiskOperation } from '../support/sim-disk.ts';
import { records, sized, World } from './support.ts';

const test = suite('replica/soft-logs');

test('after a power cut a memory log has every record from the start that it names', async () => {
  const world = await World.start();
  const client = await world.connect();
  await client.createLog('soft', { durability: 3, segmentBytes: 1024 * 1024 });
  for (let i = 0; i < 8; i++) await client.produce('soft', sized(400_000));
  await world.advance(3000);
  // Two snapshots are written for the first trim; the second one finds them.
  await client.trim('soft', 2);
  await world.advance(5000);
  await client.trim('soft', 6);
  await world.advance(5000);

  const after = await world.crash({ mode: 'power', keep: 'none' });
  const reader = await after.connect();
  const { code, value } = await reader.fetch('soft', { from: From.EARLIEST });
  assert.is(code, 'OK');
  if (value.committedEnd > value.logStart) assert.is(baseOffset(value.batches, 0), value.startOffset);
  assert.is(value.startOffset, value.logStart);
  await after.stop();
});

for (const [name, settings] of [['memory', { durability: 3 }], ['interval', { durability: 2, intervalMs: 60_000 }]] as const) {
  test(`after a power cut no two writers of a log of durability ${name} have one epoch or one fence`, async () => {
    const world = await World.start();
    const client = await world.connect();
    await client.createLog('soft', settings);
    const { value: old } = await client.initProducer('soft', 'app');
    assert.is((await client.call(Op.FENCE, fenceRequest, { log: 'soft', token: 7 }, fenceResponse)).code, 'OK');

    const after = await world.crash({ mode: 'power', keep: 'none' });
    const other = await after.connect();
    assert.is((await other.call(Op.FENCE, fenceRequest, { log: 'soft', token: 6 }, fenceResponse)).code, 'FENCED');
    const { value: heir } = await other.initProducer('soft', 'app');
    assert.equal([heir.producerId, heir.epoch], [old.producerId, old.epoch + 1]);
    await after.stop();
  });

  test(`a power cut does not undo an acked trim of a log of durability ${name}`, async () => {
    const world = await World.start();
    const client = await world.connect();
    await client.createLog('soft', settings);
    for (let i = 0; i < 3; i++) await client.produce('soft', sized(100));
    await client.trim('soft', 2);

    const after = await world.crash({ mode: 'power', keep: 'none' });
    const { value } = await (await after.connect()).fetch('soft', { from: From.EARLIEST });
    assert.is(value.logStart, 2);
    await after.stop();
  });
}

test('a writer is not let in when the disk fails to keep that it was', async () => {
  const world = await World.start();
  const client = await world.connect();
  await client.createLog('soft', { durability: 3 });
  world.disk.failNext('sync', 'EIO', /\.seg$/);
  assert.is((await client.initProducer('soft', 'app')).code, 'LEADERSHIP_LOST');
  assert.is((await client.initProducer('soft', 'app')).code, 'LOG_STOPPED');
  await world.stop();
});

test('a snapshot never says more than is synced, not even while a full disk is being cut back', async () => {
  let held = false;
  const schedule = (end: () => void, { call, path }: DiskOperation): void => {
    if (!held || call !== 'sync' || !path.endsWith('.seg')) queueMicrotask(end);
  };
  const world = await World.start({ diskOptions: { schedule } });
  const client = await world.connect();
  await client.createLog('soft', { durability: 3 });
  await client.produce('soft', records('in the page cache'));
  held = true;
  world.disk.failNext('write', 'ENOSPC', /\.seg$/);
  client.sendProduce('soft', records('no room'));
  await world.settle();
  void [...world.node.replicas.slots()].find(({ name }) => name === 'soft')!.upkeep!.snapshot();
  await world.settle();

  held = false;
  const after = await world.crash({ mode: 'power', keep: 'none' });
  assert.is((await (await after.connect()).produce('soft', records('next'))).code, 'OK');
  await after.stop();
});

test.run();
