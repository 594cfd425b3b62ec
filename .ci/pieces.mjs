// Makes the decisions of `.ci/long`: which pieces run, what is recorded, and what `--status` shows. The script gives it
// one line per piece on standard input, with the piece's name and command.
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { parseArgs } from 'node:util';
import { AREAS } from '../test/areas.mjs';
import { SUPPORTED_RELEASES } from '../test/releases/builds.mjs';
import { changedSince } from '../test/runner/changes.mjs';
import { Selection } from '../test/runner/selection.mjs';
import { keepOutput, keptOutputOf, removeOutput } from './outputs.mjs';
import {
  digestOf,
  hasCurrentSources,
  isUnchangedSince,
  RESULTS_FILE,
  readResults,
  stateOf,
  writeResults,
} from './results.mjs';

const USAGE = `usage: .ci/long [--resume] [--minutes N] [--status] [NAME... | --changed BASE]
  NAME...          only these steps or pieces, such as tests or tests.cron; --status lists them
  --changed BASE   only the pieces that cover an area that differs from the commit BASE
  --resume         leave out the pieces whose result in ${RESULTS_FILE} still counts
  --minutes N      start no piece after N minutes
  --status         run nothing, show the results, and exit with 0 only if every piece has passed
With SIDELOG_CI_FULL=1, all tests run on Node 20.`;
const OPTIONS = {
  changed: { type: 'string' },
  resume: { type: 'boolean' },
  minutes: { type: 'string' },
  status: { type: 'boolean' },
  help: { type: 'boolean' },
};

function refuse(problem) {
  console.error(`${problem}\n${USAGE}`);
  process.exit(2);
}

/** Returns the commands by the names of their pieces. */
function readPieces() {
  const lines = readFileSync(0, 'utf8').trim().split('\n');
  return new Map(lines.map((line) => line.split('\t')));
}

function readOptions(args) {
  try {
    const { values, positionals } = parseArgs({ args, options: OPTIONS, allowPositionals: true });
    return { ...values, names: positionals };
  } catch (error) {
    return refuse(error.message.split('. ')[0]);
  }
}

function select(pieces, { names, changed }) {
  const matches = (piece, name) => piece === name || piece.startsWith(`${name}.`);
  const unknown = names.find((name) => !pieces.some((piece) => matches(piece, name)));
  if (unknown !== undefined) refuse(`there is no step or piece named "${unknown}"`);
  const named = pieces.filter((piece) => names.length === 0 || names.some((name) => matches(piece, name)));
  if (changed === undefined) return named;
  const paths = changedSince(changed);
  if (paths === null)
    refuse(`the base of --changed must be a commit in this checkout's history, not "${changed}"`);
  const selection = new Selection(paths);
  return named.filter((piece) => selection.hasPiece(piece));
}

/** Prints the minutes, and then a line for each piece to run, with the commit for its result. */
function plan(args) {
  const options = readOptions(args);
  const { minutes, resume } = options;
  if (minutes !== undefined && !/^[1-9]\d{0,5}$/.test(minutes)) {
    refuse(`--minutes must be a positive whole number, not "${minutes}"`);
  }
  const [commands, results] = [readPieces(), readResults()];
  const selected = select([...commands.keys()], options);
  const inState = (...states) =>
    selected.filter((piece) => states.includes(stateOf(results.get(piece), commands.get(piece))));
  // A failure is a result too. Repeating it automatically would hide a flaky test.
  const failed = resume ? inState('failed') : [];
  const due = resume ? inState('not run', 'outdated') : selected;
  if (failed.length > 0)
    console.error(`These pieces have failed. To repeat them: .ci/long ${failed.join(' ')}`);
  if (selected.length === 0) console.error('No long check applies to these changes.');
  else console.error(`${due.length} of ${commands.size} pieces to run`);
  if (due.length === 0 && failed.length > 0) process.exit(1);
  const commit = spawnSync('git', ['rev-parse', '--short=12', 'HEAD'], { encoding: 'utf8' }).stdout?.trim();
  const dirty = due.filter((piece) => !isUnchangedSince(commit, piece));
  if (dirty.length > 0)
    console.error(`${dirty.length} of them cover uncommitted changes, and will not be recorded.`);
  console.log(minutes ?? '');
  for (const piece of due) console.log(piece, dirty.includes(piece) ? 'none' : commit);
}

