// `sidelog serve` as an operator meets it: the ready line, where settings come from, what stops it from
// starting, and how it ends.
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { createServer, connect as connectSocket } from 'node:net';
import type { AddressInfo, Socket } from 'node:net';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../src/client/client.ts';
import { run } from '../support/in-process.ts';
import { canBeNobody, NOBODY } from '../support/nobody.ts';
import { BUILT, cleanEnvironment, endAll, exitOf, freePort, hasProgram, serve, skipUnless, spawnSidelog, temporaryFolder, until } from '../support/sidecar.ts';
import { makeCertificate } from '../support/certificate.ts';
import { shell } from '../support/shell.ts';
import { hasTerminal, spawnOnTerminal } from '../support/terminal.ts';
import { ErrorCode } from '../../src/wire/errors.ts';
import { Op } from '../../src/wire/ops.ts';
import { frame, hello, PREFACE } from '../wire/session/support.ts';

const test = suite('cli/serve');

test.after(endAll);

const openLoopback = ['--listen', '127.0.0.1:0'];

test('prints exactly one JSON line when ready, and ends with 0 at SIGTERM', async () => {
  const server = await serve();
  const { event, address, node, indexBackend, threadPool, firstStart, tls } = server.ready;
  assert.is(event, 'ready');
  assert.match(String(address), /^127\.0\.0\.1:\d+$/);
  assert.type(node, 'string');
  assert.ok(['mmap', 'heap'].includes(String(indexBackend)));
  assert.is(threadPool, 16);
  assert.is(firstStart, true);
  assert.is(tls, false);
  assert.is(await server.end('SIGTERM'), 0);
  assert.is(server.output.stdout.trim().split('\n').length, 1);
  for (const line of server.output.stderr.trim().split('\n')) assert.type(JSON.parse(line), 'object');
  assert.equal(readdirSync(server.dataDir).filter((name) => name.startsWith('lock')), [], 'the lock is gone');
});

test('SIGINT ends it like SIGTERM', async () => {
  const server = await serve();
  assert.is(await server.end('SIGINT'), 0);
});

test('the data directory is closed to others', async () => {
  const server = await serve();
  assert.is(statSync(server.dataDir).mode & 0o777, 0o700);
  assert.is(statSync(join(server.dataDir, 'node.json')).mode & 0o777, 0o600);
  await server.end();
});

test('the thread pool has the size that the environment says, and an unknown variable is logged', async () => {
  const server = await serve({ env: { UV_THREADPOOL_SIZE: '6', SIDELOG_COLOR: 'red' } });
  assert.is(server.ready['threadPool'], 6);
  await server.end();
  assert.match(server.output.stderr, '"variable":"SIDELOG_COLOR","effect":"none');
});

test('flags go before variables, variables before the file, the file before defaults', async () => {
  const config = join(temporaryFolder(), 'sidelog.json');
  writeFileSync(config, JSON.stringify({ nodeName: 'from-file', logLevel: 'error', idle: '7s', listen: '127.0.0.1:1', httpHost: ['a.example', 'b.example'] }));
  const env = { SIDELOG_CONFIG: config, SIDELOG_IDLE: '8s', SIDELOG_LISTEN: '127.0.0.1:2', SIDELOG_NODE_NAME: '' };
  const server = await serve({ env });
  assert.is(server.ready['node'], 'from-file');
  const client = await connect({ address: server.address });
  assert.is(client.server!.node, 'from-file');
  await client.close();
  const answered = await fetch(`http://${server.address}/metrics`);
  assert.is(answered.status, 200);
  assert.is(await server.end(), 0);
  // Nothing below `error` was logged.
  assert.is(server.output.stderr, '');
});

test('a second server on a data directory exits 1 and names the first', async () => {
  const server = await serve({ args: ['--node-name', 'first'] });
  const { code, stderr, stdout } = await run(['serve', '--data-dir', server.dataDir, ...openLoopback]);
  assert.is(code, 1);
  assert.is(stdout, '');
  assert.ok(stderr.startsWith(`sidelog: data directory ${server.dataDir} is in use by process ${server.pid} `), stderr);
  assert.match(stderr, `("first", ${server.address}); stop it, or use another directory\n`);
  await server.end();
});

