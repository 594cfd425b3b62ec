// The standalone executable for this operating system and processor, with the licenses of what it contains.
import assert from 'node:assert/strict';
import { copyFileSync, existsSync, mkdirSync, readdirSync } from 'node:fs';
import { basename, join } from 'node:path';
import { fetchTool, run, withServer } from '../commands.mjs';

/**
 * The npm package `node` installs the binary from a second package, whose name depends on the platform.
 * @param {string} node
 * @returns {string}
 */
function licenseOf(node) {
  const packages = join(node, '../../node_modules');
  const name = readdirSync(packages).find((entry) => existsSync(join(packages, entry, 'bin/node')));
  assert.ok(name, `Node's license was not found in ${packages}`);
  return join(packages, name, 'LICENSE');
}

/** @type {import('../build.mjs').Artifact} */
export const executable = {
  name: 'executable',

  build({ version, source, out }) {
    const name = `sidelog-${version}-${process.platform}-${process.arch}`;
    const folder = join(source, 'build', name);
    const node = fetchTool('node26');
    mkdirSync(folder);
    run(source, [node, 'deploy/executable.mjs', join(folder, 'sidelog')]);
    if (process.platform === 'darwin') run(folder, ['codesign', '--sign', '-', 'sidelog']);
    copyFileSync(join(source, 'deploy/systemd/sidelog.service'), join(folder, 'sidelog.service'));
    copyFileSync(join(source, 'LICENSE'), join(folder, 'LICENSE'));
    copyFileSync(join(source, 'dist/LICENSE-BUNDLED'), join(folder, 'LICENSE-BUNDLED'));
    copyFileSync(licenseOf(node), join(folder, 'LICENSE-NODE'));
    run(source, ['tar', '-czf', join(out, `${name}.tar.gz`), '-C', 'build', name]);
    return `${name}.tar.gz`;
  },

  async tryOut({ version, file, folder }) {
    run(folder, ['tar', '-xzf', file]);
    const program = join(folder, basename(file, '.tar.gz'), 'sidelog');
    assert.equal(run(folder, [program, '--version'], { PATH: '' }), version);
    await withServer(folder, program, (variables) => {
      run(folder, [program, 'produce', 'default', '42'], variables);
    });
    await withServer(folder, program, (variables) => {
      assert.equal(run(folder, [program, 'consume', 'default'], variables), '42');
    });
  },
};
