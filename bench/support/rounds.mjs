// What the benchmarks that compare share: their options, taking turns, and the lines of the result.
import { cpus, tmpdir } from 'node:os';
import { readOptions } from '../../test/support/run-options.mjs';
import { median, Processes } from './processes.mjs';

/** The kinds of client, with their titles. A comparison gives every system the same kind. */
export const CLIENT_KINDS = { library: 'library against library', minimal: 'minimal against minimal' };

/**
 * Reads the command line of the benchmark `name`. `programs` are the options that give a program's path, and `sizes`
 * maps the options that give a number to their defaults.
 */
export function begin(name, cases, programs = [], sizes = {}, defaultCases = cases) {
  const numbers = Object.keys(sizes);
  const paths = programs.map((program) => ` [--${program} PATH]`).join('');
  const counts = numbers.map((size) => ` [--${size} N]`).join('');
  const flags = `[--quick] [--rounds N]${counts} [--case ${cases.join()}] [--dir DIR]${paths}`;
  const values = readOptions({
    name,
    usage: `usage: node bench/${name}.mjs ${flags}`,
    options: {
      quick: { type: 'boolean', default: false },
      rounds: { type: 'string', default: '5' },
      case: { type: 'string', default: defaultCases.join() },
      dir: { type: 'string', default: tmpdir() },
      ...Object.fromEntries(programs.map((program) => [program, { type: 'string' }])),
      ...Object.fromEntries(numbers.map((size) => [size, { type: 'string', default: String(sizes[size]) }])),
    },
    isValid: (given) =>
      ['rounds', ...numbers].every((name) => given[name] >= 1) &&
      given.case.split(',').every((one) => cases.includes(one)),
  });
  console.log(`${cpus()[0].model.trim()}, ${cpus().length} cores, Node ${process.version}`);
  return {
    values,
    wanted: values.case.split(','),
    processes: new Processes(process.execPath, values.dir),
    rounds: values.quick ? 1 : Number(values.rounds),
    runMs: values.quick ? 300 : 1000,
  };
}

/**
 * The options of a `drain` that every system gets before jobs are timed. V8 compiles during the first ten thousand
 * claims or so, which would be most of the processor time. `share` is less than 1 in a quick run.
 */
export function warmUp(share) {
  return { limit: 1, jobs: 12_000 * share, runMs: 60_000 };
}

/**
 * Lets the sides take turns, so that a change in the machine's speed meets all of them. Resolves with each
 * side's label and samples, without those of the `warmRounds` that come first.
 */
export async function inTurns(sides, { rounds, warmRounds = 1 }, measure) {
  const results = sides.map(({ label }) => ({ label, samples: [] }));
  for (let round = -warmRounds; round < rounds; round++) {
    for (const [index, side] of sides.entries()) {
      const sample = await measure(side);
      if (round >= 0) results[index].samples.push(sample);
    }
  }
  return results;
}

/** Prints each side's median of `key`, and the first side's ratio to it, each with the range of the rounds. */
export function report(title, results, key, unit) {
  console.log(title);
  for (const [index, { label, samples }] of results.entries()) {
    const figure = `${rounded(median(samples, key)).padStart(10)} ${unit}`;
    const range = formatRange(samples.map((sample) => sample[key]));
    const ratio = index === 0 ? '' : `   first / this: ${formatRatio(results[0].samples, samples, key)}`;
    console.log(`  ${label.padEnd(36)}${figure}${range}${ratio}`);
  }
}

/** Returns the quotient of the two medians, with the lowest and the highest ratio of a round. */
export function formatRatio(dividends, divisors, key) {
  const ratios = divisors.map((sample, round) => dividends[round][key] / sample[key]);
  return rounded(median(dividends, key) / median(divisors, key)) + formatRange(ratios);
}

export function formatRange(values) {
  return values.length < 2 ? '' : ` (${rounded(Math.min(...values))} to ${rounded(Math.max(...values))})`;
}

export function rounded(value) {
  return value.toLocaleString('en', { maximumSignificantDigits: 3 });
}