test('after kill -9 the next start needs no help', async () => {
  const first = await serve();
  assert.is((await run(['produce', 'default', '--to', first.address], { input: 'kept\n' })).code, 0);
  assert.is(await first.end('SIGKILL'), null);
  const second = await serve({ dataDir: first.dataDir });
  assert.is(second.ready['firstStart'], false);
  assert.is((await run(['consume', 'default', '--to', second.address])).stdout, 'kept\n');
  await second.end();
});

test('a port that is taken, a certificate that is wrong and a folder that cannot be made are said by their flag', async () => {
  const blocker = createServer().listen(0, '127.0.0.1');
  await new Promise((done) => blocker.once('listening', done));
  const taken = `127.0.0.1:${(blocker.address() as AddressInfo).port}`;
  const folder = temporaryFolder();
  const file = join(folder, 'a-file');
  writeFileSync(file, 'not a certificate');
  const data = join(folder, 'data');
  const cases: [string[], number, string][] = [
    [['--data-dir', join(folder, 'data-1'), '--listen', taken], 1, `--listen ${taken}: something else listens there; stop it or take another port`],
    [['--data-dir', join(file, 'data')], 1, `--data-dir ${join(file, 'data')}: cannot be made: ENOTDIR`],
    [['--data-dir', data, '--tls-cert', file], 2, '--tls-cert and --tls-key go together: give both or neither'],
    [['--data-dir', data, '--tls-cert', '/nope', '--tls-key', file], 2, '--tls-cert /nope: cannot be read: ENOENT'],
    [['--data-dir', data, '--tls-cert', file, '--tls-key', file], 2, `--tls-cert ${file}: is not a certificate in PEM`],
    [['--data-dir', data, '--listen', '0.0.0.0:0'], 2, '--listen 0.0.0.0:0 is reachable from other hosts, and these are missing: TLS; certificates that tell who a client is; --advertise, because 0.0.0.0:0 is no address that other nodes can dial; --bootstrap-expect 1'],
    [['--data-dir', data, '--listen', '0.0.0.0:0', '--allow-plaintext'], 2, '--listen 0.0.0.0:0 is reachable from other hosts, and these are missing: certificates that tell who a client is; --advertise, because 0.0.0.0:0 is no address that other nodes can dial; --bootstrap-expect 1'],
    [['--data-dir', join(folder, 'new'), '--listen', '0.0.0.0:0', '--allow-plaintext', '--allow-anonymous'], 2, '--listen 0.0.0.0:0 is reachable from other hosts, and these are missing: --bootstrap-expect 1, because the data directory is new'],
    [['--data-dir', join(folder, 'data-2'), ...openLoopback, '--unix-socket', file], 1, `--unix-socket ${file}: there is something at this path that is not a socket; it is left alone`],
    [['--data-dir', join(folder, 'data-4'), ...openLoopback, '--reserve', '8000TiB'], 2, `--reserve 8000TiB: the file system of ${join(folder, 'data-4')} has `],
    [['--data-dir', file, ...openLoopback], 1, `--data-dir ${file}: there is a file at this path`],
    [['--data-dir', '/proc/nothing/here', ...openLoopback], 1, '--data-dir /proc/nothing/here: cannot be made: E'],
    [['--data-dir', data, '--write-buffer', '-1'], 2, "Option '--write-buffer' argument is ambiguous: a value that begins with a dash is given as --write-buffer=VALUE; see: sidelog serve --help\n"],
    [['--data-dir', join(folder, 'data-3'), ...openLoopback, '--unix-socket', join(folder, 'x'.repeat(100))], 1, `--unix-socket ${join(folder, 'x'.repeat(100))}: the path has`],
  ];
  const results = await Promise.all(cases.map(([args], i) => run(['serve', ...args], { ownProcess: i === 0 })));
  blocker.close();
  for (const [i, [args, code, message]] of cases.entries()) {
    assert.is(results[i]!.code, code, `${args.join(' ')}: ${results[i]!.stderr}`);
    assert.ok(results[i]!.stderr.startsWith(`sidelog: ${message}`), `${args.join(' ')}: ${results[i]!.stderr}`);
  }
});

