// Runs the linters and format checks on every file that lint/exempt.txt does not list. A linter that cannot run, or
// that finds no file to check, counts as failed.
import { join } from 'node:path';
import { filesToCheck, SetupError } from './lint/files.mjs';
import { LINTERS } from './lint/linters.mjs';

const USAGE = `usage: npm run lint -- [--write] [LANGUAGE...]
  LANGUAGE   only these of ${Object.keys(LINTERS).join(', ')}
  --write    fix what the linters can fix`;

/**
 * Returns the result of `work`, or prints its SetupError and returns null.
 * @template T
 * @param {() => T} work
 * @returns {T | null}
 */
function attempt(work) {
  try {
    return work();
  } catch (error) {
    if (!(error instanceof SetupError)) throw error;
    console.error(`lint: ${error.message}`);
    return null;
  }
}

/** @type {(language: string, files: string[], mayWrite: boolean) => boolean} */
function lint(language, files, mayWrite) {
  const { covers, check } = LINTERS[language];
  const paths = files.filter(covers);
  const hasPassed = paths.length > 0 && attempt(() => check(paths, mayWrite).every(Boolean)) === true;
  console.log(
    `${hasPassed ? 'ok  ' : 'FAIL'} ${language}: ${paths.length} ${paths.length === 1 ? 'file' : 'files'}`,
  );
  return hasPassed;
}

const args = process.argv.slice(2);
const named = args.filter((word) => word !== '--write');
if (!named.every((word) => Object.hasOwn(LINTERS, word))) {
  console.error(USAGE);
  process.exit(2);
}

process.chdir(join(import.meta.dirname, '..'));
const files = attempt(filesToCheck) ?? process.exit(1);
const languages = named.length > 0 ? named : Object.keys(LINTERS).filter((name) => !LINTERS[name].isLong);
const failed = languages.filter((language) => !lint(language, files, args.includes('--write')));
console.log(`${languages.length - failed.length} passed, ${failed.length} failed`);
process.exitCode = failed.length > 0 ? 1 : 0;
