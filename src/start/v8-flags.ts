// The V8 flags of a server that has its process to itself. An embedded server sets none.
import { setFlagsFromString } from 'node:v8';

/** A later version may not know the flags. */
const NODE_MAJOR_TESTED = 26;
const AFFECTED_V8_MAJOR = '14';

/** Call it before anything has been optimized. */
export function tuneEngine(): void {
  avoidFastApiAbort();
  const major = Number.parseInt(process.versions.node, 10);
  if (major > NODE_MAJOR_TESTED) return;
  // The heap is small beside the buffers that pass through it, so V8 would collect it many times a second.
  setFlagsFromString('--heap-growing-percent=300');
  // A batch is read through many small functions.
  setFlagsFromString('--max-inlined-bytecode-size-cumulative=2500');
  // What runs once per sync would stay unoptimized for long.
  setFlagsFromString(major === 20 ? '--interrupt-budget=30000' : '--invocation-count-for-turbofan=1000');
}

/**
 * Keeps the process clear of a defect of V8 14 (Node 25 and 26).
 *
 * Optimized code calls Buffer.copy, Buffer.byteLength and others by V8's "fast API". If a garbage collection
 * during such a call invalidates the calling code, V8 aborts the process: "Lazy deopt after a fast API call
 * with return value is unsupported". Without the fast API the same functions are called the ordinary way.
 */
function avoidFastApiAbort(): void {
  if (process.versions.v8.split('.')[0] !== AFFECTED_V8_MAJOR) return;
  setFlagsFromString('--no-turbo-fast-api-calls');
}
