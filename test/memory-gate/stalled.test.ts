// Clients that keep their connections open and stop reading, on a real server.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../src/client/client.ts';
import { proxyTo } from '../support/proxy.ts';
import { endAll, until } from '../support/sidecar.ts';
import { createQueue, RESET } from '../http/links/job-support.ts';
import { createLog, Events, serveLinks, TIMEOUT_MS } from '../http/links/support.ts';
import { head, Raw, send } from '../http/support.ts';

const test = suite('memory-gate/stalled');
const VALUE = 'x'.repeat(900_000);
/** This many values exceed the kernel's socket buffers. */
const COUNT = 10;
const stalled: Raw[] = [];

test.after.each(async () => {
  for (const { socket } of stalled.splice(0)) socket.destroy();
  await endAll();
});

function stall(url: string): void {
  const { port, pathname, search } = new URL(url);
  const raw = new Raw(Number(port), head('GET', pathname + search));
  raw.socket.pause();
  stalled.push(raw);
}

async function setUp(args: string[]) {
  const server = await serveLinks(args);
  const chat = await createLog(server);
  const queue = await createQueue('chat-jobs', server);
  const stream = `http://${server.address}/v1/stream/chat/text`;
  const text = { 'content-type': 'text/plain' };
  await queue.createJournal();
  await queue.emit(0, RESET);
  await send(stream, 'PUT', undefined, text);
  for (let i = 0; i < COUNT; i++) {
    await Promise.all([chat.append('long', VALUE), queue.emit(0, VALUE), send(stream, 'POST', VALUE, text)]);
  }
  const links = [
    `${chat.link('long')}?live=sse`,
    `${chat.link('text', { stream: true })}?live=sse&offset=-1`,
    queue.link(0),
  ];
  const unsentBytes = async (): Promise<number> =>
    (await send(`http://${server.address}/status`)).json.memory.usedBytes.http;
  return { server, chat, links, unsentBytes };
}

test('stalled links leave room for another link, and are closed once they fill the budget', async () => {
  const { chat, links, unsentBytes } = await setUp(['--memory-budget', '128MiB']);
  await chat.append('other', ...Array(60).fill('y'.repeat(10_000)));
  const readOther = async (): Promise<void> => {
    const events = await new Events(`${chat.link('other')}?live=sse`).caughtUp();
    assert.is(events.values.length, 60);
    events.request.destroy();
  };
  for (let i = 0; i < 12; i++) stall(links[0]!);
  await until(async () => (await unsentBytes()) > VALUE.length, TIMEOUT_MS);
  await readOther();
  assert.ok((await unsentBytes()) < 3 * VALUE.length);
  for (const link of links) stall(link);
  for (let i = 1; i <= 3; i++) stall(`${chat.link('long', { validForMs: i * 600_000 })}?live=sse`);
  await until(async () => (await unsentBytes()) > 4 * VALUE.length, TIMEOUT_MS);
  await readOther();
});

test('stalled readers of every kind do not delay a shutdown', async () => {
  const { server, chat, links, unsentBytes } = await setUp(['--shutdown-grace', '2m']);
  const urls = [
    ...links,
    `${chat.url}/records?key=long&live=sse`,
    `http://${server.address}/v1/stream/chat?live=sse&offset=-1`,
  ];
  const proxy = await proxyTo(server.address);
  const client = await connect(proxy.address);
  proxy.holdAnswers();
  const fetches = Array.from({ length: 2 * COUNT }, () => client.fetch('chat').catch(() => null));
  for (const url of urls) stall(url);
  await until(async () => (await unsentBytes()) >= urls.length * VALUE.length, TIMEOUT_MS);
  const beganMs = performance.now();
  assert.is(await server.end(), 0);
  assert.ok(performance.now() - beganMs < 30_000);
  proxy.close();
  await Promise.all([client.close({ timeoutMs: 0 }), ...fetches]);
});

test.run();
