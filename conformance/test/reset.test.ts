import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { resetSocket } from '../net/reset.ts';

const test = suite('conformance/reset');

async function withConnection(use) {
  const server = createServer({ allowHalfOpen: true }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const socket = connect({ host: '127.0.0.1', port: server.address().port, allowHalfOpen: true });
  const [[peer]] = await Promise.all([once(server, 'connection'), once(socket, 'connect')]);
  try {
    await use(socket, peer);
  } finally {
    peer.destroy();
    server.close();
  }
}

test('the peer of an open socket sees a reset', () =>
  withConnection(async (socket, peer) => {
    resetSocket(socket);
    const [error] = await once(peer, 'error');
    assert.is(error.code, 'ECONNRESET');
  }));

test('a socket that is sending its FIN closes without an error', () =>
  withConnection(async (socket) => {
    socket.end();
    await new Promise(process.nextTick);
    resetSocket(socket);
    assert.equal(await once(socket, 'close'), [false]);
  }));

test.run();
