// The `sidelog` command of the npm package: runs sidelog.cjs, which lies beside it, with Node's compile cache.
// Node can turn that on only for files that it has not read yet, so the program cannot do it for itself.
//
// Invariant: the cache holds code, so it is used only in a folder that no other user can write or replace.
import { existsSync, mkdirSync, realpathSync, statSync } from 'node:fs';
import { enableCompileCache, runMain } from 'node:module';
import { dirname, isAbsolute, join } from 'node:path';

declare const __dirname: string;

const ROOT_UID = 0;
const OTHERS_WRITE = 0o022;
/** In such a folder, as in /tmp, only its owner can rename an entry. */
const STICKY = 0o1000;

/** The conventional place; null where the environment names none. A missing home is not ours to make. */
function cacheFolder({ XDG_CACHE_HOME = '', HOME = '' }: NodeJS.ProcessEnv): string | null {
  if (isAbsolute(XDG_CACHE_HOME)) return join(XDG_CACHE_HOME, 'sidelog');
  return isAbsolute(HOME) && existsSync(HOME) ? join(HOME, '.cache', 'sidelog') : null;
}

/** Whether only this user and root control the folder and those above it, as far as they exist. */
function isPrivate(folder: string, isAbove = false): boolean {
  const stats = statSync(folder, { throwIfNoEntry: false });
  if (stats !== undefined) {
    const isOwn = stats.uid === process.geteuid!() || stats.uid === ROOT_UID;
    const isClosed = (stats.mode & OTHERS_WRITE) === 0 || (isAbove && (stats.mode & STICKY) !== 0);
    if (!isOwn || !isClosed) return false;
  }
  return dirname(folder) === folder || isPrivate(dirname(folder), true);
}

function useCompileCache(): void {
  const { env, platform } = process;
  const isChosen = env.NODE_COMPILE_CACHE !== undefined || env.NODE_DISABLE_COMPILE_CACHE !== undefined;
  // Node has the function from 22.8 on. On Windows a mode does not say who may write.
  if (isChosen || enableCompileCache === undefined || platform === 'win32') return;
  const folder = cacheFolder(env);
  // Under sudo, HOME may be another user's, and nothing is to be made there.
  if (folder === null || !isPrivate(folder)) return;
  mkdirSync(folder, { recursive: true, mode: 0o700 });
  const real = realpathSync(folder);
  if (isPrivate(real)) enableCompileCache(real);
}

try {
  useCompileCache();
} catch {
  // A home that cannot be written only makes the start slower.
}
runMain(join(__dirname, 'sidelog.cjs'));
