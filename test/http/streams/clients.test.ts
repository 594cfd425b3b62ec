// Follows a stream link with Chromium's EventSource, event-source-polyfill, and the official TypeScript and Python
// clients of Durable Streams. .ci/fetch/stream-clients.sh installs the last three.
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { CACHE } from '../../../.ci/cache.mjs';
import { signLink } from '../../../src/client/sign-link.ts';
import { Browser, hasBrowser } from '../../page/browser.ts';
import {
  endAll,
  freeAddress,
  serve,
  skipUnless,
  spawnSidelog,
  temporaryFolder,
  until,
} from '../../support/sidecar.ts';
import { createLog, linkFlags, SECRET, secretFile, TIMEOUT_MS } from '../links/support.ts';
import { send } from '../support.ts';

const test = suite('http/streams/clients');
const FOLDER = join(CACHE, 'stream-clients');
const TEXT = { 'content-type': 'text/plain' };
const GLOBE = Buffer.from('🌍');
const cleanUps: (() => unknown)[] = [];

const hasClients = (): boolean =>
  skipUnless(hasBrowser && existsSync(join(FOLDER, 'fetched')), 'Chromium or the stream clients are missing');

test.after.each(async () => {
  for (const cleanUp of cleanUps.splice(0)) await cleanUp();
  await endAll();
});

/** Starts a server whose ports survive a restart, with a stream that ends inside a character. */
async function startStream() {
  const options = { listen: await freeAddress(), args: linkFlags(undefined, await freeAddress()) };
  const server = await serve(options);
  const link = (await createLog(server)).link('text', { stream: true });
  const url = `http://${server.address}/v1/stream/chat/text`;
  await send(url, 'PUT', 'Hello ', TEXT);
  const append = async (body: Buffer | string, headers = {}): Promise<void> =>
    assert.is((await send(url, 'POST', body, { ...TEXT, ...headers })).status, 204);
  return { server, link, append, restart: () => serve({ ...options, dataDir: server.dataDir }) };
}

/** Opens a page that follows the link with both kinds of EventSource. */
async function openPage(link: string) {
  const polyfill = readFileSync(
    join(FOLDER, 'node_modules/event-source-polyfill/src/eventsource.js'),
    'utf8',
  );
  const site = createServer((_, response) => response.setHeader('Content-Type', 'text/html').end('<p>'));
  await once(site.listen(0, '127.0.0.1'), 'listening');
  const browser = await Browser.start();
  cleanUps.push(
    () => browser.close(),
    () => site.close(),
  );
  await browser.open(`http://127.0.0.1:${site.address().port}/`);
  await browser.evaluate(`${polyfill};
    window.readers = [EventSource, EventSourcePolyfill].map((Source) => {
      const source = new Source('${link}?live=sse&offset=-1');
      const reader = { source, text: '', opens: 0, errors: 0, pauseMs: 0, failedMs: 0 };
      source.addEventListener('data', ({ data }) => (reader.text += data));
      source.onerror = () => Object.assign(reader, { errors: reader.errors + 1, failedMs: performance.now() });
      source.onopen = () =>
        Object.assign(reader, { opens: reader.opens + 1, pauseMs: performance.now() - reader.failedMs });
      return reader;
    }); null`);
  return {
    values: (field: string) => browser.evaluate(`readers.map((reader) => reader.${field})`),
    until: (condition: string, timeoutMs = TIMEOUT_MS) =>
      until(() => browser.evaluate(`readers.every((reader) => reader.${condition})`), timeoutMs),
  };
}

function followWithTypeScript(url: string, options = {}) {
  const { stream } = createRequire(join(FOLDER, 'package.json'))('@durable-streams/client');
  const reader = { text: '', error: null, hasEnded: false };
  const abort = new AbortController();
  cleanUps.push(() => abort.abort());
  const follow = async (): Promise<void> => {
    const response = await stream({ url, offset: '-1', live: 'sse', signal: abort.signal, ...options });
    response.closed.catch(() => {});
    for await (const text of response.textStream()) reader.text += text;
  };
  void follow()
    .catch((error) => Object.assign(reader, { error }))
    .finally(() => Object.assign(reader, { hasEnded: true }));
  return reader;
}

