// What the runner prints for a whole tier.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Report } from './report.mjs';

const test = suite('runner/report');

/** Reports 200 files, which pass unless `special` has other counts or an output for their number. */
function reportOf(special, isVerbose = false) {
  const lines: string[] = [];
  const report = new Report({ fileCount: 200, isVerbose, print: (line) => lines.push(line) });
  for (let i = 0; i < 200; i++) {
    const { output = '', ...counts } = special[i] ?? {};
    report.add({
      source: `test/file-${i}.test.ts`,
      counts: { passed: 2, failed: 0, skipped: 0, reasons: [], ...counts },
      output,
      time: '5 ms',
      costMs: 5,
    });
  }
  return { report, lines };
}

test('files that pass print only the progress, unless the report is verbose', () => {
  const { report, lines } = reportOf({});
  assert.equal([lines.length, lines.at(-1)], [10, '200 of 200 files']);
  assert.equal(report.totals, { passed: 400, failed: 0, skipped: 0 });
  assert.equal(report.commandsOfFailures(), []);
  assert.is(reportOf({}, true).lines[7], 'ok   test/file-7.test.ts  2 passed, 0 failed  5 ms');
});

test('a failed file shows its output, and has a command that repeats it with its seed', () => {
  const { report, lines } = reportOf({
    3: { failed: 1, output: 'expected 1' },
    4: { failed: 2, output: '# random: SEED=17\nexpected 2' },
  });
  assert.equal(lines.slice(0, 2), ['FAIL test/file-3.test.ts  2 passed, 1 failed  5 ms', '     expected 1']);
  assert.equal(report.commandsOfFailures(), [
    'node test/run.mjs test/file-3.test.ts',
    'SEED=17 node test/run.mjs test/file-4.test.ts',
  ]);
  assert.is(report.totals.failed, 3);
});

test('each reason to skip appears once, with its files', () => {
  const { report } = reportOf({
    1: { skipped: 1, reasons: ['it needs git'] },
    2: { skipped: 2, reasons: ['it needs curl', 'it needs git'] },
  });
  assert.equal(report.skips(), [
    '# skipped: it needs curl (test/file-2)',
    '# skipped: it needs git (test/file-1, test/file-2)',
  ]);
});

test.run();
