// A busy server must not date a request from the start of the event loop turn that reads it.
import { once } from 'node:events';
import { createConnection, createServer, type Socket } from 'node:net';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../src/client/client.ts';
import { serve } from '../../src/embedded.ts';
import { proxyTo } from '../support/proxy.ts';
import { endAll, temporaryFolder } from '../support/sidecar.ts';

const test = suite('node/request-time');
test.after(endAll);
const HOUR_MS = 3_600_000;
const BUSY_MS = 50;
const RECORDS = '/v1/logs/default/records';
const BODY = '{"value":"x"}';

async function dial(port: number): Promise<Socket> {
  const socket = createConnection({ port, host: '127.0.0.1', noDelay: true });
  await once(socket, 'connect');
  return socket;
}

/** A proxy in the server's process that can deliver a request in the middle of a long turn. */
async function lateProxy(serverPort: number) {
  const proxy = await proxyTo(serverPort);
  const blocker = createServer();
  await once(blocker.listen(0, '127.0.0.1'), 'listening');
  const [[woken], waker] = await Promise.all([once(blocker, 'connection'), dial(blocker.address().port)]);
  const other = (await dial(serverPort)).resume();
  /** Returns the result of `request`, and a time just before the request reached the server. */
  async function send<T>(request: () => Promise<T>): Promise<[T, number]> {
    let sentAt = 0;
    proxy.onRequest = (bytes, { upstream }) => {
      proxy.onRequest = null;
      // The next turn finds three sockets readable, in this order. The first request makes the server read its clocks.
      other.write(
        `POST ${RECORDS}?after=1h HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${BODY.length}\r\n\r\n${BODY}`,
      );
      waker.write('.');
      upstream.write(bytes.subarray(0, 1));
      woken.once('data', () => {
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, BUSY_MS);
        sentAt = Date.now();
        upstream.write(bytes.subarray(1));
      });
    };
    return [await request(), sentAt];
  }
  const close = (): void => {
    for (const socket of [woken, waker, other]) socket.destroy();
    for (const server of [proxy, blocker]) server.close();
  };
  return { address: proxy.address, send, close };
}

test('a delay and an append time start after the request was sent, over both protocols', async () => {
  const server = await serve({ dataDir: temporaryFolder() });
  const proxy = await lateProxy(Number(server.address.split(':')[1]));
  const client = await connect(proxy.address);
  const requests = {
    schedule: async () =>
      (await client.schedule('default', { value: 'x' }, { afterMs: HOUR_MS })).due - HOUR_MS,
    produce: async () => (await client.produce('default', { value: 'x' })).appendTime,
    http: async () => {
      const response = await fetch(`http://${proxy.address}${RECORDS}?after=1h`, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: BODY,
      });
      return new Date((await response.json()).due).getTime() - HOUR_MS;
    },
  };
  try {
    // The first requests create the schedule and load code, which takes several turns.
    for (const request of Object.values(requests)) await proxy.send(request);
    const early: string[] = [];
    for (const [name, request] of [...Object.entries(requests), ...Object.entries(requests)]) {
      const [startedAt, sentAt] = await proxy.send(request);
      // The server rounds down to whole milliseconds.
      if (!(startedAt >= sentAt - 1)) early.push(`${name}: ${sentAt - startedAt} ms`);
    }
    assert.equal(early, []);
  } finally {
    await client.close();
    proxy.close();
    await server.stop();
  }
});

test.run();
