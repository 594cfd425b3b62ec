// Streams under a key together with what operators do: restores, policies, memory budgets, groups and forwards.
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { get } from 'node:http';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { type Headers, head, Raw, send } from '../../http/support.ts';
import {
  endAll,
  freeAddress,
  run,
  type Server,
  serve,
  skipUnless,
  temporaryFolder,
  until,
} from '../../support/sidecar.ts';

const test = suite('features/key-streams/operating');
const PATH = '/v1/stream/chat/7';
test.after.each(endAll);

const http = ({ address }: Server, method: string, body?: string, headers: Headers = {}, query = '') =>
  send(`http://${address}${PATH}${query}`, method, body, { 'content-type': 'text/plain', ...headers });

async function serveChat(...args: string[]): Promise<Server> {
  const server = await serve({ args });
  assert.is((await send(`http://${server.address}/v1/logs/chat`, 'PUT', { keyIndex: true })).status, 201);
  return server;
}

async function sidelog(...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await run(args);
  assert.is(code, 0, stderr);
  return stdout.trim();
}

test('a restore keeps the data, the producers and the expiry, and invalidates the offsets', async () => {
  const server = await serveChat();
  const by = (id: string) => ({ 'Producer-Id': id, 'Producer-Epoch': '0', 'Producer-Seq': '0' });
  await http(server, 'PUT', '', { 'Stream-TTL': '3600' });
  for (const id of 'abcdef') await http(server, 'POST', id, by(id));
  const [backup, dataDir] = [join(temporaryFolder(), 'backup'), join(temporaryFolder(), 'data')];
  await sidelog('backup', backup, '--data-dir', server.dataDir);
  const offset = (await http(server, 'POST', 'lost')).headers.get('stream-next-offset');
  await sidelog('restore', backup, '--data-dir', dataDir);

  const restored = await serve({ dataDir });
  assert.is((await http(restored, 'HEAD')).headers.get('stream-ttl'), '3600');
  assert.is((await http(restored, 'POST', 'a', by('a'))).status, 204);
  await http(restored, 'POST', 'g');
  assert.is((await http(restored, 'GET', undefined, {}, `?offset=${offset}`)).status, 410);
  assert.is((await http(restored, 'GET')).text, 'abcdefg');
  assert.is((await http(restored, 'HEAD')).headers.get('stream-ttl'), '3600');
});

test('writing needs only produce, reading needs only consume, and a revoked reader gets no more data', async () => {
  const [policy, tokens] = ['policy.csv', 'tokens.csv'].map((name) => join(temporaryFolder(), name));
  const rules = 'p, local, *, admin\np, writer, chat, produce\n';
  writeFileSync(policy, `${rules}p, reader, chat, consume\n`);
  const tokenOf = async (name: string) => ({
    authorization: `Bearer ${await sidelog('token', 'create', name, '--tokens', tokens)}`,
  });
  const [writer, reader] = [await tokenOf('writer'), await tokenOf('reader')];
  const server = await serveChat('--policy', policy, '--tokens', tokens);
  const steps = [
    ['PUT', reader, writer, 201],
    ['POST', reader, writer, 204],
    ['GET', writer, reader, 200],
    ['HEAD', writer, reader, 200],
    ['DELETE', reader, writer, 204],
    ['PUT', reader, writer, 201],
  ] as const;
  for (const [method, denied, allowed, status] of steps) {
    const body = method === 'POST' ? 'x' : undefined;
    assert.is((await http(server, method, body, denied)).status, 403, method);
    assert.is((await http(server, method, body, allowed)).status, status, method);
  }
  const events = new Raw(
    server.port,
    head('GET', `${PATH}?offset=-1&live=sse`, `Authorization: ${reader.authorization}`),
  );
  await events.sees(/upToDate/);
  writeFileSync(policy, rules);
  server.child.kill('SIGHUP');
  await until(async () => (await http(server, 'HEAD', undefined, reader)).status === 403);
  await http(server, 'POST', 'secret', writer);
  assert.not.match(await events.last(/"status":403/), 'secret');
});

test('a group, drop-read or a forward that is added later stops the writes, but not the reads', async () => {
  let server = await serveChat();
  const admin = (method: string, path: string, body?: object) =>
    send(`http://${server.address}/v1/logs/chat${path}`, method, body);
  const checkReadOnly = async (cause: string, data: string) => {
    for (const { status, text } of [await http(server, 'POST', '!'), await http(server, 'DELETE')]) {
      assert.is(status, 409, cause);
      assert.match(text, `chat has ${cause}`);
    }
    assert.is((await http(server, 'GET')).text, data);
  };
  await http(server, 'PUT', 'a');
  await admin('PUT', '/groups/workers', {});
  await checkReadOnly('a group', 'a');
  await admin('DELETE', '/groups/workers');
  await http(server, 'POST', 'b');
  await admin('PATCH', '', { dropRead: true });
  await checkReadOnly('drop-read', 'ab');
  await admin('PATCH', '', { dropRead: false });
  await http(server, 'POST', 'c');
  await server.end();
  server = await serve({
    dataDir: server.dataDir,
    args: ['--forward', `chat=http://${await freeAddress()}/`],
  });
  await checkReadOnly('a forward', 'abc');
});

test('a large append to 500 live readers stays within the memory budget', async () => {
  if (!skipUnless(process.platform === 'linux', 'the peak memory is read from /proc')) return;
  const size = 900_000;
  const server = await serveChat('--memory-budget', '256MiB');
  await http(server, 'PUT');
  const readers = [];
  while (readers.length < 500) {
    readers.push((await once(get(`http://${server.address}${PATH}?offset=-1&live=sse`), 'response'))[0]);
  }
  await http(server, 'POST', 'x'.repeat(size), { 'Stream-Closed': 'true' });
  const drain = async (reader) => {
    let received = 0;
    for await (const chunk of reader) received += chunk.length;
    assert.ok(received > size, `a reader got only ${received} bytes`);
  };
  await Promise.all(readers.map(drain));
  const peakKiB = Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${server.pid}/status`, 'utf8'))![1]);
  assert.ok(peakKiB < 256 * 1024, `${peakKiB} KiB`);
});

test.run();
