// A forward to Apache Kafka: how fast a backlog of 100-byte records with keys drains into six partitions, beside kcat,
// and the memory that it takes. The edge has a memory budget of 256 MiB. It reads /proc, so it needs Linux.
//
//   node bench/kafka-forward.mjs [--quick] [--case local,delayed]
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { connect as connectTcp, createServer } from 'node:net';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import { freePorts, startBroker } from '../test/external/kafka/broker.mjs';
import { KCAT, loadKafkajs, QUICK_JVM } from '../test/external/kafka/programs.mjs';
import { startNode } from './support/nodes.mjs';
import { product } from './support/processes.mjs';
import { begin, inTurns, report } from './support/rounds.mjs';

const { connect } = createRequire(import.meta.url)(product);
const PARTITIONS = 6;
const ONE_WAY_MS = 50;
const LOOK_MS = 10;
const VALUE = 'v'.repeat(100);

const { values, wanted, processes, rounds } = begin('kafka-forward', ['local', 'delayed']);
const records = values.quick ? 500_000 : 2_000_000;
const [port, controllerPort, farPort] = await freePorts(3);
const link = await startDelayedLink(farPort);
const listeners = (far) => `PLAINTEXT://127.0.0.1:${port},FAR://127.0.0.1:${far}`;
const kafka = await startBroker({
  folder: processes.newFolder(),
  ports: [port, controllerPort],
  jvmOptions: values.quick ? QUICK_JVM : ['-Xmx1G'],
  properties: {
    listeners: `${listeners(farPort)},CONTROLLER://127.0.0.1:${controllerPort}`,
    'advertised.listeners': listeners(link.address().port),
    'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,FAR:PLAINTEXT',
  },
});
const { Kafka, logLevel } = loadKafkajs();
const admin = new Kafka({ brokers: [kafka.address], logLevel: logLevel.NOTHING }).admin();
let topics = 0;

const keyOf = (number) => `key-${number % 1000}`;
const input = join(processes.newFolder(), 'input');
writeFileSync(input, Array.from({ length: records }, (_, i) => `${keyOf(i)}:${VALUE}\n`).join(''));

const SIDES = {
  local: [
    { label: 'a forward', run: (topic) => drain(kafka.address, topic) },
    { label: 'kcat, idempotent', run: produceWithKcat },
  ],
  delayed: [{ label: 'a forward', run: (topic) => drain(`127.0.0.1:${link.address().port}`, topic) }],
};
const TITLES = { local: 'to a broker on this host', delayed: `with a round trip of ${2 * ONE_WAY_MS} ms` };
for (const name of wanted) {
  const results = await inTurns(SIDES[name], { rounds }, ({ run }) => withTopic(run));
  report(
    `${name}: 100-byte records into ${PARTITIONS} partitions, ${TITLES[name]}`,
    results,
    'rps',
    'records/s',
  );
  report(`${name}: the edge's peak memory`, results.slice(0, 1), 'peakMiB', 'MiB');
}
await admin.disconnect();
await kafka.stop();
link.close();

/** Relays connections to `target`, and delays both directions. */
async function startDelayedLink(target) {
  const relay = (from, to) => {
    from.on('data', (chunk) => setTimeout(() => to.write(chunk), ONE_WAY_MS));
    from.on('error', () => {}).on('close', () => to.destroy());
  };
  const server = createServer({ noDelay: true }, (near) => {
    const far = connectTcp({ port: target, host: '127.0.0.1', noDelay: true });
    relay(near, far);
    relay(far, near);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return server;
}

/** Runs one side with a new topic, and checks that the topic then has every record once. */
async function withTopic(run) {
  const topic = `bench-${topics++}`;
  await admin.createTopics({ topics: [{ topic, numPartitions: PARTITIONS }], waitForLeaders: false });
  const sample = await run(topic);
  const stored = (await admin.fetchTopicOffsets(topic)).reduce((sum, { high }) => sum + Number(high), 0);
  if (stored !== records) throw new Error(`the topic has ${stored} records instead of ${records}`);
  await admin.deleteTopics({ topics: [topic] });
  return sample;
}

async function produceWithKcat(topic) {
  const args = ['-P', '-b', kafka.address, '-t', topic, '-K:', '-X', 'enable.idempotence=true', '-l', input];
  await delay(1000);
  const startMs = performance.now();
  await promisify(execFile)(KCAT, args);
  return { rps: (records * 1000) / (performance.now() - startMs) };
}

/** Fills a log, and restarts the edge with a forward. The time runs from the moment at which the edge is ready. */
async function drain(address, topic) {
  const filler = await startNode(processes);
  const client = await connect(filler.address);
  await client.logs.create('out');
  for (let first = 0; first < records; first += 2000) {
    const batch = (offset) =>
      Array.from({ length: 100 }, (_, i) => ({ key: keyOf(offset + i), value: VALUE }));
    await Promise.all(Array.from({ length: 20 }, (_, i) => client.produce('out', batch(first + 100 * i))));
  }
  await client.close();
  await processes.stop(filler);
  const flags = ['--memory-budget', '256MiB', '--forward', `out=kafka://${address}/${topic}`];
  const edge = await startNode(processes, { data: filler.data, flags });
  const startMs = performance.now();
  const watcher = await connect(edge.address);
  while ((await watcher.forwards.status('out')).sent < records) await delay(LOOK_MS);
  const rps = (records * 1000) / (performance.now() - startMs);
  const peakMiB =
    Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${edge.child.pid}/status`, 'utf8'))[1]) / 1024;
  await watcher.close();
  await edge.end();
  return { rps, peakMiB };
}
