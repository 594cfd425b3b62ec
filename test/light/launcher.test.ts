// The npm package's command runs the program, and gives Node a compile cache only in a folder of this user's own.
import { spawnSync } from 'node:child_process';
import {
  chmodSync,
  chownSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join, resolve } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { cleanEnvironment, endAll, serve, temporaryFolder, until } from '../support/sidecar.ts';

const test = suite('light/launcher');
test.after.each(endAll);

const { bin, version } = JSON.parse(readFileSync('package.json', 'utf8'));
const LAUNCHER = resolve(bin.sidelog);
const OTHER_UID = 12345;

/** Node 20 has no compile cache, so this stands in for it on every Node. */
const SPY = join(temporaryFolder(), 'spy.cjs');
writeFileSync(SPY, "require('node:module').enableCompileCache = (folder) => console.error(folder);");

/** The folder that Node is given; '' = none. */
function cacheWith(env: NodeJS.ProcessEnv): string {
  const unset = {
    XDG_CACHE_HOME: undefined,
    NODE_COMPILE_CACHE: undefined,
    NODE_DISABLE_COMPILE_CACHE: undefined,
  };
  const { status, stdout, stderr } = spawnSync(process.execPath, ['-r', SPY, LAUNCHER, '--version'], {
    env: { ...cleanEnvironment(), ...unset, ...env },
    encoding: 'utf8',
  });
  assert.equal([status, stdout], [0, `${version}\n`], stderr);
  return stderr.trim();
}

function folderWithMode(mode: number, path = temporaryFolder()): string {
  mkdirSync(path, { recursive: true });
  chmodSync(path, mode);
  return realpathSync(path);
}

test('the cache is made in the conventional place, for this user alone', () => {
  const [home, cache] = [folderWithMode(0o755), folderWithMode(0o700)];
  assert.is(cacheWith({ HOME: home, XDG_CACHE_HOME: 'relative' }), join(home, '.cache/sidelog'));
  assert.is(statSync(join(home, '.cache/sidelog')).mode & 0o777, 0o700);
  assert.is(cacheWith({ HOME: home, XDG_CACHE_HOME: cache }), join(cache, 'sidelog'));
});

test('there is none where others can write, also behind a link', () => {
  const open = folderWithMode(0o777);
  assert.is(cacheWith({ HOME: open }), '');
  assert.equal(readdirSync(open), []);
  const [withShared, withLink] = [folderWithMode(0o700), folderWithMode(0o700)];
  folderWithMode(0o1777, join(withShared, 'sidelog'));
  assert.is(cacheWith({ XDG_CACHE_HOME: withShared }), '');
  symlinkSync(folderWithMode(0o700, join(open, 'own')), join(withLink, 'sidelog'));
  assert.is(cacheWith({ XDG_CACHE_HOME: withLink }), '');
});

(process.geteuid!() === 0 ? test : test.skip)("root makes none in another user's home", () => {
  const home = folderWithMode(0o700);
  chownSync(home, OTHER_UID, OTHER_UID);
  assert.is(cacheWith({ HOME: home }), '');
  assert.equal(readdirSync(home), []);
});

test("it runs without a home that can be written, and leaves a user's choice to Node", () => {
  const home = folderWithMode(0o700);
  assert.is(cacheWith({ HOME: undefined }), '');
  assert.is(cacheWith({ HOME: SPY }), '');
  assert.is(cacheWith({ HOME: join(home, 'missing') }), '');
  assert.is(cacheWith({ HOME: home, NODE_DISABLE_COMPILE_CACHE: '1' }), '');
  assert.is(cacheWith({ HOME: home, NODE_COMPILE_CACHE: temporaryFolder() }), '');
  assert.equal(readdirSync(home), []);
});

test('a server that it starts has its thread pool, and stops well', async () => {
  const env = { XDG_CACHE_HOME: temporaryFolder() };
  const server = await serve({ program: [process.execPath, LAUNCHER], env });
  assert.is(server.ready.threadPool, 16);
  assert.is(await server.end(), 0);
});

/** Starts and stops a server, which writes its code cache unless it has loaded a valid one. */
async function runServer(cache: string, launcher = LAUNCHER) {
  const server = await serve({ program: [process.execPath, launcher], env: { XDG_CACHE_HOME: cache } });
  assert.is(await server.end(), 0);
  return server.ready;
}

test('a server reuses its code cache, and replaces one that is damaged or belongs to other source', async () => {
  const cache = folderWithMode(0o700);
  await runServer(cache);
  const path = join(cache, 'sidelog', `server-${process.version}-${process.arch}`);
  const { mtimeMs } = statSync(path);
  await runServer(cache);
  assert.is(statSync(path).mtimeMs, mtimeMs, 'V8 accepts the cache');

  chmodSync(path, 0o666);
  await runServer(cache);
  assert.is(statSync(path).mode & 0o022, 0, 'a file that others can write is replaced');

  const damaged = readFileSync(path).fill(0xff, 1000, 100_000);
  writeFileSync(path, damaged);
  await runServer(cache);
  assert.not(readFileSync(path).equals(damaged));

  // V8 itself would accept the cache for any source of the same length.
  const other = temporaryFolder();
  const otherVersion = version.replace(/\d/g, '7');
  const source = readFileSync('dist/sidelog.cjs', 'latin1');
  writeFileSync(join(other, 'sidelog.cjs'), source.replaceAll(`"${version}"`, `"${otherVersion}"`));
  writeFileSync(join(other, 'launcher.cjs'), readFileSync(LAUNCHER));
  assert.is((await runServer(cache, join(other, 'launcher.cjs'))).version, otherVersion);
});

test('a running server writes its code cache, so a kill does not lose it', async () => {
  const cache = folderWithMode(0o700);
  await serve({ program: [process.execPath, LAUNCHER], env: { XDG_CACHE_HOME: cache } });
  const path = join(cache, 'sidelog', `server-${process.version}-${process.arch}`);
  await until(() => (statSync(path, { throwIfNoEntry: false })?.size ?? 0) > 0, 20_000);
});

test('a server has no code cache where others can write', async () => {
  const cache = folderWithMode(0o700);
  const shared = folderWithMode(0o1777, join(cache, 'sidelog'));
  await runServer(cache);
  assert.equal(readdirSync(shared), []);
});

test('a server on an outdated Node.js names the version that it needs', () => {
  const cwd = folderWithMode(0o700);
  writeFileSync(join(cwd, 'old.cjs'), "delete process.getBuiltinModule; delete require('node:zlib').crc32;");
  const args = ['-r', './old.cjs', LAUNCHER, 'serve', '--listen', '127.0.0.1:0'];
  const env = { ...cleanEnvironment(), XDG_CACHE_HOME: cwd };
  const { stderr } = spawnSync(process.execPath, args, { cwd, env, encoding: 'utf8', timeout: 60_000 });
  assert.match(stderr, /^sidelog: this command needs Node.js 20.19.*\n$/);
});

test.run();
