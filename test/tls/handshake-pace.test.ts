// The listener pauses between TLS handshakes, so that connected clients are served meanwhile.
import { once } from 'node:events';
import { createServer } from 'node:http';
import { createConnection } from 'node:net';
import { connect } from 'node:tls';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { selfSigned } from '../../conformance/selftest/certificate.ts';
import { Listener, type ServerTls } from '../../src/tls/listener.ts';
import { Turn } from '../../src/tls/turn.ts';
import { until } from '../support/sidecar.ts';

const test = suite('tls/handshake-pace');
const PAUSE_MS = 30_000;

test('waiting handshakes continue promptly after the process was paused during one', async () => {
  const { cert, key } = selfSigned();
  const tls = { cert: Buffer.from(cert), key: Buffer.from(key), trust: {} } as ServerTls;
  let nowMs = 0;
  const listener = new Listener(
    { address: { host: '127.0.0.1', port: 0 }, unixSocket: null, tls, connectionsMax: 10 },
    {
      turn: new Turn(),
      // Each handshake appears to take this long. The listener is not ticked, so no deadline expires.
      monotonicMs: () => (nowMs += PAUSE_MS),
      createSession: () => assert.unreachable() as never,
      http: createServer(),
      acceptFailed() {},
    },
  );
  const { port } = await listener.start();
  const sockets = Array.from({ length: 4 }, () => createConnection(port, '127.0.0.1'));
  await until(() => listener.connectionCount === sockets.length && !sockets.some((each) => each.connecting));
  const clients = sockets.map((socket) => connect({ socket, servername: 'localhost', ca: cert }));
  try {
    const signal = AbortSignal.timeout(PAUSE_MS / 2);
    await Promise.all(clients.map((client) => once(client, 'secureConnect', { signal })));
  } finally {
    for (const client of clients) client.destroy();
    listener.close();
  }
});

test.run();
