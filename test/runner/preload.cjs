// Every Node process of a test run loads this file first, through NODE_OPTIONS. It counts the starts of the program,
// and loads the program with V8's code cache, which saves more than half of a start's processor time. Node 20 has no
// compile cache, and later versions write theirs before most functions have been compiled.
//
// Reading a cache takes time in proportion to its size, so each command has its own. The first process that succeeds
// writes it. Servers and the library share one, which warm-up.cjs writes.
const { isAscii } = require('node:buffer');
const { appendFileSync, readFileSync, renameSync, statSync, writeFileSync } = require('node:fs');
const Module = require('node:module');
const { basename, dirname } = require('node:path');

const { TEST_CODE_CACHE: cacheFolder, TEST_START_COUNTER: counter } = process.env;
const SERVER = 'server';
const SERVER_COMMANDS = ['serve', 'run', 'playground'];
/** A file that is loaded twice adds to the same cache. */
const scripts = new Map();

/** The process may belong to another user, or run under a limit. Neither must change the test's result. */
function ignoringErrors(action) {
  try {
    return action();
  } catch {
    return undefined;
  }
}

/** V8 compares only the length of the source, so the name must change whenever the file does. */
function cachePathOf(program, purpose) {
  const { ino, ctimeNs } = statSync(program, { bigint: true });
  return `${cacheFolder}/${ino}-${ctimeNs}-${process.version}-${purpose}`;
}

function purposeOf(module) {
  const command = process.argv[2] ?? '';
  if (module !== process.mainModule || SERVER_COMMANDS.includes(command)) return SERVER;
  return /^[a-z]+$/.test(command) ? command : 'options';
}

/** V8 rejects a cache that was written under other flags, so a process with flags of its own writes none. */
function writeAtExit(script, path) {
  const { cachedDataVersionTag } = require('node:v8');
  const tag = cachedDataVersionTag();
  process.on('exit', (code) => {
    if (code !== 0 || process.execArgv.length > 0 || cachedDataVersionTag() !== tag) return;
    ignoringErrors(() => {
      writeFileSync(`${path}.${process.pid}`, script.createCachedData());
      renameSync(`${path}.${process.pid}`, path);
    });
  });
}

/** Returns null if the cache is missing and this process may not write it. */
function compile(filename, purpose) {
  const path = cachePathOf(filename, purpose);
  const cachedData = ignoringErrors(() => readFileSync(path));
  const mayWrite = purpose !== SERVER || basename(process.argv[1] ?? '') === 'warm-up.cjs';
  if (cachedData === undefined && !mayWrite) return null;
  const bytes = readFileSync(filename);
  const source = bytes.toString(isAscii(bytes) ? 'latin1' : 'utf8');
  // The wrapper shares the first line, so that line numbers do not change.
  const comment = source.startsWith('#!') ? '//' : '';
  const wrapped = `(function (exports, require, module, __filename, __dirname) {${comment}${source}\n})`;
  const script = new (require('node:vm').Script)(wrapped, { filename, cachedData });
  if (cachedData === undefined) writeAtExit(script, path);
  return script;
}

function loadWithCache(module, filename) {
  if (!scripts.has(filename)) scripts.set(filename, compile(filename, purposeOf(module)));
  const script = scripts.get(filename);
  if (script === null) return Module._extensions['.js'](module, filename);
  const ownRequire = Module.createRequire(filename);
  script.runInThisContext()(module.exports, ownRequire, module, filename, dirname(filename));
}

Module._extensions['.cjs'] = (module, filename) => {
  const isProgram = basename(filename) === 'sidelog.cjs';
  if (isProgram && counter && module === process.mainModule)
    ignoringErrors(() => appendFileSync(counter, '.'));
  if (isProgram && cacheFolder) loadWithCache(module, filename);
  else Module._extensions['.js'](module, filename);
};
