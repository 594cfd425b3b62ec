// The Python library.
import assert from 'node:assert/strict';
import { copyFileSync } from 'node:fs';
import { join } from 'node:path';
import { run, withServer } from '../commands.mjs';

/**
 * @param {string} folder
 * @returns {string} The interpreter of a new virtual environment in `folder`.
 */
function createEnvironment(folder) {
  run(folder, ['python3', '-m', 'venv', 'build/venv']);
  return join(folder, 'build/venv/bin/python');
}

/** @type {import('../build.mjs').Artifact} */
export const wheel = {
  name: 'wheel',

  build({ version, source, out }) {
    const library = join(source, 'clients/python');
    copyFileSync(join(source, 'LICENSE'), join(library, 'LICENSE'));
    run(source, [createEnvironment(source), '-m', 'pip', 'wheel', '--no-deps', '--wheel-dir', out, library]);
    return `sidelog-${version}-py3-none-any.whl`;
  },

  async tryOut({ file, folder, server }) {
    const python = createEnvironment(folder);
    run(folder, [python, '-m', 'pip', 'install', '--no-index', file]);
    await withServer(folder, server, (variables) => {
      assert.equal(run(folder, [python, 'job.py'], variables), '42');
    });
  },
};
