// `consume --position`: reading on where the last one ended, through crashes of the reader and of the server, and one reader per
// name. And `--last`.
import { appendFileSync, openSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { ReaderPosition } from '../../src/cli/consume/reader-position.ts';
import { connect } from '../../src/client/client.ts';
import type { Client } from '../../src/client/client.ts';
import { LocalError } from '../../src/client/errors.ts';
import { run, serve } from '../support/in-process.ts';
import { endAll, exitOf, spawnSidelog, temporaryFolder, until } from '../support/sidecar.ts';
import type { RunResult, Server } from '../support/sidecar.ts';

const test = suite('cli/reader-position');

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

/** Makes a log with the records 0, 1, 2 … */
async function make(log: string, count: number): Promise<void> {
  await client.logs.create(log);
  if (count > 0) await append(log, 0, count);
}

async function append(log: string, from: number, count: number): Promise<void> {
  await client.produce(log, Array.from({ length: count }, (_, i) => ({ value: Buffer.from(String(from + i)) })));
}

function consume(...args: string[]): Promise<RunResult> {
  return run(['consume', ...args, '--to', server.address]);
}

test('a new position is stored before the first record, so that drop-read waits for its reader', async () => {
  await make('unread', 3);
  await client.logs.trim('unread', 3);
  assert.is((await consume('unread', '--position', 'once')).stdout, '');
  assert.is(await client.positions.get('unread', 'once'), 3);
  const child = spawnSidelog(['consume', 'unread', '--position', 'follower', '--follow', '--to', server.address]);
  await until(async () => (await client.positions.get('unread', 'follower')) === 3).finally(() => child.kill('SIGKILL'));
});

test('it reads on from there; a new one begins at the earliest record', async () => {
  await make('on', 5);
  assert.is((await consume('on', '--position', 'p', '--count', '2')).stdout, '0\n1\n');
  assert.is(await client.positions.get('on', 'p'), 2);
  assert.is((await consume('on', '--position', 'p')).stdout, '2\n3\n4\n');
  const nothing = await consume('on', '--position', 'p');
  assert.equal([nothing.code, nothing.stdout, nothing.stderr], [0, '', '']);
  assert.is(await client.positions.get('on', 'p'), 5);
  assert.is((await consume('on', '--last', '2')).stdout, '3\n4\n');
  assert.is((await consume('on', '--last', '9')).stdout, '0\n1\n2\n3\n4\n');
  assert.is((await consume('on', '--last', '0')).stdout, '');
  const both = await consume('on', '--last', '1', '--position', 'p');
  assert.equal([both.code, both.stderr], [2, 'sidelog: --last and --position do not go together: each says where to begin\n']);
});

test('what could not be written is not counted as read', async () => {
  await make('full', 3);
  const { code } = await run(['consume', 'full', '--position', 'p', '--to', server.address], { stdio: ['ignore', openSync('/dev/full', 'w'), 'pipe'] });
  assert.is(code, 1);
  assert.is(await client.positions.get('full', 'p'), 0);
});

test('records that are gone are said with how to go on', async () => {
  await make('gone', 0);
  for (let i = 0; i < 4; i++) await append('gone', i, 1);
  await client.positions.put('gone', 'p', 1);
  await client.logs.trim('gone', 3);
  const { code, stderr } = await consume('gone', '--position', 'p');
  assert.is(code, 1);
  assert.match(stderr, /^sidelog: OFFSET_OUT_OF_RANGE: .*; to go on there: sidelog position put gone p 3\n$/);
});

test('of two readers of one name one ends, and says why', async () => {
  await make('two', 1);
  const readers = [0, 1].map(() => {
    const child = spawnSidelog(['consume', 'two', '--follow', '--position', 'p', '--to', server.address]);
    const out = { stdout: '', stderr: '' };
    child.stdout!.on('data', (chunk: Buffer) => (out.stdout += chunk.toString()));
    child.stderr!.on('data', (chunk: Buffer) => (out.stderr += chunk.toString()));
    return { child, out };
  });
  await until(() => readers.every(({ out }) => out.stdout.startsWith('0\n')));
  const ended = await until(() => readers.find(({ child }) => child.exitCode !== null));
  const other = readers.find((reader) => reader !== ended)!;
  assert.is(ended.child.exitCode, 1);
  await until(() => ended.out.stderr !== '');
  assert.match(ended.out.stderr, /^sidelog: another reader has moved position "p" of log "two" to 1: one name is for one reader at a time/);
  await append('two', 1, 1);
  await until(() => other.out.stdout === '0\n1\n');
  await until(async () => (await client.positions.get('two', 'p')) === 2);
  other.child.kill('SIGINT');
  assert.is(await exitOf(other.child), 130);
});

test('a lone reader continues after two timeouts in a row, of which the first was stored', async () => {
  await make('stalled', 3);
  const { logUid } = await client.logs.describe('stalled');
  const own = await connect({ address: server.address });
  const position = await ReaderPosition.open(own, 'stalled', 'p');
  own.positions.put = async (log, name, offset, options) => {
    if (offset !== 2) await client.positions.put(log, name, offset, options);
    if (offset === 3) return;
    position.passed(offset + 1);
    throw new LocalError('TIMED_OUT', 'no response', 'unknown');
  };
  await position.storeNow(logUid, 1).finally(() => own.close());
  assert.is(await client.positions.get('stalled', 'p'), 3);
});

test('kill -9 of reader and server: records may come again, none is left out', async () => {
  const own = await serve({ ownProcess: true });
  let address = own.address;
  const file = join(temporaryFolder(), 'out');
  writeFileSync(file, '');
  const producer = await connect({ address });
  await producer.logs.create('crash');
  let next = 0;
  const add = async (connection: Client): Promise<void> => {
    await connection.produce('crash', Array.from({ length: 100 }, () => ({ value: Buffer.from(String(next++)) })));
  };
  const follow = (): ReturnType<typeof spawnSidelog> =>
    spawnSidelog(['consume', 'crash', '--follow', '--position', 'p', '--to', address], { stdio: ['ignore', openSync(file, 'a'), 'inherit'] });
  const hasAll = (): boolean => readFileSync(file, 'utf8').endsWith(`\n${next - 1}\n`);
  for (let round = 0; round < 3; round++) {
    const reader = follow();
    await add(producer);
    await until(hasAll, 20_000);
    // The first is killed before it can store anything, the others right after they did.
    if (round > 0) await until(async () => (await producer.positions.get('crash', 'p')) === next);
    await add(producer);
    reader.kill('SIGKILL');
    await exitOf(reader);
    appendFileSync(file, '\n');
  }
  await producer.close();
  const reader = follow();
  await until(hasAll, 20_000);
  await own.end('SIGKILL');
  const again = await serve({ dataDir: own.dataDir, listen: address });
  address = again.address;
  const later = await connect({ address });
  await add(later);
  await until(hasAll, 20_000);
  reader.kill('SIGINT');
  assert.is(await exitOf(reader), 130);
  assert.is(await later.positions.get('crash', 'p'), next);
  await later.close();
  await again.end();
  let seen = 0;
  for (const line of readFileSync(file, 'utf8').split('\n').filter((text) => text !== '')) {
    assert.ok(Number(line) <= seen, `${line} comes after ${seen - 1}`);
    seen = Math.max(seen, Number(line) + 1);
  }
  assert.is(seen, next);
});

test.run();
