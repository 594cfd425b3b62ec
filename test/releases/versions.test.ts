// Which active version a directory has, seen with the real releases: single nodes, backups and foundings.
// The upgrade of a running cluster is in rolling.ts.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { TestCluster } from '../support/cluster.ts';
import { endAll, exitOf, run, serve, temporaryFolder, until } from '../support/sidecar.ts';
import { current, testEachRelease, withClient } from './release.ts';
import {
  activeVersionAt,
  checkNewState,
  checkNotUpgraded,
  checkTurnedAway,
  upgrade,
  writeNewState,
} from './versions.ts';

const test = suite('releases/versions');

test.after.each(endAll);

const newFolder = () => join(temporaryFolder(), 'new');

/** A directory with one record, written by a build. */
async function directoryOf(build) {
  const server = await serve({ program: build.program });
  await withClient(build, server.address, (client) => client.produce('default', { value: 'old' }));
  await server.end();
  return server.dataDir;
}

testEachRelease(
  test,
  'its directory can go back until "upgrade finalize", and not after',
  async (release) => {
    const dataDir = await directoryOf(release);
    const before = await serve({ dataDir });
    await checkNotUpgraded(release, before.address);
    assert.match((await upgrade(before.address)).stderr, /cannot be undone.*--yes/);
    await before.end();
    await (await serve({ dataDir, program: release.program })).end();

    const server = await serve({ dataDir });
    const { stdout } = await upgrade(server.address, '--yes');
    assert.is(stdout, `{"activeVersion":${current.activeVersion},"upgraded":true}\n`);
    await writeNewState(server.address);
    await server.end('SIGKILL');
    await checkTurnedAway(release, dataDir, [['verify']]);
    await checkNewState((await serve({ dataDir })).address);
  },
);

testEachRelease(test, 'a backup carries its version', async (release) => {
  const restoredFrom = async (backup) => {
    const dataDir = newFolder();
    await current.command(['restore', backup, '--data-dir', dataDir]);
    return serve({ dataDir });
  };
  const [older, newer] = [newFolder(), newFolder()];
  await current.command(['backup', older, '--data-dir', await directoryOf(release)]);
  const server = await restoredFrom(older);
  await checkNotUpgraded(release, server.address);

  await current.command(['upgrade', 'finalize', '--yes', '--to', server.address]);
  await writeNewState(server.address);
  await current.command(['backup', newer, '--data-dir', server.dataDir]);
  const refused = await run(['restore', newer, '--data-dir', newFolder()], { program: release.program });
  assert.match(refused.stderr, 'backup.json is of another version');
  await checkNewState((await restoredFrom(newer)).address);

  // A replica that was set aside has a manifest without a version.
  const manifest = join(newer, 'backup.json');
  const { activeVersion: _, ...rest } = JSON.parse(readFileSync(manifest, 'utf8'));
  writeFileSync(manifest, JSON.stringify({ ...rest, format: 1 }));
  assert.is(await activeVersionAt((await restoredFrom(newer)).address), current.activeVersion);
});

testEachRelease(test, 'a new cluster has the version of a release that founds it too', async (release) => {
  const { nodes } = await TestCluster.prepare(3);
  // The lowest node id proposes, so the new build has to have it.
  const { dataDir } = nodes[0];
  await nodes[0].says(/waiting for a cluster/);
  const identity = {
    format: 1,
    nodeId: '00'.repeat(15).concat('01'),
    clusterId: 'c1'.repeat(16),
    startCount: 1,
    fresh: true,
  };
  writeFileSync(join(dataDir, 'node.json'), JSON.stringify(identity));
  nodes[2].options = { program: release.program };
  await Promise.all(nodes.map((node) => node.start()));
  assert.not.match(nodes[0].log, 'joined a cluster');
  await checkNotUpgraded(release, nodes[0].address);
});

testEachRelease(
  test,
  'a node of the newest version that grows lets no release in, and says why',
  async (release) => {
    const { nodes } = await TestCluster.prepare(3);
    const [first, second, third] = nodes;
    const single = await serve({ dataDir: first.dataDir });
    await writeNewState(single.address);
    await single.end();

    third.options = { program: release.program };
    const running = third.spawn();
    await first.says(new RegExp(`the build at ${third.address} is too old to begin a cluster`));
    running.kill('SIGKILL');
    await exitOf(running);
    third.options = {};
    await Promise.all(nodes.map((node) => node.start()));
    await checkNewState(second.address);

    await third.end();
    third.wipe();
    third.options = { program: release.program };
    await third.says(
      new RegExp(`n3 runs \\S+, which is too old for (active )?version ${current.activeVersion}`),
    );
    await until(() => /node not admitted.*too old/.test(first.log + second.log));

    await first.end();
    await current.command(['recover', '--accept-loss', '--data-dir', first.dataDir]);
    await checkTurnedAway(release, first.dataDir);
  },
);

test('no command mends or copies a directory of a newer build', async () => {
  const dataDir = await directoryOf(current);
  writeFileSync(join(dataDir, 'node.json'), '{"format":99}');
  await checkTurnedAway(current, dataDir, [
    ['verify', '--accept-loss'],
    ['backup', newFolder()],
  ]);
  assert.not.match((await run(['verify', '--data-dir', dataDir])).stdout, 'DAMAGE');
});

test.run();
