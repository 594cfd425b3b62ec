// Looks up paths in the table of areas (test/areas.mjs).
import { readFileSync } from 'node:fs';
import { AREAS } from '../areas.mjs';

/** Its checks read the whole tree, so every change selects it. */
const ALWAYS = 'conventions';

const ROWS = Object.entries(AREAS).map(([name, row]) => ({
  name,
  sources: [],
  slow: [],
  long: [],
  simulations: [],
  steps: [],
  longTestsOf: [],
  ...row,
}));

const testNameOf = (path) => path.replace(/\.test\.ts$/, '');

const isFolder = (entry) => entry.endsWith('/');

/** Returns the length of the row's longest folder that contains `path`, or 0 if none does. */
function folderLength({ sources, tests }, path) {
  const folders = [...sources, ...tests].filter((entry) => isFolder(entry) && path.startsWith(entry));
  return Math.max(0, ...folders.map(({ length }) => length));
}

/** Returns the names of the areas that a path belongs to, or none if the table does not cover it. */
export function areasOf(path) {
  const owners = ROWS.filter(({ tests, slow, long }) =>
    [...tests, ...slow, ...long].includes(testNameOf(path)),
  );
  if (owners.length > 0) return owners.map(({ name }) => name);
  const longest = Math.max(1, ...ROWS.map((row) => folderLength(row, path)));
  const namesFile = ({ sources }) => sources.some((entry) => !isFolder(entry) && path.startsWith(entry));
  return ROWS.filter((row) => folderLength(row, path) === longest || namesFile(row)).map(({ name }) => name);
}

/** A file that the table does not name is quick. */
export function tierOf(path) {
  const name = testNameOf(path);
  if (ROWS.some(({ long }) => long.includes(name))) return 'long';
  return ROWS.some(({ slow }) => slow.includes(name)) ? 'slow' : 'quick';
}

/** Returns the names of the steps of `.ci/run` or `.ci/long`, in their order. */
export function stepsIn(script) {
  const text = readFileSync(script, 'utf8');
  return [...new Set(text.match(/(?<=^ *(?:step|beside|compute) )[a-z0-9-]+(?=[ .])/gm))];
}

/** The checks that a set of changed paths calls for. A path without an area may affect anything. */
export class Selection {
  #rows;

  constructor(paths) {
    /** The first changed path that has no area, or undefined. */
    this.sharedPath = paths.find((path) => areasOf(path).length === 0);
    const names = new Set([ALWAYS, ...paths.flatMap(areasOf)]);
    this.#rows = ROWS.filter(({ name }) => this.sharedPath !== undefined || names.has(name));
    this.areas = this.#rows.map(({ name }) => name);
  }

  hasTest(path) {
    return this.sharedPath !== undefined || areasOf(path).some((name) => this.areas.includes(name));
  }

  /** The selected steps of `.ci/run`, except for simulations, of which `.ci/long` runs more. */
  get gateSteps() {
    return stepsIn('.ci/run').filter((step) => this.#rows.some(({ steps }) => steps.includes(step)));
  }

  get longSteps() {
    const names = this.#rows.flatMap(({ simulations, steps }) => [...simulations, ...steps]);
    if (this.#rows.some(({ long, longTestsOf }) => long.length + longTestsOf.length > 0)) names.push('tests');
    return stepsIn('.ci/long').filter((step) => names.includes(step));
  }

  /** A piece of `.ci/long` is named STEP or STEP.PART. The parts of the step `tests` are the areas. */
  hasPiece(piece) {
    const [step, part] = piece.split('.');
    if (step !== 'tests') return this.longSteps.includes(step);
    return this.#rows.some(({ name, longTestsOf }) => name === part || longTestsOf.includes(part));
  }
}
