// Sets V8 flags for a server or a command in its own process. The library and an embedded server set no flags.
import { setFlagsFromString } from 'node:v8';

/** Later Node.js versions may not recognize the flags. */
const NODE_MAJOR_TESTED = 26;
const AFFECTED_V8_MAJOR = '14';
/** Node loads these modules when a server first listens or reads the clock. */
const STARTUP_MODULES = ['node:cluster', 'node:dns', 'node:perf_hooks'];

/** Every flag is an optimization or a workaround, so the server continues if Node refuses it. */
export function trySetFlag(flag: string): void {
  try {
    setFlagsFromString(flag);
  } catch {
    // V8 keeps its default.
  }
}

/** Must be called before V8 has optimized any code. */
export function tuneEngine(): void {
  // Once a flag has changed, V8 rejects the code cache of Node's modules and compiles them from source.
  for (const name of STARTUP_MODULES) process.getBuiltinModule(name);
  avoidFastApiAbort();
  detachFirstBuffer();
  const major = Number.parseInt(process.versions.node, 10);
  if (major > NODE_MAJOR_TESTED) return;
  // The heap is small compared with the buffers that pass through it, so by default V8 would collect garbage
  // many times a second.
  trySetFlag('--heap-growing-percent=300');
  // Allow more inlining, because reading a batch calls many small functions.
  trySetFlag('--max-inlined-bytecode-size-cumulative=2500');
  // Optimize sooner, because code that runs once per sync would otherwise stay unoptimized for a long time.
  trySetFlag(major === 20 ? '--interrupt-budget=30000' : '--invocation-count-for-turbofan=1000');
}

/**
 * Optimized code assumes that no ArrayBuffer has ever been detached. The first one therefore discards nearly all of
 * that code, which would delay the requests of a busy server by tens of milliseconds.
 */
function detachFirstBuffer(): void {
  const buffer = new ArrayBuffer(1);
  structuredClone(buffer, { transfer: [buffer] });
}

/**
 * Keeps the process clear of a defect of V8 14 (Node 25 and 26).
 *
 * Optimized code calls Buffer.copy, Buffer.byteLength and others by V8's "fast API". If a garbage collection
 * during such a call invalidates the calling code, V8 aborts the process: "Lazy deopt after a fast API call
 * with return value is unsupported". Without the fast API the same functions are called the ordinary way.
 */
export function avoidFastApiAbort(): void {
  if (process.versions.v8.split('.')[0] !== AFFECTED_V8_MAJOR) return;
  trySetFlag('--no-turbo-fast-api-calls');
}
