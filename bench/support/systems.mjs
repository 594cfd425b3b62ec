// The systems that are compared, each with a label, its kind, the ports for a client, and `end`.
// Redis and NATS are no dependencies of sidelog: they take part when their paths are given.
import { execFileSync } from 'node:child_process';
import { rmSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { Cluster, startNode } from './nodes.mjs';
import { freeAddress } from './processes.mjs';

/** One node of sidelog, and Redis with a sync before each reply. */
export async function singleNodes(processes, { redis }) {
  const node = await startNode(processes);
  const sidelog = { label: 'sidelog', kind: 'sidelog', ports: async () => [node.port], end: node.end };
  return redis === undefined ? [sidelog] : [sidelog, await startRedis(processes, redis)];
}

/** Three nodes of sidelog, and three of JetStream: with a sync before each ack, and with its default. */
export async function clusters(processes, { nats }) {
  const cluster = await Cluster.start(processes);
  const ports = async () => [cluster.port(await cluster.settled())];
  const sidelog = { label: 'sidelog', kind: 'sidelog', ports, end: () => cluster.end() };
  if (nats === undefined) return [sidelog];
  return [sidelog, await startJetStream(processes, nats, true), await startJetStream(processes, nats, false)];
}

export async function startRedis(processes, program) {
  const data = processes.newFolder();
  const port = portOf(await freeAddress());
  const server = processes.start(program, [
    ...[
      '--bind',
      '127.0.0.1',
      '--port',
      port,
      '--dir',
      data,
      '--appendonly',
      'yes',
      '--appendfsync',
      'always',
    ],
    // Snapshots and rewrites would run in the background, also in the turns of the others.
    ...['--save', '', '--auto-aof-rewrite-percentage', '0'],
  ]);
  await listening(port);
  const label = `Redis ${versionOf(program)}, appendfsync always`;
  return {
    label,
    kind: 'redis',
    pid: server.child.pid,
    ports: async () => [port],
    end: ending(processes, [server], data),
  };
}

export async function startJetStream(processes, program, syncs, nodeCount = 3) {
  const data = processes.newFolder();
  const addresses = await Promise.all(Array.from({ length: 2 * nodeCount }, freeAddress));
  const ports = addresses.slice(0, nodeCount).map(portOf);
  const routes = addresses.slice(nodeCount).map((address) => `nats://${address}`);
  const servers = routes.map((route, i) => {
    const settings = join(data, `n${i}.conf`);
    const sync = syncs ? ', sync_interval: always' : '';
    writeFileSync(settings, `jetstream { store_dir: ${JSON.stringify(join(data, `n${i}`))}${sync} }\n`);
    return processes.start(program, [
      ...['-c', settings, '-n', `n${i}`, '-a', '127.0.0.1', '-p', ports[i]],
      ...(nodeCount > 1 ? ['--cluster_name', 'bench', '--cluster', route, '--routes', routes.join()] : []),
    ]);
  });
  await Promise.all(ports.map(listening));
  return {
    label: `JetStream ${versionOf(program)}, ${syncs ? 'sync always' : 'default'}`,
    kind: 'jetstream',
    ports: async () => ports,
    // What it has left unsynced must not be in the way of the others.
    afterTurn: syncs ? undefined : () => execFileSync('sync', ['-f', data]),
    end: ending(processes, servers, data),
  };
}

function ending(processes, servers, data) {
  return async () => {
    await processes.stop(...servers);
    rmSync(data, { recursive: true });
  };
}

function portOf(address) {
  return address.split(':')[1];
}

export function versionOf(program) {
  return /\d+\.\d+\.\d+/.exec(execFileSync(program, ['--version'], { encoding: 'utf8' }))[0];
}

export async function listening(port) {
  for (let attempt = 0; attempt < 400; attempt++) {
    const socket = connect({ port, host: '127.0.0.1' });
    const isUp = await new Promise((is) => socket.on('connect', () => is(true)).on('error', () => is(false)));
    socket.destroy();
    if (isUp) return;
    await delay(50);
  }
  throw new Error(`nothing listens at port ${port}`);
}
