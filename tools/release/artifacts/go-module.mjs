// The Go library. Its module path has no host, so an app unpacks it and names it in a `replace` directive.
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { run, withServer } from '../commands.mjs';

/** @type {import('../build.mjs').Artifact} */
export const goModule = {
  name: 'go-module',

  build({ version, source, out }) {
    const name = `sidelog-go-${version}`;
    const flags = [`--prefix=${name}/`, '--add-file=LICENSE', '--output', join(out, `${name}.tar.gz`)];
    run(source, ['git', 'archive', ...flags, 'HEAD:examples/clients/go']);
    return `${name}.tar.gz`;
  },

  async tryOut({ version, file, folder, server }) {
    run(folder, ['tar', '-xzf', file]);
    run(folder, ['go', 'mod', 'init', 'trial']);
    const directives = [`-require=sidelog@v${version}`, `-replace=sidelog=./sidelog-go-${version}`];
    run(folder, ['go', 'mod', 'edit', ...directives]);
    await withServer(folder, server, (variables) => {
      run(folder, ['go', 'run', 'append.go'], { ...variables, GOPROXY: 'off' });
      assert.equal(run(folder, [server, 'consume', 'default'], variables), '42');
    });
  },
};
