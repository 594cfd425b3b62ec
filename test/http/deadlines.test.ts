// The deadlines of HTTP connections, with a clock that the test moves.
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { BODY_MS_MAX, HTTP_STEP_MS, HttpDeadlines, IDLE_MS, WORK_MS_MAX } from '../../src/http/deadlines.ts';
import { createHttpServer } from '../../src/http/server.ts';
import { until } from '../support/sidecar.ts';
import { head, Raw } from './support.ts';

const test = suite('http/deadlines');

/** One connection to a server that reads bodies and answers nothing by itself. */
async function connection(bytes: string) {
  let nowMs = 0;
  const seen: { request?: IncomingMessage; response?: ServerResponse } = {};
  const server = createHttpServer((request, response) =>
    Object.assign(seen, { request: request.resume(), response }),
  );
  const deadlines = new HttpDeadlines(server, () => nowMs);
  const accepted = new Promise<{ bytesRead: number }>((done) => server.once('connection', done));
  await new Promise<void>((done) => server.listen(0, '127.0.0.1', done));
  server.unref();
  const raw = new Raw((server.address() as AddressInfo).port, bytes);
  const socket = await accepted;
  /** Lets time pass, once the server has read all that was sent. */
  const pass = async (ms: number) => {
    await until(() => socket.bytesRead === raw.socket.bytesWritten);
    deadlines.tick(nowMs);
    nowMs += ms;
    deadlines.tick(nowMs);
  };
  return { raw, seen, pass };
}

const POST = head('POST', '/v1/stream/l', 'Content-Length: 100');

test('a body may take long while it keeps coming, but not for ever', async () => {
  const { raw, seen, pass } = await connection(POST);
  const stepMs = HTTP_STEP_MS - 1;
  for (let ms = stepMs; ms < BODY_MS_MAX; ms += stepMs) {
    raw.socket.write('x');
    await pass(stepMs);
  }
  assert.not.ok(seen.response!.headersSent);
  await pass(stepMs);
  await raw.last(/^HTTP\/1.1 408 .*nothing was stored/s);
});

test('a body that pauses, and a head that does not end, get 408', async () => {
  for (const bytes of [POST, 'GET /livez HTTP/1.1\r\nHo']) {
    const { raw, pass } = await connection(bytes);
    await pass(HTTP_STEP_MS);
    await raw.last(/^HTTP\/1.1 408 .*send it again/s);
  }
});

test('a change that waits is not cut, and gets 504 in the end', async () => {
  const { raw, seen, pass } = await connection(head('DELETE', '/v1/logs/l'));
  await pass(WORK_MS_MAX - 1);
  assert.not.ok(seen.response!.headersSent || seen.response!.destroyed);
  await pass(1);
  await raw.last(/^HTTP\/1.1 504 .*"outcomeUnknown":true/s);
});

test('a connection is kept for the next request, however long the last one took', async () => {
  const { raw, seen, pass } = await connection(head('GET', '/'));
  await pass(3 * HTTP_STEP_MS);
  seen.response!.end('first');
  await raw.sees(/first/);
  await pass(IDLE_MS - 1);
  assert.not.ok(seen.request!.socket.destroyed);
  await pass(1);
  await until(() => raw.socket.destroyed);
  assert.not.match(raw.received, '408');
});

test.run();
