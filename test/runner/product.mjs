// Builds the product unless dist/ already matches the sources. The record of the last build is a digest of file
// contents, and covers the outputs too, so a checkout, a stash or a manual build in between cannot mislead it.
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { globSync } from '../support/glob.mjs';

const RECORD = 'build/product.digest';

function inputs() {
  const root = readdirSync('.').filter((name) =>
    /^(build\.mjs|package.*\.json|tsconfig.*\.json)$/.test(name),
  );
  const buildHelpers = globSync('tools', '.mjs').filter((path) => path.startsWith('tools/build-'));
  const specification = globSync('docs', '.md').filter((path) => path.startsWith('docs/protocol'));
  const suite = globSync('conformance', '').filter((path) => !/\.test\.ts$|\/__pycache__\//.test(path));
  // The suite's self-test imports these.
  const helpers = ['test/planted', 'test/support'].flatMap((folder) => globSync(folder, '.ts'));
  return [...root, ...buildHelpers, ...specification, ...suite, ...helpers, ...globSync('src', '')];
}

/** The executable of `npm run build:sea` and the bundles of tests are in the same folders, but are not outputs. */
function outputs() {
  const packaged = globSync('dist', '').filter((path) => path !== 'dist/sidelog');
  const programs = globSync('build/conformance', '.mjs').filter((path) => !path.endsWith('.test.mjs'));
  return [...packaged, ...programs];
}

function digestOf(paths) {
  const hash = createHash('sha256');
  for (const path of paths.sort()) {
    const bytes = readFileSync(path);
    hash.update(`${path}\0${bytes.length}\0`).update(bytes);
  }
  return hash.digest('hex');
}

function build(...flags) {
  return spawnSync(process.execPath, ['build.mjs', ...flags], { stdio: 'inherit' }).status === 0;
}

/**
 * Returns what dist/ contains afterwards. It is 'program' if only dist/sidelog.cjs could be built, for example
 * while the specification has a rule without a conformance case. A failed build leaves no older output behind.
 * @returns {'all' | 'program' | 'nothing'}
 */
export function buildIfChanged() {
  // Computed before the build, so that an edit during the build causes another one.
  const sources = digestOf(inputs());
  const current = () => `${sources} ${digestOf(outputs())}\n`;
  if (existsSync(RECORD) && readFileSync(RECORD, 'utf8') === current()) return 'all';
  if (!build('--all')) {
    for (const path of outputs()) rmSync(path);
    return build() ? 'program' : 'nothing';
  }
  mkdirSync('build', { recursive: true });
  writeFileSync(RECORD, current());
  return 'all';
}
