// Distinguishes a reloaded definition from a duplicate. A development server such as Vite evaluates a changed module
// again, while the module that holds the queue stays loaded.
import { statSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { tryOr } from '../../wire/errors.ts';
import { queueMicrotask } from '../timers.ts';

const FRAMES_MAX = 10;
const LOADER = /^node:|[\\/]node_modules[\\/]/;

/** Has the same value for all definitions that one synchronous run of code makes. */
let currentRun: symbol | null = null;

/** Where and when a task or cron was defined. */
export class DefinitionSite {
  readonly #run: symbol;
  /** The files of the calling code, innermost first, up to the module loader. */
  readonly #files: readonly string[];
  /** The line and column of the call. */
  readonly #position: string;
  readonly #versions: readonly (number | null)[];

  /** `method` is the running method that the application has called. */
  constructor(method: (...args: never[]) => unknown) {
    if (currentRun === null) {
      currentRun = Symbol('run');
      queueMicrotask(() => {
        currentRun = null;
      });
    }
    this.#run = currentRun;
    const frames = callersOf(method);
    const end = frames.findIndex((frame, i) => i > 0 && (frame.isAsync() || LOADER.test(fileOf(frame))));
    this.#files = [...new Set(frames.slice(0, end < 0 ? undefined : end).map(fileOf))];
    this.#position = `${frames[0]?.getLineNumber()}:${frames[0]?.getColumnNumber()}`;
    this.#versions = this.#files.map(versionOf);
  }

  /** True if a file of the calling code has changed since the definition. */
  wasEdited(): boolean {
    return this.#files.some((file, i) => versionOf(file) !== this.#versions[i]);
  }

  /** True if the same call runs again later, or if the source of the earlier definition may have been edited. */
  isReloadOf(earlier: DefinitionSite): boolean {
    if (this.#run === earlier.#run) return false;
    if (earlier.wasEdited()) return true;
    if (this.#files.join('\n') !== earlier.#files.join('\n')) return false;
    return this.#position === earlier.#position || earlier.#versions[0] === null;
  }
}

/** The structured trace avoids the cost of source maps. It is empty if the runtime does not provide one. */
function callersOf(method: (...args: never[]) => unknown): NodeJS.CallSite[] {
  const { prepareStackTrace, stackTraceLimit } = Error;
  const holder: { stack?: unknown } = {};
  // Unlike an assignment, Reflect.set does not throw under --frozen-intrinsics.
  Reflect.set(Error, 'prepareStackTrace', (_: Error, frames: NodeJS.CallSite[]) => frames);
  Reflect.set(Error, 'stackTraceLimit', FRAMES_MAX);
  Error.captureStackTrace(holder, method);
  const { stack } = holder;
  Reflect.set(Error, 'prepareStackTrace', prepareStackTrace);
  Reflect.set(Error, 'stackTraceLimit', stackTraceLimit);
  return Array.isArray(stack) ? stack : [];
}

/** A loader may append a query to get around the module cache. */
function fileOf(frame: NodeJS.CallSite): string {
  return (frame.getScriptNameOrSourceURL() ?? '').replace(/\?.*/, '');
}

/** Returns null for a module that is not a readable file. */
function versionOf(file: string): number | null {
  return tryOr(() => statSync(file.startsWith('file:') ? fileURLToPath(file) : file).mtimeMs, null);
}
