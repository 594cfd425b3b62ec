import { suite } from 'uvu';
import { addTests, succeed } from './foreign.ts';

const test = suite('libraries/examples/rust');

addTests(test, {
  needs: { ask: ['rustc', '--version'], version: '1.100' },
  async build(folder) {
    await succeed(['rustc', '--edition', '2024', '-o', `${folder}/client`, 'examples/clients/sidelog.rs']);
    await succeed(['rustc', '--edition', '2024', '-o', `${folder}/vectors`, 'test/libraries/examples/vectors.rs']);
    return { client: [`${folder}/client`], vectors: [`${folder}/vectors`] };
  },
  hasTls: false,
  hasGzip: false,
});

test.run();
