// A release's directory goes to this build and back, with groups and forwards in the middle of their work. The
// stored-*.test.ts files cover the data of all releases, and backups.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { endAll, freeAddress, serve } from '../support/sidecar.ts';
import { checkContents, checkTrash, writeContents } from './contents.ts';
import { ModuleContents } from './module-contents.ts';
import { current, testEachRelease } from './release.ts';

const test = suite('releases/data');

test.after.each(endAll);

for (const signal of ['SIGTERM', 'SIGKILL']) {
  testEachRelease(test, `its directory opens whole after ${signal}`, async (release) => {
    const listen = await freeAddress();
    const modules = await ModuleContents.prepare([listen]);
    const start = ({ program }, dataDir?: string) => serve({ program, dataDir, listen, args: modules.flags });
    const { dataDir, end } = await start(release);
    const written = await writeContents(release, listen);
    await modules.write(release);
    await end(signal);

    if (signal === 'SIGTERM') await current.command(['verify', '--data-dir', dataDir]);
    const server = await start(current, dataDir);
    await checkContents(server.address, written);
    await checkTrash(server.address, written);
    await modules.carryOn();
    assert.is(await server.end(), 0);
    await current.command(['verify', '--data-dir', dataDir]);

    // Until "upgrade finalize", the release reads all that this build's groups and forwards have written.
    if (signal === 'SIGTERM') await release.command(['verify', '--data-dir', dataDir]);
    await start(release, dataDir);
    await modules.checkFinished(release);
  });
}

test.run();
