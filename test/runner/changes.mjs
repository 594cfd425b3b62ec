// Asks git which files have changed.
import { spawnSync } from 'node:child_process';

const git = (...args) => spawnSync('git', args, { encoding: 'utf8', maxBuffer: 1 << 28 });

/**
 * Returns the paths that differ from the commit at which this branch left `base`. That includes uncommitted,
 * untracked and deleted files, and both paths of a moved file. Returns null if git cannot find that commit.
 */
export function changedSince(base) {
  const fork = git('merge-base', '--end-of-options', base, 'HEAD');
  return fork.status === 0 ? differingFrom(fork.stdout.trim()) : null;
}

/** The same for the paths that differ from `commit` itself. */
export function differingFrom(commit) {
  const options = ['--name-only', '--no-renames', '--relative', '-z'];
  const tracked = git('diff', ...options, '--end-of-options', commit, '--');
  const untracked = git('ls-files', '--others', '--exclude-standard', '-z');
  if (tracked.status !== 0 || untracked.status !== 0) return null;
  return `${tracked.stdout}${untracked.stdout}`.split('\0').filter((path) => path !== '');
}
