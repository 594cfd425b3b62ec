import { dirname } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { LONG, SLOW, tierOf } from '../slow.mjs';
import { globSync } from '../support/glob.mjs';

const test = suite('tidy/slow');

const files = ['test', 'conformance'].flatMap((folder) => globSync(folder, '.test.ts'));

test('the list of slow tests names only files that exist', () => {
  const gone = [...SLOW, ...LONG].filter((name) => !files.includes(`${name}.test.ts`));
  assert.equal(gone, []);
});

test('npm test has a file of every area', () => {
  const areaOf = (path) => (path.startsWith('conformance/') ? 'conformance' : dirname(path));
  const covered = new Set(files.filter((path) => tierOf(path) === 'quick').map(areaOf));
  const left = files.map(areaOf).filter((area) => !covered.has(area));
  assert.equal(left, []);
});

test.run();
