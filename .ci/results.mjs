// The file in which `.ci/long` keeps the latest result of each piece, and the rule for when a result still counts.
import { createHash } from 'node:crypto';
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { differingFrom } from '../test/runner/changes.mjs';
import { Selection } from '../test/runner/selection.mjs';

export const RESULTS_FILE = '.ci/long-results.tsv';
/** `command` is a digest of the piece's command. */
const COLUMNS = ['piece', 'verdict', 'commit', 'date', 'seconds', 'skipped', 'command'];

export function digestOf(command) {
  return createHash('sha256').update(command).digest('hex').slice(0, 8);
}

/** Returns the rows by the names of their pieces. */
export function readResults() {
  const lines = existsSync(RESULTS_FILE) ? readFileSync(RESULTS_FILE, 'utf8').split(/\r?\n/) : [];
  const rows = lines.slice(1).map((line) => line.split('\t'));
  const complete = rows.filter((fields) => fields.length === COLUMNS.length);
  return new Map(
    complete.map((fields) => [fields[0], Object.fromEntries(COLUMNS.map((key, i) => [key, fields[i]]))]),
  );
}

export function writeResults(rows) {
  const lines = [COLUMNS, ...rows.map((row) => COLUMNS.map((key) => row[key]))];
  writeFileSync(`${RESULTS_FILE}.new`, lines.map((fields) => `${fields.join('\t')}\n`).join(''));
  renameSync(`${RESULTS_FILE}.new`, RESULTS_FILE);
}

const changes = new Map();

/**
 * Returns null if this checkout lacks the commit.
 * @param {string} commit
 * @returns {{ paths: string[], selection: Selection } | null}
 */
function changesSince(commit) {
  if (!changes.has(commit)) {
    const paths = differingFrom(commit);
    changes.set(commit, paths === null ? null : { paths, selection: new Selection(paths) });
  }
  return changes.get(commit);
}

/** True if no area that the piece covers differs from the commit, and if this checkout has that commit. */
export function isUnchangedSince(commit, piece) {
  return changesSince(commit)?.selection.hasPiece(piece) === false;
}

/** @type {(commit: string) => boolean} */
export function hasCurrentSources(commit) {
  return changesSince(commit)?.paths.some((path) => path.startsWith('src/')) === false;
}

/** @returns {'passed' | 'failed' | 'outdated' | 'not run'} */
export function stateOf(row, command) {
  if (row === undefined) return 'not run';
  if (row.command !== digestOf(command) || !isUnchangedSince(row.commit, row.piece)) return 'outdated';
  return row.verdict === 'passed' ? 'passed' : 'failed';
}
