// Installs the rival libraries into the CI cache. Each `*Client` function returns a client's command line.
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { CACHE } from '../../../.ci/cache.mjs';
import { here } from '../processes.mjs';

const SOURCES = join(here, 'support', 'apps');
const FOLDER = join(CACHE, 'bench-apps');
const NODE_PACKAGES = ['bullmq@6.9.14', 'ioredis@6.2.0'];
const PYTHON_PACKAGES = ['arq==0.28.0', 'rq==3.1.0', 'redis==5.3.1', 'hiredis==3.5.0'];

function run(program, args, cwd = FOLDER) {
  mkdirSync(cwd, { recursive: true });
  execFileSync(program, args, { cwd, stdio: ['ignore', 'ignore', 'inherit'] });
}

/** Returns the folder whose node_modules has the packages, each of which is given as NAME@VERSION. */
export function installNodePackages(folderName, packages) {
  const folder = join(FOLDER, folderName);
  const isInstalled = (spec) =>
    existsSync(join(folder, 'node_modules', spec.slice(0, spec.lastIndexOf('@'))));
  if (!packages.every(isInstalled)) {
    mkdirSync(folder, { recursive: true });
    writeFileSync(join(folder, 'package.json'), '{}\n');
    run('npm', ['install', '--ignore-scripts', '--no-audit', '--save-exact', ...packages], folder);
  }
  return folder;
}

/** Returns the folder whose node_modules has BullMQ and ioredis. */
export function nodePeers() {
  return installNodePackages('node', NODE_PACKAGES);
}

export function nodeClient() {
  return [process.execPath, join(SOURCES, 'client.mjs'), nodePeers()];
}

/** Returns the interpreter of a virtual environment with the packages, each of which is given as NAME==VERSION. */
export function installPythonPackages(folderName, packages) {
  const python = join(FOLDER, folderName, 'bin', 'python');
  if (!existsSync(python)) run('python3', ['-m', 'venv', folderName]);
  run(python, ['-m', 'pip', 'install', '--quiet', '--disable-pip-version-check', ...packages]);
  return python;
}

export function pythonClient() {
  return [installPythonPackages('python', PYTHON_PACKAGES), '-B', join(SOURCES, 'client.py')];
}

export function goClient() {
  const program = join(FOLDER, 'go-client');
  run('go', ['build', '-buildvcs=false', '-o', program, '.'], join(SOURCES, 'go'));
  return [program];
}

/** Returns the path of the library to preload. */
export function slowSyncLibrary() {
  const library = join(FOLDER, 'slow-sync.so');
  run('cc', ['-O2', '-shared', '-fPIC', '-o', library, join(SOURCES, 'slow-sync.c')]);
  return library;
}
