// npm's `prepare` script: builds the package after `npm ci`, before `npm pack`, and when it is installed from
// a git URL or a folder.
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, realpathSync, unlinkSync } from 'node:fs';
import { join } from 'node:path';

const { env } = process;

function node(...args) {
  const { status } = spawnSync(process.execPath, args, { stdio: 'inherit' });
  if (status !== 0) process.exit(status ?? 1);
}

/**
 * To install from a git URL, npm runs `npm install` in a temporary clone. With `-g` that inner install is
 * global too: it replaces the package's target folder with a link to the clone, which is about to be deleted.
 * This puts the empty folder back.
 */
function undoLinkToTemporaryClone() {
  const isInnerInstall = env._PACOTE_NO_PREPARE_ !== undefined;
  if (!isInnerInstall || env.npm_config_global_prefix === undefined) return;
  const modules = process.platform === 'win32' ? 'node_modules' : 'lib/node_modules';
  const target = join(env.npm_config_global_prefix, modules, 'sidelog');
  if (!existsSync(target) || realpathSync(target) !== realpathSync('.')) return;
  unlinkSync(target);
  mkdirSync(target);
}

/** A global install leaves out the development dependencies. */
function installBuildTools() {
  if (existsSync('node_modules/esbuild')) return;
  const here = ['--global=false', '--location=project', `--prefix=${process.cwd()}`];
  node(env.npm_execpath, 'ci', ...here, '--include=dev', '--ignore-scripts', '--no-audit', '--no-fund');
}

// An unpacked package is built already. And npm 10 runs this script for `npm pack --ignore-scripts` too.
if (existsSync('build.mjs') && env.npm_config_ignore_scripts !== 'true') {
  undoLinkToTemporaryClone();
  installBuildTools();
  node('build.mjs', '--all');
}
