import { suite } from 'uvu';
import { addTests, succeed } from './foreign.ts';

const test = suite('libraries/examples/c');

addTests(test, {
  needs: { ask: ['cc', '-dumpversion'], version: '16' },
  async build(folder) {
    const cc = ['cc', '-std=c23', '-Wall', '-Wextra', '-Wpedantic', '-Werror'];
    await succeed([...cc, '-o', `${folder}/client`, 'examples/clients/sidelog.c']);
    await succeed([...cc, '-o', `${folder}/vectors`, 'test/libraries/examples/vectors.c']);
    return { client: [`${folder}/client`], vectors: [`${folder}/vectors`] };
  },
  hasTls: false,
  hasGzip: false,
});

test.run();
