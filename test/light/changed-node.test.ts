// A server starts and works when Node has changed beneath its optimizations. A preloaded script imitates each change.
import {
  copyFileSync,
  existsSync,
  readFileSync,
  realpathSync,
  statSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { join, resolve } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../src/client/client.ts';
import { loadMmap } from '../../src/segment/disk/node-disk-map.ts';
import { endAll, run, type Server, serve, skipUnless, temporaryFolder, until } from '../support/sidecar.ts';

const test = suite('light/changed-node');
test.after.each(endAll);

const LAUNCHER = resolve('dist/launcher.cjs');

/** Reports each cache that V8 accepts. */
const REPORT_CACHE = `
const vm = require('node:vm');
vm.Script = class extends vm.Script {
  constructor(source, options) {
    if (options?.cachedData) globalThis.onLoad?.();
    super(source, options);
    if (options?.cachedData && !this.cachedDataRejected) console.error('cache accepted');
  }
  createCachedData() {
    const data = super.createCachedData();
    return globalThis.onSerialize?.(data) ?? data;
  }
};
const crash = () => process.kill(process.pid, 'SIGKILL');`;

function nodeWith(change: string, entry = LAUNCHER, node = process.execPath): [string, ...string[]] {
  const preload = join(temporaryFolder(), 'change.cjs');
  writeFileSync(preload, change);
  return [node, '-r', preload, entry];
}

class Cache {
  readonly home = realpathSync(temporaryFolder());
  readonly path = join(this.home, 'sidelog', `server-${process.version}-${process.arch}`);

  start(change = '', node = process.execPath): Promise<Server> {
    const program = nodeWith(`${REPORT_CACHE}\n${change}`, LAUNCHER, node);
    return serve({ program, env: { XDG_CACHE_HOME: this.home } });
  }

  /** Starts and stops a server, and says what became of it. */
  async outcome(change = '', node = process.execPath): Promise<'crashed' | 'cached' | 'compiled'> {
    const server = await this.start(change, node).catch(() => null);
    if (server === null || (await server.end()) !== 0) return 'crashed';
    return server.output.stderr.includes('cache accepted') ? 'cached' : 'compiled';
  }

  async outcomes(...changes: string[]): Promise<string[]> {
    const outcomes: string[] = [];
    for (const change of changes) outcomes.push(await this.outcome(change));
    return outcomes;
  }
}

/** Appends enough to need several collections under the smallest budget, and reads the last record. */
async function serveUnderLoad(change: string): Promise<Server> {
  const program = nodeWith(change, resolve('dist/sidelog.cjs'));
  const server = await serve({ program, args: ['--memory-budget', '128MiB'] });
  const client = await connect(server.address);
  try {
    for (let index = 0; index < 40; index++)
      await client.produce('default', { value: Buffer.alloc(500_000, index) });
    const { records } = await client.fetch('default', { from: { offset: 39 } });
    assert.ok(Buffer.alloc(500_000, 39).equals(records[0]!.value!));
  } finally {
    await client.close();
  }
  assert.is(await server.end(), 0, server.output.stderr);
  return server;
}

function ffiAs(expression: string): string {
  return `
const builtin = process.getBuiltinModule;
process.getBuiltinModule = (name) => {
  const real = builtin(name);
  return name === 'node:ffi' ? ${expression} : real;
};`;
}

test('another build of the same Node version does not load the cache', async () => {
  const cache = new Cache();
  const patchedV8 = "Object.defineProperty(process.versions, 'v8', { value: process.versions.v8 + '1' });";
  assert.equal(await cache.outcomes('', '', patchedV8, patchedV8), [
    'compiled',
    'cached',
    'compiled',
    'cached',
  ]);

  const node = join(temporaryFolder(), 'node');
  copyFileSync(process.execPath, node);
  await cache.outcome('', node);
  assert.is(await cache.outcome('', node), 'cached');
  utimesSync(node, 1e9, 1e9);
  assert.is(await cache.outcome('', node), 'compiled');
});

test('a cache that crashes a start is skipped by the next start, and then replaced', async () => {
  const crashes = 'globalThis.onLoad = crash;';
  const outcomes = await new Cache().outcomes('', crashes, crashes, '', '');
  assert.equal(outcomes, ['compiled', 'crashed', 'compiled', 'compiled', 'cached']);
});

test('a crash while the cache is written does not recur in the next run', async () => {
  const crashes = 'globalThis.onSerialize = (data) => (data.length > 10_000 ? crash() : data);';
  assert.equal(await new Cache().outcomes(crashes, crashes), ['crashed', 'compiled']);
});

test('servers that start together keep the cache', async () => {
  const cache = new Cache();
  await cache.outcome();
  const { mtimeMs } = statSync(cache.path);
  const [first, second] = [await cache.start(), await cache.start()];
  assert.equal([await first.end(), await second.end()], [0, 0]);
  assert.is(statSync(cache.path).mtimeMs, mtimeMs);
  assert.is(await cache.outcome(), 'cached');
});

test('a kill does not discard a cache with which the server has run for a while', async () => {
  const cache = new Cache();
  await cache.outcome();
  const server = await cache.start();
  assert.ok(existsSync(`${cache.path}.in-use`));
  await until(() => !existsSync(`${cache.path}.in-use`), 30_000);
  await server.end('SIGKILL');
  assert.is(await cache.outcome(), 'cached');
});

test('only a read-only file system permits a cache whose use cannot be recorded', async () => {
  const failing = (code: string): string => `
const fs = require('node:fs'), { openSync } = fs;
fs.openSync = (path, ...rest) => {
  if (String(path).endsWith('.in-use')) throw Object.assign(new Error('${code}'), { code: '${code}' });
  return openSync(path, ...rest);
};`;
  const outcomes = await new Cache().outcomes('', failing('EROFS'), failing('ENOSPC'));
  assert.equal(outcomes, ['compiled', 'cached', 'compiled']);
});

test("no cache is written if V8's header has another layout", async () => {
  const cache = new Cache();
  const shifted = 'globalThis.onSerialize = (data) => Buffer.concat([Buffer.alloc(4), data]);';
  assert.is(await cache.outcome(shifted), 'compiled');
  assert.not(existsSync(cache.path));
});

test('a server starts if the functions for cached data throw', async () => {
  const throws = "globalThis.onLoad = globalThis.onSerialize = () => { throw new Error('removed'); };";
  assert.equal(await new Cache().outcomes(throws, '', throws), ['compiled', 'compiled', 'compiled']);
});

test('the command and the health check need neither runMain nor the compile cache', async () => {
  const change = `
const Module = require('node:module'), { runMain } = Module;
Module.enableCompileCache = () => { throw new Error('removed'); };
// Node itself calls the function once, for the entry point.
Module.runMain = (entry) => { delete Module.runMain; runMain(entry); };`;
  const { version } = JSON.parse(readFileSync('package.json', 'utf8'));
  const env = { XDG_CACHE_HOME: temporaryFolder() };
  assert.is((await run(['--version'], { program: nodeWith(change), env })).stdout, `${version}\n`);
  const server = await serve({ program: nodeWith(change), env: { NODE_DISABLE_COMPILE_CACHE: '1' } });
  assert.is(server.ready.threadPool, 16);
  const health = nodeWith(change, resolve('dist/health.cjs'));
  assert.is((await run([], { program: health, env: { SIDELOG_TO: server.address } })).code, 0);
  await server.end();
  assert.is((await run([], { program: health, env: { SIDELOG_TO: server.address } })).code, 1);
});

for (const [what, change] of Object.entries({
  'V8 ignores its flags': "require('node:v8').setFlagsFromString = () => {};",
  'setting a flag throws': "require('node:v8').setFlagsFromString = () => { throw new Error('removed'); };",
  'gc throws': "require('node:vm').runInNewContext = () => () => { throw new Error('changed'); };",
})) {
  test(`a server leaves garbage collection to V8, and warns once, if ${what}`, async () => {
    const { output } = await serveUnderLoad(change);
    assert.is(output.stderr.match(/cannot request garbage collections/g)?.length, 1, output.stderr);
  });
}

for (const [what, call] of Object.entries({
  throw: "() => { throw new TypeError('changed'); }",
  'return other types': '() => ({})',
})) {
  test(`a server does not use node:ffi if its functions ${what}`, async () => {
    const ffi = `{ dlopen: () => ({ functions: new Proxy({}, { get: () => ${call} }) }) }`;
    assert.is((await serveUnderLoad(ffiAs(ffi))).ready.indexBackend, 'heap');
  });
}

test('a server does not map its indexes if node:ffi copies the mapped memory', async () => {
  if (!skipUnless(loadMmap() !== null, `node:ffi is not in Node ${process.versions.node}`)) return;
  const start = (copies: boolean): Promise<Server> => {
    const ffi = `{ ...real, toArrayBuffer: (address, size) => real.toArrayBuffer(address, size, ${copies}) }`;
    return serve({ program: nodeWith(ffiAs(ffi)), args: ['--index-backend', 'mmap'] });
  };
  assert.is((await start(false)).ready.indexBackend, 'mmap');
  assert.match(await start(true).then(String, String), /index backend mmap/);
});

test.run();
