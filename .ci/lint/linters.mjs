// The linter of each language: which files it covers, and how it runs.
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { dirname, extname, join, resolve } from 'node:path';
import { SetupError } from './files.mjs';

/**
 * @typedef {object} Linter
 * @property {boolean} [isLong] The linter runs only if it is named, as in `.ci/long`.
 * @property {(path: string) => boolean} covers
 * @property {(paths: string[], mayWrite: boolean) => boolean[]} check Returns whether each command has passed.
 */

/** @type {Record<string, Linter>} */
export const LINTERS = {
  typescript: {
    covers: (path) => /\.(ts|mts|cts|js|mjs|cjs|json|css)$/.test(path),
    check(paths, mayWrite) {
      const biome = fetchProgram('biome', 'npm');
      return [run(biome, ['check', '--error-on-warnings', ...(mayWrite ? ['--write'] : []), ...paths])];
    },
  },
  python: {
    covers: (path) => /\.pyi?$/.test(path),
    check(paths, mayWrite) {
      const ruff = fetchProgram('ruff', 'python3 with its venv module');
      const options = ['--quiet', '--no-cache', ...paths];
      if (mayWrite) run(ruff, ['check', '--fix-only', ...options]);
      return [
        run(ruff, ['format', ...(mayWrite ? [] : ['--diff']), ...options]),
        run(ruff, ['check', ...options]),
      ];
    },
  },
  go: {
    covers: (path) => path.endsWith('.go'),
    check: (paths, mayWrite) => [
      formatGo(paths, mayWrite),
      ...vetGo(paths.filter((path) => !needsGoPackages(path))),
    ],
  },
  // Compiling those packages takes minutes.
  'go-with-packages': {
    isLong: true,
    covers: (path) => path.endsWith('.go') && needsGoPackages(path),
    check: vetGo,
  },
  shell: {
    covers: (path) =>
      /\.(ba)?sh$/.test(path) ||
      (extname(path) === '' && /^#!.*\b(ba)?sh\b/.test(readFileSync(path, 'latin1'))),
    check: (paths) => [run(fetchProgram('shellcheck', 'ShellCheck or micromamba'), paths)],
  },
  workflows: {
    covers: (path) => /^\.github\/workflows\/.*\.ya?ml$/.test(path),
    check: (paths) => [run(fetchProgram('actionlint', 'Go or micromamba'), paths)],
  },
};

/**
 * Downloads a program into the cache unless it is there, and returns its path.
 * @param {string} name
 * @param {string} requirement
 * @returns {string}
 */
function fetchProgram(name, requirement) {
  const script = 'source .ci/fetch/common.sh; source .ci/fetch/linters.sh; "fetch_$0" >&2 && type -P "$0"';
  const stdio = ['ignore', 'pipe', 'inherit'];
  const { status, stdout } = spawnSync('bash', ['-c', script, name], { encoding: 'utf8', stdio });
  if (status !== 0)
    throw new SetupError(`${name} could not be fetched: check the network, and install ${requirement}`);
  return stdout.trim();
}

/** @type {(program: string, args: string[], cwd?: string) => boolean} */
function run(program, args, cwd = '.') {
  const { status, error } = spawnSync(program, args, { cwd, stdio: 'inherit' });
  if (error !== undefined) throw new SetupError(`${program} could not be started: ${error.message}`);
  return status === 0;
}

/**
 * Older versions of gofmt exit with 0 even if they print a difference.
 * @type {(paths: string[], mayWrite: boolean) => boolean}
 */
function formatGo(paths, mayWrite) {
  const stdio = ['ignore', 'pipe', 'inherit'];
  const { status, stdout, error } = spawnSync('gofmt', [mayWrite ? '-w' : '-d', ...paths], { stdio });
  if (error?.code === 'ENOENT') throw new SetupError('gofmt must be on PATH: install Go');
  process.stdout.write(stdout);
  return status === 0 && stdout.length === 0;
}

/** @type {(paths: string[]) => boolean[]} */
function vetGo(paths) {
  const modules = new Set(paths.flatMap((path) => goModuleOf(path) ?? []));
  const results = [...modules].map((folder) => run('go', ['vet', './...'], folder));
  for (const path of paths.filter((one) => goModuleOf(one) === null)) {
    results.push(run('go', ['vet', resolve(path)], buildFolderOf(path)));
  }
  return results;
}

/** @type {(path: string) => string | null} */
function goModuleOf(path) {
  const folder = dirname(path);
  if (folder === '.') return null;
  return existsSync(join(folder, 'go.mod')) ? folder : goModuleOf(folder);
}

/**
 * A program outside of every module is checked in a module that has its imports.
 * @type {(path: string) => string}
 */
function buildFolderOf(path) {
  const usesKafka = readFileSync(path, 'utf8').includes('"github.com/twmb/franz-go/');
  return goModuleOf(path) ?? (usesKafka ? 'test/external/kafka/drivers/go' : 'clients/go');
}

/** @type {(path: string) => boolean} */
function needsGoPackages(path) {
  return existsSync(join(buildFolderOf(path), 'go.sum'));
}
