// A default client of three real nodes whose leaders are killed under it, one after the other.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../src/client/client.ts';
import { Op } from '../../src/wire/ops.ts';
import { proxyTo } from '../support/proxy.ts';
import { TestCluster } from '../support/cluster.ts';
import { endAll, serve, until } from '../support/sidecar.ts';

const test = suite('client/failover');
test.after(endAll);

const LOG = 'default';
const ROUNDS = 3;

test('a named producer and a subscription go on when leaders are killed: nothing is lost, doubled or out of order', async () => {
  const cluster = await TestCluster.start(3);
  await cluster.voters(LOG, 3);
  const client = await connect(cluster.nodes.map(({ address }) => address));
  const producer = client.producer(LOG, { name: 'p', batchRecords: 5 });
  await producer.ready();
  const seen: number[] = [];
  let count = 0;
  let isOver = false;
  // Not `count`: a record may be read before its writer hears the ack, and appends more.
  let total = Infinity;
  const reading = (async () => {
    for await (const record of client.subscribe(LOG)) {
      seen.push(Number(String(record.value)));
      if (seen.length >= total) break;
    }
  })();
  const writing = (async () => {
    while (!isOver) {
      await producer.send({ value: String(count++) });
      for (let i = 0; i < 20; i++) producer.append({ value: String(count++) });
    }
  })();
  for (let round = 0; round < ROUNDS; round++) {
    const leader = await cluster.leaderOf(LOG);
    const before = producer.ackedRecords;
    await until(() => producer.ackedRecords > before + 100);
    await leader.end('SIGKILL');
    const atDeath = producer.ackedRecords;
    await until(() => producer.ackedRecords > atDeath + 100, 20_000);
    await leader.start();
  }
  isOver = true;
  await writing;
  total = count + 1;
  await producer.send({ value: String(count++) });
  await reading;
  assert.equal(seen, Array.from({ length: count }, (_, i) => i));
  assert.is((await client.fetch(LOG, { from: 'next', linearizable: true })).committedEnd, count);
  await client.close();
});

test('a worker whose node stops passing requests on extends its lease at the next node', async () => {
  const server = await serve();
  let isCut = false;
  // Once cut, the proxy drops everything but PINGs, as a node without a path to the leader would.
  const proxy = await proxyTo(server.address);
  proxy.onRequest = (chunk, { upstream }) => (!isCut || chunk[4] === Op.PING) && upstream.write(chunk);
  const client = await connect([proxy.address, server.address]);
  const outcomes: string[] = [];
  try {
    await client.groups.create(LOG, 'g', { leaseMs: 15_000 });
    await client.produce(LOG, { value: 'job' });
    const handler = async (_record, job) => {
      isCut = true;
      await new Promise((resolve) => setTimeout(resolve, 17_000));
      outcomes.push(job.signal.aborted ? 'lost' : 'held');
    };
    void client.work(LOG, 'g', handler, { onError() {} }).catch(() => undefined);
    assert.is(await until(() => outcomes[0], 30_000), 'held');
  } finally {
    await client.close({ timeoutMs: 2_000 }).catch(() => undefined);
    proxy.close();
  }
});

test.run();
