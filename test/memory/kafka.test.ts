// Many Kafka clients send or request far more than fits at once. The server's peak memory must stay within its budget,
// and it must keep serving a client with small requests.
import { existsSync, readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { KafkaCode } from '../../src/kafka-wire/errors.ts';
import { FETCH } from '../../src/kafka/requests/fetch.ts';
import { PRODUCE } from '../../src/kafka/requests/produce.ts';
import { encodeBatch } from '../kafka/support/batches.ts';
import {
  decodeResponse,
  encodeRequest,
  fetchRequest,
  type KafkaClient,
  produceRequest,
} from '../kafka/support/client.ts';
import { CODECS, type CodecName } from '../kafka/support/codecs.ts';
import { connectTo, isKernelMemory, metric, serveKafka } from '../kafka/support/server.ts';
import { endAll, type Server, skipUnless, until } from '../support/sidecar.ts';

const test = suite('memory/kafka');
test.after.each(endAll);

const MIB = 1024 * 1024;
const BUDGET_MIB = 256;
const LARGE_RECORDS = Array<string>(7).fill('x'.repeat(1_000_000));

const chargedBytes = (server: Server): Promise<number> =>
  metric(server, 'sidelog_memory_used_bytes{use="kafka"}');

/** Appends and reads small records until `load` has ended. Returns the longest round, in milliseconds. */
async function useMeanwhile(client: KafkaClient, load: Promise<void>): Promise<number> {
  let longestMs = 0;
  for (let isOver = false; !isOver; isOver = await Promise.race([load.then(() => true), sleep(50, false)])) {
    const startMs = performance.now();
    const { offset } = await client.produce('default', ['small']);
    assert.equal((await client.fetch('default', offset)).values, ['small']);
    longestMs = Math.max(longestMs, performance.now() - startMs);
  }
  return longestMs;
}

function testLoad(
  name: string,
  count: number,
  load: (clients: KafkaClient[], server: Server) => Promise<void>,
): void {
  test(`${name} stay within the budget, and release their memory`, async () => {
    if (!skipUnless(existsSync('/proc/self/status'), 'needs /proc')) return;
    const server = await serveKafka(['--memory-budget', `${BUDGET_MIB}MiB`]);
    const other = await connectTo(server, 'load');
    const clients = await Promise.all(Array.from({ length: count }, () => connectTo(server)));
    await Promise.all(clients.map((client) => client.metadata([])));
    const longestMs = await useMeanwhile(other, load(clients, server));
    for (const client of clients) client.close();
    await until(async () => isKernelMemory(await chargedBytes(server)), 60_000);
    const peakMib =
      Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${server.pid}/status`, 'utf8'))![1]) / 1024;
    console.log(
      `\n# ${name}: peak ${Math.round(peakMib)} MiB, another client waited ${Math.round(longestMs)} ms`,
    );
    assert.ok(peakMib <= BUDGET_MIB, `the peak is ${Math.round(peakMib)} MiB`);
  });
}

/** Sends one of the batches on each connection, and returns the distinct error codes. */
async function produceOnAll(clients: readonly KafkaClient[], batches: readonly Buffer[]): Promise<number[]> {
  const requests = batches.map((batch) => encodeRequest(PRODUCE, produceRequest('load', batch)));
  const errors = clients.map(async (client, i) => {
    client.socket.write(requests[i % requests.length]!);
    return decodeResponse(PRODUCE, await client.nextFrame()).topics[0]!.partitions[0]!.error;
  });
  return [...new Set(await Promise.all(errors))];
}

const PACKING: CodecName[] = ['gzip', 'snappy', 'lz4'];

testLoad('batches that expand beyond the limit', 90, async (clients) => {
  const batches = PACKING.map((codec) =>
    encodeBatch([''], { codec, body: CODECS[codec].pack(Buffer.alloc(32 * MIB)) }),
  );
  assert.equal(await produceOnAll(clients, batches), [KafkaCode.MESSAGE_TOO_LARGE]);
});

testLoad('batches that expand almost to the limit', 30, async (clients) => {
  const batches = PACKING.map((codec) => encodeBatch(LARGE_RECORDS, { codec }));
  assert.equal(await produceOnAll(clients, batches), [0]);
});

testLoad('large Produce requests', 40, async (clients) => {
  assert.equal(await produceOnAll(clients, [encodeBatch(LARGE_RECORDS)]), [0]);
});

testLoad('Fetch requests with many partitions', 20, async (clients) => {
  const { topics, ...rest } = fetchRequest({ load: 0 }, { maxWaitMs: 1_000 });
  const partitions = Array(10_000).fill(topics[0]!.partitions[0]);
  await Promise.all(
    clients.map((client) => client.call(FETCH, { ...rest, topics: [{ name: 'load', partitions }] })),
  );
});

testLoad('consumers that stop reading', 100, async ([producer, ...consumers], server) => {
  await producer!.produce('load', LARGE_RECORDS);
  for (const consumer of consumers) {
    consumer.socket.pause();
    // The kernel's buffers take the first responses.
    for (let i = 0; i < 4; i++)
      consumer.send(FETCH, fetchRequest({ load: 0 }, { partitionMaxBytes: 4 * MIB }));
  }
  await until(async () => (await chargedBytes(server)) > 32 * MIB, 60_000);
  await until(() => server.output.stderr.includes('stalled in a request or a response'), 120_000);
});

test.run();
