// The commands at real pipes: readers that are slow, stand still or leave, writers that write now and then, and servers that
// hang or die meanwhile. (What `spawn` calls a pipe is a socket.)
import { execFileSync } from 'node:child_process';
import type { ChildProcess } from 'node:child_process';
import { closeSync, constants, openSync, readdirSync, readFileSync, readSync } from 'node:fs';
import { Socket } from 'node:net';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../src/client/client.ts';
import type { Client } from '../../src/client/client.ts';
import { endAll, exitOf, run, serve, skipUnless, spawnSidelog, temporaryFolder, until } from '../support/sidecar.ts';
import type { Server } from '../support/sidecar.ts';

const test = suite('cli/pipes');

/** Longer than the second that a command once gave its reader. */
const SLOW_MS = 1200;
/** For a machine that is busy. */
const ENOUGH_MS = 20_000;
/** Ctrl-C is answered in less than one; this leaves room for a machine that is busy. */
const INTERRUPT_MS = 5000;

let server: Server;
let client: Client;

test.before(async () => {
  server = await serve();
  client = await connect({ address: server.address });
});
test.after(async () => {
  await client.close();
  await server.end();
  await endAll();
});

interface Piped {
  readonly child: ChildProcess;
  readonly readEnd: number;
  /** What was read so far. */
  text: string;
  stderr: string;
}

/** Starts a command that writes into a pipe, from which nothing is read before `read`. */
function piped(args: readonly string[]): Piped {
  const path = join(temporaryFolder(), 'pipe');
  execFileSync('mkfifo', [path]);
  const readEnd = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
  const writeEnd = openSync(path, 'w');
  const child = spawnSidelog(args, { env: { SIDELOG_TO: server.address }, stdio: ['pipe', writeEnd, 'pipe'] });
  closeSync(writeEnd);
  const all: Piped = { child, readEnd, text: '', stderr: '' };
  child.stderr!.on('data', (chunk: Buffer) => (all.stderr += chunk.toString()));
  return all;
}

/** Resolves when the command has written something; reads one byte of it. */
function begun(all: Piped): Promise<unknown> {
  const byte = Buffer.alloc(1);
  return until(() => {
    try {
      if (readSync(all.readEnd, byte) === 1) all.text += byte.toString();
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EAGAIN') throw error;
    }
    return all.text !== '';
  }, ENOUGH_MS);
}

/** Reads on to the end. */
function read(all: Piped): Promise<unknown> {
  const reader = new Socket({ fd: all.readEnd, readable: true, writable: false });
  reader.on('data', (chunk: Buffer) => (all.text += chunk.toString()));
  return new Promise((done) => reader.once('close', done));
}

async function ended({ child }: { child: ChildProcess }): Promise<number | null> {
  await until(() => child.exitCode !== null || child.signalCode !== null, ENOUGH_MS);
  return child.exitCode;
}

const lines = (text: string): number => text.split('\n').length - 1;

test('whatever is printed arrives, however slow the reader is', async () => {
  await client.logs.create('slow');
  // More than a pipe takes, by less than a stream gathers before it says that it is full.
  const records = Array.from({ length: 740 }, () => ({ value: Buffer.alloc(101, 'x') }));
  await Promise.all(records.map((record) => client.produce('slow', record)));
  await Promise.all(records.map((_, i) => client.positions.put('slow', `${'p'.repeat(100)}${i}`, i)));
  await client.positions.put('slow', 'place', 0);
  const { logUid } = await client.logs.describe('slow');
  const folder = join(server.dataDir, 'logs', logUid);
  const [generation] = readdirSync(folder).filter((name) => /^\d+$/.test(name));
  const commands = [['consume', 'slow', '--position', 'place'], ['position', 'list', 'slow'], ['dump', join(folder, generation!, '00000000000000000001.seg')]];
  const all = commands.map(piped);
  await Promise.all(all.map(begun));
  await new Promise((done) => setTimeout(done, SLOW_MS));
  assert.is(await client.positions.get('slow', 'place'), 0, 'the pipe has not taken the first write');
  await Promise.all(all.map(read));
  assert.equal(await Promise.all(all.map(ended)), [0, 0, 0], all.map(({ stderr }) => stderr).join());
  assert.equal([lines(all[0]!.text), lines(all[1]!.text)], [740, 741]);
  assert.is(await client.positions.get('slow', 'place'), 740);
  assert.ok(lines(all[2]!.text) > 740 && all[2]!.text.endsWith('}\n'));
});

