// What a dead letter keeps of a failed command's stderr. The last line is not enough: Python ends with the
// error, but Node with its version, and Go and Java with frames of the stack.
import { ERROR_SIZE_MAX } from '../../wire/groups.ts';

/** Leaves room for the words about how the command ended. */
const SUMMARY_SIZE_MAX = ERROR_SIZE_MAX - 64;

/**
 * All of `stderr` if that fits an error text. Else the stack frames go first, which every language indents.
 * What is still too long is cut like any error.
 */
export function stderrSummary(stderr: string): string {
  const lines = stderr.trim().split(/[\r\n]+/);
  const whole = lines.join('\n');
  if (Buffer.byteLength(whole) <= SUMMARY_SIZE_MAX) return whole;
  // The last line stays in any case: a program may indent all that it says.
  return lines.filter((line, i) => !/^\s/.test(line) || i === lines.length - 1).join('\n');
}
