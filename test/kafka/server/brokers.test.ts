// `--kafka-brokers cluster` in real processes: TLS, other hosts, shutdown and recovery.
import { readFileSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { untilHealthy } from '../../releases/release.ts';
import { AUTHORITY, Pki, SERVER } from '../../support/authority.ts';
import { TestCluster } from '../../support/cluster.ts';
import { canIsolate, Network } from '../../support/network.ts';
import { endAll, hasProgram, run, skipUnless, temporaryFolder, until } from '../../support/sidecar.ts';
import { KafkaClient } from '../support/client.ts';
import { connectTo, serveKafka, untilLogged } from '../support/server.ts';

const test = suite('kafka/server/brokers');
test.after.each(endAll);

async function brokersOf(client: KafkaClient): Promise<string[]> {
  return (await client.metadata([])).brokers.map(({ host, port }) => `${host}:${port}`).sort();
}

async function untilListed(client: KafkaClient, addresses: readonly string[]): Promise<void> {
  await until(async () => (await brokersOf(client)).join() === [...addresses].sort().join());
}

test("a TLS client that dials an advertised name sees every node, and a sidecar's client sees one", async () => {
  if (!skipUnless(hasProgram('openssl'), 'needs openssl')) return;
  const pki = new Pki();
  pki.issue('ca', 'ca', AUTHORITY);
  pki.issue('server', 'ca', `${SERVER},DNS:n1.example`);
  const addressOf = (number: number): string => `n${number}.example:9092`;
  const common = [...pki.showing('server'), '--kafka'];
  const { nodes } = await TestCluster.start(3, {
    args: (number) => [...common, '--kafka-advertise', addressOf(number)],
  });
  const tls = { ca: readFileSync(pki.path('ca.pem')), servername: 'n1.example' };
  await untilListed(await KafkaClient.connect(nodes[0].address, tls), [1, 2, 3].map(addressOf));
  assert.equal(await brokersOf(await connectTo(nodes[0].server)), [nodes[0].address]);
});

test('a draining node keeps sending records to a client that knows other brokers', async () => {
  const cluster = await TestCluster.start(3, { args: () => ['--kafka', '--drain', '10m'] });
  const [node] = cluster.nodes;
  const unixSocket = join(temporaryFolder(), 'socket');
  await node.end();
  const server = await node.start(['--unix-socket', unixSocket]);
  await untilHealthy(cluster);
  const client = await connectTo(server, 'orders');
  await untilListed(
    client,
    cluster.nodes.map(({ address }) => address),
  );
  await until(async () => (await client.produce('orders', ['a'])).error === 0);
  // This client sees only its sidecar, so the node waits for its commit.
  const local = new KafkaClient(connect(unixSocket));
  await until(async () => (await local.fetch('orders', 0)).values.length > 0);
  const ending = node.end();
  await untilLogged(server, 'stopping');
  assert.equal(
    [(await client.fetch('orders', 0)).values[0], (await local.fetch('orders', 0)).values],
    ['a', []],
  );
  local.close();
  await ending;
});

test('a node that is recovered alone forgets the other brokers', async () => {
  const cluster = await TestCluster.start(3, { args: () => ['--kafka'] });
  const [{ server, dataDir }] = cluster.nodes;
  await untilListed(
    await connectTo(server),
    cluster.nodes.map(({ address }) => address),
  );
  await cluster.stopAll();
  const { code, stderr } = await run(['recover', '--accept-loss', '--data-dir', dataDir]);
  assert.is(code, 0, stderr);
  const recovered = await cluster.nodes[0].start();
  assert.equal(await brokersOf(await connectTo(recovered)), [recovered.address]);
});

test('a single node lists itself, and an address that no client can use is refused', async () => {
  const server = await serveKafka();
  assert.equal(await brokersOf(await connectTo(server)), [server.address]);
  const place = ['--listen', '127.0.0.1:0', '--data-dir', temporaryFolder()];
  const { stderr } = await run(['serve', ...place, '--kafka', '--kafka-advertise', 'a b:1']);
  assert.match(stderr, '--kafka-advertise a b:1');
});

test('behind published ports, a node without the setting is not listed, and warns once', async () => {
  if (!skipUnless(canIsolate(), 'needs network namespaces')) return;
  const network = new Network();
  const secret = join(temporaryFolder(), 'secret');
  writeFileSync(secret, '5e'.repeat(32));
  const hosts = [0, 1, 2].map((i) => network.addHost([`n${i}`]));
  const published = await Promise.all(hosts.map((host) => network.publish(host, 8400)));
  const common = [
    '--cluster-secret-file',
    secret,
    '--join',
    'n0:8400,n1:8400,n2:8400',
    '--bootstrap-expect',
    '3',
  ];
  const servers = await Promise.all(
    hosts.map(({ runOptions }, i) => {
      const names = ['--node-name', `n${i}`, '--private-network', `n${i}`, '--kafka-advertise', published[i]];
      const args = [...common, ...names, '--kafka-brokers', i < 2 ? 'cluster' : 'self'];
      return serveKafka(args, { listen: '0.0.0.0:8400', ...runOptions });
    }),
  );
  await untilListed(await KafkaClient.connect(published[0]), published.slice(0, 2));
  for (let i = 0; i < 2; i++)
    assert.equal(await brokersOf(await KafkaClient.connect(published[2])), [published[2]]);
  await Promise.all(servers.map((server) => server.end('SIGTERM')));
  const counts = servers.map(({ output }) => output.stderr.split('kafka client sees one broker').length - 1);
  assert.equal(counts, [0, 0, 1]);
});

test.run();
