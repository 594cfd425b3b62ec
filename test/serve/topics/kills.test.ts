// Real servers are killed while plain logs grow under idempotent producers. SEED selects the victims and the delays.
import { connect } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { PRODUCE } from '../../../src/kafka/requests/produce.ts';
import { encodeBatch } from '../../kafka/support/batches.ts';
import { KafkaClient } from '../../kafka/support/client.ts';
import { ClusterNode, TestCluster } from '../../support/cluster.ts';
import { Prng } from '../../support/prng.ts';
import { endAll, freeAddress, until } from '../../support/sidecar.ts';
import { TopicUser } from './support.ts';

const SEED = Number(process.env['SEED'] ?? 1);
const ROUNDS = 15;
const PARTITIONS = 3;
const WAIT_MS = 60_000;
const TRANSIENT: readonly number[] = [
  KafkaCode.UNKNOWN_TOPIC_OR_PARTITION,
  KafkaCode.NOT_LEADER_OR_FOLLOWER,
  KafkaCode.REQUEST_TIMED_OUT,
];

const test = suite(`serve/topics/kills (SEED=${SEED})`);
test.after.each(endAll);

/** Appends 0, 1, 2 and so on to one partition, through each node in turn. Resolves with the acknowledged values. */
async function produce(
  nodes: readonly ClusterNode[],
  name: string,
  index: number,
  stop: AbortSignal,
): Promise<string> {
  const values: number[] = [];
  let attempts = 0;
  const isStored = async (): Promise<boolean> => {
    const [host, port] = nodes[attempts++ % nodes.length]!.address.split(':');
    const client = new KafkaClient(connect(Number(port), host));
    const records = encodeBatch([`${values.length}`], { producerId: 7, epoch: 0, sequence: values.length });
    const topics = [{ name, partitions: [{ index, records }] }];
    const response = await client
      .call(PRODUCE, { transactionalId: '', acks: -1, timeoutMs: 5_000, topics })
      .catch(() => null);
    client.close();
    const result = response?.topics[0]?.partitions[0];
    if (result === undefined || TRANSIENT.includes(result.error)) return false;
    assert.equal(
      [result.error, result.offset],
      [KafkaCode.NONE, values.length],
      `${name}/${index}: ${result.message}`,
    );
    return true;
  };
  while (!stop.aborted) {
    for (const endMs = Date.now() + WAIT_MS; !(await isStored()); await delay(20))
      assert.ok(Date.now() < endMs, `${name}/${index} accepts no record`);
    values.push(values.length);
  }
  return values.join();
}

async function growUnderKills(nodes: readonly ClusterNode[]): Promise<void> {
  const prng = new Prng(SEED);
  const states: unknown[] = [];
  let growthMs = 0;
  await Promise.all(nodes.map((node) => node.start(['--kafka'])));
  for (let round = 0; round <= ROUNDS; round++) {
    const [name, via, stop] = [`t${round}`, prng.pick(nodes), new AbortController()];
    const user = new TopicUser(via.server!);
    const ask = (method: string, body?: object): Promise<Record<string, unknown>> =>
      until(async () => {
        const response = await user.http(method, `logs/${name}`, body);
        return response.status < 300 && response;
      }, WAIT_MS);
    const { logUid } = await ask('PUT', { replication: round % 3 === 2 ? 1 : nodes.length });
    await user.lines(`position put ${name} billing 0`);
    const producing = Promise.all(
      Array.from({ length: PARTITIONS }, (_, index) => produce(nodes, name, index, stop.signal)),
    );
    await until(async () => (await ask('GET'))['committedEnd'] !== 0);
    const startMs = performance.now();
    const growing = user
      .http('PATCH', `logs/${name}`, { partitions: PARTITIONS, convert: true })
      .catch(() => null);
    // The first round measures how long a growth takes.
    if (round > 0) {
      await delay((prng.next(100) / 100) * growthMs);
      const victims = prng.pick([[via], [prng.pick(nodes)], nodes]);
      await Promise.all(victims.map((node) => node.end('SIGKILL')));
      await Promise.all(victims.map((node) => node.start(['--kafka'])));
      states.push((await ask('GET'))['partitions'] ?? 'plain');
    }
    await growing;
    growthMs ||= performance.now() - startMs;
    await ask('PATCH', { partitions: PARTITIONS, convert: true });
    stop.abort();
    const acknowledged = await producing;
    assert.equal(await user.contents(name), acknowledged, name);
    assert.is((await user.http('GET', `logs/${name}.p0`))['logUid'], logUid);
    assert.match((await user.lines(`position list ${name}.p0`)).join(), 'billing');
  }
  console.log(
    `# a growth took ${growthMs.toFixed(0)} ms; the counts after the kills were ${states.join(' ')}`,
  );
}

test('a single node has each acknowledged record once', async () => {
  await growUnderKills([new ClusterNode('n1', await freeAddress(), [])]);
});

test('a cluster has each acknowledged record once', async () => {
  await growUnderKills((await TestCluster.prepare(3)).nodes);
});

test.run();
