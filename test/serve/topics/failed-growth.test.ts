// What a growth removes when it fails because its head seems to be gone.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { addPartitions } from '../../../src/serve/topics/growth.ts';
import { ErrorCode, ProtocolError } from '../../../src/wire/errors.ts';
import { PartitionAction } from '../../../src/wire/operations/topics.ts';
import { SimulatedNode } from '../../kafka/support/node.ts';
import { createTopic } from '../../kafka/support/server.ts';

const test = suite('serve/topics/failed-growth');

/** Hides the head at the last step of a growth from 2 to 3. Returns the partitions that remain. */
async function growWithoutHead(absence: ErrorCode): Promise<string[]> {
  const node = await SimulatedNode.start({});
  await node.finish(createTopic(node.connect().client, { name: 'orders', partitionCount: 2 }));
  const { service } = node.world;
  const { directory } = service.parts;
  const [find, alter] = [directory.find.bind(directory), directory.alter.bind(directory)];
  directory.alter = (place, change) => {
    if (change.partitions === undefined) return alter(place, change);
    directory.find = (name) => (name === 'orders' ? null : find(name));
    directory.confirm = (_name, _uid, done) => done(absence, {});
    return Promise.reject(new ProtocolError(ErrorCode.LOG_NOT_FOUND));
  };
  const growth = addPartitions(service, find('orders').log, { action: PartitionAction.GROW, value: 3 });
  assert.is((await node.finish(growth.catch((error) => error))).code, 'LOG_NOT_FOUND');
  return directory.list('orders.').map(({ log }) => log.name);
}

test('a head that is being recovered keeps all its partitions', async () => {
  assert.equal(await growWithoutHead(ErrorCode.NO_LEADER), ['orders.p0', 'orders.p1', 'orders.p2']);
});

test('after a deletion, the growth removes only the partitions that it has added', async () => {
  assert.equal(await growWithoutHead(ErrorCode.LOG_NOT_FOUND), ['orders.p0', 'orders.p1']);
});

test.run();
