// Reads from a test file's output how many of its tests passed, failed and were skipped.

/** `endedWell`: the process ended by itself, with code 0. */
export function countsOf(output, endedWell) {
  const lines = (pattern) => [...output.matchAll(new RegExp(pattern, 'gm'))];
  const sum = (label) => lines(`^\\s*${label}:\\s+(\\d+)`).reduce((n, match) => n + Number(match[1]), 0);
  const reasons = [...new Set(lines('^# skipped: (.*)$').map((match) => match[1]))];
  const skippedOnceBegun = lines('^# counts as skipped: ').length;
  const passed = Math.max(0, sum('Passed') - skippedOnceBegun);
  // A file that leaves tests undeclared gives only a reason.
  const skipped = Math.max(sum('Skipped') + skippedOnceBegun, Math.min(1, reasons.length));
  // A crash, a hang or a file without tests must never count as green.
  const isSound = endedWell && sum('Total') + skipped > 0;
  const failed = Math.max(sum('Total') - sum('Passed'), isSound ? 0 : 1);
  return { passed, failed, skipped, reasons };
}
