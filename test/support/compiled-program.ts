// Compiles dist/sidelog.cjs into a function, for hosted-program.ts. Compilation costs several times as much as a start,
// so the first test file that has run a server saves V8's code cache for the others.
import { readFileSync, renameSync, statSync, writeFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { Script } from 'node:vm';
import { BUILT } from './launcher.mjs';

const CACHE_FILE = resolve('build/hosted-program.cache');
/** The program uses these values in place of the globals with the same names. */
const SCOPE = [
  'module',
  'require',
  'process',
  'setTimeout',
  'setInterval',
  'clearTimeout',
  'clearInterval',
] as const;
/** The file's first line is the shebang, so this prefix does not change any line number. */
const PREFIX = `(({ ${SCOPE.join(', ')} }) => (function () {//`;

type Program = (scope: Record<(typeof SCOPE)[number], unknown>) => void;

let program: Program | null = null;
let saveCache: (() => void) | null = null;

export function compiledProgram(): Program {
  program ??= compile();
  return program;
}

/** Saves the code that will have run when this process exits, unless a valid cache existed. */
export function saveCacheAtExit(): void {
  if (saveCache !== null) process.once('exit', saveCache);
  saveCache = null;
}

function compile(): Program {
  // V8 compares only the length of the source, so the cache begins with a line that identifies the build.
  const stamp = Buffer.from(`${process.version} ${BUILT} ${statSync(BUILT).ctimeMs} ${PREFIX}\n`);
  const cachedData = readCache(stamp);
  const script = new Script(`${PREFIX}${readFileSync(BUILT, 'utf8')}\n})())`, {
    filename: BUILT,
    cachedData,
  });
  if (cachedData === undefined) saveCache = () => writeCache(stamp, script);
  return script.runInThisContext();
}

function readCache(stamp: Buffer): Buffer | undefined {
  if (statSync(CACHE_FILE, { throwIfNoEntry: false }) === undefined) return undefined;
  const content = readFileSync(CACHE_FILE);
  return content.subarray(0, stamp.length).equals(stamp) ? content.subarray(stamp.length) : undefined;
}

function writeCache(stamp: Buffer, script: Script): void {
  const temporary = `${CACHE_FILE}.${process.pid}`;
  writeFileSync(temporary, Buffer.concat([stamp, script.createCachedData()]));
  renameSync(temporary, CACHE_FILE);
}
