// The server under other versions of Node.js and on arm64, and the client library also under Bun and Deno.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { CACHE } from '../../.ci/cache.mjs';
import { whenReady } from '../support/launcher.mjs';
import { BUILT, run, spawnSidelog, temporaryFolder } from '../support/sidecar.ts';
import type { OnLine } from './guest.ts';

const TIMEOUT_MS = 400_000;
const fetched = (path: string): string => join(CACHE, 'platforms/runtimes/node_modules', path);
const node = (name: string): string => fetched(`node-${name}/bin/node`);
const SERVERS = {
  'Node 22': [node('22')],
  'Node 24': [node('24')],
  'Node 26 on arm64': ['qemu-aarch64', '-cpu', 'cortex-a72', '-L', '/usr/aarch64-linux-gnu', node('arm64')],
};
const CLIENTS = {
  ...SERVERS,
  Bun: [fetched('@oven/bun-linux-x64/bin/bun')],
  Deno: [fetched('@deno/linux-x64-glibc/deno'), 'run', '-A', '--no-config'],
};
const CASES = ['batch', 'produce', 'read', 'idem', 'keys', 'stream'].flatMap((group) => [
  '--case',
  `${group}/**`,
]);
const CODECS = ['none', 'gzip', 'snappy', 'lz4'];
const LINES = Array.from({ length: 5_000 }, (_, i) => `${String(i).padStart(100, '0')}\n`).join('');

async function outputOf([program, ...args]: readonly string[]): Promise<string> {
  const env = { ...process.env, DENO_NO_UPDATE_CHECK: '1', DO_NOT_TRACK: '1' };
  return (await promisify(execFile)(program!, args, { env, timeout: TIMEOUT_MS, maxBuffer: 2 ** 26 })).stdout;
}

function start(runtime: readonly string[], cwd: string, ...options: string[]) {
  const args = ['serve', '--listen', '127.0.0.1:0', ...options];
  return whenReady(spawnSidelog(args, { program: [...runtime, BUILT], cwd }), TIMEOUT_MS);
}

/** Each of two runtimes reads what the other one wrote before it was killed. */
async function checkServer(runtime: readonly string[]): Promise<void> {
  const cwd = temporaryFolder();
  const input = join(cwd, 'lines');
  writeFileSync(input, LINES);
  let expected = '';
  for (const current of [[process.execPath], runtime, [process.execPath]]) {
    const server = await start(current, cwd, '--kafka');
    const kcat = ['kcat', '-b', server.address, '-t', 'default', '-m', '60'];
    for (const codec of CODECS) await outputOf([...kcat, '-P', '-z', codec, '-l', input]);
    expected += LINES.repeat(CODECS.length);
    assert.ok(
      (await outputOf([...kcat, '-Ceq', '-X', 'check.crcs=true'])) === expected,
      'the records differ',
    );
    const conformance = ['dist/conformance.mjs', 'run', '--target', server.address, '--timeout-scale', '5'];
    if (current === runtime) await outputOf([process.execPath, ...conformance, ...CASES]);
    await server.end('SIGKILL');
  }
}

async function checkLibrary(runtime: readonly string[]): Promise<void> {
  const cwd = temporaryFolder();
  await run(['certs', 'init'], { cwd });
  const server = await start([process.execPath], cwd, '--tls-dir', 'certs');
  const args = ['test/platforms/library.mjs', resolve('dist/client.mjs'), server.address, join(cwd, 'certs')];
  assert.equal(await outputOf([...runtime, ...args]), 'done\n');
  await server.end();
}

async function checkOldNode(version: string): Promise<void> {
  for (const file of [BUILT, resolve('dist/launcher.cjs')]) {
    const options = { program: [node(version), file], cwd: temporaryFolder() };
    const { stderr } = await run(['serve', '--listen', '127.0.0.1:0'], options);
    assert.match(stderr, /^sidelog: this command needs Node.js 20.19.*\n$/);
  }
}

export async function checkRuntimes(report: OnLine): Promise<void> {
  const check = (title: string, work: Promise<void>): Promise<void> =>
    work.then(
      () => report(`ok - ${title}`),
      (error) => report(`not ok - ${title}: ${error}\n${error.stdout?.match(/^not ok.*(\n .*)*/gm) ?? ''}`),
    );
  for (const version of ['18', '20.11'])
    await check(`Node ${version} is named as too old`, checkOldNode(version));
  for (const [name, runtime] of Object.entries(CLIENTS))
    await check(`the library under ${name}`, checkLibrary(runtime));
  for (const [name, runtime] of Object.entries(SERVERS))
    await check(`the server under ${name}`, checkServer(runtime));
}
