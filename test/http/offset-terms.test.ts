// The terms in the offsets of a log with fsync: every route reports the same one, and only a rollback invalidates it.
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Prefix } from '../features/bucket/processes.ts';
import { withClient } from '../support/clients.ts';
import { TestCluster } from '../support/cluster.ts';
import { run, serve } from '../support/in-process.ts';
import { S3Mock } from '../support/s3-mock.ts';
import { endAll, until } from '../support/sidecar.ts';

const test = suite('http/offset-terms');
const HEADERS = { 'Content-Type': 'text/plain', Connection: 'close' };
const SMALL_SEGMENTS = ['--segment-bytes', '1MiB'];

interface Node {
  readonly address: string;
}

test.after.each(endAll);

async function send({ address }: Node, query: string, init: RequestInit = {}): Promise<Response> {
  const response = await fetch(`http://${address}/v1/stream/clicks${query}`, { headers: HEADERS, ...init });
  await response.arrayBuffer();
  return response;
}

async function offsetOf(node: Node, query: string, init?: RequestInit): Promise<string> {
  const response = await send(node, query, init);
  return response.headers.get('Stream-Next-Offset') ?? `status ${response.status}`;
}

function append(node: Node, body: string): Promise<string> {
  return offsetOf(node, '', { method: 'POST', body });
}

async function assertEnd(node: Node, end: string): Promise<void> {
  const withoutTerm = end.slice(0, end.lastIndexOf('_'));
  assert.is(await offsetOf(node, '', { method: 'HEAD' }), end);
  for (const start of ['-1', 'now', end, withoutTerm])
    assert.is(await offsetOf(node, `?offset=${start}`), end);
}

/** Stores a position with the offset and the term of `token`, and returns the status. */
async function putPosition({ address }: Node, token: string): Promise<number> {
  const [, offset, prevTerm] = token.split('_').map(Number);
  const init = {
    method: 'PUT',
    body: JSON.stringify({ offset, prevTerm }),
    headers: { Connection: 'close' },
  };
  return (await fetch(`http://${address}/v1/logs/clicks/positions/reader`, init)).status;
}

/** Writes records `<0>`, `<1>` and so on, each in a term of its own. Returns the offset after each one. */
async function writeTerms(count: number, size: number): Promise<{ dataDir: string; tokens: string[] }> {
  let server = await serve({ args: SMALL_SEGMENTS });
  const { dataDir } = server;
  await send(server, '', { method: 'PUT' });
  const tokens: string[] = [];
  for (let n = 0; n < count; n++) {
    if (n > 0) server = await serve({ dataDir, args: SMALL_SEGMENTS });
    tokens.push(await append(server, `<${n}>`.padEnd(size)));
    await server.end();
  }
  return { dataDir, tokens };
}

function segmentWith(dataDir: string, text: string): string {
  const names = readdirSync(dataDir, { recursive: true, encoding: 'utf8' });
  const paths = names.filter((name) => name.endsWith('.seg')).map((name) => join(dataDir, name));
  return paths.find((path) => readFileSync(path).includes(text)) ?? '';
}

/** No offset may get 410, before or after the loss is accepted. */
async function assertValidAfterDamage(dataDir: string, tokens: string[]): Promise<void> {
  for (const isAccepted of [false, true]) {
    if (isAccepted) assert.is((await run(['verify', '--data-dir', dataDir, '--accept-loss'])).code, 0);
    const server = await serve({ dataDir });
    for (const token of tokens) {
      assert.is.not((await send(server, `?offset=${token}`)).status, 410, `${token} ${isAccepted}`);
      if (isAccepted) assert.is(await putPosition(server, token), 200);
    }
    await server.end();
  }
}

test('every node reports the term while the log has one voter, and accepts it afterwards', async () => {
  const cluster = await TestCluster.start(3);
  await cluster.nodes[0].ask((client) => client.logs.create('clicks', { replication: 1 }));
  const end = await append(cluster.nodes[1], 'one');
  assert.match(end, /^[0-9a-f]{16}_0{15}1_\d+$/);
  for (const node of cluster.nodes) {
    await assertEnd(node, end);
    assert.equal([await putPosition(node, `${end}0`), await putPosition(node, end)], [410, 200]);
  }
  await cluster.nodes[0].ask((client) => client.logs.alter('clicks', { replication: 3 }));
  await cluster.voters('clicks', 3);
  const leader = await cluster.leaderOf('clicks');
  const followers = cluster.nodes.filter((node) => node !== leader);
  await leader.end('SIGKILL');
  for (const node of followers) await until(async () => (await putPosition(node, end)) === 200);
  const headers = { ...HEADERS, 'Stream-Expected-Offset': end };
  const next = await offsetOf(followers[0], '', { method: 'POST', body: 'two', headers });
  assert.match(next, /^[0-9a-f]{16}_0{15}2$/);
  assert.is(await offsetOf(followers[1], `?offset=${end}`), next);
});

test('offsets stay valid after restarts, in closed segments, and after a trim', async () => {
  const { dataDir, tokens } = await writeTerms(4, 400_000);
  const server = await serve({ dataDir });
  assert.is(await offsetOf(server, '', { method: 'HEAD' }), tokens[3]);
  for (const token of tokens) {
    assert.is(await putPosition(server, token), 200);
    assert.is((await offsetOf(server, `?offset=${token}`)) >= token, true);
  }
  await withClient(server.address, (client) => client.logs.trim('clicks', 3));
  assert.is(await offsetOf(server, `?offset=${tokens[2]}`), tokens[3]);
  for (const token of tokens) assert.is(await putPosition(server, token), 200);
});

test('a reader beyond the end is not advised to continue there, where it could skip records', async () => {
  const server = await serve();
  await send(server, '', { method: 'PUT' });
  for (const path of ['stream/clicks?offset=9', 'logs/clicks/records?from=9']) {
    const response = await fetch(`http://${server.address}/v1/${path}`, { headers: HEADERS });
    assert.is(response.status, 400);
    assert.match(await response.text(), /has lost records: begin again with (offset=-1|from=earliest)/);
  }
});

test('an offset stays the same after a start from a bucket', async () => {
  const mock = await S3Mock.start();
  try {
    const bucket = new Prefix(mock, 'shop');
    const first = await bucket.serve([]);
    await send(first, '', { method: 'PUT' });
    const end = await append(first, 'one');
    await first.end();
    await assertEnd(await bucket.serve([]), end);
  } finally {
    await endAll();
    mock.close();
  }
});

test('offsets stay valid if damage covers the records of several terms', async () => {
  const { dataDir, tokens } = await writeTerms(5, 100);
  const path = segmentWith(dataDir, '<0>  ');
  const bytes = readFileSync(path);
  writeFileSync(path, bytes.fill(0, bytes.indexOf('<0>  '), bytes.indexOf('<3>  ')));
  await assertValidAfterDamage(dataDir, tokens);
});

test('offsets stay valid if a segment file is missing', async () => {
  const { dataDir, tokens } = await writeTerms(6, 400_000);
  rmSync(segmentWith(dataDir, '<2>  '));
  await assertValidAfterDamage(dataDir, tokens);
});

test.run();
