// The earlier releases, built from this repository's history with their own lock file and build script, and
// cached.
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { CACHE } from '../../.ci/cache.mjs';

/**
 * Oldest first. `isSingleNode`: it has no clusters, backups, HTTP streams or budgets. `activeVersion`: the
 * highest that it understands, which its new directories have.
 */
export const RELEASES = [
  { version: '0.1', commit: '2b9cc06', isSingleNode: true, activeVersion: 1 },
  { version: '0.2', commit: 'ca5bf8f', isSingleNode: false, activeVersion: 1 },
  { version: '0.3', commit: '44c3c77', isSingleNode: false, activeVersion: 2 },
  { version: '0.4.0', commit: '9caacbb', isSingleNode: false, activeVersion: 3 },
  { version: '0.5.0', commit: '8a0cf5c', isSingleNode: false, activeVersion: 4 },
  { version: '0.6.0', commit: 'fe9bfc0e', isSingleNode: false, activeVersion: 5 },
  { version: '0.7.0', commit: '42bd4e4f', isSingleNode: false, activeVersion: 6 },
  { version: '0.8.0', commit: 'fc78a6b6', isSingleNode: false, activeVersion: 7 },
  { version: '0.9.0', commit: '01b3d0e1', isSingleNode: false, activeVersion: 8 },
  { version: '0.10.0', commit: '80e7994d', isSingleNode: false, activeVersion: 9 },
];

/** The releases whose programs, libraries and peers must work with this build. The others left only stored data. */
export const SUPPORTED_RELEASES = RELEASES.slice(RELEASES.findIndex(({ version }) => version === '0.10.0'));

export const NO_HISTORY = 'the releases are built from the git history, which this checkout lacks';

export function hasHistory() {
  return SUPPORTED_RELEASES.every(({ commit }) => spawnSync('git', ['cat-file', '-e', commit]).status === 0);
}

/** Returns the folder that has the release's sources and its `dist`. */
export function buildRelease(commit) {
  if (process.env.TEST_TIER === 'quick') {
    throw new Error('`npm test` must not need an earlier release: list this file as slow in test/areas.mjs');
  }
  const folder = join(CACHE, 'releases', commit);
  if (existsSync(folder)) return folder;
  mkdirSync(join(CACHE, 'releases'), { recursive: true });
  // Built under another name, so that a build that was interrupted is never taken for a whole one.
  const cwd = mkdtempSync(`${folder}-`);
  // test/run.mjs keeps the host's extra authorities from the tests, and passes them on under this name.
  const env = { NODE_EXTRA_CA_CERTS: process.env.NPM_EXTRA_CA_CERTS, ...process.env };
  try {
    execFileSync('git', ['archive', '--output', join(cwd, 'sources.tar'), commit]);
    execFileSync('tar', ['-xf', 'sources.tar'], { cwd });
    execFileSync('npm', ['ci', '--include=dev', '--ignore-scripts', '--no-audit', '--no-fund'], { cwd, env });
    execFileSync(process.execPath, ['build.mjs', '--all'], { cwd });
    for (const name of ['sources.tar', 'node_modules']) rmSync(join(cwd, name), { recursive: true });
    renameSync(cwd, folder);
  } catch (error) {
    // Another test file may have built it meanwhile.
    if (!existsSync(folder)) throw error;
  } finally {
    rmSync(cwd, { recursive: true, force: true });
  }
  return folder;
}
