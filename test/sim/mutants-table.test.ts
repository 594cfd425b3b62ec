// The planted bugs, their table in test/planted/README.md and the places where they are planted belong together.
// Whether the simulator still finds them is for `npm run sim -- --mutants` to say.
import { readFileSync } from 'node:fs';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { bugs } from '../planted/bugs.ts';
import { namesIn } from '../planted/plant.ts';
import { globSync } from '../support/glob.mjs';
import { FOCUSES } from './focus.ts';
import { MUTANTS } from './mutants.ts';
import { readTable, renewRow, rowOf, SEEDS_MAX } from './mutants-table.ts';

const test = suite('planted bugs');

/** A claim of this project: so many planted bugs are found at least. */
const FOUND_MIN = 20;

const names = MUTANTS.map(({ name }) => name);
const table = readTable(readFileSync('test/planted/README.md', 'utf8'));

/** Names in `isOn('…')` in the simulator itself. */
function plantedHere(): string[] {
  return globSync('test/sim', '.ts').filter((path) => !path.endsWith('.test.ts')).flatMap((path) => [...readFileSync(path, 'utf8').matchAll(/\bisOn\('([^']+)'\)/g)].map((match) => match[1]!));
}

test('every planted bug has its row in test/planted/README.md, and every row its planted bug', () => {
  assert.equal(table.map(({ name }) => name).sort(), [...names].sort(), 'npm run sim -- --mutants --renew-table --mutant NAME');
  for (const { name, what, nodes } of MUTANTS) {
    const row = table.find((found) => found.name === name)!;
    assert.equal([row.what, row.nodes], [what, nodes], name);
  }
});

test('the table lists at least twenty bugs, each with a seed of at most 200 and the rule that caught it', () => {
  assert.is(SEEDS_MAX, 200);
  assert.ok(table.length >= FOUND_MIN);
  for (const { name, seed, rule } of table) {
    assert.ok(seed >= 1 && seed <= SEEDS_MAX, `${name} is listed with seed ${seed}`);
    assert.not.match(rule, /^\s*$/, name);
  }
});

test('each is planted somewhere, and nothing is planted that is not listed', () => {
  const planted = new Set([...bugs.flatMap(namesIn), ...plantedHere()]);
  assert.equal([...planted].sort(), [...names].sort());
});

test('a row that is written can be read again', () => {
  const [first] = MUTANTS;
  const row = rowOf(first!, { seed: 12, rule: 'assertion I1' });
  assert.equal(readTable(`| planted bug | what |\n|---|---|\n${row}\n`), [{ ...first!, seed: 12, rule: 'assertion I1' }]);
  assert.equal(readTable(rowOf(first!, null)), []);
  assert.is(renewRow(`text\n${rowOf(first!, { seed: 3, rule: 'I7' })}\n| other |\n`, row), `text\n${row}\n| other |\n`);
});

test('the row of a new bug is added to the table', () => {
  const [first, second] = MUTANTS.map((mutant) => rowOf(mutant, { seed: 3, rule: 'I7' }));
  const rest = '\n| `other` | table |\n';
  assert.is(renewRow(`text\n${first}\n${rest}`, second!), `text\n${first}\n${second}\n${rest}`);
});

test('a bug that is looked for in focused worlds names a focus of its size', () => {
  for (const { name, nodes, focus } of MUTANTS) {
    if (focus !== undefined) assert.is(FOCUSES.find((one) => one.name === focus)?.nodeCount, nodes, name);
  }
});

test.run();
