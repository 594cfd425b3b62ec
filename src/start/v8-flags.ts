// Keeps the process clear of a defect of V8 14 (Node 25 and 26).
//
// Optimized code calls Buffer.copy, Buffer.byteLength and others by V8's "fast API". If a garbage collection
// during such a call invalidates the calling code, V8 aborts the process: "Lazy deopt after a fast API call
// with return value is unsupported". Without the fast API the same functions are called the ordinary way.
import { setFlagsFromString } from 'node:v8';

const AFFECTED_V8_MAJOR = '14';

/** Call it before anything has been optimized. */
export function avoidFastApiAbort(): void {
  if (process.versions.v8.split('.')[0] !== AFFECTED_V8_MAJOR) return;
  setFlagsFromString('--no-turbo-fast-api-calls');
}
