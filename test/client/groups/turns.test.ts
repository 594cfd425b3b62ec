// When `client.work` begins its handlers, and how the workers of one client take turns.
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../../src/client/client.ts';
import { until } from '../../support/sidecar.ts';
import { block, numbered, withSidecar } from './support.ts';

const test = suite('client/groups/turns');
// The server must keep running while a handler blocks this thread.
withSidecar(test, [], { ownProcess: true });

const TO_THE_END = { onError: () => undefined, untilEmpty: true };

async function connectWithSocket(address) {
  const sockets = [];
  const note = ({ socket }) => sockets.push(socket);
  subscribe('net.client.socket', note);
  const own = await connect(address).finally(() => unsubscribe('net.client.socket', note));
  return { own, socket: sockets[0] };
}

/** One client works off each log with a worker of its own, and reads the first answers of all at once. */
async function workTogether({ client, server }, logs, parallel, handler) {
  const { own, socket } = await connectWithSocket(`127.0.0.1:${server.port}`);
  const received = [];
  const [receive] = socket.listeners('data');
  socket.removeListener('data', receive).on('data', (chunk) => received.push(chunk));
  const options = { ...TO_THE_END, parallel };
  const working = logs.map((log) => own.work(log, 'g', (_, job) => handler(job, socket), options));
  await until(() => countFrames(Buffer.concat(received)) === logs.length);
  socket.removeAllListeners('data').on('data', receive);
  receive(Buffer.concat(received));
  await Promise.all(working);
  await own.close();
  for (const log of logs) assert.is((await client.groups.describe(log, 'g')).backlog, 0);
}

function countFrames(bytes) {
  const size = bytes.length < 4 ? Number.POSITIVE_INFINITY : 4 + bytes.readUInt32BE();
  return size > bytes.length ? 0 : 1 + countFrames(bytes.subarray(size));
}

for (const [kind, result] of [
  ['return', undefined],
  ['resolve', Promise.resolve()],
]) {
  test(`many jobs that ${kind} at once are settled before the next worker begins`, async (context) => {
    const logs = [await context.jobs(numbered(50)), await context.jobs(numbered(50))];
    const written = new Map(logs.map((log) => [log, new Set()]));
    await workTogether(context, logs, 50, ({ log }, socket) => {
      written.get(log).add(socket.bytesWritten);
      return result;
    });
    const [first, second] = [...written.values()].map((sizes) => [...sizes]);
    assert.equal([first.length, second.length], [1, 1]);
    assert.is.not(first[0], second[0]);
  });
}

test("no handler begins whose lease has run out behind another worker's", async (context) => {
  const logs = [await context.jobs(['a'], { leaseMs: 500 }), await context.jobs(['b'], { leaseMs: 500 })];
  const begun = [];
  await workTogether(context, logs, 1, ({ log, fence }) => {
    if (begun.push({ log, fence }) === 1) block(1_000);
  });
  const behind = begun.find(({ log }) => log !== begun[0].log);
  // The first claim on each log gave the fence 1.
  assert.ok(behind.fence > 1);
});

test('a handler may return a thenable that is no promise', async ({ client, jobs }) => {
  const log = await jobs(['a'], { maxAttempts: 1 });
  // biome-ignore lint/suspicious/noThenProperty: query builders are such objects
  const query = { then: (_, reject) => setImmediate(reject, new Error('no such table')) };
  await client.work(log, 'g', () => query, TO_THE_END);
  const { done, dead } = await client.groups.describe(log, 'g');
  assert.equal([done, dead], [0, 1]);
});

test.run();
