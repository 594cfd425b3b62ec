// The table of areas covers the whole project, and names nothing that is gone.
import { existsSync, readdirSync } from 'node:fs';
import { basename, dirname } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { AREAS } from '../areas.mjs';
import { bugs } from '../planted/bugs.ts';
import { located } from '../planted/plant.ts';
import { areasOf, Selection, stepsIn, tierOf } from '../runner/selection.mjs';
import { globSync } from '../support/glob.mjs';

const test = suite('tidy/areas');

const ADD = 'add them to a row of test/areas.mjs';
/** These steps run the test files of every area. */
const TIER_STEPS = ['quick', 'slow', 'tests'];

const files = ['test', 'conformance'].flatMap((folder) => globSync(folder, '.test.ts'));
const [gateSteps, longSteps] = ['.ci/run', '.ci/long'].map(stepsIn);
const entries = (...columns) =>
  Object.values(AREAS).flatMap((row) => columns.flatMap((key) => row[key] ?? []));
const isPrefixOfFile = (prefix) =>
  existsSync(dirname(prefix)) &&
  readdirSync(dirname(prefix)).some((name) => name.startsWith(basename(prefix)));

/** Returns the results that a change to one of the paths would not outdate, with the areas of that path. */
function stillCounting(paths, pieces) {
  const findings = paths.flatMap((path) => {
    const selection = new Selection([path]);
    return pieces.filter((piece) => !selection.hasPiece(piece)).map((piece) => `${areasOf(path)}: ${piece}`);
  });
  return [...new Set(findings)];
}

test('every source file has a row', () => {
  const sources = [...globSync('src', ''), ...globSync('clients', '.py'), ...globSync('clients', '.go')];
  assert.equal(
    sources.filter((path) => areasOf(path).length === 0),
    [],
    ADD,
  );
  // Otherwise a new feature would belong to an existing row.
  assert.equal(areasOf('src/features/new/index.ts'), []);
});

test('a change to the memory gate selects both of the fronts that use it', () => {
  const areas = areasOf('src/memory-gate/gate.ts');
  assert.ok(areas.includes('http') && areas.includes('kafka'), String(areas));
});

test('a change to storage, replicas, Raft or the wire outdates the upgrade, bucket and chaos pieces', () => {
  const sources = ['segment', 'index', 'node/write-journal', 'replica', 'raft', 'wire'].flatMap((name) =>
    globSync(`src/${name}`, '.ts'),
  );
  const upgrades = ['release', 'tests.upgrades', 'tests.releases'];
  const faults = ['bucket.1', 'tests.bucket', 'chaos', 'chaos.busy-logs', 'chaos-operator'];
  assert.equal(stillCounting(sources, [...upgrades, ...faults]), []);
});

test('a change to the simulator or its planted bugs outdates every simulation', () => {
  const tests = files.filter((path) => path.startsWith('test/sim/') && tierOf(path) === 'long');
  const pieces = [...entries('simulations'), ...tests.map((path) => `tests.${areasOf(path)[0]}`)];
  assert.equal(stillCounting(['test/sim/world.ts', 'test/planted/bugs.ts'], pieces), []);
});

test('a change to a source that has a planted bug outdates the search for it', () => {
  assert.equal(
    stillCounting(
      located(bugs).map(({ file }) => file),
      ['planted-bugs.1'],
    ),
    [],
  );
});

test('every test file has exactly one row', () => {
  assert.equal(
    files.filter((path) => areasOf(path).length !== 1),
    [],
    ADD,
  );
  const named = entries('tests', 'slow', 'long');
  assert.equal(
    named.filter((entry, index) => named.indexOf(entry) !== index),
    [],
  );
});

test('the table names only paths that exist', () => {
  const exists = (entry) => (entry.endsWith('/') ? existsSync(entry) : files.includes(`${entry}.test.ts`));
  const gone = [
    ...entries('tests', 'slow', 'long').filter((entry) => !exists(entry)),
    ...entries('sources').filter((prefix) => !existsSync(prefix) && !isPrefixOfFile(prefix)),
  ];
  assert.equal(gone, []);
});

test('the table and the scripts have the same steps', () => {
  const inScripts = new Set([...gateSteps, ...longSteps].filter((step) => !TIER_STEPS.includes(step)));
  assert.equal([...new Set(entries('simulations', 'steps'))].sort(), [...inScripts].sort());
});

test('a row names only other areas that have long tests', () => {
  assert.equal(
    entries('longTestsOf').filter((name) => AREAS[name]?.long === undefined),
    [],
  );
});

test('every row has a test in .ci/run', () => {
  const withFile = new Set(files.filter((path) => tierOf(path) !== 'long').flatMap(areasOf));
  const hasStep = ({ steps = [] }) => steps.some((step) => gateSteps.includes(step));
  assert.equal(
    Object.keys(AREAS).filter((name) => !withFile.has(name) && !hasStep(AREAS[name])),
    [],
  );
});

test('npm test has a file of every folder', () => {
  const folderOf = (path) => (path.startsWith('conformance/') ? 'conformance' : dirname(path));
  const covered = new Set(files.filter((path) => tierOf(path) === 'quick').map(folderOf));
  const left = files.map(folderOf).filter((folder) => !covered.has(folder));
  assert.equal(left, []);
});

test.run();
