// Data directories and backups that a release wrote open whole in this build.
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { endAll, serve, temporaryFolder } from '../support/sidecar.ts';
import { checkContents, checkTrash, writeContents } from './contents.ts';
import { current, hasClusters, testEachRelease } from './release.ts';

const test = suite('releases/data');

test.after.each(endAll);

for (const signal of ['SIGTERM', 'SIGKILL']) {
  testEachRelease(test, `its directory opens whole after ${signal}`, async (release) => {
    const old = await serve({ program: release.program });
    const written = await writeContents(release, old.address);
    await old.end(signal);

    const { dataDir } = old;
    if (signal === 'SIGTERM') await current.command(['verify', '--data-dir', dataDir]);
    const server = await serve({ dataDir });
    await checkContents(server.address, written);
    await checkTrash(server.address, written);
    assert.is(await server.end(), 0);
    await current.command(['verify', '--data-dir', dataDir]);
  });
}

testEachRelease(test, 'its directory is backed up by this build, and restored whole', (release) =>
  backUpAndRestore(release, current),
);

testEachRelease(
  test,
  'its backup is restored whole',
  (release) => backUpAndRestore(release, release),
  hasClusters,
);

async function backUpAndRestore(release, backupMaker) {
  const old = await serve({ program: release.program });
  const written = await writeContents(release, old.address);
  await old.end();
  const backup = join(temporaryFolder(), 'backup');
  await backupMaker.command(['backup', backup, '--data-dir', old.dataDir]);

  const dataDir = join(temporaryFolder(), 'data');
  await current.command(['restore', backup, '--data-dir', dataDir]);
  await checkContents((await serve({ dataDir })).address, written, { isRestored: true });
}

test.run();
