// Every node refuses a client that one node refuses, although each node has its own files.
import { copyFileSync, cpSync, readFileSync, writeFileSync } from 'node:fs';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../src/client/client.ts';
import { withClient } from '../support/clients.ts';
import { type ClusterNode, TestCluster } from '../support/cluster.ts';
import { type Credential, Credentials, isAccepted } from '../support/credentials.ts';
import { endAll, run, until } from '../support/sidecar.ts';

const test = suite('cluster/revocations');
test.after.each(endAll);

type Three = readonly [ClusterNode, ClusterNode, ClusterNode];

async function authority(nodes: number): Promise<Credentials> {
  const files = new Credentials();
  await files.run('certs init --name ca-host');
  for (let n = 1; n <= nodes; n++) await files.run(`certs issue server n${n}`);
  return files;
}

/** Resolves when the client has connected. `ended` then resolves with the error that ends its subscription. */
async function follow({ address }: ClusterNode, credential: Credential): Promise<{ ended: Promise<string> }> {
  const client = await connect({ address, ...credential });
  const reading = async (): Promise<string> => {
    for await (const _ of client.subscribe('default'));
    return '';
  };
  return {
    ended: reading()
      .catch((error: Error) => error.message)
      .finally(() => client.close().catch(() => {})),
  };
}

test('revocations reach running, stopped and new nodes, and outlast the node that they came from', async () => {
  const files = await authority(4);
  const revoked = [await files.certificate('app'), await files.token('app')];
  const others = [
    await files.certificate('other'),
    await files.token('other'),
    await files.token('elsewhere'),
  ];
  for (const n of [1, 2, 3, 4]) {
    cpSync(files.path(`certs/n${n}`), files.path(`n${n}`), { recursive: true });
    copyFileSync(files.path('tokens.csv'), files.path(`n${n}/tokens.csv`));
  }
  const args = (n: number): string[] => [
    '--tls-dir',
    files.path(`n${n}`),
    '--tokens',
    files.path(`n${n}/tokens.csv`),
  ];
  const cluster = await TestCluster.prepare(4, { expect: 3, args });
  const [n1, n2, n3, n4] = cluster.nodes as readonly [...Three, ClusterNode];
  await Promise.all([n1, n2, n3].map((node) => node.start()));
  const accepted = (node: ClusterNode, clients: Credential[]): Promise<boolean[]> =>
    Promise.all(clients.map((client) => isAccepted(node.address, client)));
  await n3.end();
  const readers = await Promise.all(revoked.map((client) => follow(n2, client)));

  const tokens = files.path('n1/tokens.csv');
  writeFileSync(tokens, readFileSync(tokens, 'utf8').replace(/.*elsewhere.*\n/, ''));
  await files.run('token revoke app --tokens n1/tokens.csv');
  await files.run('certs revoke app');
  copyFileSync(files.path('certs/crl.pem'), files.path('n1/crl.pem'));
  await until(async () => (await accepted(n2, revoked)).join() === 'false,false');
  for (const { ended } of readers) assert.match(await ended, /revoked|no longer valid/);
  assert.equal(await accepted(n2, others), [true, true, true], 'the absence of a token is not shared');

  // Only n2 knows of the revocations now, and only from its data directory.
  await Promise.all([n1.end(), n2.end()]);
  const isListening = until(() => isAccepted(n2.address, others[0]!).catch(() => false));
  await Promise.all([n2.start(), isListening.then(() => n3.start())]);
  await n4.start();
  for (const node of [n2, n3, n4]) {
    assert.equal(await accepted(node, [...revoked, ...others]), [false, false, true, true, true], node.name);
  }
  for (const { log } of [n3, n4]) {
    assert.match(log, '"revocations received"');
    assert.not.match(
      log,
      /"node connected"[\s\S]*"revocations received"/,
      'it asks before it opens its port',
    );
  }
  // The name of the client is not revoked.
  await files.run('certs issue client app --force');
  assert.ok(await isAccepted(n2.address, revoked[0]!));
});

test('reissuing the certificates of all nodes under load fails no append', async () => {
  const files = await authority(3);
  const app = await files.certificate('app');
  const cluster = await TestCluster.start(3, { args: (n) => ['--tls-dir', files.path(`certs/n${n}`)] });
  await cluster.voters('default', 3);
  await withClient({ address: cluster.addresses, ...app }, async (client) => {
    let isDone = false;
    let count = 0;
    // HTTP clients do not retry, and two of the nodes forward their requests to the leader.
    const append = async ({ address }: ClusterNode): Promise<void> => {
      for (; !isDone; count++) {
        const request = { method: 'POST', headers: { 'content-type': 'text/plain' }, body: 'x' };
        const response = await fetch(`http://${address}/v1/logs/default/records`, request);
        const text = await response.text();
        assert.ok(response.ok, text);
      }
    };
    const appendMore = async (): Promise<void> => {
      const goal = count + 200;
      await until(() => count >= goal);
    };
    const reissue = async (): Promise<void> => {
      await appendMore();
      const notes: string[] = [];
      // Each node reconnects while the nodes after it still show their old certificates.
      for (const node of cluster.nodes) {
        const args = ['certs', 'issue', 'server', node.name, '--force', '--dir', files.path('certs')];
        notes.push((await run(args)).stderr);
        await until(() => node.log.includes('"old certificate no longer in use"'));
        await appendMore();
      }
      for (const note of notes) await files.run(/sidelog (certs revoke \w+)/.exec(note)![1]!);
      await until(() =>
        cluster.nodes.every(({ log }) => log.includes('"authorities or revocations changed"')),
      );
      await appendMore();
    };
    await Promise.all([...cluster.nodes.map(append), reissue().finally(() => (isDone = true))]);
    assert.is((await client.produce('default', { value: 'last' })).baseOffset, count);
  });
  for (const { log } of cluster.nodes) assert.not.match(log, 'the certificate does not name');
});

test('an empty node without a policy joins only if a member has none, and status shows that member', async () => {
  const files = new Credentials();
  writeFileSync(files.path('policy.csv'), 'p, local, *, admin\n');
  const policy = ['--policy', files.path('policy.csv')];
  const [n1, n2, n3] = (await TestCluster.prepare(3, { expect: 1 })).nodes as Three;
  await n1.start(policy);
  await n2.says(/the members have a --policy, and this node has none/);
  await n2.start(policy);

  await n2.end();
  await n2.start();
  await until(() => n1.log.includes('its --policy is not set, but set here'));
  const { stdout } = await run(['cluster', 'status', '--to', n1.address]);
  assert.match(stdout, 'its --policy is not set, but set on n1');
  await n3.start();
});

test.run();
