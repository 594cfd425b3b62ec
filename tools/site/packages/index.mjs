// Installs the site's tools in the cache folder and loads them from there. They are not project dependencies.
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { copyFileSync, existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join, resolve } from 'node:path';
import { CACHE } from '../../../.ci/cache.mjs';

const lock = readFileSync(join(import.meta.dirname, 'package-lock.json'));
const folder = resolve(CACHE, `site-${createHash('sha256').update(lock).digest('hex').slice(0, 12)}`);

/**
 * The final rename ensures that an interrupted installation is never used.
 * @returns {void}
 */
function install() {
  mkdirSync(CACHE, { recursive: true });
  const staging = mkdtempSync(`${folder}-`);
  try {
    for (const name of ['package.json', 'package-lock.json'])
      copyFileSync(join(import.meta.dirname, name), join(staging, name));
    const options = ['--prefix', staging, '--ignore-scripts', '--no-audit', '--no-fund'];
    execFileSync('npm', ['ci', ...options], { cwd: staging, stdio: 'inherit' });
    if (!existsSync(folder)) renameSync(staging, folder);
  } finally {
    rmSync(staging, { recursive: true, force: true });
  }
}

if (!existsSync(folder)) install();

export const TOOL_MODULES = join(folder, 'node_modules');
export const requireTool = createRequire(join(folder, 'package.json'));
