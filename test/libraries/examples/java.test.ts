import { suite } from 'uvu';
import { addTests, succeed } from './foreign.ts';

const test = suite('libraries/examples/java');

addTests(test, {
  needs: { ask: ['javac', '--version'], version: '25' },
  async build(folder) {
    const sources = ['examples/clients/Sidelog.java', 'test/libraries/examples/Vectors.java'];
    await succeed(['javac', '--release', '25', '-Xlint:all', '-Werror', '-d', folder, ...sources]);
    // It starts faster so, and shares no file with other JVMs, about which it would warn on stdout.
    const java = ['java', '-XX:TieredStopAtLevel=1', '-XX:-UsePerfData', '-cp', folder];
    return { client: [...java, 'Sidelog'], vectors: [...java, 'Vectors'] };
  },
  hasTls: true,
  hasGzip: true,
});

test.run();
