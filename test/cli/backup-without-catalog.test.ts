// A cluster node without a catalog cannot know what its backup lacks.
import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { TestCluster } from '../support/cluster.ts';
import { endAll, run, temporaryFolder, until } from '../support/sidecar.ts';

const test = suite('cli/backup-without-catalog');
test.after.each(endAll);

const backUp = ({ dataDir }) => run(['backup', join(temporaryFolder(), 'new'), '--data-dir', dataDir]);

test('the backup of an empty node that waits for its cluster exits with 1', async () => {
  const [node] = (await TestCluster.prepare(3)).nodes;
  await node.says(/waiting for a cluster/);
  const { code, stderr } = await backUp(node);
  assert.is(code, 1);
  assert.match(stderr, 'has not joined a cluster');
});

test('the backup of a member whose catalog is missing exits with 1', async () => {
  const cluster = await TestCluster.start(3);
  const [node] = cluster.nodes;
  const peers = join(node.dataDir, 'peers.json');
  await until(() => existsSync(peers) && readFileSync(peers, 'utf8').includes('"n2"'));
  await cluster.stopAll();
  const logs = join(node.dataDir, 'logs');
  const isCatalog = (uid) => readFileSync(join(logs, uid, 'log.json'), 'utf8').includes('$cluster');
  rmSync(join(logs, readdirSync(logs).find(isCatalog)), { recursive: true });
  const { code, stderr } = await backUp(node);
  assert.is(code, 1);
  assert.match(stderr, '"$cluster" is missing');
});

test.run();
