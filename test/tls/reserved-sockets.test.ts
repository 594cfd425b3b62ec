// Clients cannot take the sockets that probes and other nodes need.
import { createServer } from 'node:http';
import { connect, type Socket } from 'node:net';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import type { Talker } from '../../src/tls/connection.ts';
import { Listener, UNDECIDED_MS } from '../../src/tls/listener.ts';
import { Turn } from '../../src/tls/turn.ts';
import type { ConnectedSession } from '../../src/wire/session/ports.ts';
import { endAll, serve } from '../support/sidecar.ts';

const test = suite('tls/reserved-sockets');
const sockets: Socket[] = [];
test.after.each(async () => {
  for (const socket of sockets.splice(0)) socket.destroy();
  await endAll();
});

/** Resolves with the first bytes from the server, or with '' if it closes the socket. */
function exchange(socket: Socket, bytes: string | Buffer): Promise<string> {
  socket.write(bytes);
  return new Promise((resolve) => {
    socket.once('data', (chunk) => resolve(String(chunk))).once('close', () => resolve(''));
  });
}

function open(port: number): Socket {
  sockets.push(connect(port, '127.0.0.1').on('error', () => {}));
  return sockets.at(-1)!;
}

const statusOf = async (port: number, path: string): Promise<string> =>
  (await exchange(open(port), `GET ${path} HTTP/1.1\r\nHost: localhost\r\n\r\n`)).slice(9, 12);

test('a probe is answered while HTTP clients keep every socket that they can get', async () => {
  const { port } = await serve({ args: ['--max-connections', '4'] });
  const statuses: string[] = [];
  for (let i = 0; i < 270; i++) statuses.push(await statusOf(port, '/v1/logs/default/records'));
  assert.is(await statusOf(port, '/livez'), '200');
  assert.equal(statuses, [...Array(4 + 224).fill('200'), ...Array(42).fill('503')]);
});

test('another node gets a reserved socket, and keeps it', async () => {
  const ignore = (): void => {};
  const listener = new Listener(
    {
      address: { host: '127.0.0.1', port: 0 },
      unixSocket: null,
      tls: null,
      connectionsMax: 1,
      spareSocketsMax: 8,
    },
    {
      turn: new Turn(),
      monotonicMs: () => 0,
      createSession(host) {
        const receive = (): void => void host.socket.write('peer');
        const peer = { receive, peerEnded: ignore, peerClosed: ignore } as unknown as Talker;
        return { receive: (chunk: Buffer) => host.handOver(peer, chunk) } as ConnectedSession;
      },
      http: createServer((_request, response) => response.end()),
      acceptFailed: ignore,
    },
  );
  const { port } = await listener.start();
  try {
    for (let i = 0; i < 12; i++) await statusOf(port, '/');
    const peer = open(port);
    assert.is(await exchange(peer, Buffer.of(0xfa)), 'peer');
    listener.tick(UNDECIDED_MS);
    assert.is(await exchange(peer, Buffer.of(0)), 'peer');
  } finally {
    listener.close();
  }
});

test.run();
