// What the files of deploy/ and the docs on them rely on: names, the health check, exit codes, free room.
import { readFileSync, writeFileSync } from 'node:fs';
import { get } from 'node:http';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { listenOn } from '../../src/tls/any-address.ts';
import { endAll, freePort, run, serve, temporaryFolder } from '../support/sidecar.ts';

const test = suite('deploy/as-written');
test.after.each(endAll);

function statusAs(host: string, port: number): Promise<number | undefined> {
  const options = { host: '127.0.0.1', port, path: '/v1/stream/default', headers: { host }, agent: false };
  return new Promise((resolve, reject) => {
    get(options, (response) => resolve(response.resume().statusCode)).on('error', reject);
  });
}

test('HTTP is served under the names of the certificate and of --advertise, and no others', async () => {
  const cwd = temporaryFolder();
  await run(['certs', 'init', '--host', 'log.example.com,*.nodes.example.com'], { cwd });
  const { port } = await serve({ cwd, args: ['--tls-dir', 'certs', '--advertise', 'outside.example:8400'] });
  for (const host of [
    'log.example.com:8400',
    'LOG.example.com.',
    'n1.nodes.example.com',
    'outside.example',
  ]) {
    assert.is(await statusAs(host, port), 200, host);
  }
  for (const host of [
    'example.com',
    '.example.com',
    'a.b.nodes.example.com',
    'log.example.com.evil.example',
  ]) {
    assert.is(await statusAs(host, port), 421, host);
  }
});

test("the image's health check needs no right, and finds the server by its own settings", async () => {
  const line = /^HEALTHCHECK .* CMD (.*)$/m.exec(readFileSync('deploy/docker/Dockerfile', 'utf8'))![1]!;
  assert.equal(JSON.parse(line), ['sidelog-health', '--or-standby']);
  const program = [process.execPath, 'dist/health.cjs'];
  const check = async (env: Record<string, string>) => (await run(['--or-standby'], { env, program })).code;
  const cwd = temporaryFolder();
  await run(['certs', 'init'], { cwd });
  writeFileSync(join(cwd, 'policy'), 'p, root, *, admin\n');
  const server = await serve({
    cwd,
    args: ['--tls-dir', 'certs', '--policy', 'policy', '--no-local-identity'],
  });
  const elsewhere = `127.0.0.1:${await freePort()}`;
  assert.is(await check({ SIDELOG_LISTEN: `0.0.0.0:${server.port}`, SIDELOG_TO: elsewhere }), 0);
  assert.is(await check({ SIDELOG_DATA_DIR: server.dataDir, SIDELOG_LISTEN: elsewhere }), 0);
  assert.is(await check({ SIDELOG_TO: server.address }), 0);
  await server.end();
  assert.is(await check({ SIDELOG_DATA_DIR: server.dataDir, SIDELOG_LISTEN: server.address }), 1);
});

test('a taken metrics port ends the start with a code after which systemd tries again', async () => {
  const { address } = await serve();
  const refusal = await serve({ args: ['--metrics-listen', address] }).then(String, String);
  assert.match(refusal, /ended with 1: .*--metrics-listen/s);
});

test('free room is counted in fragments, where Node tells their size', async () => {
  const preload = join(temporaryFolder(), 'statfs.cjs');
  const told = { bsize: 2 ** 20, frsize: 4096, blocks: 2 ** 20, bavail: 2 ** 18 };
  writeFileSync(
    preload,
    `const fs = require('fs'), { statfsSync } = fs;
    fs.statfsSync = (path) => ({ ...statfsSync(path), ...${JSON.stringify(told)} });
    fs.statfs = (path, done) => setImmediate(done, null, fs.statfsSync(path));`,
  );
  const env = { NODE_OPTIONS: `--require ${preload}` };
  const { address } = await serve({ env });
  assert.is(JSON.parse((await run(['status', '--to', address])).stdout).freeBytes, 2 ** 30);
  assert.match(
    await serve({ env, args: ['--reserve', '5GiB'] }).then(String, String),
    /has 4(\.0)? GiB in all/,
  );
});

test('on a kernel without IPv6, and only there, :: stands for 0.0.0.0', async () => {
  const failingWith = (code: string) => async (host: string) => {
    if (host.includes(':')) throw Object.assign(new Error(code), { code });
  };
  assert.is(await listenOn('::', failingWith('EAFNOSUPPORT')), '0.0.0.0');
  assert.match(await listenOn('::', failingWith('EADDRINUSE')).catch(String), 'EADDRINUSE');
  assert.match(await listenOn('::1', failingWith('EAFNOSUPPORT')).catch(String), 'EAFNOSUPPORT');
});

test('one service of the compose file builds the image, and the sidecar may write to its volume', () => {
  assert.is(readFileSync('deploy/compose/compose.yaml', 'utf8').match(/^ *build:/gm)?.length, 1);
  const user = /^USER \d+:(\d+)$/m.exec(readFileSync('deploy/docker/Dockerfile', 'utf8'))![1];
  assert.match(readFileSync('docs/operating/deploying.md', 'utf8'), `fsGroup: ${user}`);
});

test.run();
