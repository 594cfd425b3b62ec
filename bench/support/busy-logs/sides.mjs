// Starts the systems of bench/busy-logs.mjs, and creates their logs. Each side has a `label`, its `ports`,
// `connect(port)`, `leaders()` with the index of each log's leader among the ports, `cpuUs()`, `counters()` and
// `end()`.
import { setTimeout as delay } from 'node:timers/promises';
import { journalCounts } from '../journal-metrics.mjs';
import { createReplicated, NatsConnection } from '../nats.mjs';
import { Cluster, startNode } from '../nodes.mjs';
import { dial } from '../queues/line.mjs';
import { startJetStream, startRedis } from '../systems.mjs';
import { jetStreamClient, redisClient, sidelogClient } from './clients.mjs';
import { MeteredProcesses } from './metered-processes.mjs';

const CREATIONS_AT_ONCE = 16;
const ATTEMPTS_MAX = 100;

export async function sidelogSide({ processes, isCloud, nodeCount, logs }, label, build) {
  const metered = new MeteredProcesses(processes, isCloud);
  const cluster = nodeCount === 1 ? null : await Cluster.start(metered, { build });
  const system = cluster ?? (await startNode(metered, { build }));
  const addresses = cluster?.addresses ?? [system.address];
  await forEachLog(logs, (log) => createLog(addresses[0], log));
  return {
    label,
    hasTerms: true,
    ports: addresses.map((address) => Number(address.split(':')[1])),
    connect: sidelogClient,
    leaders: () => (cluster === null ? logs.map(() => 0) : clusterLeaders(cluster, logs)),
    counters: async () => ({ ...(await metered.usage()), ...(await journalCounts(addresses)) }),
    cpuUs: metered.cpuUs,
    end: () => system.end(),
  };
}

export async function redisSide({ processes, isCloud, logs }, program) {
  const metered = new MeteredProcesses(processes, isCloud);
  const redis = await startRedis(metered, program);
  const ports = await redis.ports();
  const leaders = () => logs.map(() => 0);
  return {
    ...redis,
    ports,
    connect: redisClient,
    leaders,
    cpuUs: metered.cpuUs,
    counters: () => metered.usage(),
  };
}

export async function jetStreamSide({ processes, isCloud, nodeCount, logs }, program) {
  const metered = new MeteredProcesses(processes, isCloud);
  const jetStream = await startJetStream(metered, program, true, nodeCount);
  const ports = await jetStream.ports();
  // Creating a stream that exists changes nothing, and reports its leader.
  const leaderOf = async (name) => {
    const subject = `$JS.API.STREAM.CREATE.${name}`;
    const settings = { name, storage: 'file', num_replicas: nodeCount };
    if (nodeCount > 1) return ports.indexOf(await createReplicated(ports, subject, settings));
    const connection = new NatsConnection(dial(ports[0]));
    const [response] = await connection.request(subject, JSON.stringify(settings));
    connection.close();
    if (response.includes('"error"')) throw new Error(response);
    return 0;
  };
  const leaders = () => forEachLog(logs, leaderOf);
  await leaders();
  return {
    ...jetStream,
    ports,
    connect: jetStreamClient,
    leaders,
    cpuUs: metered.cpuUs,
    counters: () => metered.usage(),
  };
}

/** Resolves with the results in the order of `logs`. */
async function forEachLog(logs, work) {
  const results = [];
  const entries = logs.entries();
  const lane = async () => {
    for (const [index, log] of entries) results[index] = await work(log);
  };
  await Promise.all(Array.from({ length: CREATIONS_AT_ONCE }, lane));
  return results;
}

async function createLog(address, log) {
  for (let attempt = 1; ; attempt++) {
    const response = await fetch(`http://${address}/v1/logs/${log}`, { method: 'PUT', body: '{}' });
    const text = await response.text();
    if (response.ok) return;
    if (attempt === ATTEMPTS_MAX) throw new Error(`the log ${log} was not created: ${text}`);
    await delay(200);
  }
}

async function clusterLeaders(cluster, logs) {
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    await cluster.settled();
    const leaders = new Map((await cluster.status()).logs.map(({ name, leader }) => [name, leader]));
    if (logs.every((log) => leaders.get(log))) return logs.map((log) => Number(leaders.get(log)[1]));
    await delay(200);
  }
  throw new Error('some logs have no leader');
}
