// Slow clients of every protocol under the smallest memory budget.
import { existsSync, readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { type Client, connect } from '../../src/client/client.ts';
import { Sqs } from '../http/sqs/support.ts';
import { metric, serveKafka } from '../kafka/support/server.ts';
import { endAll, type Server, skipUnless, until } from '../support/sidecar.ts';
import { LARGE_VALUE, largeReads, largeWrites, MIB, SlowClients } from './slow-clients.ts';

const test = suite('memory/connections');
test.after.each(endAll);

const BUDGET_MIB = 128;
/** The peak includes garbage, and varies between 121 and 128 MiB with the timing of the collections. */
const TOLERANCE_MIB = 8;
const CLIENTS = 300;
const ROUNDS = 60;

const chargedBytes = (server: Server): Promise<number> =>
  metric(server, 'sidelog_memory_used_bytes{use="connections"}');

function peakMib({ pid }: Server): number {
  return Math.round(Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))![1]) / 1024);
}

/** Starts a server whose log `large` has 12 MB. */
async function withServer(
  run: (server: Server, client: Client, slow: SlowClients) => Promise<void>,
): Promise<void> {
  const server = await serveKafka(['--memory-budget', `${BUDGET_MIB}MiB`]);
  const client = await connect(server.address);
  const slow = new SlowClients(server.port);
  try {
    await client.logs.create('large');
    for (let i = 0; i < 12; i++) await client.produce('large', { value: LARGE_VALUE });
    await run(server, client, slow);
  } finally {
    slow.close();
    await client.close();
  }
}

async function appendAndRead(client: Client, log: string, value: string): Promise<void> {
  const { baseOffset } = await client.produce(log, { value });
  const { records } = await client.fetch(log, { from: { offset: baseOffset } });
  assert.ok(String([...records][0]!.value) === value);
}

test('300 slow clients peak near the budget, and an ordinary client makes progress', async () => {
  if (!skipUnless(existsSync('/proc/self/status'), 'needs /proc')) return;
  await withServer(async (server, client, slow) => {
    const queue = await new Sqs(server.address).create();
    for (let i = 0; i < 4; i++) await queue.send(LARGE_VALUE.slice(0, 250_000));
    const writes = Object.values(largeWrites('large', queue.url));
    const kinds = [
      ...writes.map((bytes) => () => slow.send(bytes.subarray(0, -1000))),
      ...writes.map((bytes) => () => slow.trickle(bytes)),
      ...Object.values(largeReads('large', queue.url)).map((bytes) => () => slow.send(bytes)),
    ];
    for (let i = 0; i < CLIENTS; i++) kinds[i % kinds.length]!();
    for (let i = 0; i < ROUNDS; i++) {
      await appendAndRead(client, 'default', `small ${i}`);
      await sleep(50);
    }
    console.log(`\n# peak ${peakMib(server)} MiB`);
    // Older versions keep the memory that has been freed.
    if (Number.parseInt(process.versions.node, 10) >= 26)
      assert.ok(peakMib(server) < BUDGET_MIB + TOLERANCE_MIB, `the peak is ${peakMib(server)} MiB`);
    slow.close();
    await appendAndRead(client, 'default', LARGE_VALUE);
    await until(async () => (await chargedBytes(server)) === 0);
  });
});

test('half-received requests that exceed the budget together are all completed', async () => {
  await withServer(async (server, client, slow) => {
    const { native } = largeWrites('default');
    for (let i = 0; i < 30; i++) slow.send(native.subarray(0, -1000));
    await until(async () => (await chargedBytes(server)) > 2 * MIB);
    assert.ok((await chargedBytes(server)) < 8 * MIB);
    for (const socket of slow.sockets) socket.write(native.subarray(-1000));
    await until(async () => (await client.logs.describe('default')).committedEnd === 30);
  });
});

test('readers that exceed the budget together all get every record', async () => {
  await withServer(async (server) => {
    const readAll = async (_: unknown, i: number): Promise<void> => {
      const reader = await connect(server.address);
      const offsets: number[] = [];
      if (i % 2 === 0) {
        for await (const { offset } of reader.subscribe('large', { from: 'earliest' }))
          if (offsets.push(offset) === 12) break;
      }
      while (offsets.length < 12) {
        const { records } = await reader.fetch('large', { from: { offset: offsets.length } });
        offsets.push(...records.map(({ offset }) => offset));
      }
      await reader.close();
      assert.equal(offsets, [...Array(12).keys()]);
    };
    await Promise.all(Array.from({ length: 16 }, readAll));
    await until(async () => (await chargedBytes(server)) === 0);
  });
});

test('stalled clients are closed when another client needs their memory', async () => {
  await withServer(async (server, client, slow) => {
    for (let i = 0; i < 4; i++) {
      slow.send(largeWrites('default').native.subarray(0, -1000));
      slow.send(largeReads('large').fetch);
    }
    await until(async () => (await chargedBytes(server)) > 4 * MIB);
    await appendAndRead(client, 'default', LARGE_VALUE);
    await until(() => server.output.stderr.includes('stalled connection closed'));
  });
});

test.run();