test('a certificate that is not in PEM is said by its flag, before anything is begun', async () => {
  const certificate = makeCertificate();
  if (!skipUnless(certificate !== null, 'a certificate in another format: there is no openssl')) return;
  const der = join(temporaryFolder(), 'cert.der');
  execFileSync('openssl', ['x509', '-in', certificate!.cert, '-outform', 'der', '-out', der]);
  const dataDir = join(temporaryFolder(), 'data');
  const { code, stderr } = await run(['serve', '--data-dir', dataDir, ...openLoopback, '--tls-cert', der, '--tls-key', certificate!.key]);
  assert.is(code, 2);
  assert.match(stderr, new RegExp(`^sidelog: --tls-cert ${der}: .*; save it as PEM in UTF-8\n$`));
  assert.not(existsSync(dataDir));
});

test('logs without their node.json, or with one of another version, are left alone', async () => {
  const dataDir = join(temporaryFolder(), 'data');
  mkdirSync(join(dataDir, 'logs'), { recursive: true });
  const missing = await run(['serve', '--data-dir', dataDir, ...openLoopback]);
  assert.is(missing.code, 1);
  assert.match(missing.stderr, /^sidelog: the data directory has logs but no node\.json/);
  writeFileSync(join(dataDir, 'node.json'), '{"format":99}');
  const newer = await run(['serve', '--data-dir', dataDir, ...openLoopback]);
  assert.is(newer.code, 1);
  assert.match(newer.stderr, /^sidelog: node\.json has format 99; this version reads up to 2: use a newer sidelog/);
  writeFileSync(join(dataDir, 'node.json'), 'garbage');
  const damaged = await run(['serve', '--data-dir', dataDir, ...openLoopback]);
  assert.is(damaged.code, 1);
  assert.match(damaged.stderr, /^sidelog: node\.json is damaged: put it back from a backup/);
});

test('a data directory that cannot be written to is said, not reported as a bug', async () => {
  if (!skipUnless(canBeNobody || process.getuid?.() !== 0, 'root writes everywhere, and no other user may run the program')) return;
  const dataDir = temporaryFolder();
  chmodSync(dataDir, 0o555);
  const account = canBeNobody ? { uid: NOBODY, gid: NOBODY } : {};
  const { code, stderr } = await run(['serve', '--data-dir', dataDir, ...openLoopback], account);
  assert.is(code, 1);
  assert.match(stderr, /^sidelog: cannot start: .*EACCES/);
});

test('the Unix socket is its owner\'s alone, and a stale one is replaced', async () => {
  const folder = temporaryFolder();
  const path = join(folder, 'run', 'sidelog.sock');
  const first = await serve({ args: ['--unix-socket', path] });
  assert.is(statSync(path).mode & 0o777, 0o600);
  assert.is(statSync(join(folder, 'run')).mode & 0o777, 0o700);
  const other = await run(['serve', '--data-dir', join(folder, 'other'), ...openLoopback, '--unix-socket', path]);
  assert.is(other.code, 1);
  assert.is(other.stderr, `sidelog: --unix-socket ${path}: another process listens there\n`);
  await first.end('SIGKILL');
  assert.ok(existsSync(path), 'kill -9 leaves the socket behind');
  const second = await serve({ dataDir: first.dataDir, args: ['--unix-socket', path] });
  assert.is((await run(['produce', 'default', '--to', path], { input: 'a\n' })).code, 0);
  assert.is(await second.end(), 0);
  assert.not.ok(existsSync(path), 'a clean end removes it');
});

test('a second port has probes and metrics for everybody, and nothing else', async () => {
  const port = await freePort();
  const server = await serve({ args: ['--metrics-listen', `127.0.0.1:${port}`, '--no-local-identity', '--allow-anonymous'] });
  const ask = (path: string, init: RequestInit = {}): Promise<Response> => fetch(`http://127.0.0.1:${port}${path}`, init);
  for (const path of ['/livez', '/readyz?a', '/metrics']) assert.is((await ask(path)).status, 200, path);
  assert.match(await (await ask('/metrics')).text(), 'sidelog_info{');
  for (const path of ['/status', '/cluster', '/v1/stream/default', '/']) assert.is((await ask(path)).status, 404, path);
  assert.is((await ask('/v1/stream/default', { method: 'POST', body: 'x' })).status, 405);
  const taken = await run(['serve', '--data-dir', join(temporaryFolder(), 'data'), ...openLoopback, '--metrics-listen', `127.0.0.1:${port}`]);
  assert.is(taken.code, 1);
  assert.match(taken.stderr, `--metrics-listen 127.0.0.1:${port}: listen EADDRINUSE`);
  assert.is(await server.end(), 0);
});

