// Runs Biome (lint and format) on the files that were added after the last release without it. Older files
// keep their form, also when they have moved. `--write` mends what Biome can mend.
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { CACHE } from './cache.mjs';

const BIOME_VERSION = '2.6.11';
const CHECKED = /\.(ts|mts|cts|js|mjs|cjs|json|css)$/;

const git = (...args) => execFileSync('git', args, { encoding: 'utf8', maxBuffer: 1 << 28 });
const lines = (text) => text.split('\n').filter((line) => line !== '');

/** Biome judges the project and is no dependency of it, so it lies in the cache folder of `.ci/run`. */
function fetchBiome() {
  const folder = join(CACHE, `biome-${BIOME_VERSION}`);
  const program = join(folder, 'node_modules/@biomejs/biome/bin/biome');
  if (!existsSync(program)) {
    mkdirSync(folder, { recursive: true });
    const options = ['--prefix', folder, '--no-save', '--no-audit', '--no-fund'];
    execFileSync('npm', ['install', ...options, `@biomejs/biome@${BIOME_VERSION}`], { stdio: 'inherit' });
  }
  return program;
}

const released = new Set(lines(readFileSync('.ci/lint/exempt.txt', 'utf8')));
const present = lines(git('ls-files', '--cached', '--others', '--exclude-standard')).filter(existsSync);
const added = present.filter((path) => CHECKED.test(path) && !released.has(path));
const check = [fetchBiome(), 'check', '--error-on-warnings', ...process.argv.slice(2), ...added];
process.exit(spawnSync(process.execPath, check, { stdio: 'inherit' }).status ?? 1);
