// The default reads of the TypeScript library, the HTTP API and the commands, on a follower of three real nodes.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { type Client, connect, type SidelogError } from '../../src/client/client.ts';
import { type ClusterNode, TestCluster } from '../support/cluster.ts';
import { endAll, run } from '../support/sidecar.ts';

const test = suite('cluster/default-reads');
const LOG = 'orders';
const ROUNDS = 20;

let cluster: TestCluster;
let follower: ClusterNode;
let writer: Client;
let reader: Client;

test.before(async () => {
  cluster = await TestCluster.start(3);
  await cluster.nodes[0]!.ask((client) => client.logs.create(LOG, { keyIndex: true }));
  await cluster.voters(LOG, 3);
  const leader = await cluster.leaderOf(LOG);
  follower = cluster.nodes.find((node) => node !== leader)!;
  writer = await connect({ address: leader.address });
  reader = await connect({ address: follower.address });
});

test.after(async () => {
  await Promise.all([writer.close(), reader.close()]);
  await endAll();
});

const get = (path: string): Promise<Response> => fetch(`http://${follower.address}/v1/${path}`);

/** Each read returns the number of records that it saw in the log. */
const READS: Record<string, () => Promise<number>> = {
  fetchKey: async () => (await reader.fetchKey(LOG, 'a')).records.length,
  'fetchKey with last': async () => (await reader.fetchKey(LOG, 'a', { last: true })).records[0]!.offset + 1,
  fetch: async () => (await reader.fetch(LOG, { from: 'earliest' })).records.length,
  findOffset: async () => (await reader.findOffset(LOG, Number.MAX_SAFE_INTEGER)).offset,
  'logs.describe': async () => (await reader.logs.describe(LOG)).committedEnd,
  'a GET of records': async () => {
    const page = (await (await get(`logs/${LOG}/records?limit=1000`)).json()) as { nextOffset: number };
    return page.nextOffset;
  },
  'a GET of a stream': async () => {
    const response = await get(`stream/${LOG}?offset=-1`);
    assert.is(response.headers.get('Stream-Up-To-Date'), 'true');
    return (await response.text()).split('x').length - 1;
  },
};

for (const [name, count] of Object.entries(READS)) {
  test(`${name} includes the record that the leader has just acknowledged`, async () => {
    for (let round = 0; round < ROUNDS; round++) {
      const { nextOffset } = await writer.produce(LOG, { key: 'a', value: 'x' });
      assert.is(await count(), nextOffset);
    }
  });
}

test('one connection can have more reads in flight than may wait for records', async () => {
  const reads = Array.from({ length: 3_000 }, (_, i) =>
    i % 2 === 0 ? reader.fetch(LOG, { from: 'next' }) : reader.fetchKey(LOG, 'a', { last: true }),
  );
  const ends = new Set((await Promise.all(reads)).map(({ committedEnd }) => committedEnd));
  assert.equal([...ends], [ROUNDS * Object.keys(READS).length]);
});

test('without a leader, only the reads that claim to be current fail', async () => {
  const { committedEnd } = await reader.logs.describe(LOG);
  for (const node of cluster.nodes) if (node !== follower) await node.end('SIGKILL');
  const impatient = await connect({ address: follower.address, requestTimeoutMs: 500 });
  const isRetriable = (error: SidelogError): boolean => error.retriable;
  assert.is(await impatient.logs.describe(LOG).catch(isRetriable), true);
  assert.is(await impatient.fetch(LOG, { from: 'earliest' }).catch(isRetriable), true);
  await impatient.close();
  assert.is((await reader.logs.describe(LOG, { linearizable: false })).committedEnd, committedEnd);
  assert.is((await reader.fetch(LOG, { from: 'earliest', linearizable: false })).nextOffset, committedEnd);
  const stream = await get(`stream/${LOG}?offset=-1`);
  assert.equal([stream.status, stream.headers.get('Stream-Up-To-Date')], [200, null]);
  assert.is((await get(`stream/${LOG}?offset=${committedEnd}`)).status, 503);
  const described = await run(['log', 'describe', LOG, '--to', follower.address]);
  assert.is(described.code, 0, described.stderr);
});

test.run();
