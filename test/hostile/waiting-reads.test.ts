// Subscriptions and waiting fetches are limited over all connections, so their number cannot fill the heap.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { ErrorCode } from '../../src/wire/errors.ts';
import { FrameReader } from '../../src/wire/frame.ts';
import { subscribeRequest } from '../../src/wire/messages.ts';
import { From, Op } from '../../src/wire/ops.ts';
import { encode, frame } from '../wire/session/support.ts';
import { endAll, serve, until } from '../support/sidecar.ts';
import { openSession } from './support.ts';

const test = suite('hostile/waiting reads');
test.after(endAll);

const PER_CONNECTION = 250;
const REQUEST = { log: 'default', from: From.NEXT, value: 0, positionName: '', creditBytes: 1000 };
const REQUESTS = Buffer.concat(
  Array.from({ length: PER_CONNECTION }, (_, i) =>
    frame(Op.SUBSCRIBE, i + 2, encode(subscribeRequest, REQUEST)),
  ),
);

/** Resolves with the connection, how many subscriptions were accepted, and what the server said. */
async function subscribeMany(server) {
  const socket = await openSession(server);
  const reader = new FrameReader(1024 * 1024);
  const statuses = [];
  let text = '';
  socket.write(REQUESTS);
  await new Promise((done) => {
    socket.once('close', done);
    socket.on('data', (chunk) => {
      text += chunk.toString('latin1');
      reader.push(chunk);
      while (reader.next()) statuses.push(reader.status);
      if (statuses.length >= PER_CONNECTION) done();
    });
  });
  const accepted = statuses.filter((status) => status === 0).length;
  return { socket, accepted, status: statuses.at(-1), text };
}

test('a small heap takes 40,000, refuses more by name, and has room again when a connection ends', async () => {
  const server = await serve({ env: { NODE_OPTIONS: '--max-old-space-size=64' } });
  const held = [];
  for (let i = 0; i < 170; i++) held.push(await subscribeMany(server));
  assert.is(
    held.reduce((sum, { accepted }) => sum + accepted, 0),
    40_000,
  );
  const refusal = await subscribeMany(server);
  assert.is(refusal.status, ErrorCode.TOO_MANY_INFLIGHT);
  assert.match(refusal.text, '--max-waiting-reads');
  held[0].socket.destroy();
  await until(async () => (await subscribeMany(server)).accepted > 0);
});

test.run();
