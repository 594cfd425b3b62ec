// Three of our own servers as one target: a cluster on this host, each node with its folder, its port and its hooks.
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { onExit } from '../engine/ending.ts';
import type { HookName, HookVars, Hooks } from '../engine/hooks.ts';
import { OwnServer } from './own-server.ts';
import type { OwnServerOptions } from './own-server.ts';

const NODES = 3;
/** The test build looks for new cuts every 20 ms. */
const CUT_SEEN_MS = 60;

export interface OwnClusterOptions extends Omit<OwnServerOptions, 'name' | 'port' | 'tls'> {
  readonly ports: readonly number[];
}

/** Free ports for `OwnClusterOptions`. */
export async function freePorts(): Promise<number[]> {
  const servers = Array.from({ length: NODES }, () => createServer());
  await Promise.all(servers.map((server) => new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))));
  const ports = servers.map((server) => (server.address() as AddressInfo).port);
  await Promise.all(servers.map((server) => new Promise((resolve) => server.close(resolve))));
  return ports;
}

export class OwnCluster implements Hooks {
  readonly nodes: readonly OwnServer[];
  private readonly options: OwnClusterOptions;
  private readonly release: () => void;

  constructor(options: OwnClusterOptions) {
    this.options = options;
    const { folder, ports, ...shared } = options;
    mkdirSync(folder, { recursive: true });
    const secret = join(folder, 'secret');
    writeFileSync(secret, `${'5e'.repeat(32)}\n`, { mode: 0o600 });
    const addresses = ports.map((port) => `127.0.0.1:${port}`).join(',');
    const flags = ['--cluster-secret-file', secret, '--join', addresses, '--bootstrap-expect', String(ports.length)];
    flags.push(...(options.flags ?? []));
    this.nodes = ports.map((port, i) => new OwnServer({ ...shared, folder: join(folder, `n${i + 1}`), port, name: `n${i + 1}`, tls: false, flags }));
    // After the nodes, which end first.
    this.release = onExit(() => {
      if (options.isOwned === true) this.remove();
    });
  }

  has(name: HookName): boolean {
    // Every node would need the mirror's flag, and the case restarts only one.
    if (name === 'mirror') return false;
    return name === 'partition' || name === 'heal' ? this.options.isTestBuild : this.nodes[0]!.has(name);
  }

  async run(name: HookName, vars: HookVars): Promise<Record<string, unknown>> {
    const index = Number(vars.node) - 1;
    if (name !== 'partition' && name !== 'heal') return this.nodes[index]!.run(name, vars);
    const { ports } = this.options;
    const isCut = name === 'partition';
    for (const [i, node] of this.nodes.entries()) {
      const cut = i === index ? ports.filter((port) => port !== ports[index]) : [ports[index]];
      node.fault({ cut: isCut ? cut : [] });
    }
    await sleep(CUT_SEEN_MS);
    return {};
  }

  /** They become one cluster by themselves. */
  async start(): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.start()));
  }

  manifest(hooks?: Record<string, unknown>): Record<string, unknown> {
    const [first, ...others] = this.nodes.map((node) => node.manifest(hooks));
    const endpoints = [first!, ...others].flatMap((one) => one.endpoints as object[]).map((endpoint, i) => ({ ...endpoint, node: i + 1 }));
    return { ...first, name: `${first!.name as string}, ${NODES} nodes`, endpoints, features: { ...(first!.features as object), tls: false, peers: true } };
  }

  async destroy(): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.destroy()));
    this.release();
    this.remove();
  }

  private remove(): void {
    rmSync(this.options.folder, { recursive: true, force: true, maxRetries: 10, retryDelay: 20 });
  }
}
