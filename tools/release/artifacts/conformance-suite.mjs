// The conformance suite as one file, for implementers who do not use npm.
import assert from 'node:assert/strict';
import { copyFileSync } from 'node:fs';
import { join } from 'node:path';
import { run, withServer } from '../commands.mjs';

/** @type {import('../build.mjs').Artifact} */
export const conformanceSuite = {
  name: 'conformance-suite',

  build({ version, source, out }) {
    const name = `sidelog-conformance-${version}.mjs`;
    copyFileSync(join(source, 'dist/conformance.mjs'), join(out, name));
    return name;
  },

  async tryOut({ version, file, folder, server }) {
    const suite = [process.execPath, file];
    assert.equal(run(folder, [...suite, '--version']), version);
    run(folder, [...suite, 'init', '--cluster']);
    run(folder, [...suite, 'vectors', '--out', 'vectors']);
    await withServer(folder, server, ({ SIDELOG_TO }) => {
      const output = run(folder, [...suite, 'run', '--target', SIDELOG_TO, '--case', 'record/*']);
      assert.match(output, /^ok 1 - record\//m);
    });
  },
};
