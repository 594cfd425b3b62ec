// The sidelog servers of a benchmark: a single node, or three on this host as one cluster.
import { randomBytes } from 'node:crypto';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { cpuMicroseconds, freeAddress, product } from './processes.mjs';

/** Resolves with the server's process, port and address. `end` stops it and removes its data. */
export async function startNode(processes, options = {}) {
  const { flags = [], data = processes.newFolder(), build = product, preload } = options;
  const program = preload === undefined ? [build] : ['--require', preload, build];
  const own = ['--data-dir', data, '--listen', '127.0.0.1:0', '--log-level', 'error'];
  const server = await processes.serve([...program, 'serve', ...own, ...flags]);
  const end = async () => {
    await processes.stop(server);
    rmSync(data, { recursive: true });
  };
  return { ...server, data, address: `127.0.0.1:${server.port}`, end };
}

export class Cluster {
  #processes;
  #program;
  #network;
  #flags;
  #folder;
  #nodes = [];
  #secret;
  addresses = [];

  /** With a `network` (test/chaos/hosts.mjs), each node runs in its own namespace. */
  static async start(processes, { build = product, preload, network, flags = [] } = {}) {
    const cluster = new Cluster();
    cluster.#processes = processes;
    cluster.#program = preload === undefined ? [build] : ['--require', preload, build];
    cluster.#network = network;
    cluster.#flags = flags;
    cluster.#folder = processes.newFolder();
    cluster.#secret = join(cluster.#folder, 'secret');
    writeFileSync(cluster.#secret, randomBytes(32).toString('hex'));
    const addressOf = (i) => (network === undefined ? freeAddress() : `${network.address(i + 1)}:8400`);
    cluster.addresses = await Promise.all([0, 1, 2].map(addressOf));
    await Promise.all([0, 1, 2].map((i) => cluster.begin(i)));
    await cluster.settled();
    return cluster;
  }

  async begin(i) {
    const args = [
      ...[...this.#program, 'serve', '--node-name', `n${i}`, '--data-dir', this.dataDirectory(i)],
      ...['--listen', this.addresses[i], '--log-level', 'error', '--cluster-secret-file', this.#secret],
      ...['--join', this.addresses.join(), '--bootstrap-expect', '3', ...this.#flags],
      ...(this.#network === undefined ? [] : ['--allow-plaintext', '--allow-anonymous', '--http-open']),
    ];
    this.#nodes[i] = await this.#processes.serve(args, this.#network?.on(i + 1, []));
  }

  dataDirectory(i) {
    return join(this.#folder, `n${i}`);
  }

  async stop(i) {
    await this.#processes.stop(this.#nodes[i]);
  }

  async end() {
    await this.#processes.stop(...this.#nodes);
    rmSync(this.#folder, { recursive: true });
  }

  async kill(i) {
    const { child } = this.#nodes[i];
    const ended = new Promise((resolve) => child.once('exit', resolve));
    child.kill('SIGKILL');
    await ended;
  }

  async stall(i, ms) {
    this.#nodes[i].child.kill('SIGSTOP');
    await delay(ms);
    this.#nodes[i].child.kill('SIGCONT');
  }

  async wipe(i) {
    await this.kill(i);
    rmSync(this.dataDirectory(i), { recursive: true });
  }

  port(i) {
    return this.#nodes[i % 3].port;
  }

  /** Seconds of a core that each node has used. Linux only. */
  get cpuSeconds() {
    return this.#nodes.map((node) => cpuMicroseconds(node) / 1e6);
  }

  async status() {
    for (const address of this.addresses) {
      const answer = await fetch(`http://${address}/cluster`)
        .then((response) => response.json())
        .catch(() => null);
      if (answer?.logs !== undefined) return answer;
    }
    throw new Error('no node answers');
  }

  /** Resolves with the leader of a log when all logs have all their copies, none of them behind. */
  async settled(log = 'default') {
    for (;;) {
      const { logs } = await this.status();
      const isWell = logs.every(
        ({ copies, replicas }) =>
          copies === 3 &&
          replicas.every(
            ({ votes, isAlive, behind }) => votes && isAlive && behind !== null && behind < 1000,
          ),
      );
      const leader = logs.find(({ name }) => name === log)?.leader;
      if (isWell && leader) return Number(leader[1]);
      await delay(50);
    }
  }
}
