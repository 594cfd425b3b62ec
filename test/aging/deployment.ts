// One node or a cluster, with all features enabled, and the HTTP endpoint of its forwards and pushes.
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { type Client, connect } from '../../src/client/client.ts';
import { KafkaClient } from '../kafka/support/client.ts';
import { TestCluster } from '../support/cluster.ts';
import { BUILT, freeAddress, type Server, serve, temporaryFolder } from '../support/sidecar.ts';
import { PROBE, PROBE_DIR } from './measure.ts';

export const BUDGET_BYTES: number = 256 * 2 ** 20;
export const LINK_SECRET: string = '7a'.repeat(32);

export interface DeploymentOptions {
  readonly nodeCount: number;
  readonly server?: string;
  /** The address of a single node. */
  readonly listen?: string;
  readonly args?: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
}

export interface Deployment {
  readonly servers: readonly Server[];
  readonly linkAddresses: readonly string[];
  /** Each node has one client of each protocol that stays connected. */
  readonly clients: readonly Client[];
  readonly kafkaClients: readonly KafkaClient[];
  /** The rounds that the endpoint has received, by path. */
  readonly delivered: Readonly<Record<string, Set<string>>>;
  /** What each compacted log must contain. */
  readonly table: Map<string, string>;
}

async function startEndpoint(delivered: Deployment['delivered']): Promise<string> {
  const endpoint = createServer((request, response) => {
    request.on('data', (body) => delivered[request.url!]!.add(String(body)));
    request.on('end', () => response.end());
  });
  await once(endpoint.listen(0, '127.0.0.1').unref(), 'listening');
  return `http://127.0.0.1:${(endpoint.address() as AddressInfo).port}`;
}

export async function deploy({
  nodeCount,
  server = BUILT,
  listen,
  args = [],
  env,
}: DeploymentOptions): Promise<Deployment> {
  const folder = temporaryFolder();
  writeFileSync(join(folder, 'links'), `${LINK_SECRET} chat\n`);
  const delivered = { '/hooks': new Set<string>(), '/mail': new Set<string>() };
  const endpoint = await startEndpoint(delivered);
  const linkAddresses = await Promise.all(Array.from({ length: nodeCount }, freeAddress));
  const argsOf = (number: number): string[] => [
    ...['--memory-budget', `${BUDGET_BYTES}B`, '--segment-bytes', '1MiB', '--trash-after', '10s', '--kafka'],
    ...['--link-listen', linkAddresses[number - 1]!, '--link-secret-file', join(folder, 'links')],
    ...['--forward', `hooks=${endpoint}/hooks`, '--forward', 'changes=local://fed-table'],
    ...['--push', `mail/send=${endpoint}/mail`, '--audit-log', join(folder, `audit-${number}`)],
    ...args,
  ];
  const options = { program: [process.execPath, '--require', PROBE, server], env: { ...env, PROBE_DIR } };
  let servers: Server[];
  if (nodeCount === 1) servers = [await serve({ ...options, listen, args: argsOf(1) })];
  else {
    const { nodes } = await TestCluster.prepare(nodeCount, { args: argsOf });
    for (const node of nodes) node.options = options;
    servers = await Promise.all(nodes.map((node) => node.start()));
  }
  const clients = await Promise.all(servers.map(({ address }) => connect(address)));
  const kafkaClients = await Promise.all(servers.map(({ address }) => KafkaClient.connect(address)));
  // The server closes a Kafka connection that sends no first request.
  await Promise.all(kafkaClients.map((kafka) => kafka.metadata([])));
  return { servers, linkAddresses, clients, kafkaClients, delivered, table: new Map() };
}

export async function disconnect({ clients, kafkaClients }: Deployment): Promise<void> {
  for (const kafka of kafkaClients) kafka.close();
  await Promise.all(clients.map((client) => client.close()));
}
