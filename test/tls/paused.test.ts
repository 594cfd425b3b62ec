// Back-pressure of the whole node, at real sockets: while it is on, nothing is read from clients.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { once } from 'node:events';
import { createServer, get } from 'node:http';
import { connect } from 'node:net';
import type { Connection, Talker } from '../../src/tls/connection.ts';
import { Listener } from '../../src/tls/listener.ts';
import { Turn } from '../../src/tls/turn.ts';
import type { ConnectedSession } from '../../src/wire/session/ports.ts';

const test = suite('tls/paused');

/** Some turns of the event loop with reads in them: a request and its answer over the same port. */
async function probe(port: number): Promise<void> {
  for (let i = 0; i < 5; i++) {
    const [response] = await once(get({ host: '127.0.0.1', port, agent: false }), 'response');
    response.resume();
    await once(response, 'end');
  }
}

function listenerOf(createSession: (host: Connection) => object): Listener {
  return new Listener(
    { address: { host: '127.0.0.1', port: 0 }, unixSocket: null, tls: null, connectionsMax: 10 },
    {
      turn: new Turn(),
      monotonicMs: () => 0,
      createSession: (host) => createSession(host) as ConnectedSession,
      http: createServer((_request, response) => response.end()),
      acceptFailed() {},
    },
  );
}

test('of a connection that comes while the node reads nothing only the beginning is read', async () => {
  let received = 0;
  let created = (): void => {};
  let heard = (): void => {};
  const session = {
    receive: (chunk: Buffer) => {
      received += chunk.length;
      heard();
    },
    peerEnded() {}, peerClosed() {}, tick() {}, turnEnd() {}, outputBytes: 0, takeOutput: () => [], written() {}, goAway() {},
  };
  const listener = listenerOf(() => {
    created();
    return session;
  });
  const { port } = await listener.start();
  listener.setPaused(true);
  const opened = new Promise<void>((resolve) => (created = resolve));
  const client = connect(port, '127.0.0.1');
  client.write(Buffer.alloc(1000, 0xfa));
  await opened;
  await probe(port);
  client.write(Buffer.alloc(1000));
  await probe(port);
  // It may be another node: these are never kept waiting.
  assert.is(received, 1000);
  const all = new Promise<void>((resolve) => (heard = () => void (received === 2000 && resolve())));
  listener.setPaused(false);
  await all;
  client.destroy();
  listener.close();
});

test('another node is heard also while nothing is read from clients', async () => {
  let received = 0;
  let all = (): void => {};
  const done = new Promise<void>((resolve) => (all = resolve));
  const talker: Talker = {
    receive: (chunk) => {
      received += chunk.length;
      if (received === 1_000_000) all();
    },
    peerEnded() {}, peerClosed() {}, turnEnd() {}, outputBytes: 0, takeOutput: () => [], written() {},
  };
  const listener = listenerOf((host) => ({ ...talker, receive: (chunk: Buffer) => host.handOver(talker, chunk) }));
  const { port } = await listener.start();
  listener.setPaused(true);
  const client = connect(port, '127.0.0.1');
  client.write(Buffer.alloc(1_000_000, 0xfa));
  await done;
  // It is none of the clients that a stop has to wait for.
  await listener.drain('the end');
  assert.not(client.destroyed);
  client.destroy();
  listener.close();
});

test.run();
