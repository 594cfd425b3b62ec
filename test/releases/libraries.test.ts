// Python and Go applications keep working: with the released libraries against this
// server, and with the current libraries, imported by their released paths, against both servers.
import { copyFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { succeed } from '../libraries/examples/foreign.ts';
import { endAll, hasProgram, serve, skipUnless, temporaryFolder } from '../support/sidecar.ts';
import { current, testEachRelease } from './release.ts';

const EXPECTED = `offset 0
offset 1 duplicate false
offset 1 duplicate true
canceled true
first ada shop
read 0 plain
read 1 keyed
read 2 dead
read 3 snooze
position 4
done keyed 2/5
done plain 1/5
done snooze 1/5
dead letter dead
error LOG_NOT_FOUND false false
`;

/** By toolchain. Each function takes the folder of the libraries and returns the application's command. */
const BUILDERS = {
  async python3(libraries: string): Promise<string[]> {
    return ['env', `PYTHONPATH=${libraries}`, 'python3', '-B', 'test/releases/apps/app-0.4.py'];
  },
  async go(libraries: string): Promise<string[]> {
    const folder = temporaryFolder();
    copyFileSync('test/releases/apps/app-0.4.go', join(folder, 'main.go'));
    const module = `module app\ngo 1.22\nrequire sidelog v0.0.0\nreplace sidelog => "${libraries}/go"\n`;
    writeFileSync(join(folder, 'go.mod'), module);
    // The module has the `go` line of 0.10's examples. This documented upgrade step raises it to the library's.
    await succeed(['env', 'GOPROXY=off', 'go', 'mod', 'tidy', '-C', folder]);
    await succeed(['env', 'GOPROXY=off', 'go', 'build', '-C', folder]);
    return [join(folder, 'app')];
  },
};

const test = suite('releases/libraries');

test.after.each(endAll);

async function checkApplication(toolchain, libraryBuild, serverBuilds) {
  if (!skipUnless(hasProgram(toolchain), `${toolchain} is not installed`)) return;
  const command = await BUILDERS[toolchain](resolve(libraryBuild.file, '../../examples/clients'));
  for (const { program } of serverBuilds) {
    const { address } = await serve({ program });
    assert.is(String(await succeed([...command, 'orders'], { env: { SIDELOG_TO: address } })), EXPECTED);
  }
}

for (const toolchain of Object.keys(BUILDERS)) {
  testEachRelease(test, `its ${toolchain} library works against this server`, (release) =>
    checkApplication(toolchain, release, [current]),
  );
  testEachRelease(
    test,
    `its ${toolchain} application runs with the current library, against its server and this one`,
    (release) => checkApplication(toolchain, current, [release, current]),
  );
}

test.run();