test('listens on IPv6', async () => {
  const probe = createServer().listen(0, '::1');
  const has = await new Promise<boolean>((done) => {
    probe.once('listening', () => done(true));
    probe.once('error', () => done(false));
  });
  probe.close();
  if (!skipUnless(has, 'there is no IPv6 loopback')) return;
  const server = await serve({ listen: '[::1]:0' });
  assert.match(server.address, /^\[::1\]:\d+$/);
  assert.is((await run(['produce', 'default', '--to', server.address], { input: 'six\n' })).code, 0);
  assert.is((await fetch(`http://${server.address}/metrics`)).status, 200);
  await server.end();
});

test('a closed stdout or stderr is nothing to die of', async () => {
  const dataDir = join(temporaryFolder(), 'data');
  const child = spawnSidelog(['serve', '--data-dir', dataDir, ...openLoopback, '--log-level', 'debug']);
  child.stdout!.destroy();
  child.stderr!.destroy();
  const path = join(dataDir, 'node.json');
  await until(() => existsSync(path) && (JSON.parse(readFileSync(path, 'utf8')) as { fresh: boolean }).fresh === false);
  const again = await until(async () => {
    const { code, stderr } = await run(['serve', '--data-dir', dataDir, ...openLoopback]);
    return code === 1 && stderr.includes('127.0.0.1:') ? stderr : null;
  });
  const address = /127\.0\.0\.1:\d+/.exec(again)![0];
  assert.is((await run(['produce', 'default', '--to', address], { input: 'a\n' })).code, 0);
  child.kill('SIGTERM');
  assert.is(await exitOf(child), 0);
});

test('a terminal is told what to try next, and stdout stays one line', async () => {
  if (!skipUnless(hasTerminal, 'there is no script(1)')) return;
  const dataDir = join(temporaryFolder(), 'data');
  const out = join(temporaryFolder(), 'stdout');
  const command = shell`exec ${process.execPath} ${BUILT} serve --data-dir ${dataDir} --listen 127.0.0.1:0 > ${out}`;
  const child = spawnOnTerminal(command);
  let terminal = '';
  child.stdout.on('data', (chunk: Buffer) => (terminal += chunk.toString()));
  await until(() => terminal.includes('Ctrl-C stops it'));
  assert.match(terminal, 'produce default --to 127.0.0.1:');
  child.stdin.write('\x03');
  assert.is(await exitOf(child), 0);
  assert.is(readFileSync(out, 'utf8').trim().split('\n').length, 1);
});

test('a shutdown answers what was read, tells those who wait, and ends before the grace is over', async () => {
  const server = await serve({ args: ['--shutdown-grace', '5s'] });
  const client = await connect({ address: server.address });
  const subscription = client.subscribe('default', { from: 'next' });
  const waiting = client.fetch('default', { from: 'next', maxWaitMs: 60_000 });
  const states: string[] = [];
  const iterating = subscription[Symbol.asyncIterator]().next().catch(() => ({ done: true }));
  await client.ping();
  const produced = Promise.all(Array.from({ length: 50 }, (_, i) => client.produce('default', { value: Buffer.from(`r${i}`) })));
  await client.ping();
  const started = performance.now();
  const ended = server.end('SIGINT');
  await Promise.allSettled([produced, waiting]).then((results) => results.forEach(({ status }) => states.push(status)));
  assert.is(states[0], 'fulfilled', 'what was read before the signal is acked');
  assert.is(await ended, 0);
  assert.ok(performance.now() - started < 5000, 'it did not wait for the grace to end');
  await client.close();
  await iterating;
  const again = await serve({ dataDir: server.dataDir });
  assert.is((await run(['consume', 'default', '--to', again.address])).stdout.trim().split('\n').length, 50);
  await again.end();
});

