// The search for planted bugs, with a stub in place of the simulation.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { parseArguments } from './arguments.ts';
import { Violation } from './core/failure.ts';
import { MUTANTS } from './mutants.ts';
import { runMutants } from './mutants-run.ts';

const test = suite('sim/mutants-run');
const NAMES = MUTANTS.map(({ name }) => name);

interface Outcome {
  readonly exitCode: number;
  readonly lines: readonly string[];
  /** The bugs that were switched on. */
  readonly tried: readonly string[];
}

/** Runs a search in which every simulation with a planted bug crashes with `error`. */
async function search(args: string, error: Error): Promise<Outcome> {
  const lines: string[] = [];
  const tried: string[] = [];
  const { log, error: logError } = console;
  Object.assign(console, { log: (line: string) => lines.push(line), error: () => {} });
  try {
    const exitCode = await runMutants(parseArguments(args.split(' '), NAMES), async (_seed, _wishes, bug) => {
      if (bug === '') return null;
      tried.push(bug);
      return new Violation('crash', String(error));
    });
    return { exitCode, lines, tried };
  } finally {
    Object.assign(console, { log, error: logError });
  }
}

test('a crash counts as a detection, unless it is a ReferenceError', async () => {
  const args = '--mutants --mutant fence-ignored';
  const found = await search(args, new RangeError('the offset is out of range'));
  assert.equal([found.exitCode, found.lines.at(-1)], [0, '1 passed, 0 failed']);

  const broken = await search(args, new ReferenceError('fence is not defined'));
  assert.equal([broken.exitCode, broken.lines.at(-1), broken.tried.length], [1, '0 passed, 1 failed', 1]);
  assert.match(broken.lines[0]!, /fence-ignored must be adapted .* fence is not defined/);
});

test('the parts of a search cover each bug exactly once', async () => {
  const all: string[] = [];
  for (const index of [1, 2, 3]) {
    const { lines, tried } = await search(`--mutants --part ${index}/3`, new RangeError());
    assert.equal(tried.slice(0, 2), [NAMES[index - 1], NAMES[index + 2]]);
    assert.is(lines.at(-1), `${tried.length} passed, 0 failed`);
    all.push(...tried);
  }
  assert.equal(all.sort(), [...NAMES].sort());
});

test('an invalid part is refused', () => {
  for (const part of ['0/3', '4/3', '1/0', '1', '1/2/3', 'a/b', '1.5/3']) {
    const parse = () => parseArguments(['--mutants', '--part', part], NAMES);
    assert.throws(parse, new RegExp(`--part must be I/N, with I from 1 to N, not ${part}$`));
  }
  assert.throws(() => parseArguments(['--part', '1/2'], NAMES), /--part requires --mutants/);
});

test.run();