function followWithPython(url: string) {
  const reader = { text: '', error: null, hasEnded: false };
  const env = { NO_PROXY: '*' };
  const child = execFile(join(FOLDER, 'python/bin/python'), ['test/http/streams/reader.py', url], {
    env,
  });
  let output = '';
  child.stdout!.on('data', (text: string) => {
    output += text;
    const lines = output.split('\n').slice(0, -1);
    const items = lines.map((line) => JSON.parse(line));
    Object.assign(reader, { text: items.map(({ text = '' }) => text).join(''), error: items.at(-1)?.error });
  });
  child.on('close', () => Object.assign(reader, { hasEnded: true }));
  cleanUps.push(() => child.kill());
  return reader;
}

test('a restart inside a character is an error for Python, and the other clients resume', async () => {
  if (!hasClients()) return;
  const { server, link, append, restart } = await startStream();
  const page = await openPage(link);
  const [typeScript, python] = [followWithTypeScript(link), followWithPython(link)];
  const untilShown = async (text: string): Promise<void> => {
    await page.until(`text === '${text}'`);
    await until(() => typeScript.text === text && python.text === text, TIMEOUT_MS);
  };
  await untilShown('Hello ');
  await append(Buffer.concat([Buffer.from('a'), GLOBE.subarray(0, 1)]));
  await untilShown('Hello a');
  await append(Buffer.concat([GLOBE.subarray(1), GLOBE.subarray(0, 2)]));
  await untilShown('Hello a🌍');
  assert.is(await server.end(), 0);
  await until(() => python.hasEnded, TIMEOUT_MS);
  assert.is(python.error, 'RemoteProtocolError');
  await restart();
  await append(GLOBE.subarray(2), { 'stream-closed': 'true' });
  await page.until('source.readyState === 2');
  await until(() => typeScript.hasEnded, TIMEOUT_MS);
  assert.equal([...(await page.values('text')), typeScript.text], Array(3).fill('Hello a🌍🌍'));
  assert.is(typeScript.error, null);
});

test('a node without a leader is an error for the official clients, and browsers keep retrying', async () => {
  if (!hasClients()) return;
  const listen = await freeAddress();
  const cluster = ['--cluster-secret-file', secretFile('c'.repeat(64)), '--join', listen];
  const linkAddress = await freeAddress();
  const own = ['--listen', listen, '--data-dir', temporaryFolder(), ...linkFlags(undefined, linkAddress)];
  spawnSidelog(['serve', ...own, ...cluster, '--bootstrap-expect', '3']);
  const link = `http://${linkAddress}${signLink('chat', 'text', { secret: SECRET, stream: true })}`;
  await until(async () => (await send(link).catch(() => null))?.status === 503, TIMEOUT_MS);
  const backoffOptions = { initialDelay: 10, maxDelay: 10, multiplier: 1, maxRetries: 1 };
  const [typeScript, python] = [followWithTypeScript(link, { backoffOptions }), followWithPython(link)];
  const page = await openPage(link);
  await until(() => typeScript.hasEnded && python.hasEnded, TIMEOUT_MS);
  assert.equal([typeScript.error?.status, python.error], [503, 'RemoteProtocolError']);
  await page.until('opens >= 2');
});

test('browsers resume promptly and repeat no text when the server ends a response after a minute', async () => {
  if (!hasClients()) return;
  const { link, append } = await startStream();
  const page = await openPage(link);
  await page.until('opens === 2', 2 * TIMEOUT_MS);
  await append('again');
  await page.until("text.endsWith('again')");
  assert.equal(await page.values('text'), ['Hello again', 'Hello again']);
  const pausesMs = await page.values('pauseMs');
  // Chromium's default is 3 s.
  assert.ok(Math.max(...pausesMs) < 2_900);
});

test.run();