/** A client that asks for more than it reads: its answers hold up a drain until the grace is over. */
async function stuckClient(port: number): Promise<Socket> {
  const socket = connectSocket({ port, host: '127.0.0.1', allowHalfOpen: true });
  socket.on('error', () => undefined);
  socket.write(Buffer.concat([PREFACE, hello()]));
  await new Promise((done) => socket.once('data', done));
  socket.pause();
  const requests = Buffer.concat(Array.from({ length: 20_000 }, (_, i) => frame(Op.DESCRIBE_CLUSTER, i + 2)));
  for (let i = 0; i < 50; i++) socket.write(requests);
  return socket;
}

test('while it drains, probes hear 503 and new connections SHUTTING_DOWN', async () => {
  const server = await serve({ args: ['--shutdown-grace', '60s'] });
  const stuck = await stuckClient(server.port);
  await until(async () => /^sidelog_requests_total\{op="DESCRIBE_CLUSTER"\}/m.test(await (await fetch(`http://${server.address}/metrics`)).text()));
  const ended = server.end('SIGINT');
  await until(async () => (await fetch(`http://${server.address}/readyz`)).status === 503);
  assert.is((await fetch(`http://${server.address}/livez`)).status, 200);
  const refused = connectSocket({ port: server.port, host: '127.0.0.1' });
  refused.write(PREFACE);
  const answer = await new Promise<Buffer>((done) => refused.once('data', done));
  assert.is(answer.toString('hex').slice(0, 12), 'fa534c474300', 'major 0: refused');
  assert.is(answer.readUInt16BE(6), ErrorCode.SHUTTING_DOWN);
  stuck.destroy();
  refused.destroy();
  assert.is(await ended, 0);
});

/** Sends a signal again and again: those close to the first are one with it, a later one counts. */
async function insist(child: ChildProcess, signal: NodeJS.Signals): Promise<void> {
  await until(() => child.exitCode !== null || child.signalCode !== null || (child.kill(signal), false));
}

test('signals close together are one; a later SIGTERM ends it at once', async () => {
  const server = await serve({ args: ['--shutdown-grace', '60s'] });
  const stuck = await stuckClient(server.port);
  await until(async () => /^sidelog_requests_total\{op="DESCRIBE_CLUSTER"\}/m.test(await (await fetch(`http://${server.address}/metrics`)).text()));
  server.child.kill('SIGINT');
  await until(() => server.output.stderr.includes('"stopping"'));
  server.child.kill('SIGTERM');
  assert.is((await fetch(`http://${server.address}/readyz`)).status, 503, 'it still finishes what was begun');
  await insist(server.child, 'SIGTERM');
  assert.is(server.child.signalCode, 'SIGTERM');
  stuck.destroy();
});

test('a disk that hangs does not keep it from ending, by one signal or two', async () => {
  if (!skipUnless(hasProgram('mkfifo'), 'a disk that hangs: there is no mkfifo')) return;
  const first = await serve();
  const client = await connect({ address: first.address });
  const { logUid } = await client.logs.create('hangs');
  await client.close();
  await first.end();
  const snapshot = join(first.dataDir, 'logs', logUid, '00000001', `snapshot-${'2'.padStart(20, '0')}`);
  rmSync(snapshot, { force: true });
  // Who opens it waits for a writer: as on a network file system that is gone.
  execFileSync('mkfifo', [snapshot]);
  for (const twice of [false, true]) {
    const server = await serve({ dataDir: first.dataDir, args: ['--shutdown-grace', twice ? '60s' : '400ms'] });
    const asker = await connect({ address: server.address });
    const asked = asker.fetch('hangs').catch(() => null);
    await asker.produce('default', { value: Buffer.from('another log goes on') });
    const started = performance.now();
    server.child.kill('SIGINT');
    if (twice) {
      await until(() => server.output.stderr.includes('"stopping"'));
      await insist(server.child, 'SIGTERM');
    }
    assert.is(await exitOf(server.child), null);
    assert.is(server.child.signalCode, twice ? 'SIGTERM' : 'SIGKILL');
    assert.ok(performance.now() - started < 3000);
    if (!twice) assert.match(server.output.stderr, /"not stopped in time".*what was acked is safe/);
    await asker.close();
    await asked;
  }
  rmSync(snapshot);
  const again = await serve({ dataDir: first.dataDir });
  assert.is((await run(['consume', 'default', '--to', again.address])).stdout.trim().split('\n').length, 2);
  await again.end();
});

