// What the runner prints: the progress, the output of each failed file, and a summary. The summary ends with the
// commands that repeat the failures, and then with the totals.

const PROGRESS_LINES = 10;
const COSTLIEST_SHOWN = 5;

const nameOf = (source) => source.replace(/\.test\.ts$/, '');

/**
 * @typedef {object} FileResult
 * @property {string} source
 * @property {{ passed: number, failed: number, skipped: number, reasons: string[] }} counts
 * @property {string} output It is shown only after a failure.
 * @property {string} time The duration and the processor time, in words.
 * @property {number} costMs
 */

export class Report {
  /** @type {FileResult[]} */
  #results = [];
  #options;

  /** @param {{ fileCount: number, isVerbose: boolean, print: (line: string) => void }} options */
  constructor(options) {
    this.#options = options;
  }

  get totals() {
    const sum = (key) => this.#results.reduce((total, { counts }) => total + counts[key], 0);
    return { passed: sum('passed'), failed: sum('failed'), skipped: sum('skipped') };
  }

  /** @param {FileResult} result */
  add(result) {
    const { fileCount, isVerbose, print } = this.#options;
    const { passed, failed, skipped } = result.counts;
    const doneCount = this.#results.push(result);
    if (isVerbose || failed > 0) {
      const counts = `${passed} passed, ${failed} failed${skipped > 0 ? `, ${skipped} skipped` : ''}`;
      print(`${failed > 0 ? 'FAIL' : 'ok  '} ${result.source}  ${counts}  ${result.time}`);
    }
    if (failed > 0) print(result.output.replace(/^/gm, '     '));
    const stepOf = (count) => Math.floor((count * PROGRESS_LINES) / fileCount);
    if (!isVerbose && stepOf(doneCount) > stepOf(doneCount - 1)) print(`${doneCount} of ${fileCount} files`);
  }

  /** Returns one line for each reason to skip. `.ci/steps.sh` collects them. */
  skips() {
    const names = new Map();
    for (const { source, counts } of this.#results) {
      for (const reason of counts.reasons) names.set(reason, [...(names.get(reason) ?? []), nameOf(source)]);
    }
    return [...names].map(([reason, files]) => `# skipped: ${reason} (${files.sort().join(', ')})`).sort();
  }

  costliest() {
    const results = this.#results.toSorted((a, b) => b.costMs - a.costMs).slice(0, COSTLIEST_SHOWN);
    const costs = results.map(({ source, costMs }) => `${nameOf(source)} ${Math.round(costMs / 1000)} s`);
    return `costliest: ${costs.join(', ')}`;
  }

  /** Returns the command that repeats each failed file, with the seed if the file has printed one. */
  commandsOfFailures() {
    const failures = this.#results.filter(({ counts }) => counts.failed > 0);
    return failures.map(({ source, output }) => {
      const seeds = new Set(output.match(/\bSEED=\d+/g));
      return [...(seeds.size === 1 ? seeds : []), 'node test/run.mjs', source].join(' ');
    });
  }
}
