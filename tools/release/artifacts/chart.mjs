// The Helm chart. Its trial lints and renders the archive, and contacts no cluster.
import assert from 'node:assert/strict';
import { renameSync } from 'node:fs';
import { join } from 'node:path';
import { fetchTool, run } from '../commands.mjs';

/** @type {import('../build.mjs').Artifact} */
export const chart = {
  name: 'chart',

  build({ version, source, out }) {
    run(source, [fetchTool('helm'), 'package', 'deploy/helm', '--destination', 'build']);
    // Helm gives its archive the same name as npm does.
    const name = `sidelog-chart-${version}.tgz`;
    renameSync(join(source, 'build', `sidelog-${version}.tgz`), join(out, name));
    return name;
  },

  tryOut({ version, file, folder }) {
    const helm = fetchTool('helm');
    run(folder, [helm, 'lint', '--strict', file]);
    const manifests = run(folder, [helm, 'template', 'sidelog', file]);
    for (const text of ['kind: StatefulSet', `sidelog:${version}`]) {
      assert.ok(manifests.includes(text), `the rendered chart lacks "${text}"`);
    }
  },
};
