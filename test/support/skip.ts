// How a test says that this machine lacks what it needs. The runner shows the reasons and counts the skips.

let skips = 0;

/**
 * Returns `condition`. If it is false, the running test counts as skipped, even if it goes on and checks the
 * rest. Outside of a test, use the result to choose between `test` and `test.skip`.
 */
export function skipUnless(condition: boolean, reason: string): boolean {
  if (!condition) {
    skips++;
    console.log(`\n# skipped: ${reason}`);
  }
  return condition;
}

export function skipCount(): number {
  return skips;
}
