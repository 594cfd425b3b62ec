// Data directories that a release wrote, and the tests of their backups.
import { join } from 'node:path';
import { freeAddress, serve, temporaryFolder } from '../support/sidecar.ts';
import { checkContents, writeContents } from './contents.ts';
import { ModuleContents } from './module-contents.ts';
import { current, hasClusters, hasModules, testEachRelease } from './release.ts';

/** Lets the release write all that it can, and ends it. `start` runs a build with the same settings. */
export async function directoryOf(release, signal = 'SIGTERM') {
  const listen = await freeAddress();
  const modules = hasModules(release) ? await ModuleContents.prepare([listen]) : null;
  const start = ({ program }, dataDir) => serve({ program, dataDir, listen, args: modules?.flags });
  const old = await start(release);
  const written = await writeContents(release, listen);
  await modules?.write(release);
  await old.end(signal);
  return { dataDir: old.dataDir, written, modules, start };
}

export function testBackups(test, isWanted) {
  testEachRelease(
    test,
    'its directory is backed up by this build, and restored completely',
    (release) => backUpAndRestore(release, current),
    isWanted,
  );
  testEachRelease(
    test,
    'its backup is restored completely',
    (release) => backUpAndRestore(release, release),
    (release) => isWanted(release) && hasClusters(release),
  );
}

async function backUpAndRestore(release, backupMaker) {
  const old = await directoryOf(release);
  const backup = join(temporaryFolder(), 'backup');
  await backupMaker.command(['backup', backup, '--data-dir', old.dataDir]);

  const dataDir = join(temporaryFolder(), 'data');
  await current.command(['restore', backup, '--data-dir', dataDir]);
  await checkContents((await old.start(current, dataDir)).address, old.written, { isRestored: true });
  await old.modules?.carryOn({ isRestored: true });
}