test('Ctrl-C at npm start stops it in order, with no word of npm about it', async () => {
  if (!skipUnless(hasProgram('npm') && hasTerminal, 'Ctrl-C at npm start: there is no npm, or no script(1)')) return;
  // npm hands Ctrl-C on to a child that the terminal has told already.
  const command = shell`exec npm start --ignore-scripts -- --data-dir ${join(temporaryFolder(), 'data')} --listen 127.0.0.1:0`;
  const child = spawnOnTerminal(command);
  let screen = '';
  child.stdout.on('data', (chunk: Buffer) => (screen += chunk.toString()));
  await until(() => screen.includes('Ctrl-C stops it'));
  const before = screen.length;
  child.stdin.write('\x03');
  assert.is(await exitOf(child), 0);
  assert.match(screen.slice(before), /stopping {2}signal=SIGINT[^]* stopped\b/);
  assert.not.match(screen, /npm (ERR|error)/i);
});

test('a closed terminal stops it in order', async () => {
  if (!skipUnless(hasTerminal, 'a closed terminal: there is no script(1)')) return;
  const folder = temporaryFolder();
  const dataDir = join(folder, 'data');
  const command = shell`exec ${process.execPath} ${BUILT} serve --data-dir ${dataDir} --listen 127.0.0.1:0 > ${join(folder, 'ready')}`;
  const child = spawnOnTerminal(command);
  const address = await until(() => /--to (\S+)/.exec(String(child.stdout.read() ?? ''))?.[1]);
  child.kill('SIGKILL');
  await until(() => fetch(`http://${address}/livez`).then(() => false, () => true));
  await until(() => !existsSync(join(dataDir, 'lock')));
});

test('a host name with any letters starts', async () => {
  const asHost = (name: string): string[] => ['--uts', 'sh', '-c', `printf '%s' "${name}" > /proc/sys/kernel/hostname && exec "$0" "$@" 2> /dev/null`, process.execPath, BUILT];
  if (!skipUnless(spawnSync('unshare', [...asHost('x'), '--version']).status === 0, 'other host names: unshare is not permitted')) return;
  for (const [host, node] of [['Büro Süd', 'B-ro-S-d'], ['日本', '-']] as const) {
    const child = spawn('unshare', [...asHost(host), 'serve', '--data-dir', join(temporaryFolder(), 'data'), ...openLoopback], { env: cleanEnvironment(), stdio: ['ignore', 'pipe', 'inherit'] });
    const [line] = (await once(child.stdout, 'data')) as [Buffer];
    child.kill('SIGTERM');
    assert.is(await exitOf(child), 0);
    assert.is((JSON.parse(String(line)) as { node: string }).node, node);
  }
});

test('npm start ends its server with itself', async () => {
  if (!skipUnless(hasProgram('npm'), 'npm start: there is no npm')) return;
  const child = spawn('npm', ['start', '--silent', '--ignore-scripts', '--', '--data-dir', join(temporaryFolder(), 'data'), '--listen', '127.0.0.1:0'], {
    env: cleanEnvironment(), stdio: ['ignore', 'pipe', 'ignore'],
  });
  const [line] = (await once(child.stdout, 'data')) as [Buffer];
  const { address } = JSON.parse(String(line)) as { address: string };
  assert.is((await fetch(`http://${address}/livez`)).status, 200);
  child.kill('SIGTERM');
  await exitOf(child);
  await until(() => fetch(`http://${address}/livez`).then(() => false, () => true));
});

test('the grace ends what a client does not take', async () => {
  const server = await serve({ args: ['--shutdown-grace', '200ms'] });
  const stuck = await stuckClient(server.port);
  assert.is(await server.end('SIGTERM'), 0);
  stuck.destroy();
});

test.run();
