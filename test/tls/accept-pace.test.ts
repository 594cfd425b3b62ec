// New connections do not wait for one long turn each, and established clients are not starved by them.
import { once } from 'node:events';
import { createServer } from 'node:http';
import { connect, type Socket } from 'node:net';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { AcceptPace } from '../../src/tls/accept-pace.ts';
import type { Connection } from '../../src/tls/connection.ts';
import { Listener } from '../../src/tls/listener.ts';
import { Turn } from '../../src/tls/turn.ts';
import type { ConnectedSession } from '../../src/wire/session/ports.ts';
import { until } from '../support/sidecar.ts';

const test = suite('tls/accept-pace');
const NEW_CLIENTS = 100;
const WORK_MS = 50;
const get = (path: string): string => `GET ${path} HTTP/1.1\r\nHost: localhost\r\n\r\n`;

/** A session that responds to each chunk with one byte. */
function echoSession(host: Connection, work: () => void): ConnectedSession {
  const ignore = (): void => {};
  const receive = (): void => {
    work();
    host.socket.write('.');
  };
  return { receive, peerEnded: ignore, peerClosed: ignore } as unknown as ConnectedSession;
}

for (const [protocol, request] of [
  ['HTTP', Buffer.from(get('/work'))],
  ['the binary protocol', Buffer.alloc(16, 0xfa)],
] as const) {
  test(`a probe behind new connections waits for few requests of a busy client of ${protocol}`, async () => {
    // The clock advances only when the busy client is served.
    let served = 0;
    const listener = new Listener(
      { address: { host: '127.0.0.1', port: 0 }, unixSocket: null, tls: null, connectionsMax: 1000 },
      {
        turn: new Turn(),
        monotonicMs: () => served * WORK_MS,
        createSession: (host) => echoSession(host, () => served++),
        http: createServer(({ url }, response) => {
          if (url === '/work') served++;
          response.end();
        }),
        acceptFailed() {},
      },
    );
    const { port } = await listener.start();
    const sockets: Socket[] = [];
    const send = (bytes: Buffer | string): Socket => {
      const socket = connect(port, '127.0.0.1').on('error', () => {});
      sockets.push(socket);
      socket.write(bytes);
      return socket;
    };
    try {
      for (const busy of [send(request), send(request), send(request)])
        busy.on('data', () => busy.write(request));
      await until(() => served > 20);
      const before = served;
      for (let i = 0; i < NEW_CLIENTS; i++) send(get('/livez'));
      await once(send(get('/livez')), 'data');
      const during = served - before;
      assert.ok(during < NEW_CLIENTS / 4, `${during} requests were served first`);
      await until(() => served > before + during + 20);
    } finally {
      for (const socket of sockets) socket.destroy();
      listener.close();
    }
  });
}

/** Runs turns that each accept a connection. Returns how many of them served the established clients. */
function servedTurns(turns: number, servingMs: number, socketCount: number): number {
  const state = { nowMs: 0, isSuspended: false, endTurn: (): void => {} };
  const pace = new AcceptPace({
    monotonicMs: () => state.nowMs,
    afterInput(task) {
      state.endTurn = task;
    },
    socketCount: () => socketCount,
    suspendClients() {
      state.isSuspended = true;
      return () => Object.assign(state, { isSuspended: false });
    },
  });
  let served = 0;
  for (let i = 0; i < turns; i++) {
    pace.noteAccepted();
    if (!state.isSuspended) served++;
    state.nowMs += state.isSuspended ? 1 : servingMs;
    state.endTurn();
  }
  state.endTurn();
  assert.not(state.isSuspended, 'a turn that accepts nothing ends the suspension');
  return served;
}

test('established clients keep a quarter of the time during a flood of connections', () => {
  assert.is(servedTurns(1 + 31 * 20, 10, 10), 1 + 20);
});

test('clients are not suspended if that would cost more than their turn', () => {
  assert.is(servedTurns(100, 0.5, 10), 100);
  assert.is(servedTurns(100, 10, 10_000), 100);
});

test.run();
