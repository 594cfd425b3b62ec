// Runs each supported release's own library tests against the current libraries. The tests, their runner and the server
// come from the release, so that only the libraries differ. It needs a current build (`npm run build`).
//
//   node test/releases/library-tests.mjs [WORD...]   only the suites whose name, such as 0.10.0/go, has a word
//   node test/releases/library-tests.mjs latest/     the suites of the latest release
import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, existsSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { CACHE } from '../../.ci/cache.mjs';
import { buildRelease, hasHistory, NO_HISTORY, SUPPORTED_RELEASES } from './builds.mjs';
import { editsOf } from './library-test-edits.mjs';

const SUITE_TIMEOUT_MS = 900_000;
/** Some tests run `git init` and `git commit`, which a variable such as GIT_DIR would redirect. */
const ENV_WITHOUT_GIT = Object.fromEntries(
  Object.entries(process.env).filter(([name]) => !name.startsWith('GIT_')),
);
const LIBRARY_PATHS = ['examples/clients', 'clients/python/sidelog', 'clients/python/pyproject.toml'];
const PYTHON_TESTS = ['libraries/python', 'libraries/habits'];
const WORKER_TESTS = ['client', 'deploy', 'leases', 'managing', 'outcomes', 'priority', 'results'];
/** The files that test the TypeScript library through `connect`. The others test its internals. */
const TYPESCRIPT_TESTS = [
  'client/arguments',
  'client/client',
  'client/closing',
  'client/cluster',
  'client/direct',
  'client/environment',
  'client/failover',
  'client/producer',
  'client/real',
  'client/replaced',
  'client/subscription',
  'client/tls',
  ...WORKER_TESTS.map((name) => `client/groups/${name}`),
];

/** A suite's command gets those of its paths that the release has. */
const uvu = (names) => ({
  paths: names.map((name) => `test/${name}.test.ts`),
  command: [process.execPath, 'test/run.mjs'],
});
const pytest = { paths: ['clients/python/tests'], command: ['python3', '-B', '-m', 'pytest', '-q'] };
const SUITES = {
  typescript: uvu(TYPESCRIPT_TESTS),
  python: uvu([...PYTHON_TESTS, 'libraries/examples/python']),
  'gevent-python': { ...uvu(PYTHON_TESTS), hasGevent: true },
  pytest,
  'gevent-pytest': { ...pytest, hasGevent: true },
  go: uvu(['libraries/go']),
  'go-test': { paths: ['clients/go/check.sh'], command: ['bash'] },
  guides: uvu(['libraries/guides']),
};

function replaceLibraries(folder) {
  for (const path of LIBRARY_PATHS) {
    rmSync(join(folder, path), { recursive: true, force: true });
    cpSync(path, join(folder, path), { recursive: true });
  }
  writeFileSync(
    join(folder, 'src/client/client.ts'),
    `export * from ${JSON.stringify(resolve('src/client/client.ts'))};\n`,
  );
  symlinkSync(resolve('node_modules'), join(folder, 'node_modules'));
}

/**
 * Some tests import the built files. Those get the current library, and the release's server when they run the file.
 * The release's runner also rebuilds them from the replaced entry point.
 */
function replaceBuiltLibrary(folder) {
  const current = (name) => JSON.stringify(resolve('dist', name));
  const file = join(folder, 'dist/sidelog.cjs');
  const redirect = `if (require.main !== module) return void (module.exports = require(${current('sidelog.cjs')}));`;
  writeFileSync(
    file,
    readFileSync(file, 'utf8').replace(/^#!.*\n("use strict";)?/, (head) => head + redirect),
  );
  writeFileSync(join(folder, 'dist/client.mjs'), `export * from ${current('client.mjs')};\n`);
  const check = `import { connect } from './dist/sidelog.cjs';
    import library from ${current('sidelog.cjs')};
    if (connect !== library.connect) throw new Error('the built file still exports the released library');`;
  execFileSync(process.execPath, ['--input-type=module', '--eval', check], { cwd: folder });
}

/** The compiler would follow the replaced entry point, and write its declarations into this checkout. */
function omitDeclarations(folder) {
  writeFileSync(join(folder, 'tools/build-declarations.mjs'), 'export function buildDeclarations() {}\n');
}

function editTests(folder, version) {
  for (const [path, before, after] of editsOf(version)) {
    const file = join(folder, path);
    if (existsSync(file)) writeFileSync(file, readFileSync(file, 'utf8').split(before).join(after));
  }
}

function environmentFor(folder, { hasGevent }) {
  const env = { ...ENV_WITHOUT_GIT, PATH: `${join(CACHE, 'python-tools/bin')}:${process.env.PATH}` };
  if (!hasGevent) return env;
  // The tests set PYTHONPATH to this folder. Python would only report an import error in sitecustomize.
  const site = join(folder, 'examples/clients');
  execFileSync('python3', ['-c', 'import gevent'], { env });
  cpSync('test/releases/gevent-site.py', join(site, 'sitecustomize.py'));
  return { ...env, PYTHONPATH: site };
}

function runSuite(version, source, suite, paths) {
  const cwd = mkdtempSync(join(tmpdir(), 'sidelog-release-'));
  try {
    // In a repository without history, the release skips its tests that run older servers.
    execFileSync('git', ['init', '-q', cwd], { env: ENV_WITHOUT_GIT });
    cpSync(source, cwd, { recursive: true });
    replaceLibraries(cwd);
    replaceBuiltLibrary(cwd);
    omitDeclarations(cwd);
    editTests(cwd, version);
    const [program, ...args] = [...suite.command, ...paths];
    const env = environmentFor(cwd, suite);
    const options = { cwd, env, encoding: 'utf8', timeout: SUITE_TIMEOUT_MS, maxBuffer: 64 << 20 };
    const { status, stdout, stderr, error } = spawnSync(program, args, options);
    console.log(`${stdout}${stderr}${error ?? ''}`.trimEnd().replace(/^/gm, '  '));
    const summary = String(stdout).trimEnd().split('\n').at(-1);
    const count = (word) => Number(new RegExp(`(\\d+) ${word}`).exec(summary)?.[1] ?? 0);
    const failed = Math.max(count('failed'), status === 0 ? 0 : 1);
    return { passed: count('passed'), failed, skipped: count('skipped') };
  } finally {
    rmSync(cwd, { recursive: true, force: true });
  }
}

if (!hasHistory()) {
  console.log(`# skipped: ${NO_HISTORY}\n0 passed, 0 failed, 1 skipped`);
  process.exit(0);
}

const words = process.argv.slice(2).map((word) => word.replace(/^latest/, SUPPORTED_RELEASES.at(-1).version));
const totals = { passed: 0, failed: 0, skipped: 0 };
for (const { version, commit } of SUPPORTED_RELEASES) {
  for (const [name, suite] of Object.entries(SUITES)) {
    if (words.length > 0 && !words.some((word) => `${version}/${name}`.includes(word))) continue;
    const source = buildRelease(commit);
    const paths = suite.paths.filter((path) => existsSync(join(source, path)));
    if (paths.length === 0) continue;
    console.log(`${version}/${name}`);
    for (const [key, count] of Object.entries(runSuite(version, source, suite, paths))) totals[key] += count;
  }
}
console.log(`${totals.passed} passed, ${totals.failed} failed, ${totals.skipped} skipped`);
process.exitCode = totals.failed > 0 || totals.passed === 0 ? 1 : 0;
