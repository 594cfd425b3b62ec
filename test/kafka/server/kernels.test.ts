// The real server with its WebAssembly kernels, and where it cannot have them.
import { spawnSync } from 'node:child_process';
import { resolve } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { BUILT, endAll, type ServeOptions } from '../../support/sidecar.ts';
import { skipUnless } from '../../support/skip.ts';
import { assertSame } from '../records/support.ts';
import { encodeBatch, expectedRecords } from '../support/batches.ts';
import { connectTo, KERNEL_SIZES, metric, serveKafka } from '../support/server.ts';

const test = suite('kafka/server/kernels');

const MEMORY = 'sidelog_memory_used_bytes{use="kafka"}';
const KERNELS_SIZE = KERNEL_SIZES.reduce((sum, size) => sum + size);
const RECORDS = Array.from({ length: 500 }, (_, i) => ({
  key: `key ${i}`,
  value: `value ${i} `.repeat(10),
  headers: [['trace', String(i)] as const],
}));

test.after.each(endAll);

/** Writes and reads a batch that is large enough for every kernel. Returns the memory for Kafka before and after. */
async function roundTrip(options: ServeOptions): Promise<[before: number, after: number]> {
  const server = await serveKafka([], options);
  const kafka = await connectTo(server, 'orders');
  const before = await metric(server, MEMORY);
  assert.is((await kafka.produce('orders', encodeBatch(RECORDS, { codec: 'snappy' }))).error, 0);
  assertSame((await kafka.fetch('orders', 0)).records, expectedRecords(RECORDS));
  // The server has released the response once it has started the next request.
  await kafka.metadata(['orders']);
  return [before, await metric(server, MEMORY)];
}

test('the kernels take their memory at their first use, and it counts against the budget', async () => {
  assert.equal(await roundTrip({ env: { NODE_OPTIONS: '' } }), [0, KERNELS_SIZE]);
});

test('the server works without WebAssembly', async () => {
  assert.equal(await roundTrip({ env: { NODE_OPTIONS: '--jitless' } }), [0, 0]);
});

test('the preload for the checks without kernels disables all of them', async () => {
  const preload = `--require "${resolve('test/kafka/support/without-kernels.cjs')}"`;
  assert.equal(await roundTrip({ env: { NODE_OPTIONS: preload } }), [0, 0]);
});

test('the server works if it lacks the address space for a WebAssembly memory', async () => {
  const limited = ['-c', `ulimit -v ${4 * 1024 * 1024}; exec "$0" "$@"`, process.execPath];
  // Node 24 and later omit the guard regions under such a limit, as some platforms always do.
  const { stderr } = spawnSync('sh', [...limited, '-e', 'new WebAssembly.Memory({ initial: 1 })']);
  if (!skipUnless(stderr.includes('RangeError'), 'this Node reserves less than 4 GiB for a memory')) return;
  const program = ['sh', ...limited, BUILT];
  assert.equal(await roundTrip({ program, env: { NODE_OPTIONS: '' } }), [0, 0]);
});

test.run();
