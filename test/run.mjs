// Builds the product if its sources have changed, and the selected test files. Runs each file in a process of its
// own, several at a time (runner/pool.mjs), and ends with one line `N passed, N failed, N skipped`, counted from what
// the suites printed. `--help` lists the options.
import { spawn, spawnSync } from 'node:child_process';
import { readArguments } from './runner/arguments.mjs';
import { countsOf } from './runner/counts.mjs';
import { commandFor } from './runner/isolation.mjs';
import { runAll } from './runner/pool.mjs';
import { endedChildrenMs } from './runner/processor-time.mjs';
import { buildIfChanged } from './runner/product.mjs';
import { tierOf } from './runner/selection.mjs';
import { withSourcePlaces } from './runner/source-places.mjs';
import { watchForHang } from './runner/watchdog.mjs';
import { existsSync } from 'node:fs';
import { join } from 'node:path';

/** A test that runs longer than this hangs: its file is killed and counts as failed. */
const TEST_TIMEOUT_MS = 240_000;
/** The same for the long tier. Some of its tests need minutes of processor time, and share two cores with five others. */
const LONG_TEST_TIMEOUT_MS = 1_200_000;
/**
 * A file that has printed its totals and then does not end has left something open, often after a failure.
 * The limit includes the deletion of its data directories, which is slow on a busy disk.
 */
const END_TIMEOUT_MS = 90_000;
/** Begun first, so that none of them runs on alone at the end. */
const FIRST = ['releases/', 'deploy/', 'conformance/', 'sim/', 'libraries/', 'cluster/', 'faults/', 'cli/'];
const SLOWEST_SHOWN = 5;

process.chdir(join(import.meta.dirname, '..'));
const { flags, sources, notes, isSelection } = readArguments(process.argv.slice(2));
const started = Date.now();

if (flags.includes('all')) {
  step('type-check', [process.execPath, 'node_modules/typescript/bin/tsc', '--noEmit', '-p', '.']);
  step('type-check of the page', [process.execPath, 'node_modules/typescript/bin/tsc', '-p', 'src/page']);
}

const product = flags.includes('built') ? 'all' : buildIfChanged();
if (flags.includes('build-only')) process.exit(product === 'all' ? 0 : 1);
// Most selected tests need only the program, so they still run, and the failed build counts as one failure.
if (product === 'nothing' || (product === 'program' && !isSelection)) fail('build');

const outputs = sources.map((path) => `build/${path.replace(/\.ts$/, '.mjs')}`);

if (!flags.includes('built')) {
  const { bundle } = await import('./runner/bundle.mjs');
  await bundle(sources);
}

const totals = { passed: 0, failed: product === 'all' ? 0 : 1, skipped: 0 };
const times = [];
const isFirst = (path) => FIRST.some((part) => path.includes(part));
const built = outputs.filter((path) => existsSync(path));
const queue = [...built.filter(isFirst), ...built.filter((path) => !isFirst(path))];
endedChildrenMs(); // of the builds
await runAll(queue, runAndCount);

if (!isSelection) {
  const slowest = times.sort((a, b) => b.ms - a.ms).slice(0, SLOWEST_SHOWN);
  console.log(`\ncostliest: ${slowest.map(({ path, ms }) => `${path} ${Math.round(ms / 1000)} s`).join(', ')}`);
}
if (notes.length > 0) console.log(`\n${notes.join('\n')}`);
if (product !== 'all') console.log('\nFAIL node build.mjs --all; its errors are at the top');
console.log(`\n${process.version}, ${((Date.now() - started) / 1000).toFixed(1)} s`);
console.log(`${totals.passed} passed, ${totals.failed} failed, ${totals.skipped} skipped`);
// An exit would cut off what a pipe has not taken yet.
const hasRunNothing = sources.length > 0 && totals.passed + totals.skipped === 0;
process.stdout.write('', () => process.exit(totals.failed > 0 || hasRunNothing ? 1 : 0));

async function runAndCount(path) {
  const began = Date.now();
  const { code, output, timedOut } = await run(path);
  const ms = Date.now() - began;
  const cpuMs = endedChildrenMs();
  times.push({ path, ms: cpuMs ?? ms });
  count(path, code, output, timedOut, cpuMs === null ? `${ms} ms` : `${ms} ms, processor ${cpuMs} ms`);
}

/** Runs one built test file; resolves with its exit code and everything it printed. */
function run(path) {
  return new Promise((resolve) => {
    const child = spawn(...commandFor(path), {
      stdio: ['ignore', 'pipe', 'pipe'],
      // No test needs the host's authorities, and reading them doubles the time that each start of Node 20 takes.
      // Only npm gets them, for a registry that needs them.
      env: {
        ...process.env,
        FORCE_COLOR: '0',
        NO_COLOR: '1',
        NODE_EXTRA_CA_CERTS: undefined,
        NPM_EXTRA_CA_CERTS: process.env.NODE_EXTRA_CA_CERTS,
      },
    });
    let output = '';
    let timedOut = '';
    const isLong = tierOf(sources[outputs.indexOf(path)]) === 'long';
    const limits = { testMs: isLong ? LONG_TEST_TIMEOUT_MS : TEST_TIMEOUT_MS, endMs: END_TIMEOUT_MS };
    const watchdog = watchForHang(limits, (reason) => {
      timedOut = reason;
      child.kill('SIGKILL');
    });
    child.stdout.on('data', (chunk) => {
      output += chunk;
      watchdog.sawOutput(String(chunk));
    });
    child.stderr.on('data', (chunk) => (output += chunk));
    child.on('close', (code) => {
      watchdog.stop();
      resolve({ code, output, timedOut });
    });
  });
}

function count(path, code, output, timedOut, time) {
  const { passed, failed, skipped: skips, reasons } = countsOf(output, code === 0 && !timedOut);
  totals.passed += passed;
  totals.failed += failed;
  totals.skipped += skips;
  const verdict = failed > 0 ? 'FAIL' : 'ok';
  console.log(`${verdict.padEnd(4)} ${path}  ${passed} passed, ${failed} failed${skips ? `, ${skips} skipped` : ''}  ${time}`);
  for (const reason of reasons) console.log(`     # skipped: ${path.replace(/^build\/|\.test\.mjs$/g, '')}: ${reason}`);
  if (failed > 0) {
    if (timedOut) console.log(`     ${timedOut}`);
    console.log(withSourcePlaces(output, path).replace(/^/gm, '     '));
  }
}

function step(name, [command, ...args]) {
  const result = spawnSync(command, args, { stdio: 'inherit' });
  if (result.status !== 0) fail(name);
}

function fail(name) {
  console.log(`\n${name} failed\n0 passed, 1 failed, 0 skipped`);
  process.exit(1);
}
