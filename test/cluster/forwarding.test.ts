// Apps whose own sidecar does not lead the log: their requests are passed on to the node that does.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../src/client/client.ts';
import type { SidelogError } from '../../src/client/client.ts';
import { buildBatch } from '../../src/wire/batch.ts';
import { CLASS_OUTCOME_UNKNOWN } from '../../src/wire/errors.ts';
import { TestCluster, transferLeader } from '../support/cluster.ts';
import type { ClusterNode } from '../support/cluster.ts';
import { endAll, run, serve, skipUnless, until } from '../support/sidecar.ts';
import { hasTerminal, onTerminal } from '../support/terminal.ts';

const test = suite('cluster/forwarding');
test.after.each(endAll);

const LOG = 'shared';
/** PRODUCEs under way at once. */
const WINDOW = 64;

async function startWithLog(): Promise<{ cluster: TestCluster; leader: ClusterNode; others: ClusterNode[] }> {
  const cluster = await TestCluster.start(3);
  await cluster.nodes[0]!.ask((client) => client.logs.create(LOG));
  await cluster.voters(LOG, 3);
  const leader = await cluster.leaderOf(LOG);
  return { cluster, leader, others: cluster.nodes.filter((node) => node !== leader) };
}

/**
 * An app that appends 0, 1, 2, … over one connection, many at a time, and never sends one again. So the log must have them
 * in this order.
 */
class Appender {
  readonly acked = new Map<number, number>();
  readonly refused = new Set<number>();
  readonly codes = new Set<string>();
  #next = 0;
  #open = 0;
  #wake: () => void = () => {};

