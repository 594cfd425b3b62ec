// `selftest`: shows that the suite can fail. Only inside the repository, since it builds our server.
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { allCases } from '../cases/all.ts';
import { type Case, matches } from '../engine/case.ts';
import { buildMutantServer } from '../selftest/build-server.ts';
import { matrixHtml, matrixJson } from '../selftest/matrix.ts';
import { isOfExtension, plan } from '../selftest/plan.ts';
import { buildKey, load, nothingFound, save } from '../selftest/saved.ts';
import { type Part, PARTS } from '../selftest/parts.ts';
import { selftest } from '../selftest/selftest.ts';
import { UsageError, parseArgs } from './args.ts';

const FOLDER = 'build/conformance';

export async function selftestCommand(argv: readonly string[]): Promise<number> {
  const args = parseArgs(argv, ['only', 'case', 'seed', 'report', 'part'], ['quick', 'full', 'extensions', 'core', 'verbose']);
  if (!existsSync('src/main.ts') || !existsSync('conformance/selftest')) throw new UsageError('selftest works only in the root of the repository');
  const mode = args.flag('quick') ? 'quick' : 'full';
  const some = args.list('part').map(partName);
  const only = selectMutants(args.list('only'), args.list('case'), selectCases(args.flag('core'), args.flag('extensions')));
  const seed = args.whole('seed', 1, 0);
  mkdirSync(FOLDER, { recursive: true });
  const program = await buildMutantServer(process.cwd());
  const state = `${FOLDER}/selftest.json`;
  const key = buildKey([fileURLToPath(import.meta.url), program, 'conformance/second/server.py', 'conformance/second/wire.py']);
  // A run of everything begins anew; a part adds to what the parts before it found.
  const found = mode === 'full' && (some.length > 0 || only !== null) ? load(state, key) : nothingFound();
  const parts: readonly Part[] = some.length > 0 ? some : only !== null ? ['proxy', 'faults'] : mode === 'quick' ? ['plain', 'second', 'nulls', 'proxy', 'faults'] : PARTS;
  const began = performance.now();
  const gates = await selftest(program, { mode, parts, seed, only, found, isVerbose: args.flag('verbose'), log: (text) => void process.stdout.write(`# ${text}\n`) });
  const seconds = (performance.now() - began) / 1000;
  if (mode === 'full') save(state, key, found, matrixJson(gates, found, seconds));
  for (const { name, problems } of gates) {
    process.stdout.write(`${problems.length === 0 ? 'ok' : 'not ok'} - ${name}\n`);
    for (const problem of problems) process.stdout.write(`  ${problem}\n`);
  }
  const file = args.text('report') ?? `${FOLDER}/selftest.html`;
  writeFileSync(file, matrixHtml(gates, found));
  const broken = gates.filter(({ problems }) => problems.length > 0).length;
  process.stdout.write(`# ${file} and ${state}, ${seconds.toFixed(0)} s\n${gates.length - broken} gates hold, ${broken} do not\n`);
  return broken === 0 ? 0 : 1;
}

/** Returns the cases of the core, of the extensions or of both, or null if neither was requested. */
function selectCases(wantsCore: boolean, wantsExtensions: boolean): Case[] | null {
  if (!wantsCore && !wantsExtensions) return null;
  return allCases.filter((it) => (isOfExtension(it) ? wantsExtensions : wantsCore));
}

/** Returns the mutants that pass all filters, each with its cases, or null if there is no filter. */
function selectMutants(words: readonly string[], patterns: readonly string[], cases: readonly Case[] | null): Map<string, Case[]> | null {
  if (words.length === 0 && patterns.length === 0 && cases === null) return null;
  const candidates = cases ?? allCases;
  for (const pattern of patterns) if (!candidates.some(({ id }) => matches(pattern, id))) throw new UsageError(`--case ${pattern}: no case matches`);
  const mutants = [...plan(candidates.filter(({ id }) => patterns.length === 0 || patterns.some((pattern) => matches(pattern, id))))];
  for (const word of words) if (!mutants.some(([name]) => name.includes(word))) throw new UsageError(`--only ${word}: no mutant matches`);
  return new Map(mutants.filter(([name]) => words.length === 0 || words.some((word) => name.includes(word))));
}

function partName(name: string): Part {
  if (!(PARTS as readonly string[]).includes(name)) throw new UsageError(`--part ${name}: known are ${PARTS.join(', ')}`);
  return name as Part;
}
