// What opens the port for a client opens nothing between nodes; a node is the one that its certificate names; and
// certificates change while the cluster works.
import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import type { JoinQuestion } from '../../src/node/cluster/ports.ts';
import { channelOf, dialer } from '../../src/wiring/peering.ts';
import { askStranger } from '../../src/peers/stranger.ts';
import { Trust } from '../../src/tls/trust.ts';
import { Turn } from '../../src/tls/turn.ts';
import { TestCluster } from '../support/cluster.ts';
import type { ClusterNode } from '../support/cluster.ts';
import { endAll, run, temporaryFolder, until } from '../support/sidecar.ts';

const test = suite('cluster/who-is-who');
test.after(endAll);

const cwd = temporaryFolder();
const dirs = ['certs', 'certs/n2', 'certs/n3'].map((dir) => join(cwd, dir));

async function certs(...args: string[]): Promise<void> {
  const { code, stderr } = await run(['certs', ...args], { cwd });
  assert.is(code, 0, stderr);
}

const NODE = { nodeId: 'ab'.repeat(16), name: 'n9', address: 'n9:1', zone: '', version: '9', activeVersionMax: 1, role: 'server' };

/** Asks a node whether it may join, with a certificate of the cluster's authority; resolves with the answer or why there is none. */
async function mayJoin(address: string, files: string, name: string, node: object = NODE): Promise<string> {
  const authority = new X509Certificate(readFileSync(join(dirs[0]!, 'ca.pem')));
  const [cert, key] = [`${files}.pem`, `${files}-key.pem`].map((file) => readFileSync(join(dirs[0]!, file)));
  const tls = { value: { cert, key, trust: new Trust([], [authority], new Set()) } };
  const trust = { secret: Buffer.from('5e'.repeat(32)), tls } as unknown as Parameters<typeof channelOf>[0];
  const question = { kind: 'join', node } as JoinQuestion;
  const asking = askStranger(dialer(trust, new Turn(), (connection) => channelOf(trust, connection)), address, 0, Buffer.from(JSON.stringify(question)), {
    nodeId: 'ab'.repeat(16), introduction: { name, starts: ['cd'.repeat(16)] }, secret: trust.secret, timeoutMs: 5000,
    nonce: Buffer.alloc(32, 7), needsCertificate: true, nowMs: 0,
  });
  return asking.answer.then(String, (error: Error) => error.message);
}

const statesAt = (node: ClusterNode): Promise<string[]> => node.ask(async (client) => (await client.describeCluster()).nodes.map(({ node: name, state }) => `${name} ${state}`).sort());

test('certificates say which node is there, change while it works, and end with the connections of the one that they were taken from', async () => {
  await certs('init', '--name', 'n1', '--host', '127.0.0.1');
  for (const name of ['n2', 'n3', 'n9']) await certs('issue', 'server', name, '--host', '127.0.0.1');
  const cluster = await TestCluster.start(3, { args: (number) => ['--tls-dir', dirs[number - 1]!] });
  await cluster.voters('default', 3);
  const { address } = cluster.nodes[0]!;

  assert.match(await mayJoin(address, 'client', 'root'), 'the certificate does not name the node');
  assert.match(await mayJoin(address, 'n9/server', 'n2'), 'the certificate does not name the node');
  assert.match(await mayJoin(address, 'n9/server', 'n9', { ...NODE, name: 'n2' }), 'only as the one that it has proved to be');

  // As a newer version may say it: what cannot be read must not get into the catalog, or nobody could go on.
  assert.match(await mayJoin(address, 'n9/server', 'n9', { ...NODE, role: 'watcher' }), 'field role is missing or wrong');
  await cluster.nodes[1]!.ask((client) => client.logs.create('orders'));

  await certs('renew');
  await until(() => cluster.nodes.every(({ log }) => log.includes('certificate renewed')));
  await until(async () => (await statesAt(cluster.nodes[0]!)).join() === 'n1 alive,n2 alive,n3 alive');

  await certs('revoke', 'n3');
  const parted = /"no connection between nodes","peer":"n3"[^\n]*the certificate does not name/;
  await until(() => cluster.nodes.slice(0, 2).every(({ log }) => parted.test(log)));
  assert.match(cluster.nodes[0]!.log, '"event":"authorities or revocations changed"');
  await Promise.all(cluster.nodes.map((node) => node.end()));
});

test('a node that still waits for its cluster takes other certificates, too', async () => {
  const { nodes } = await TestCluster.prepare(3, { args: () => ['--tls-dir', dirs[0]!] });
  const said = nodes[0]!.says(/certificate renewed/).then(() => true);
  const pause = (): Promise<boolean> => new Promise((resolve) => setTimeout(resolve, 1500, false));
  do await certs('renew'); while (!(await Promise.race([said, pause()])));
});

test('a node whose host was renamed goes on under its new name', async () => {
  const cluster = await TestCluster.start(3);
  await cluster.voters('default', 3);
  const node = cluster.nodes[2]!;
  await node.end();
  await node.start(['--node-name', 'renamed']);
  await until(async () => (await statesAt(cluster.nodes[0]!)).includes('renamed alive'));
  await Promise.all(cluster.nodes.map((each) => each.end()));
});

test('the local user, who may do everything as a client, is no node', async () => {
  const { nodes: [node] } = await TestCluster.start(1);
  const trust = { secret: Buffer.alloc(0), tls: null };
  const asking = askStranger(dialer(trust, new Turn(), (connection) => channelOf(trust, connection)), node!.address, 0, Buffer.from('{"kind":"look"}'), {
    nodeId: NODE.nodeId, introduction: { name: 'n9', starts: ['cd'.repeat(16)] }, secret: trust.secret, timeoutMs: 5000,
    nonce: Buffer.alloc(32, 7), needsCertificate: false, nowMs: 0,
  });
  assert.match(await asking.answer.then(String, String), 'different cluster secrets');
  await until(() => node!.log.includes('different cluster secrets'));
  await node!.end();
});

test.run();
