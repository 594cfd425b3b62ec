import { suite } from 'uvu';
import { addTests } from './foreign.ts';

const test = suite('libraries/examples/python');

addTests(test, {
  needs: { ask: ['python3', '--version'], version: '3.15' },
  build: async () => ({ client: ['python3', '-B', 'examples/clients/sidelog.py'], vectors: ['python3', '-B', 'test/libraries/examples/vectors.py'] }),
  hasTls: true,
  hasGzip: true,
});

test.run();
