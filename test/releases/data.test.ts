// Data directories and backups that a release wrote open whole in this build.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { endAll } from '../support/sidecar.ts';
import { checkContents, checkTrash } from './contents.ts';
import { directoryOf, testBackups } from './directories.ts';
import { current, isLatest, testEachRelease } from './release.ts';

const test = suite('releases/data');

test.after.each(endAll);

for (const signal of ['SIGTERM', 'SIGKILL']) {
  testEachRelease(test, `its directory opens whole after ${signal}`, async (release) => {
    const { dataDir, written, modules, start } = await directoryOf(release, signal);
    if (signal === 'SIGTERM') await current.command(['verify', '--data-dir', dataDir]);
    const server = await start(current, dataDir);
    await checkContents(server.address, written);
    await checkTrash(server.address, written);
    await modules?.carryOn();
    assert.is(await server.end(), 0);
    await current.command(['verify', '--data-dir', dataDir]);
    if (modules === null) return;

    // Until "upgrade finalize", the release reads all that this build's groups and forwards have written.
    if (signal === 'SIGTERM') await release.command(['verify', '--data-dir', dataDir]);
    await start(release, dataDir);
    await modules.checkFinished(release);
  });
}

testBackups(test, isLatest);

test.run();
