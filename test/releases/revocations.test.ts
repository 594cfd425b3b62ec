// Revocations in a cluster that runs release 0.10 and this build, and after a rollback.
import { copyFileSync, existsSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { TestCluster } from '../support/cluster.ts';
import { Credentials, isAccepted } from '../support/credentials.ts';
import { endAll, until } from '../support/sidecar.ts';
import { testEachRelease } from './release.ts';

const test = suite('releases/revocations');
test.after.each(endAll);

testEachRelease(
  test,
  'upgraded nodes share a revocation beside an old one, which reads their files after a rollback',
  async ({ program }) => {
    const files = new Credentials();
    const [app, other] = [await files.token('app'), await files.token('other')];
    for (const n of [1, 2, 3]) copyFileSync(files.path('tokens.csv'), files.path(`${n}.csv`));
    const cluster = await TestCluster.start(3, {
      program,
      args: (n) => ['--tokens', files.path(`${n}.csv`), '--no-local-identity'],
    });
    const [n1, n2, n3] = cluster.nodes;
    for (const node of [n1, n2]) {
      await node.end();
      node.options = {};
      await node.start();
    }
    await files.run('token revoke app --tokens 1.csv');
    await until(async () => !(await isAccepted(n2.address, app)));
    assert.ok(await isAccepted(n3.address, other));

    await n1.end();
    assert.ok(existsSync(join(n1.dataDir, 'revocations.txt')));
    n1.options = { program };
    await n1.start();
    assert.equal([await isAccepted(n1.address, app), await isAccepted(n1.address, other)], [false, true]);

    await n3.end();
    n3.options = {};
    await n3.start();
    assert.not(await isAccepted(n3.address, app));
  },
  ({ version }) => version === '0.10.0',
);

test.run();
