// The client stores no record that a reader would refuse, and calls no error retriable if a retry could duplicate.
import { connect as connectSocket, createServer } from 'node:net';
import type { AddressInfo } from 'node:net';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../src/client/client.ts';
import type { Client, RecordInput } from '../../src/client/client.ts';
import { serve } from '../support/in-process.ts';
import type { Server } from '../support/sidecar.ts';
import { errorOf, FAST } from './support.ts';

const test = suite('client/safe-writes');
const MARKER = 'response-is-lost';
const RECORD = { key: 'a', value: MARKER };

let server: Server;
let client: Client;

test.before(async () => {
  server = await serve();
  client = await connect({ address: server.address });
});
test.after(async () => {
  await client.close();
  await server.end();
});

/** Runs `write` through a proxy that ends the connection at each request that contains MARKER. */
async function withLostRequests(write: (lossy: Client) => Promise<unknown>): Promise<unknown> {
  const proxy = createServer((near) => {
    const [host, port] = server.address.split(':');
    const far = connectSocket(Number(port), host);
    near.on('data', (chunk: Buffer) => (chunk.includes(MARKER) ? near.destroy() : far.write(chunk)));
    near.on('close', () => far.destroy());
    for (const socket of [near, far]) socket.on('error', () => near.destroy());
    far.pipe(near);
  });
  await new Promise<void>((resolve) => proxy.listen(0, '127.0.0.1', resolve));
  const lossy = await connect({ address: `127.0.0.1:${(proxy.address() as AddressInfo).port}`, ...FAST });
  try {
    return await write(lossy);
  } finally {
    await lossy.close().catch(() => undefined);
    proxy.close();
  }
}

const timeoutMs = 200;
const unchangedSince = { a: 0 };
const WRITES: [name: string, isSafe: boolean, write: (lossy: Client, log: string) => Promise<unknown>][] = [
  ['plain', false, (lossy, log) => lossy.produce(log, RECORD)],
  ['scheduled', false, (lossy, log) => lossy.schedule(log, RECORD, { afterMs: 1 })],
  ['conditional', false, (lossy, log) => lossy.produce(log, RECORD, { unchangedSince, timeoutMs })],
  ['cron', false, (lossy, log) => lossy.cron.run(log, MARKER)],
  ['producer', false, (lossy, log) => lossy.producer(log).send(RECORD)],
  ['expected-offset', true, (lossy, log) => lossy.produce(log, RECORD, { expectedOffset: 0 })],
  ['idempotency-key', true, (lossy, log) => lossy.produce(log, RECORD, { idempotencyKey: 'k', timeoutMs })],
  ['append-id', true, (lossy, log) => lossy.produce(log, RECORD, { unchangedSince, appendId: 7, timeoutMs })],
];

for (const [name, isSafe, write] of WRITES) {
  test(`an unknown outcome is ${isSafe ? '' : 'not '}retriable: ${name}`, async () => {
    await client.logs.create(name, { keyIndex: true });
    const error = await errorOf(withLostRequests((lossy) => write(lossy, name)));
    assert.equal([error.outcomeUnknown, error.retriable], [true, isSafe]);
  });
}

test('the encoder refuses what a reader would, and accepts the limits', async () => {
  const longest = 'x'.repeat(65_535);
  const manyHeaders = (length: number): [string, string][] => Array.from({ length }, () => ['', '']);
  const unreadable: Partial<RecordInput>[] = [
    { clientTime: 2 ** 53 },
    { clientTime: -1 },
    { clientTime: Number.NaN },
    { key: `${longest}x` },
    { headers: [['\ud800', '']] },
    { headers: [[`${longest}x`, '']] },
    { headers: [['h', `${longest}x`]] },
    { headers: manyHeaders(65_536) },
  ];
  await client.logs.create('records');
  for (const fields of unreadable) {
    const error = await client.produce('records', { value: '', ...fields }).catch((cause: unknown) => cause);
    assert.ok(error instanceof TypeError || error instanceof RangeError, Object.keys(fields)[0]);
  }
  const atLimits: RecordInput[] = [
    { value: null, clientTime: 2 ** 53 - 1 },
    { value: '', key: longest },
    { value: '', headers: [[longest, longest]] },
    { value: '', headers: manyHeaders(65_535) },
  ];
  await client.produce('records', atLimits);
  assert.is((await client.fetch('records')).records.length, atLimits.length);
});

test.run();