test('a reader that stands still holds the command back, and one that leaves ends it at the next write', async () => {
  await client.logs.create('much');
  const readBytes = async (): Promise<number> => {
    const text = await (await fetch(`http://${server.address}/metrics`)).text();
    return Number(/^sidelog_read_bytes_total (\d+)/m.exec(text)![1]);
  };
  const before = await readBytes();
  const follower = piped(['consume', 'much', '--follow']);
  // One by one, so that each comes when nothing else is there to print.
  const value = Buffer.alloc(16_000, 'x');
  await client.produce('much', { value });
  await begun(follower);
  for (let i = 0; i < 500; i++) await client.produce('much', { value });
  let last = -1;
  let still = 0;
  await until(async () => {
    const now = await readBytes();
    still = now === last ? still + 1 : 0;
    last = now;
    return still === 30;
  });
  assert.ok(last - before < 6_000_000, `${last - before} bytes were fetched for nobody`);
  closeSync(follower.readEnd);
  assert.is(await ended(follower), 0, follower.stderr);
  assert.is(follower.stderr, '');
});

test('a follower whose reader has left ends with the next record', async () => {
  await client.logs.create('left');
  await client.produce('left', { value: Buffer.from('first') });
  const follower = piped(['consume', 'left', '--follow']);
  await begun(follower);
  closeSync(follower.readEnd);
  await client.produce('left', { value: Buffer.from('second') });
  assert.is(await ended(follower), 0, follower.stderr);
  assert.is(follower.stderr, '');
});

test('produce sends what comes when it comes, with every option', async () => {
  const options = [['--expect', '0'], ['--expect', '0', '--compression', 'gzip'], ['--producer', 'p'], ['--batch', '100'], ['--input', 'json']];
  await Promise.all(options.map(async (more, i) => {
    const log = `now-and-then-${i}`;
    await client.logs.create(log);
    const child = spawnSidelog(['produce', log, '--to', server.address, ...more]);
    const line = more.includes('json') ? '{"value":"v"}\n' : 'v\n';
    for (const offset of [0, 1]) {
      child.stdin!.write(line);
      const { records } = await client.fetch(log, { from: { offset }, maxWaitMs: 20_000 });
      assert.equal(records.map(({ value }) => String(value)), ['v'], more.join(' '));
    }
    child.stdin!.end();
    assert.is(await exitOf(child), 0, more.join(' '));
  }));
});

test('with --input json a byte order mark, CRLF and empty lines are no records and no errors', async () => {
  await client.logs.create('lenient');
  const input = '\uFEFF{"value":"a"}\r\n\r\n{"value":"b"}\n\uFEFF{"value":"c"}\n\n';
  const { code, stdout, stderr } = await run(['produce', 'lenient', '--input', 'json'], { input, env: { SIDELOG_TO: server.address } });
  assert.is(code, 0, stderr);
  assert.match(stdout, '{"records":3,"firstOffset":0,"lastOffset":2,');
});

test('Ctrl-C ends every command with 130 although the server hangs, and says what was acked', async () => {
  if (!skipUnless(process.platform === 'linux', 'there is no /proc')) return;
  const hung = await serve();
  const start = (...args: string[]): { child: ChildProcess; out: { text: string } } => {
    const child = spawnSidelog([...args, '--to', hung.address]);
    const out = { text: '' };
    for (const stream of [child.stdout!, child.stderr!]) stream.on('data', (chunk: Buffer) => (out.text += chunk.toString()));
    return { child, out };
  };
  const producer = start('produce', 'default');
  const consumer = start('consume', 'default', '--follow', '--position', 'p');
  producer.child.stdin!.write('one\n');
  await until(() => consumer.out.text === 'one\n');
  hung.child.kill('SIGSTOP');
  producer.child.stdin!.write('two\n');
  const others = [start('log', 'list'), start('status'), start('consume', 'default')];
  const all = [producer, consumer, ...others];
  // The kernel takes connections for a process that is stopped.
  await until(() => connectionsTo(hung.port) >= all.length, 20_000);
  const startedMs = performance.now();
  for (const { child } of all) child.kill('SIGINT');
  const codes = await Promise.all(all.map(ended));
  assert.ok(performance.now() - startedMs < INTERRUPT_MS, 'nothing is waited for');
  hung.child.kill('SIGCONT');
  assert.equal(codes, all.map(() => 130));
  assert.match(producer.out.text, '"records":1,"firstOffset":0,"lastOffset":0');
  await hung.end();
});

/** Connections of clients on this host to a port of it. */
function connectionsTo(port: number): number {
  const established = new RegExp(`^ *\\d+: \\w+:\\w+ 0100007F:${port.toString(16).toUpperCase().padStart(4, '0')} 01 `, 'gm');
  return readFileSync('/proc/net/tcp', 'utf8').match(established)?.length ?? 0;
}

test.run();
