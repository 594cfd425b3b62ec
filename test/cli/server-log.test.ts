// The server's log on stderr: what it tells, and that nothing that happens to stderr harms the server.
import { spawn, spawnSync } from 'node:child_process';
import type { ChildProcess } from 'node:child_process';
import { closeSync, existsSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../src/client/client.ts';
import { createLogger } from '../../src/text/logger.ts';
import { BUILT, endAll, exitOf, run, serve, skipUnless, temporaryFolder, until } from '../support/sidecar.ts';
import { shell } from '../support/shell.ts';
import { hasTerminal, spawnOnTerminal } from '../support/terminal.ts';

const test = suite('cli/server-log');

const readers: ChildProcess[] = [];

test.after(async () => {
  for (const reader of readers) reader.kill('SIGKILL');
  await endAll();
});

function events(lines: string): Record<string, unknown>[] {
  return lines.trim().split('\n').map((line) => JSON.parse(line) as Record<string, unknown>);
}

test('tells what is done to logs, who asks for what at level debug, and keeps records and tokens to itself', async () => {
  const server = await serve({ args: ['--log-level', 'debug'] });
  const client = await connect({ address: server.address, token: 'secret-token' });
  await client.logs.create('made');
  await client.logs.alter('made', { retainMs: 1000 });
  // These calls change nothing, so they must not be logged.
  await client.logs.ensure('made', { retainMs: 1000 });
  await client.logs.ensure('default');
  await client.produce('made', { value: Buffer.from('secret-record') });
  await client.logs.trim('made', 1);
  await client.logs.delete('made');
  await client.fetch('made').catch(() => null);
  await client.close();
  assert.is(await server.end(), 0);
  const log = events(server.output.stderr);
  const told = (level: string): unknown[] => log.filter((line) => line['level'] === level).map(({ event, log: name }) => (name === undefined ? event : `${String(event)} ${String(name)}`));
  assert.equal(told('info'), [
    'started', 'log created made', 'log altered made', 'log trimmed made', 'log deleted made', 'stopping', 'stopped',
  ]);
  assert.ok(log.some(({ event, op, about }) => event === 'request' && op === 'PRODUCE' && about === 'made'));
  assert.ok(log.some(({ event, op, code }) => event === 'error answered' && op === 'FETCH' && code === 'LOG_NOT_FOUND'));
  assert.not.match(server.output.stderr, 'secret');
});

const TRACE = `00-${'4b'.repeat(16)}-${'f0'.repeat(8)}-01`;

test('an administrator or a signal changes the level; then clients that were there are logged too, with name and trace', async () => {
  const cwd = temporaryFolder();
  const tokenOf = async (name: string): Promise<string> => (await run(['token', 'create', name], { cwd })).stdout.trim();
  const [root, app] = [await tokenOf('root'), await tokenOf('app')];
  writeFileSync(join(cwd, 'policy.csv'), 'p, root, *, admin\np, app, *, produce\n');
  const server = await serve({ cwd, args: ['--tokens', 'tokens.csv', '--policy', 'policy.csv', '--no-local-identity', '--log-level', 'error'] });
  const level = (token: string, ...word: string[]) => run(['log-level', ...word, '--to', server.address, '--token', token]);
  const client = await connect({ address: server.address, token: app });
  server.child.once('exit', () => void client.close());
  const produce = (traceparent: string) => client.produce('default', { value: 'secret', headers: [['traceparent', traceparent]] });
  await produce(TRACE);
  assert.match((await level(app, 'debug')).stderr, 'needs an administrator');
  assert.is((await level(root, 'loud')).code, 2);
  assert.is((await level(root, 'debug')).stdout, '{"level":"debug"}\n');
  await produce(TRACE);
  await produce('secret');
  await fetch(`http://${server.address}/v1/stream/default`, { method: 'POST', body: 'secret', headers: { authorization: `Bearer ${app}`, traceparent: TRACE } });
  await until(() => server.output.stderr.includes('"status":204'));
  server.child.kill('SIGUSR2');
  await until(() => server.output.stderr.includes('SIGUSR2'));
  await produce(TRACE);
  assert.is((await level(root)).stdout, '{"level":"error"}\n');
  await server.end();
  assert.equal(events(server.output.stderr).map(({ by, to, identity, op, about, traceparent }) => [by, to, identity, op, about, traceparent].join(' ').trim()), [
    'root debug', `app PRODUCE default ${TRACE}`, 'app PRODUCE default', `app POST default ${TRACE}`, 'SIGUSR2 error',
  ]);
  for (const secret of ['secret', root, app]) assert.not.match(server.output.stderr, secret);
});

/** Makes a server of level debug log about 2 MB, more than a pipe or a terminal takes. Its answers show that it goes on. */
async function chatter(address: string): Promise<void> {
  const client = await connect({ address });
  const name = 'x'.repeat(200);
  for (let i = 0; i < 8; i++) {
    await Promise.all(Array.from({ length: 500 }, () => client.logs.describe(name).catch(({ code }) => assert.is(code, 'LOG_NOT_FOUND'))));
  }
  await client.close();
}

test('a full pipe behind stderr holds up neither answers nor the end; lines that were lost are counted', async () => {
  const pipe = join(temporaryFolder(), 'pipe');
  if (!skipUnless(spawnSync('mkfifo', [pipe]).status === 0, 'a full pipe: there is no mkfifo')) return;
  const end = openSync(pipe, 'r+');
  const server = await serve({ args: ['--log-level', 'debug'], stdio: ['ignore', 'pipe', end] });
  await chatter(server.address);
  const reader = spawn('cat', [pipe]);
  readers.push(reader);
  let told = '';
  reader.stdout.on('data', (chunk: Buffer) => (told += String(chunk)));
  await until(async () => (await run(['log', 'list', '--to', server.address])).code === 0 && /"event":"log lines lost","lines":\d+/.test(told));
  for (const { event } of events(told.slice(0, told.lastIndexOf('\n')))) assert.type(event, 'string');
  reader.kill('SIGSTOP');
  await chatter(server.address);
  assert.is(await server.end(), 0);
  reader.kill('SIGKILL');
  closeSync(end);
});

test('a terminal that is held (Ctrl-S) does not hold the server', async () => {
  if (!skipUnless(hasTerminal, 'a held terminal: there is no script(1)')) return;
  const folder = temporaryFolder();
  const [ready, pid] = [join(folder, 'ready'), join(folder, 'pid')];
  const command = shell`echo $$ > ${pid}; exec ${process.execPath} ${BUILT} serve --data-dir ${folder}/data --listen 127.0.0.1:0 --log-level debug > ${ready}`;
  const terminal = spawnOnTerminal(command);
  readers.push(terminal);
  const line = await until(() => existsSync(ready) && (readFileSync(ready, 'utf8') || null));
  terminal.stdout.pause();
  await chatter((JSON.parse(line) as { address: string }).address);
  process.kill(Number(readFileSync(pid, 'utf8')), 'SIGTERM');
  terminal.stdout.resume();
  assert.is(await exitOf(terminal), 0);
});

test('a log file on a full disk is written to again when there is room', async () => {
  const folder = temporaryFolder();
  const mounted = spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=64k', 'tmpfs', folder], { stdio: 'ignore' }).status === 0;
  if (!skipUnless(mounted, 'a log on a full disk: mounting a tmpfs is not permitted')) return;
  try {
    const [log, filler] = [join(folder, 'log'), join(folder, 'filler')];
    const file = openSync(log, 'a');
    const server = await serve({ stdio: ['ignore', 'pipe', file] });
    closeSync(file);
    assert.throws(() => writeFileSync(filler, Buffer.alloc(1024 * 1024)), /ENOSPC/);
    const client = await connect({ address: server.address });
    for (let i = 0; i < 100; i++) await client.logs.create(`log-${i}`);
    rmSync(filler);
    await client.logs.create('with-room');
    await client.close();
    assert.is(await server.end(), 0);
    const lines = readFileSync(log, 'utf8').trim().split('\n');
    assert.match(lines.find((line) => line.includes('log lines lost'))!, /"lines":\d+/);
    assert.match(lines.join('\n'), /"event":"log created","log":"with-room"/);
  } finally {
    spawnSync('umount', ['--lazy', folder]);
  }
});

test('what repeats itself is counted, what is long is cut, and nothing commands the terminal', async () => {
  const lines: string[] = [];
  const write = (line: string): boolean => lines.push(line) > 0;
  const json = createLogger(write, 'json', 'info');
  for (let i = 0; i < 1000; i++) json.log('error', 'read failed', { log: 'a', reason: 'x'.repeat(100_000) });
  json.log('error', 'read failed', { log: 'b' });
  assert.is(lines.length, 11);
  assert.ok(lines.join('').length < 50_000);
  const pretty = createLogger(write, 'pretty', 'info');
  pretty.log('info', 'event', { word: 'a=1', text: 'two words', bad: '\x1b[2J\x9b2J\n', none: undefined });
  assert.match(lines.at(-1)!, /^\d\d:\d\d:\d\d\.\d{3} INFO  event  word=a=1 text="two words" bad="\\u001b\[2J\\u009b2J\\n"\n$/);
});

test.run();
