// Lists the files that the linters check. It does not need the git history, so it also works in a shallow clone.
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync, statSync } from 'node:fs';

const EXEMPT_FILE = '.ci/lint/exempt.txt';

/** A linter cannot run. The message says what to do. */
export class SetupError extends Error {}

/**
 * Returns the tracked and the new files, without the exempt ones.
 * @returns {string[]}
 */
export function filesToCheck() {
  const lines = readFileSync(EXEMPT_FILE, 'utf8').split(/\r?\n/);
  const exempt = new Set(lines.filter((line) => line !== '' && !line.startsWith('#')));
  // Otherwise `--write` would reformat an exempt file that has moved.
  const missing = [...exempt].filter((path) => !existsSync(path));
  if (missing.length > 0) {
    throw new SetupError(`${EXEMPT_FILE} must name existing files: update or remove ${missing.join(', ')}`);
  }
  const list = ['ls-files', '-z', '--cached', '--others', '--exclude-standard'];
  const { status, stdout } = spawnSync('git', list, { encoding: 'utf8', maxBuffer: 1 << 28 });
  if (status !== 0 || stdout === '') {
    throw new SetupError('git must be able to list the files: run this in a clone, or after "git init"');
  }
  const paths = stdout.split('\0').filter((path) => path !== '' && !exempt.has(path));
  return paths.filter((path) => statSync(path, { throwIfNoEntry: false })?.isFile());
}
