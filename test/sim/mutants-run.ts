// The proof that the simulator bites: looks for each planted bug, first in the seed that the table of
// test/planted/README.md names, then in up to so many others. A change of the code changes what a seed means,
// so the table only saves time: a bug is missed when the whole search does not find it.
//
// Invariant: a world that fails counts only when the same world without the planted bug passes; one that
// fails without it, too, is a bug of ours, and fails the run. A planted bug also makes another world out of
// a seed, which may meet a bug of ours that the first one had not met: so a world that only stands still
// counts for those alone that are there to show in this way. A ReferenceError never counts: it shows that the
// patch no longer fits the sources.
import { readFileSync, writeFileSync } from 'node:fs';
import type { Part } from './arguments.ts';
import type { Violation } from './core/failure.ts';
import { FOCUSES } from './focus.ts';
import { MUTANTS } from './mutants.ts';
import type { Mutant } from './mutants.ts';
import { readTable, renewRow, rowOf } from './mutants-table.ts';
import { optionsOf, sortFlags, worldOf } from './worlds.ts';
import type { WorldWishes } from './worlds.ts';

const TABLE = 'test/planted/README.md';

/** Seeds between two signs of life. */
const SEEDS_PER_WORD = 25;

export type MutantWishes = WorldWishes & { readonly mutant: string; readonly renewTable: boolean; readonly seeds: number; readonly part: Part };

/** Runs one world with the named bug, or with none if the name is ''. */
type RunWorld = (seed: number, wishes: WorldWishes, mutant: string) => Promise<Violation | null>;

/** The exit code is 1 when one was not found, or when a world fails without any of them. */
export async function runMutants(wishes: MutantWishes, run: RunWorld = runWorld): Promise<number> {
  const asked = wishes.mutant === '' ? null : wishes.mutant.split(',');
  const { index, count } = wishes.part;
  const wanted = MUTANTS.filter(({ name }) => asked === null || asked.includes(name)).filter((_, i) => i % count === index - 1);
  const table = readTable(readFileSync(TABLE, 'utf8'));
  const search = new Search(wishes, run);
  let missed = 0;
  let stale = 0;
  for (const mutant of wanted) {
    const began = performance.now();
    const known = table.filter(({ name }) => name === mutant.name).map(({ seed }) => seed);
    const found = await search.find(mutant, [...new Set([...known, ...upTo(wishes.seeds).filter((seed) => seed % (mutant.seedStep ?? 1) === 0)])]);
    if (found === null) missed++;
    else if (wishes.renewTable) writeFileSync(TABLE, renewRow(readFileSync(TABLE, 'utf8'), rowOf(mutant, found)));
    else if (!known.includes(found.seed)) stale++;
    console.log(rowOf(mutant, found));
    console.error(`  ${mutant.name}: ${((performance.now() - began) / 1000).toFixed(1)} s`);
  }
  if (stale > 0) console.log(`${stale} needed a search; to spare the next run that: npm run sim -- --mutants --renew-table`);
  console.log(`${wanted.length - missed} passed, ${missed + search.ownFailures} failed`);
  return missed + search.ownFailures > 0 ? 1 : 0;
}

function upTo(count: number): number[] {
  return Array.from({ length: count }, (_, i) => i + 1);
}

class Search {
  /** Worlds that fail without a planted bug. */
  ownFailures = 0;
  readonly #wishes: WorldWishes;
  readonly #run: RunWorld;
  /** Whether a world passes as it is, by nodes and seed. */
  readonly #passes = new Map<string, boolean>();

  constructor(wishes: WorldWishes, run: RunWorld) {
    this.#wishes = wishes;
    this.#run = run;
  }

  /** The first of `seeds` that shows the bug and nothing else, with the rule that it broke. */
  async find({ name, nodes, needs = [], standstill, kind, focus }: Mutant, seeds: readonly number[]): Promise<{ seed: number; rule: string } | null> {
    const wishes = { ...this.#wishes, nodeCount: nodes, kind, focus: FOCUSES.find((one) => one.name === focus) };
    for (const [i, seed] of seeds.entries()) {
      if (i > 0 && i % SEEDS_PER_WORD === 0) console.error(`  ${name}: ${i} seeds`);
      const { faults } = optionsOf(seed, wishes);
      if (!needs.every((kind) => faults[kind] > 0)) continue;
      const violation = await this.#run(seed, wishes, name);
      if (violation !== null && /\bReferenceError\b/.test(violation.message)) {
        console.log(`the patch of ${name} must be adapted to the sources; seed ${seed}: ${violation.message}`);
        return null;
      }
      if (violation === null || (violation.rule === 'liveness' && standstill !== true)) continue;
      if (await this.#passesWithout(seed, wishes)) return { seed, rule: ruleOf(violation) };
    }
    return null;
  }

  async #passesWithout(seed: number, wishes: WorldWishes): Promise<boolean> {
    const key = `--seed ${seed} ${sortFlags(wishes)}`;
    const known = this.#passes.get(key);
    if (known !== undefined) return known;
    const violation = await this.#run(seed, wishes, '');
    this.#passes.set(key, violation === null);
    if (violation !== null) {
      this.ownFailures++;
      console.log(`seed ${seed} FAILED without any planted bug: ${violation.message}`);
      console.log(`  replay: npm run sim -- ${key} --trace`);
    }
    return violation === null;
  }
}

async function runWorld(seed: number, wishes: WorldWishes, mutant: string): Promise<Violation | null> {
  const target = globalThis as { sidelogMutant?: string };
  target.sidelogMutant = mutant;
  try {
    return (await worldOf(seed, wishes, null).run()).violation;
  } finally {
    delete target.sidelogMutant;
  }
}

/** An assertion of the program names its invariant, if it has one. */
function ruleOf({ rule, message }: Violation): string {
  if (rule !== 'crash') return rule;
  const named = /InvariantError: (I\d+)?/.exec(message);
  return named === null ? 'crash' : named[1] === undefined ? 'assertion' : `assertion ${named[1]}`;
}