  async run(node: ClusterNode, isDone: () => boolean): Promise<void> {
    const client = await connect({ address: node.address });
    const producer = client.rawProducer(LOG, {
      onAck: (tag, baseOffset) => this.#answered(() => this.acked.set(tag, baseOffset)),
      onError: (tag, error) => this.#answered(() => this.#failed(tag, error)),
    });
    // Without a connection, produce() calls onError synchronously, so the window never fills.
    while (!isDone() && !this.codes.has('CONNECTION_LOST')) {
      this.#open++;
      producer.produce(buildBatch([{ value: String(this.#next) }]), this.#next);
      this.#next++;
      if (this.#open === WINDOW) await this.#answer();
    }
    while (this.#open > 0) await this.#answer();
    await client.close();
  }

  #answer(): Promise<void> {
    return new Promise((resolve) => (this.#wake = resolve));
  }

  #answered(note: () => void): void {
    note();
    this.#open--;
    this.#wake();
  }

  #failed(tag: number, error: SidelogError): void {
    this.codes.add(error.code);
    if ((error.class & CLASS_OUTCOME_UNKNOWN) === 0) this.refused.add(tag);
  }

  /** What the log has must agree with what the app was told. */
  check(values: readonly string[]): void {
    const offsets = new Map(values.map((value, offset) => [Number(value), offset]));
    assert.is(offsets.size, values.length, 'nothing is doubled');
    assert.equal([...offsets.keys()], [...offsets.keys()].sort((a, b) => a - b), 'nothing overtakes');
    for (const [tag, offset] of this.acked) assert.is(offsets.get(tag), offset, `${tag} was acked`);
    for (const tag of this.refused) assert.not(offsets.has(tag), `${tag} was refused`);
  }
}

async function valuesOn(node: ClusterNode): Promise<string[]> {
  return node.ask(async (client) => {
    const values: string[] = [];
    for (let offset = 0; ; ) {
      const { records, nextOffset, committedEnd } = await client.fetch(LOG, { from: { offset }, linearizable: true });
      for (const { value } of records) values.push(String(value));
      if (nextOffset >= committedEnd) return values;
      offset = nextOffset;
    }
  });
}

test('any node takes what only the leader can do, and shows it at once', async () => {
  const { others } = await startWithLog();
  for (const node of others) {
    await node.ask(async (client) => {
      for (let i = 0; i < 50; i++) {
        const { nextOffset } = await client.produce(LOG, { value: `${node.name} ${i}` });
        const { committedEnd } = i % 2 === 0 ? await client.fetch(LOG, { from: 'earliest' }) : await client.logs.describe(LOG);
        assert.ok(committedEnd >= nextOffset, 'an app sees what it has written');
      }
      const producer = client.producer(LOG, { name: 'app' });
      assert.is((await producer.send({ value: 'named' })).duplicate, false);
      await client.positions.put(LOG, node.name, 7);
      assert.is((await client.positions.get(LOG, node.name)), 7);
    });
  }
});

test('a node without replicas lists, describes and subscribes like any other, whichever node it has read from dies', async () => {
  const { cluster } = await startWithLog();
  const own = await serve({ args: ['--node-name', 'edge', '--no-replicas', '--client-connections', '1', '--cluster-secret-file', cluster.secret, '--join', cluster.nodes[0]!.address] });
  const client = await connect(own.address);
  try {
    const producer = client.producer(LOG, { name: 'app' });
    await producer.send({ value: '0' });
    assert.is((await client.logs.describe(LOG)).committedEnd, 1);
    assert.is((await client.logs.list()).find(({ log }) => log === LOG)!.committedEnd, 1);
    await Promise.all(Array.from({ length: 600 }, (_, n) => client.positions.put(LOG, `p${n}`, 0)));
    assert.is((await client.positions.list(LOG)).length, 600);
    const read: number[] = [];
    const reading = (async () => {
      for await (const { value } of client.subscribe(LOG, { from: 'earliest', creditBytes: 4096 })) if (read.push(Number(value)) === 301) return;
    })();
    for (const [i, node] of cluster.nodes.entries()) {
      await node.end('SIGKILL');
      for (let n = 1; n <= 100; n++) await producer.send({ value: String(100 * i + n) });
      await until(() => read.length === 100 * i + 101, 30_000);
      await node.start();
    }
    await reading;
    assert.equal(read, Array.from({ length: 301 }, (_, n) => n));
  } finally {
    await client.close();
  }
});

test('the command line does not call a log empty because its records are on another node', async () => {
  const cluster = await TestCluster.start(3);
  for (const log of ['grown', 'away']) {
    await cluster.nodes[0]!.ask(async (client) => {
      await client.logs.create(log, { replication: 1 });
      await client.produce(log, { value: 'one' });
    });
  }
  const [grown, away] = [await cluster.leaderOf('grown'), await cluster.leaderOf('away')];
  const to = ['--to', cluster.nodes.find((node) => node !== grown && node !== away)!.address];
  assert.match((await run(['log', 'alter', 'grown', '--replication', '3', ...to])).stdout, '"committedEnd":1,');
  await cluster.voters('grown', 3);
  // A wish for five makes no copies on three nodes.
  for (const copies of ['5', '3']) assert.is((await run(['log', 'alter', 'grown', '--replication', copies, ...to])).code, 0);
  assert.match((await run(['log', 'alter', 'grown', '--replication', '1', ...to])).stderr, /deletes 2 of the 3 copies of log "grown".*add --yes/);
  assert.match((await run(['log', 'describe', 'grown', ...to])).stdout, '"replication":3');
  assert.match((await run(['log', 'alter', 'default', '--replication', '1', '--yes', ...to])).stdout, '"replication":1');
  if (!skipUnless(hasTerminal, 'tables at a terminal: there is no script(1)')) return;
  await away.end('SIGKILL');
  assert.match((await onTerminal(['log', 'list', 'away', ...to])).screen, /^away +\? +\? +\? +fsync/m);
});

test('a node that is getting its copy of a log never calls the log empty', async () => {
  const cluster = await TestCluster.start(3);
  const clients = await Promise.all(cluster.nodes.map(({ address }) => connect(address)));
  const ends = new Set<number>();
  for (const log of ['a', 'b', 'c']) {
    await clients[0]!.logs.create(log, { replication: 1 });
    await clients[0]!.produce(log, { value: 'one' });
    // A list may be a little behind (SL-CLUS-32). A node that has described the log knows it.
    for (const client of clients) await client.logs.describe(log);
    let isGrown = false;
    const asking = clients.map(async (client) => {
      while (!isGrown) {
        const [described, listed, found] = await Promise.all([client.logs.describe(log), client.logs.list({ prefix: log }), client.findOffset(log, 2 * Date.now())]);
        ends.add(described.committedEnd).add(listed[0]!.committedEnd).add(found.offset);
      }
    });
    await clients[0]!.logs.alter(log, { replication: 3 });
    await cluster.voters(log, 3);
    isGrown = true;
    await Promise.all(asking);
  }
  await Promise.all(clients.map((client) => client.close()));
  assert.equal([...ends], [1]);
});

test('an app loses nothing while the leaders behind its own sidecar are killed, stopped and replaced', async () => {
  const { cluster } = await startWithLog();
  const [own, ...others] = cluster.nodes as [ClusterNode, ClusterNode, ClusterNode];
  const app = new Appender();
  let isDone = false;
  const running = app.run(own, () => isDone);
  const more = async (): Promise<void> => {
    const before = app.acked.size;
    await until(() => app.acked.size > before + 500);
  };
  await more();
  for (const signal of ['SIGKILL', 'SIGTERM'] as const) {
    for (const node of others) {
      await own.ask((client) => transferLeader(client, LOG, node.name));
      await more();
      await node.end(signal);
      await more();
      await node.start();
      await cluster.leaderOf(LOG);
    }
  }
  isDone = true;
  await running;
  app.check(await valuesOn(own));
});

test.run();
