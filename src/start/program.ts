// Runs sidelog.cjs as the command line from another entry point, such as the launcher. It needs only `require`, because
// Node does not document its functions that make a file the main module.
import { createRequire } from 'node:module';

export function runAsProgram(path: string): void {
  // main.ts reads and deletes this flag. Without it, the file would act as the client library.
  Reflect.set(globalThis, Symbol.for('sidelog.isProgram'), true);
  createRequire(path)(path);
}
