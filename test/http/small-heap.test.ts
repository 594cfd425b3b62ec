// What is small on the wire and large as objects, at the 64 MiB of heap that the docs call enough.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { endAll, run, serve } from '../support/sidecar.ts';
import type { Server } from '../support/sidecar.ts';
import { head, Raw, send } from './support.ts';

const test = suite('http/small-heap');
const JSON_TYPE = { 'content-type': 'application/json' };
let server: Server;
let base = '';

test.before(async () => {
  server = await serve({ env: { NODE_OPTIONS: '--max-old-space-size=64' } });
  base = `http://${server.address}/v1`;
});
test.after(endAll);

async function statusesOf(count: number, request: (i: number) => Promise<{ status: number }>) {
  const answers = await Promise.all(Array.from({ length: count }, (_, i) => request(i)));
  return [...new Set(answers.map(({ status }) => status))];
}

test('arrays that are too long or too deep are refused, and the longest ones are taken', async () => {
  const put = (name: string, body: string) =>
    statusesOf(4, (i) => send(`${base}/stream/${name}${i}`, 'PUT', body, JSON_TYPE));
  assert.equal(await put('long', `[${Array(500_000).fill(0)}]`), [413]);
  assert.equal(await put('deep', '['.repeat(500_000) + ']'.repeat(500_000)), [400]);
  assert.equal(await put('wide', `[[${Array(300_000).fill('{}')}]]`), [201]);
  assert.equal(await put('full', `[${Array(65_535).fill(0)}]`), [201]);
  assert.equal(await statusesOf(4, (i) => send(`${base}/stream/wide${i}`)), [200]);
  assert.equal(
    await statusesOf(4, () => send(`${base}/logs/default/records`, 'POST', '\n'.repeat(1_000_000))),
    [413],
  );
});

test('a million empty records that take a few kilobytes are read in parts', async () => {
  await send(`${base}/logs/tiny`, 'PUT');
  const args = ['produce', 'tiny', '--compression', 'gzip', '--to', server.address];
  assert.is((await run(args, { input: '\n'.repeat(1_000_000) })).code, 0);
  const { text, headers } = await send(`${base}/stream/tiny`);
  assert.ok(text.length > 0 && text.length < 100_000);
  assert.is(Number(headers.get('stream-next-offset')!.split('_')[1]), text.length);
  assert.equal(await statusesOf(2, () => send(`${base}/logs/tiny/records?limit=1000000`)), [200]);
});

test('a body in chunks of one byte takes no more than its bytes', async () => {
  const request = `${head('POST', '/v1/stream/default', 'Transfer-Encoding: chunked')}${'1\r\nx\r\n'.repeat(700_000)}0\r\n\r\n`;
  await new Raw(server.port, request).last(/^HTTP\/1.1 204/);
});

test('readers beyond what the heap holds are refused, and appends go on', async () => {
  const readers: Raw[] = [];
  const request = head('GET', '/v1/stream/default?offset=now&live=sse');
  while (readers.length < 4000 && !readers.at(-1)?.received.includes(' 503 ')) {
    const more = Array.from({ length: 200 }, () => new Raw(server.port, request));
    readers.push(...more);
    for (const reader of more) await reader.sees(/upToDate|more heap/);
  }
  assert.match(readers.at(-1)!.received, /^HTTP\/1.1 503 .*Retry-After/s);
  assert.ok(readers.length > 1000);
  assert.is((await send(`${base}/stream/default`, 'POST', 'for all')).status, 204);
  await readers[999]!.sees(/for all/);
  for (const { socket } of readers) socket.destroy();
});

test.run();
