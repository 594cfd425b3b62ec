// Selects the part of a failed command's stderr that a dead letter keeps. The last line is not enough: Python
// prints the error last, but Node prints its version, and Go and Java print stack frames.
import { ERROR_SIZE_MAX } from '../../wire/groups/groups.ts';

/** Leaves room for the text that describes how the command exited. */
const SUMMARY_SIZE_MAX = ERROR_SIZE_MAX - 64;

/**
 * Returns all of `stderr` if it fits in an error message. Otherwise drops the stack frames, which every
 * language indents. A result that is still too long is truncated later, like any other error.
 */
export function stderrSummary(stderr: string): string {
  const lines = stderr.trim().split(/[\r\n]+/);
  const whole = lines.join('\n');
  if (Buffer.byteLength(whole) <= SUMMARY_SIZE_MAX) return whole;
  // Always keep the last line, because a program may indent all of its output.
  return lines.filter((line, i) => !/^\s/.test(line) || i === lines.length - 1).join('\n');
}
