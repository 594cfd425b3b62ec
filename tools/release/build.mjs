// Builds the files of a release from the current commit, installs and tries each one in a temporary folder, and
// writes them with their checksums to build/release/. It publishes nothing.
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { chart } from './artifacts/chart.mjs';
import { conformanceSuite } from './artifacts/conformance-suite.mjs';
import { executable } from './artifacts/executable.mjs';
import { goModule } from './artifacts/go-module.mjs';
import { npmPackage } from './artifacts/npm-package.mjs';
import { site } from './artifacts/site.mjs';
import { wheel } from './artifacts/wheel.mjs';
import { ROOT, run } from './commands.mjs';

/**
 * @typedef {object} Build
 * @property {string} version
 * @property {string} source A built clone of the commit.
 * @property {string} out The folder that receives the file.
 *
 * @typedef {object} Trial
 * @property {string} version
 * @property {string} file The path of the built file.
 * @property {string} folder A folder outside the checkout, which holds only a copy of tools/release/trials/.
 * @property {string} server The `sidelog` command that the npm package's trial installs.
 *
 * @typedef {object} Artifact
 * @property {string} name
 * @property {(build: Build) => string} build Returns the name of the file.
 * @property {(trial: Trial) => void | Promise<void>} tryOut Throws if the file does not work.
 */

const DESTINATION = join(ROOT, 'build/release');
/** The npm package comes first, because the libraries are tried against its server. */
const ARTIFACTS = [npmPackage, wheel, goModule, executable, conformanceSuite, chart, site];
const USAGE = `usage: npm run release

Builds the current commit's npm package, wheel, Go module, executable, conformance suite, chart and site in
build/release/. It needs git, tar, Python 3.15 with venv, Go, and access to their package registries.`;

/** @returns {void} */
function warnUnlessChecked() {
  const { status, stdout } = spawnSync('bash', ['.ci/long', '--status'], { cwd: ROOT, encoding: 'utf8' });
  if (status === 0) return;
  const summary = stdout?.trim().split('\n').at(-1) || 'the results of the long checks cannot be read';
  console.error(`warning: ${summary}; run .ci/long --resume before you publish this release`);
}

/**
 * A clone keeps untracked and ignored files out of the release.
 * @param {string} source
 * @returns {string} The version.
 */
function cloneAndBuild(source) {
  const commit = run(ROOT, ['git', 'rev-parse', 'HEAD']);
  if (run(ROOT, ['git', 'status', '--porcelain']) !== '') {
    console.error('warning: the release omits your uncommitted changes');
  }
  console.log(`building commit ${commit}`);
  run(ROOT, ['git', 'clone', '--quiet', '--no-checkout', '.', source]);
  run(source, ['git', 'checkout', '--quiet', commit]);
  run(source, ['npm', 'ci', '--include=dev', '--ignore-scripts', '--no-audit', '--no-fund']);
  run(source, [process.execPath, 'build.mjs', '--all']);
  return JSON.parse(readFileSync(join(source, 'package.json'), 'utf8')).version;
}

/**
 * @param {string} folder
 * @param {string[]} names
 * @returns {string} Lines in the format of `sha256sum`.
 */
function checksums(folder, names) {
  const lines = names.toSorted().map((name) => {
    const content = readFileSync(join(folder, name));
    return `${createHash('sha256').update(content).digest('hex')}  ${name}\n`;
  });
  return lines.join('');
}

/**
 * @param {string} work A temporary folder.
 * @returns {Promise<void>}
 */
async function release(work) {
  const source = join(work, 'source');
  const out = join(work, 'out');
  mkdirSync(out);
  const version = cloneAndBuild(source);
  const names = ARTIFACTS.map((artifact) => {
    console.log(`building ${artifact.name}`);
    return artifact.build({ version, source, out });
  });
  // A file that still depends on the sources must fail its trial.
  rmSync(source, { recursive: true });

  const server = join(work, npmPackage.name, 'node_modules/.bin/sidelog');
  for (const [index, artifact] of ARTIFACTS.entries()) {
    console.log(`trying ${names[index]}`);
    const folder = join(work, artifact.name);
    cpSync(join(ROOT, 'tools/release/trials'), folder, { recursive: true });
    await artifact.tryOut({ version, file: join(out, names[index]), folder, server });
  }

  writeFileSync(join(out, 'SHA256SUMS'), checksums(out, names));
  rmSync(DESTINATION, { recursive: true, force: true });
  cpSync(out, DESTINATION, { recursive: true });
  console.log(`sidelog ${version} is in ${DESTINATION}\n${names.length} passed, 0 failed`);
}

if (process.argv.length > 2) {
  console.error(USAGE);
  process.exit(process.argv[2] === '--help' ? 0 : 2);
}
const work = mkdtempSync(join(tmpdir(), 'sidelog-release-'));
// Ctrl-C also ends the running command. Its failure then leads to the cleanup below.
process.once('SIGINT', () => {});
try {
  await release(work);
  warnUnlessChecked();
} catch (error) {
  console.error(`release: ${error.message}`);
  process.exitCode = 1;
} finally {
  rmSync(work, { recursive: true, force: true });
}
