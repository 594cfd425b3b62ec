// Builds the product if its sources have changed, and the selected test files. Runs several files at a time
// (runner/pool.mjs), and ends with one line `N passed, N failed, N skipped`, counted from what the suites printed.
// `--help` lists the options.
import { spawnSync } from 'node:child_process';
import { readArguments } from './runner/arguments.mjs';
import { codeCacheVariables, usesCodeCache } from './runner/code-cache.mjs';
import { countsOf } from './runner/counts.mjs';
import { isIsolated } from './runner/isolation.mjs';
import { runAll } from './runner/pool.mjs';
import { TestProcesses } from './runner/processes.mjs';
import { endedChildrenMs, totalProcessorMs } from './runner/processor-time.mjs';
import { buildIfChanged } from './runner/product.mjs';
import { Report } from './runner/report.mjs';
import { tierOf } from './runner/selection.mjs';
import { withSourcePlaces } from './runner/source-places.mjs';
import { temporaryFolderIn } from './support/launcher.mjs';
import { existsSync, statSync } from 'node:fs';
import { join } from 'node:path';

/** A test that runs longer than this hangs: its file is killed and counts as failed. */
const TEST_TIMEOUT_MS = 240_000;
/** The same for the long tier. Some of its tests need minutes of processor time. */
const LONG_TEST_TIMEOUT_MS = 1_200_000;
/**
 * A file that has printed its totals and then does not end has left something open, often after a failure.
 * The limit includes the deletion of its data directories, which is slow on a busy disk.
 */
const END_TIMEOUT_MS = 90_000;
/** Begun first, so that none of them runs on alone at the end. */
const FIRST = ['releases/', 'deploy/', 'conformance/', 'sim/', 'libraries/', 'cluster/', 'faults/', 'cli/'];

process.chdir(join(import.meta.dirname, '..'));
const { flags, sources, notes, isSelection, isNamed } = readArguments(process.argv.slice(2));
const started = Date.now();

if (flags.includes('all')) {
  step('type-check', [process.execPath, 'node_modules/typescript/bin/tsc', '--noEmit', '-p', '.']);
  step('type-check of the page', [process.execPath, 'node_modules/typescript/bin/tsc', '-p', 'src/page']);
}

const product = flags.includes('built') ? 'all' : buildIfChanged();
if (flags.includes('build-only')) process.exit(product === 'all' ? 0 : 1);
// Most selected tests need only the program, so they still run, and the failed build counts as one failure.
if (product === 'nothing' || (product === 'program' && !isSelection)) fail('build');

const outputOf = (source) => `build/${source.replace(/\.ts$/, '.mjs')}`;
const sharing = flags.includes('built') ? new Set() : await (await import('./runner/bundle.mjs')).bundle(sources);
const isShared = (source) => sharing.has(source) && !isIsolated(source);

const startCounter = join(temporaryFolderIn(), 'starts');
const environment = {
  ...process.env,
  ...codeCacheVariables(),
  TEST_START_COUNTER: startCounter,
  FORCE_COLOR: '0',
  NO_COLOR: '1',
  // No test needs the host's authorities, and reading them doubles the time that each start of Node 20 takes.
  // Only npm gets them, for a registry that needs them.
  NODE_EXTRA_CA_CERTS: undefined,
  NPM_EXTRA_CA_CERTS: process.env.NODE_EXTRA_CA_CERTS,
};
const processes = new TestProcesses();
process.on('exit', () => void processes.killAll());
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit(130));

const rankOf = (source) => (isShared(source) ? 2 : 0) + (FIRST.some((part) => source.includes(part)) ? 0 : 1);
const queue = sources.filter((source) => existsSync(outputOf(source))).sort((a, b) => rankOf(a) - rankOf(b));
const report = new Report({ fileCount: queue.length, isVerbose: flags.includes('verbose') || isNamed, print: console.log });
endedChildrenMs(); // of the builds
await runAll(queue, runAndCount);
await processes.killAll();

const { totals } = report;
const repeats = report.commandsOfFailures();
if (product !== 'all') {
  totals.failed++;
  repeats.unshift('node build.mjs --all');
}
const sections = [
  report.skips(),
  notes,
  [...(isSelection ? [] : [report.costliest()]), costs().join(', ')],
  repeats.length === 0 ? [] : ['These commands repeat what failed:', ...repeats.map((command) => `  ${command}`)],
];
for (const lines of sections) if (lines.length > 0) console.log(`\n${lines.join('\n')}`);
console.log(`${totals.passed} passed, ${totals.failed} failed, ${totals.skipped} skipped`);
// An exit would cut off what a pipe has not taken yet.
const hasRunNothing = sources.length > 0 && totals.passed + totals.skipped === 0;
process.stdout.write('', () => process.exit(totals.failed > 0 || hasRunNothing ? 1 : 0));

async function runAndCount(source) {
  const began = Date.now();
  const path = outputOf(source);
  const tier = tierOf(source);
  const limits = { testMs: tier === 'long' ? LONG_TEST_TIMEOUT_MS : TEST_TIMEOUT_MS, endMs: END_TIMEOUT_MS };
  const env = { ...environment };
  // A shared process keeps its environment, and its files start neither the program nor a release.
  if (!isShared(source)) env.TEST_TIER = tier;
  if (!isShared(source) && !usesCodeCache(source)) delete env.TEST_CODE_CACHE;
  const { code, output, hang, cpuMs } = await processes.run(path, { env, limits, isShared: isShared(source) });
  const ms = Date.now() - began;
  const time = cpuMs === null ? `${ms} ms` : `${ms} ms, processor ${cpuMs} ms`;
  const counts = countsOf(output, code === 0 && !hang);
  report.add({
    source,
    counts,
    output: counts.failed > 0 ? `${hang}\n${withSourcePlaces(output)}`.trim() : '',
    time: isShared(source) ? `${time}, shared` : time,
    costMs: cpuMs ?? ms,
  });
}

function costs() {
  const seconds = (ms) => `${(ms / 1000).toFixed(1)} s`;
  const cpuMs = totalProcessorMs();
  const starts = statSync(startCounter, { throwIfNoEntry: false })?.size ?? 0;
  const processor = cpuMs === null ? [] : [`processor ${seconds(cpuMs)}`];
  return [process.version, seconds(Date.now() - started), ...processor, `${starts} starts of the program`];
}

function step(name, [command, ...args]) {
  const result = spawnSync(command, args, { stdio: 'inherit' });
  if (result.status !== 0) fail(name);
}

function fail(name) {
  console.log(`\n${name} failed\n0 passed, 1 failed, 0 skipped`);
  process.exit(1);
}
