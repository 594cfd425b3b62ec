// Turns the runner's command line into its flags and the test files to run.
import { writeFileSync } from 'node:fs';
import { AREAS } from '../areas.mjs';
import { globSync } from '../support/glob.mjs';
import { changedSince } from './changes.mjs';
import { areasOf, Selection, tierOf } from './selection.mjs';

const USAGE = `usage: node test/run.mjs [OPTION...] [WORD... | --changed [BASE] | --area AREA]
  WORD...                   the files whose path contains one of the words, of any tier
  --changed [BASE]          the files of the areas that differ from the commit BASE (default: HEAD)
  --area AREA               the files of one row of test/areas.mjs
  --quick, --slow, --long   without words: only the files of these tiers (test/areas.mjs)
  --all                     type-check the sources first
  --built                   build nothing, and run what the last call built
  --build-only              build the product if its sources have changed, and run nothing
  --verbose                 print a line for each file, with its time; words imply this
  --list                    print the selected files, and run nothing`;
const TIERS = ['quick', 'slow', 'long'];
const FLAGS = [...TIERS, 'changed', 'area', 'all', 'built', 'build-only', 'verbose', 'list'];

function refuse(problem) {
  console.error(`${problem}\n${USAGE}`);
  process.exit(2);
}

/** Exits after `--help`, a list or a mistake, and if nothing has changed. */
export function readArguments(args) {
  if (args.includes('--help') || args.includes('-h')) print([USAGE]);
  const flags = args.filter((arg) => arg.startsWith('-')).map((flag) => flag.replace(/^--/, ''));
  const words = args.filter((arg) => !arg.startsWith('-'));
  const unknown = args.find((arg) => arg.startsWith('-') && !FLAGS.includes(arg.slice(2)));
  if (unknown !== undefined) refuse(`unknown option ${unknown}`);

  const all = [...globSync('test', '.test.ts'), ...globSync('conformance', '.test.ts')].sort();
  const tiers = TIERS.filter((tier) => flags.includes(tier));
  const isInTiers = (path) => tiers.length === 0 || tiers.includes(tierOf(path));
  let chosen = { sources: all.filter(isInTiers), notes: [] };
  if (flags.includes('changed')) chosen = chooseChanged(all, words, flags, isInTiers);
  else if (flags.includes('area')) chosen = chooseArea(chosen.sources, words);
  else if (words.length > 0) chosen = chooseByWords(all, words);
  if (flags.includes('list')) {
    for (const note of chosen.notes) console.error(note);
    print(chosen.sources);
  }
  const isChanged = flags.includes('changed');
  return {
    ...chosen,
    flags,
    isSelection: words.length > 0 || isChanged,
    isNamed: words.length > 0 && !isChanged,
  };
}

function chooseByWords(all, words) {
  const unmatched = words.find((word) => !all.some((path) => path.includes(word)));
  if (unmatched !== undefined) refuse(`no test file has a path that contains ${unmatched}`);
  return { sources: all.filter((path) => words.some((word) => path.includes(word))), notes: [] };
}

function chooseArea(files, words) {
  if (words.length !== 1 || !Object.hasOwn(AREAS, words[0])) {
    refuse(`--area must name one row of test/areas.mjs, not "${words.join(' ')}"`);
  }
  return { sources: files.filter((path) => areasOf(path).includes(words[0])), notes: [] };
}

function chooseChanged(all, [base = 'HEAD', ...others], flags, isInTiers) {
  if (others.length > 0) refuse('--changed accepts one commit, and no other words');
  const paths = changedSince(base);
  if (paths === null)
    refuse(`the base of --changed must be a commit in this checkout's history, not "${base}"`);
  if (paths.length === 0) {
    console.error(
      `No file differs from ${base}. To test commits, name an earlier one, such as HEAD~1 or main.`,
    );
    process.exit(0);
  }
  const selection = new Selection(paths);
  const selected = all.filter((path) => selection.hasTest(path));
  const { areas, sharedPath, gateSteps, longSteps } = selection;
  const commands = [];
  if (selected.some((path) => tierOf(path) === 'slow' && !isInTiers(path))) {
    commands.push(`npm run test:slow -- --changed ${base}`);
  }
  commands.push(`.ci/run ${gateSteps.join(' ')}`);
  if (longSteps.length > 0 && !flags.includes('long')) commands.push(`.ci/long --changed ${base}`);
  const notes = [
    sharedPath === undefined ? `areas: ${areas.join(', ')}` : `areas: all, because ${sharedPath} has changed`,
    `their other checks: ${commands.join('; ')}`,
  ];
  return { sources: selected.filter(isInTiers), notes };
}

function print(lines) {
  writeFileSync(1, lines.map((line) => `${line}\n`).join(''));
  process.exit(0);
}
