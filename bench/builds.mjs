// Compares builds of the server in turn, in one run: what a process costs that does nothing, single requests,
// jobs, HTTP, and many logs. Prints medians and their ratios to the first build, with ranges.
// Bare Node, the bare HTTP loop and, with --redis, Redis stand beside them. It reads /proc, so it needs Linux.
//
//   node bench/builds.mjs                                  the last release, and dist/sidelog.cjs
//   node bench/builds.mjs --case start,P1 OLD.cjs NEW.cjs  any builds
import { existsSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { buildRelease, RELEASES } from '../test/releases/builds.mjs';
import { FOOTPRINT_CASES } from './support/builds/footprint.mjs';
import { LOG_CASES } from './support/builds/logs.mjs';
import { REQUEST_CASES } from './support/builds/requests.mjs';
import { median, Processes, product } from './support/processes.mjs';
import { formatRange, formatRatio, inTurns, rounded } from './support/rounds.mjs';

/**
 * Each has a `title`, and `sides(builds, tools)`, which resolves with what takes turns: a `label`, `measure` and
 * perhaps `end`. A measure resolves with figures by their names. `warmRounds` and `roundsMax` may be given.
 */
const CASES = { ...FOOTPRINT_CASES, ...REQUEST_CASES, ...LOG_CASES };

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    quick: { type: 'boolean', default: false },
    rounds: { type: 'string', default: '5' },
    case: { type: 'string', default: Object.keys(CASES).join() },
    dir: { type: 'string', default: tmpdir() },
    redis: { type: 'string' },
  },
});
const wanted = values.case.split(',');
if (!(values.rounds >= 1) || !positionals.every(existsSync) || !wanted.every((name) => name in CASES)) {
  const flags = `[--quick] [--rounds N] [--case ${Object.keys(CASES).join()}] [--dir DIR] [--redis PATH]`;
  console.error(`usage: node bench/builds.mjs ${flags} [BUILD...]`);
  process.exit(2);
}

const builds =
  positionals.length > 0 ? positionals.map((path) => ({ label: path, path: resolve(path) })) : usualBuilds();
// --quick only shows that the cases run: one cold round with a twentieth of the work.
const share = values.quick ? 0.05 : 1;
const tools = { processes: new Processes(process.execPath, values.dir), redis: values.redis, share };
console.log(`Node ${process.version}`);
for (const name of wanted) {
  const { title, sides: begin, warmRounds = 1, roundsMax = Number.POSITIVE_INFINITY } = CASES[name];
  const sides = await begin(builds, tools);
  const turns = values.quick
    ? { rounds: 1, warmRounds: 0 }
    : { rounds: Math.min(values.rounds, roundsMax), warmRounds };
  const results = await inTurns(sides, turns, (side) => side.measure());
  for (const side of sides) await side.end?.();
  report(`${name}: ${title}`, results);
}

function usualBuilds() {
  const { commit } = RELEASES.at(-1);
  return [
    { label: commit, path: join(buildRelease(commit), 'dist', 'sidelog.cjs') },
    { label: 'this build', path: product },
  ];
}

function report(title, results) {
  console.log(`\n${title}`);
  for (const figure of Object.keys(results[0].samples[0])) {
    console.log(`  ${figure}`);
    for (const [index, { label, samples }] of results.entries()) {
      if (!(figure in samples[0])) continue;
      const range = formatRange(samples.map((sample) => sample[figure]));
      const hasRatio = index > 0 && results[0].samples.every((sample) => sample[figure] > 0);
      const ratio = hasRatio ? formatRatio(samples, results[0].samples, figure) : '';
      console.log(
        `${rounded(median(samples, figure)).padStart(12)}${range.padEnd(24)}${ratio.padEnd(25)}${label}`,
      );
    }
  }
}
