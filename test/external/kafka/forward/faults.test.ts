// Three sidelog nodes forward to three real Kafka brokers, through proxies that lose responses.
import { setTimeout as delay } from 'node:timers/promises';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { kafkaFlags } from '../../../features/forwards/kafka/flags.ts';
import { ask, drained, LOG, statusWhen } from '../../../features/forwards/processes.ts';
import { DAY_MS, HOUR_MS } from '../../../sim/kafka-forward/model.ts';
import { withClient } from '../../../support/clients.ts';
import { ClusterNode, TestCluster } from '../../../support/cluster.ts';
import { Prng, testSeed } from '../../../support/prng.ts';
import { proxyTo, type TcpProxy } from '../../../support/proxy.ts';
import { endAll, freeAddress, until } from '../../../support/sidecar.ts';
import { freePorts } from '../broker.mjs';
import { onFirstUse, RealKafka, type TopicRecord } from './real.ts';

const test = suite('kafka/forward/faults');
const prng = new Prng(testSeed('kafka/forward/faults'));
const MARKER = 'record ';
const KEYS = 40;

let kafka: RealKafka;
let proxies: TcpProxy[];
/** The share of the Produce requests whose response is lost, and how many have been. */
const losses = { share: 0, count: 0 };
let nodes: readonly ClusterNode[] = [];

async function startKafka(): Promise<void> {
  const ports = await freePorts(3);
  proxies = await Promise.all(ports.map(proxyTo));
  for (const proxy of proxies) loseResponses(proxy);
  const properties = {
    'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,PROXIED:PLAINTEXT',
    'min.insync.replicas': 2,
    'auto.create.topics.enable': false,
  };
  kafka = await RealKafka.start(3, properties, (at) => [
    [`PROXIED://127.0.0.1:${ports[at]}`, `PROXIED://${proxies[at].address}`],
  ]);
}

const isReady = onFirstUse(startKafka);

test.after.each(async () => {
  Object.assign(losses, { share: 0, count: 0 });
  await Promise.all(nodes.filter(({ server }) => server !== null).map((node) => node.end('SIGKILL')));
});

test.after(async () => {
  await kafka?.stop();
  await endAll();
});

function loseResponses(proxy: TcpProxy): void {
  const doomed = new WeakSet<object>();
  proxy.onRequest = (chunk, connection) => {
    proxy.writes.length = 0;
    if (chunk.includes(MARKER) && prng.chance(losses.share)) doomed.add(connection);
    connection.upstream.write(chunk);
  };
  proxy.onResponse = (chunk, connection) => {
    if (!doomed.has(connection)) return void connection.client.write(chunk);
    losses.count++;
    connection.client.destroy();
  };
}

class Edge {
  readonly topic: string;
  count = 0;
  cluster: TestCluster | null = null;

  constructor(topic: string) {
    this.topic = topic;
  }

  static async start(topic: string, size: number, configs = {}): Promise<Edge> {
    await kafka.createTopic(topic, 6, configs);
    const edge = new Edge(topic);
    const args = kafkaFlags(
      proxies.map(({ address }) => address),
      {},
      topic,
    );
    edge.cluster = size === 1 ? null : await TestCluster.prepare(size, { args: () => args });
    nodes = edge.cluster?.nodes ?? [new ClusterNode('n1', await freeAddress(), args)];
    await Promise.all(nodes.map((node) => node.start()));
    await drained(nodes[0].address);
    return edge;
  }

  get address(): string {
    return nodes[0].address;
  }

  /** Appends batches of 50 records until `isOver`. `change` returns other fields for a record. */
  produce(isOver: () => boolean, change = (_number: number) => ({})): Promise<void> {
    const options = {
      address: nodes.map(({ address }) => address),
      connectTimeoutMs: 60_000,
    };
    return withClient(options, async (client) => {
      const producer = client.producer(LOG, { name: 'app', deliveryTimeoutMs: Infinity });
      do {
        const numbers = Array.from({ length: 50 }, () => this.count++);
        for (const n of numbers) producer.append({ key: `k${n % KEYS}`, value: MARKER + n, ...change(n) });
        await producer.flush();
        await delay(20);
      } while (!isOver());
    });
  }

  /** Checks that every record but the `missing` has arrived, in order for each key and partition. Returns the duplicates. */
  async check(missing: readonly number[] = []): Promise<{ records: TopicRecord[]; duplicates: number }> {
    const records = await kafka.read(this.topic);
    const seen = new Set<number>();
    const last = new Map<string, number>();
    for (const { partition, key, payload } of records) {
      const number = Number.parseInt(payload!.slice(MARKER.length), 10);
      if (seen.has(number)) continue;
      assert.ok(number > (last.get(`${partition} ${key}`) ?? -1), `record ${number} is out of order`);
      seen.add(number);
      last.set(`${partition} ${key}`, number);
    }
    assert.equal(
      Array.from({ length: this.count }, (_, n) => n).filter((n) => !seen.has(n)),
      missing,
    );
    return { records, duplicates: records.length - seen.size };
  }
}

