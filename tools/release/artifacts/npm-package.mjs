// The npm package: the command, the server and the TypeScript library.
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { run, withServer } from '../commands.mjs';

/** @type {import('../build.mjs').Artifact} */
export const npmPackage = {
  name: 'npm-package',

  build({ version, source, out }) {
    run(source, ['npm', 'pack', '--ignore-scripts', '--pack-destination', out]);
    return `sidelog-${version}.tgz`;
  },

  async tryOut({ version, file, folder, server }) {
    writeFileSync(join(folder, 'package.json'), '{ "private": true }');
    run(folder, ['npm', 'install', '--offline', '--no-audit', '--no-fund', file]);
    assert.equal(run(folder, [server, '--version']), version);
    assert.equal(run(folder, [`${server}-conformance`, '--version']), version);
    assert.equal(run(folder, [process.execPath, '-p', 'typeof require("sidelog").connect']), 'function');
    await withServer(folder, server, (variables) => {
      assert.equal(run(folder, [process.execPath, 'task.mjs'], variables), '42');
    });
  },
};
