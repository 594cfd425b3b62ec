// A server that may open very few files: logs take turns, and connections never take what the logs need.
import { connect as connectSocket } from 'node:net';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../src/client/client.ts';
import { divideDescriptors } from '../../src/start/descriptor-shares.ts';
import { endAll, memoryFolder, serve, until } from '../support/sidecar.ts';

const test = suite('faults/few-descriptors');
test.after(endAll);

const MIB = 1024 * 1024;
const VALUE = Buffer.alloc(200_000);
const namesOf = (count: number) => Array.from({ length: count }, (_, i) => `log-${i}`);

test('at every limit, all sockets and the files of all open logs fit at once', () => {
  const open = 22;
  for (let limit = 48; limit <= 70_000; limit += limit < 2_000 ? 1 : 997) {
    for (const connectionsMax of [1, 100, 1024, 100_000]) {
      const { connections, spareSockets, openLogs, filesMax } = divideDescriptors(
        limit,
        open,
        connectionsMax,
      );
      const sockets = connections + spareSockets;
      assert.ok(open + sockets + filesMax(sockets) < limit, `too many at ${limit}`);
      assert.ok(filesMax(sockets) >= 2 * openLogs + 10, `too few files at ${limit}`);
      assert.ok(connections >= 1 && spareSockets >= 1 && openLogs >= 2, `nothing to work with at ${limit}`);
    }
  }
});

test('with 64 descriptors twenty logs of several segments are written and read in turn', async () => {
  const server = await serve({ dataDir: join(memoryFolder(), 'data'), openFiles: 64 });
  const client = await connect({ address: server.address });
  const logs = namesOf(20);
  for (const log of logs) await client.logs.create(log, { segmentBytes: MIB });
  for (let round = 0; round < 7; round++) {
    for (const log of logs) assert.is((await client.produce(log, { value: VALUE })).baseOffset, round);
  }
  const reads = await Promise.all(logs.map((log) => client.fetch(log)));
  assert.ok(reads.every(({ records }) => records[0]!.offset === 0));
  assert.is((await client.logs.list()).length, logs.length + 1);
  await client.close();
  assert.not.match(server.output.stderr, /EMFILE|"error"/);
  assert.is(await server.end(), 0);
});

test('with 64 descriptors logs begin new segments while a hundred sockets are held open', async () => {
  const server = await serve({ dataDir: join(memoryFolder(), 'data'), openFiles: 64 });
  const client = await connect({ address: server.address });
  const logs = namesOf(3);
  for (const log of logs) await client.logs.create(log, { segmentBytes: MIB });
  const port = Number(server.address.split(':')[1]);
  const sockets = Array.from({ length: 100 }, () => connectSocket(port, '127.0.0.1').on('error', () => {}));
  try {
    await until(() => sockets.some((socket) => socket.resume().destroyed));
    await Promise.all(
      logs.map(async (log) => {
        for (let i = 0; i < 12; i++) await client.produce(log, { value: VALUE });
      }),
    );
  } finally {
    for (const socket of sockets) socket.destroy();
    await client.close();
  }
  assert.not.match(server.output.stderr, /EMFILE|"error"/);
  assert.is(await server.end(), 0);
});

test.run();