/** Resolves once the forward has sent more records. */
async function progress(address: string): Promise<void> {
  const { sent } = await statusWhen(address, ({ state }) => state !== 'unknown');
  await statusWhen(address, (status) => status.sent > sent);
}

async function restart(node: ClusterNode): Promise<void> {
  await delay(prng.next(200));
  await node.end('SIGKILL');
  await node.start();
  await progress(node.address);
}

test('kills of a single sidecar, lost responses and a growing topic cause no duplicate', async () => {
  if (!(await isReady())) return;
  const edge = await Edge.start('single', 1);
  losses.share = 0.1;
  let isOver = false;
  const load = edge.produce(() => isOver);
  for (let kills = 0; kills < 10; kills++) {
    if (kills === 5)
      await kafka.administer((admin) =>
        admin.createPartitions({ topicPartitions: [{ topic: edge.topic, count: 9 }] }),
      );
    await restart(nodes[0]);
  }
  isOver = true;
  await load;
  const { possiblyRepeated } = await drained(edge.address);
  const { records, duplicates } = await edge.check();
  assert.equal(
    [duplicates, possiblyRepeated, new Set(records.map(({ partition }) => partition)).size],
    [0, 0, 9],
  );
  assert.ok(losses.count > 0);
});

test("kills of a cluster's leader and of a broker cause no duplicate", async () => {
  if (!(await isReady())) return;
  const edge = await Edge.start('cluster', 3);
  await edge.cluster!.voters(LOG, 3);
  losses.share = 0.05;
  let isOver = false;
  const load = edge.produce(() => isOver);
  const victim = prng.next(3);
  for (let kills = 0; kills < 6; kills++) {
    if (kills === 2) await kafka.kill(victim);
    if (kills === 4) await kafka.start(victim);
    await restart(await edge.cluster!.leaderOf(LOG));
  }
  isOver = true;
  await load;
  await drained(edge.address);
  assert.is((await edge.check()).duplicates, 0);
});

test('the duplicates of a producer that has expired are counted', async () => {
  if (!(await isReady())) return;
  const edge = await Edge.start('expired', 1);
  losses.share = 1;
  await edge.produce(
    () => true,
    () => ({ clientTime: Date.now() - 25 * HOUR_MS }),
  );
  await until(async () => (await kafka.read(edge.topic)).length > edge.count);
  losses.share = 0;
  const { possiblyRepeated } = await drained(edge.address);
  const { duplicates } = await edge.check();
  assert.ok(
    duplicates > 0 && duplicates <= possiblyRepeated,
    `${duplicates} duplicates, ${possiblyRepeated} counted`,
  );
});

test("a backlog that is older than the topic's retention survives its arrival, unlike one with keepTimes", async () => {
  if (!(await isReady())) return;
  const edge = await Edge.start('retention', 1, { 'retention.ms': DAY_MS });
  const clientTime = Date.now() - 8 * DAY_MS;
  await edge.produce(
    () => true,
    () => ({ clientTime }),
  );
  assert.is((await drained(edge.address)).retimed, 50);
  await kafka.createTopic('kept', 1, { 'retention.ms': DAY_MS });
  const keeper = new ClusterNode(
    'n2',
    await freeAddress(),
    kafkaFlags(kafka.addresses, { keepTimes: true }, 'kept'),
  );
  nodes = [...nodes, keeper];
  await keeper.start();
  await keeper.ask((client) => client.produce(LOG, [{ value: 'old', clientTime }]));
  await drained(keeper.address);
  await until(async () => (await kafka.read('kept')).length === 0);
  for (const { headers, ts } of (await edge.check()).records) {
    assert.equal(
      [headers, Math.round((Date.now() - ts) / HOUR_MS)],
      [['sidelog-original-time', String(clientTime)], 12],
    );
  }
});

test('one partition refuses a record while the others store theirs, and its dead letter can be resent', async () => {
  if (!(await isReady())) return;
  const edge = await Edge.start('refusals', 1, { 'max.message.bytes': 20_000, 'cleanup.policy': 'compact' });
  const odd = new Map<number, object>([
    [77, { value: `${MARKER}77`.padEnd(30_000) }],
    [310, { key: null }],
  ]);
  losses.share = 0.1;
  await Promise.all([
    edge.produce(
      () => edge.count >= 1000,
      (n) => odd.get(n) ?? {},
    ),
    nodes[0].end('SIGKILL').then(() => nodes[0].start()),
  ]);
  assert.is((await drained(edge.address)).dead, 2);
  assert.is((await edge.check([77, 310])).duplicates, 0);
  const { letters } = (await ask(edge.address, '/dead-letters')).body;
  assert.equal(
    letters.map(({ status }) => status),
    ['MESSAGE_TOO_LARGE', 'INVALID_RECORD'],
  );
  await kafka.configure(edge.topic, {});
  await until(async () => {
    await ask(edge.address, '/retry-dead', 'POST');
    return (await drained(edge.address)).resent === 2;
  });
  assert.is((await kafka.read(edge.topic)).length, edge.count);
});

test.run();