function record([outputFile, commit, piece, seconds, _processorSeconds, _passed, failed, skipped]) {
  const commands = readPieces();
  if (failed === '0') removeOutput(piece);
  else keepOutput(piece, outputFile);
  if (commit === 'none') return;
  if (!isUnchangedSince(commit, piece)) {
    console.error(`The result of ${piece} is not recorded, because its sources changed during the run.`);
    return;
  }
  const verdict = failed === '0' ? 'passed' : 'failed';
  const date = new Date().toISOString().slice(0, 10);
  const row = { piece, verdict, commit, date, seconds, skipped, command: digestOf(commands.get(piece)) };
  const results = readResults().set(piece, row);
  writeResults([...results.keys()].sort().map((name) => results.get(name)));
}

function show(args) {
  const options = readOptions(args);
  if (options.help) return console.log(USAGE);
  const [commands, results] = [readPieces(), readResults()];
  const statuses = select([...commands.keys()], options).map((piece) => statusOf(piece, commands, results));
  for (const status of statuses) console.log(describe(status));
  console.log(totalsOf(statuses));
  process.exitCode = statuses.every(({ state }) => state === 'passed') ? 0 : 1;
}

/** Prints the note at the end of a run: the kept outputs, and the totals of `--status`. */
function summarize() {
  const [commands, results] = [readPieces(), readResults()];
  const statuses = [...commands.keys()].map((piece) => statusOf(piece, commands, results));
  for (const { piece, output } of statuses) {
    if (output !== null) console.log(`The output of the failed piece ${piece} is in ${output}`);
  }
  console.log(totalsOf(statuses));
}

/** @typedef {{ piece: string, row?: Record<string, string>, state: string, output: string | null }} Status */

/** @returns {Status} */
function statusOf(piece, commands, results) {
  const row = results.get(piece);
  return { piece, row, state: stateOf(row, commands.get(piece)), output: keptOutputOf(piece) };
}

/** @type {(status: Status) => string} */
function describe({ piece, row, state, output }) {
  const details =
    row === undefined ? [] : [`${row.verdict} at ${row.commit} on ${row.date} in ${row.seconds} s`];
  if (Number(row?.skipped) > 0) details.push(`${row.skipped} skipped`);
  if (state === 'passed' && !hasCurrentSources(row.commit)) details.push('src/ has changed since');
  if (output !== null) details.push(`the output of its last failure is in ${output}`);
  return `${piece.padEnd(28)} ${state.padEnd(9)} ${details.join(', ')}`.trimEnd();
}

/** @type {(statuses: Status[]) => string} */
function totalsOf(statuses) {
  const passed = statuses.filter(({ state }) => state === 'passed');
  const currentCount = passed.filter(({ row }) => hasCurrentSources(row.commit)).length;
  const failedCount = statuses.filter(({ state }) => state === 'failed').length;
  const failures = failedCount > 0 ? `; ${failedCount} failed` : '';
  return (
    `${passed.length} of ${statuses.length} pieces of .ci/long have passed since their areas last changed; ` +
    `${currentCount} of them ran on the current src/${failures}`
  );
}

/** Prints each area that has long tests, with what they need. */
function areas() {
  for (const [name, { long, needs = [] }] of Object.entries(AREAS)) {
    if (long !== undefined) console.log([name, ...needs].join(' '));
  }
}

function releases() {
  for (const { version } of SUPPORTED_RELEASES) console.log(version);
}

const [command, ...args] = process.argv.slice(2);
({ plan, record, show, summarize, areas, releases })[command](args);
