// The `sidelog` command of the npm package, and the image's entry point. It runs sidelog.cjs from the same directory
// with a cache of compiled code, which the program cannot enable for itself. A server gets the cache of
// start/code-cache.ts, and other commands get Node's compile cache.
//
// Invariant: the cache holds code, so it is used only in a directory that no other user can write to or
// replace.
import { existsSync, mkdirSync, realpathSync, statSync } from 'node:fs';
import { createRequire, enableCompileCache } from 'node:module';
import { dirname, isAbsolute, join } from 'node:path';
import { runAsProgram } from './start/program.ts';

declare const __dirname: string;

const ROOT_UID = 0;
const OTHERS_WRITE = 0o022;
/** In a directory with the sticky bit, such as /tmp, only the owner of an entry can rename it. */
const STICKY = 0o1000;

/**
 * Returns the conventional cache directory, or null if the environment specifies none. A missing home
 * directory is never created.
 */
function cacheFolder({ XDG_CACHE_HOME = '', HOME = '' }: NodeJS.ProcessEnv): string | null {
  if (isAbsolute(XDG_CACHE_HOME)) return join(XDG_CACHE_HOME, 'sidelog');
  return isAbsolute(HOME) && existsSync(HOME) ? join(HOME, '.cache', 'sidelog') : null;
}

/**
 * True if only this user and root control the directory and its ancestors. Directories that do not exist are
 * skipped.
 */
function isPrivate(folder: string, isAbove = false): boolean {
  const stats = statSync(folder, { throwIfNoEntry: false });
  if (stats !== undefined) {
    const isOwn = stats.uid === process.geteuid!() || stats.uid === ROOT_UID;
    const isClosed = (stats.mode & OTHERS_WRITE) === 0 || (isAbove && (stats.mode & STICKY) !== 0);
    if (!isOwn || !isClosed) return false;
  }
  return dirname(folder) === folder || isPrivate(dirname(folder), true);
}

/** Creates the cache directory, and returns its real path. Returns null if there is none that can be trusted. */
function privateCacheFolder(): string | null {
  const { env, platform } = process;
  // On Windows, the file mode does not show who can write.
  if (env.NODE_DISABLE_COMPILE_CACHE !== undefined || platform === 'win32') return null;
  try {
    const folder = env.NODE_COMPILE_CACHE ?? cacheFolder(env);
    // Under sudo, HOME may belong to another user, and nothing must be created there.
    if (folder === null || !isPrivate(folder)) return null;
    mkdirSync(folder, { recursive: true, mode: 0o700 });
    const real = realpathSync(folder);
    return isPrivate(real) ? real : null;
  } catch {
    // An unwritable home directory only makes startup slower.
    return null;
  }
}

function startsServer([command, ...options]: string[]): boolean {
  return (
    (command === 'serve' || command === 'run') &&
    !options.some((option) => /^(--check|--help|-h)$/.test(option))
  );
}

/** Returns the compiled program if this is a server that can use its code cache. Otherwise enables Node's cache. */
function prepareCache(program: string, folder: string): (() => void) | null {
  // Node applies source maps only to the files that it loads itself. On an outdated Node, the program says so.
  const canUseCodeCache = !process.sourceMapsEnabled && process.getBuiltinModule !== undefined;
  try {
    if (startsServer(process.argv.slice(2)) && canUseCodeCache) {
      const { compileWithCache } = require('./start/code-cache.ts') as typeof import('./start/code-cache.ts');
      const compiled = compileWithCache(program, folder);
      return compiled && (() => compiled({}, createRequire(program), require.main, program));
    }
    // `enableCompileCache` exists from Node 22.8.
    if (process.env.NODE_COMPILE_CACHE === undefined) enableCompileCache?.(folder);
  } catch {
    // No part of the program has run yet, so it can still start without a cache.
  }
  return null;
}

const program = join(__dirname, 'sidelog.cjs');
const folder = privateCacheFolder();
const runCompiled = folder === null ? null : prepareCache(program, folder);
if (runCompiled === null) runAsProgram(program);
else runCompiled();
