import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { deleteLogRequest, describeLogRequest, describeLogResponse } from '../../src/wire/messages.ts';
import { Op } from '../../src/wire/ops.ts';
import { encode, records, World } from './support.ts';

const test = suite('replica/closing figures');

test('a log that is being closed is described with all that was acknowledged', async () => {
  const world = await World.start();
  const client = await world.connect();
  const slot = world.node.directory.find('default').here;
  for (const expected of [1, 2, 3]) {
    await client.produce('default', records('a'));
    void world.node.replicas.opener.close(slot);
    assert.is(slot.replica, null);
    const id = client.send(Op.DESCRIBE_LOG, encode(describeLogRequest, { log: 'default' }));
    await world.settle();
    assert.is(client.result(id, describeLogResponse).value.committedEnd, expected);
  }
});

test('so is a log whose deletion is not on disk yet', async () => {
  const world = await World.start();
  const client = await world.connect();
  await client.createLog('orders');
  const slot = world.node.directory.find('orders').here;
  await client.produce('orders', records('a'));
  void world.node.replicas.opener.close(slot);
  await world.settle();
  await client.produce('orders', records('b'));
  client.send(Op.DELETE_LOG, encode(deleteLogRequest, { log: 'orders' }));
  for (let steps = 0; steps < 100 && slot.replica !== null; steps++) await Promise.resolve();
  assert.is(slot.replica, null);
  assert.is(slot.figures.committedEnd, 2);
  await world.settle();
});

test.run();
