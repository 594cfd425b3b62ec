// A cluster of real sidecars on this host: the built file, started with the flags that a user gives. All of them know the
// same secret and the same addresses.
import type { ChildProcess } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Client } from '../../src/client/client.ts';
import { withClient } from './clients.ts';
import { exitOf, freeAddress, freePort, serve, spawnSidelog, temporaryFolder, until } from './sidecar.ts';
import type { RunOptions, Server } from './sidecar.ts';

/** The helpers watch clusters that may have no leader. */
const MAY_BE_STALE = { linearizable: false };

export interface ClusterOptions {
  /** Nodes that found the cluster: 1, 3 or 5. Default: all. */
  readonly expect?: number;
  /** Further flags of each node. */
  readonly args?: (number: number) => readonly string[];
  /** The build that the nodes run first. Default: this one. */
  readonly program?: readonly string[];
}

/** One node, which may be ended and started again. */
export class ClusterNode {
  readonly name: string;
  readonly address: string;
  dataDir = join(temporaryFolder(), 'data');
  server: Server | null = null;
  /** How its next process is run. */
  options: RunOptions = {};
  readonly #args: readonly string[];

  constructor(name: string, address: string, args: readonly string[]) {
    this.name = name;
    this.address = address;
    this.#args = ['--node-name', name, '--log-format', 'json', ...args];
  }

  /** Resolves when it is ready. */
  async start(extra: readonly string[] = []): Promise<Server> {
    this.server = await serve({ ...this.options, dataDir: this.dataDir, listen: this.address, args: [...this.#args, ...extra] });
    return this.server;
  }

  /** Runs it, and does not wait until it is ready. */
  spawn(extra: readonly string[] = []): ChildProcess {
    const args = ['serve', '--data-dir', this.dataDir, '--listen', this.address, ...this.#args, ...extra];
    return spawnSidelog(args, this.options);
  }

  /** Runs it, ready or not, until it has written something that matches to stderr. */
  async says(pattern: RegExp, extra: readonly string[] = []): Promise<void> {
    const child = this.spawn(extra);
    let output = '';
    child.stderr!.on('data', (chunk: Buffer) => (output += chunk.toString('utf8')));
    await until(() => pattern.test(output), 30_000);
    child.kill('SIGKILL');
    await exitOf(child);
  }

  async end(signal: NodeJS.Signals = 'SIGTERM'): Promise<number | null> {
    const code = await this.server!.end(signal);
    this.server = null;
    return code;
  }

  /** Its disk is gone: the next start is the first one. */
  wipe(): void {
    this.dataDir = join(temporaryFolder(), 'data');
  }

  ask<T>(use: (client: Client) => Promise<T>): Promise<T> {
    return withClient({ address: this.address }, use);
  }

  get log(): string {
    return this.server?.output.stderr ?? '';
  }
}

export class TestCluster {
  readonly nodes: readonly ClusterNode[];
  readonly secret = join(temporaryFolder(), 'secret');

  private constructor(addresses: readonly string[], { expect = addresses.length, args = () => [], program }: ClusterOptions) {
    writeFileSync(this.secret, `${'5e'.repeat(32)}\n`);
    const common = ['--cluster-secret-file', this.secret, '--join', addresses.join(','), '--bootstrap-expect', String(expect)];
    this.nodes = addresses.map((address, i) => new ClusterNode(`n${i + 1}`, address, [...common, ...args(i + 1)]));
    for (const node of this.nodes) node.options = { program };
  }

  /** Nodes that are not started yet. */
  static async prepare(count: number, options: ClusterOptions = {}): Promise<TestCluster> {
    return new TestCluster(await Promise.all(Array.from({ length: count }, freeAddress)), options);
  }

  /** Resolves when all are ready. */
  static async start(count: number, options: ClusterOptions = {}): Promise<TestCluster> {
    const cluster = await TestCluster.prepare(count, options);
    await cluster.startAll();
    return cluster;
  }

  /** Starts every node with these additional flags, and resolves when all are ready. */
  async startAll(extra: readonly string[] = []): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.start(extra)));
  }

  async stopAll(signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    await Promise.all(this.running.map((node) => node.end(signal)));
  }

  get addresses(): string[] {
    return this.nodes.map(({ address }) => address);
  }

  get running(): ClusterNode[] {
    return this.nodes.filter(({ server }) => server !== null);
  }

  /** The node that leads a log, as the nodes say. */
  leaderOf(log: string, among: readonly ClusterNode[] = this.running): Promise<ClusterNode> {
    return until(async () => {
      const descriptions = await Promise.all(among.map((node) => node.ask((client) => client.logs.describe(log, MAY_BE_STALE)).catch(() => null)));
      return among.find(({ name }) => descriptions.some((one) => one?.leader === name));
    }, 20_000);
  }

  /** Resolves when every node counts so many voters of a log. */
  async voters(log: string, count: number): Promise<void> {
    await until(async () => {
      const [node] = this.running;
      const { replicas } = await node!.ask((client) => client.logs.describe(log, MAY_BE_STALE));
      return replicas.filter(({ role }) => role === 'voter').length === count;
    }, 30_000);
  }
}

/** Repeats the transfer until the named node leads the log. */
export async function transferLeader(client: Client, log: string, name: string): Promise<void> {
  await until(async () => (await client.logs.transferLeader(log, name).catch(() => null))?.leader === name, 60_000);
}

/** Free addresses with one port after the other. */
export async function addressesInARow(count: number): Promise<string[]> {
  const first = await freePort(count);
  return Array.from({ length: count }, (_, i) => `127.0.0.1:${first + i}`);
}
