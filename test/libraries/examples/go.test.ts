import { copyFileSync } from 'node:fs';
import { suite } from 'uvu';
import { addTests, succeed } from './foreign.ts';

const test = suite('libraries/examples/go');

addTests(test, {
  needs: { ask: ['go', 'version'], version: '1.27' },
  async build(folder) {
    // The files of one program must lie in one folder.
    copyFileSync('examples/clients/sidelog.go', `${folder}/sidelog.go`);
    copyFileSync('test/libraries/examples/vectors.go', `${folder}/vectors.go`);
    await succeed(['go', 'build', '-C', folder, '-o', 'client', 'sidelog.go']);
    await succeed(['go', 'build', '-C', folder, '-o', 'vectors', 'sidelog.go', 'vectors.go']);
    return { client: [`${folder}/client`], vectors: [`${folder}/vectors`] };
  },
  hasTls: true,
  hasGzip: true,
});

test.run();
