// `selftest`: shows that the suite can fail. Only inside the repository, since it builds our server.
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { allCases } from '../cases/all.ts';
import { type Case, matches } from '../engine/case.ts';
import { buildMutantServer, buildTestServer } from '../selftest/build-server.ts';
import type { Gate } from '../selftest/gates.ts';
import { matrixHtml, matrixJson } from '../selftest/matrix.ts';
import { isOfExtension, plan } from '../selftest/plan.ts';
import { buildKey, load, nothingFound, save } from '../selftest/saved.ts';
import { HIDEABLE_FEATURES } from '../selftest/mutations-without.ts';
import { type Part, PARTS } from '../selftest/parts.ts';
import { selftest } from '../selftest/selftest.ts';
import { tryWithout } from '../selftest/without.ts';
import { type Args, UsageError, parseArgs } from './args.ts';

const FOLDER = 'build/conformance';

export async function selftestCommand(argv: readonly string[]): Promise<number> {
  const args = parseArgs(argv, ['only', 'case', 'seed', 'report', 'part', 'without'], ['quick', 'full', 'extensions', 'core', 'verbose']);
  if (!existsSync('src/main.ts') || !existsSync('conformance/selftest')) throw new UsageError('selftest works only in the root of the repository');
  if (args.list('without').length > 0) return withoutCommand(args);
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
  for (const gate of gates) printGate(gate);
  const file = args.text('report') ?? `${FOLDER}/selftest.html`;
  writeFileSync(file, matrixHtml(gates, found));
  const broken = gates.filter(({ problems }) => problems.length > 0).length;
  process.stdout.write(`# ${file} and ${state}, ${seconds.toFixed(0)} s\n${gates.length - broken} gates hold, ${broken} do not\n`);
  return broken === 0 ? 0 : 1;
}

function printGate({ name, problems }: Gate): void {
  process.stdout.write(`${problems.length === 0 ? 'ok' : 'not ok'} - ${name}\n`);
  for (const problem of problems) process.stdout.write(`  ${problem}\n`);
}

async function withoutCommand(args: Args): Promise<number> {
  const features = args.list('without').flatMap((name) => (name === 'all' ? HIDEABLE_FEATURES : [name]));
  const unknown = features.find((name) => !HIDEABLE_FEATURES.includes(name));
  if (unknown !== undefined) throw new UsageError(`--without ${unknown}: must be all, or one of ${HIDEABLE_FEATURES.join(', ')}`);
  const patterns = args.list('case');
  const candidates = selectCases(args.flag('core'), args.flag('extensions')) ?? allCases;
  const cases = candidates.filter(({ id }) => patterns.length === 0 || patterns.some((pattern) => matches(pattern, id)));
  if (cases.length === 0) throw new UsageError(`--case ${patterns.join(',')}: no case matches`);
  const counts = { passed: 0, failed: 0 };
  for await (const gate of tryWithout(await buildTestServer(process.cwd()), features, cases, args.whole('seed', 1, 0))) {
    printGate(gate);
    counts[gate.problems.length === 0 ? 'passed' : 'failed']++;
  }
  process.stdout.write(`${counts.passed} passed, ${counts.failed} failed\n`);
  return counts.failed === 0 ? 0 : 1;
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
