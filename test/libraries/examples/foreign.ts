// What each client of examples/clients/ has to show, whatever its language: it appends a text once and in order through a
// proxy that breaks its connection in the middle of requests and before their answers, reads it back in the same way, and
// decodes and encodes the batches of the golden vectors.
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import type { Test } from 'uvu';
import * as assert from 'uvu/assert';
import { Proxy } from '../../../conformance/selftest/proxy.ts';
import type { Mutation } from '../../../conformance/selftest/proxy.ts';
import { files } from '../../../conformance/vectors/rows.ts';
import type { Row } from '../../../conformance/vectors/rows.ts';
import { connect } from '../../../src/client/client.ts';
import { RollingLog } from '../../support/rollback.ts';
import { run, serve } from '../../support/in-process.ts';
import { cleanEnvironment, endAll, skipUnless, temporaryFolder, until } from '../../support/sidecar.ts';

export interface Foreign {
  /** The command that tells the version of its toolchain, and the oldest that will do. */
  readonly needs: { readonly ask: readonly string[]; readonly version: string };
  /** Builds it into a folder. `client` runs the example, `vectors` the program beside this file that answers a line for each line. */
  readonly build: (folder: string) => Promise<{ readonly client: readonly string[]; readonly vectors: readonly string[] }>;
  readonly hasTls: boolean;
  readonly hasGzip: boolean;
}

const PRODUCE = 0x20;
const FETCH = 0x30;
const PUT_POSITION = 0x35;
const HELLO = 0x01;
const DUPLICATE = 1;

/** Rules about numbers that a reader has no use for. */
const UNREAD = ['client-stamps-ignored', 'producer-id-above-2-53', 'producer-id-none', 'seq-above-2-53'];

interface Given {
  readonly input?: string | Buffer | PassThrough;
  readonly env?: Record<string, string>;
}

/** Runs a program to its end. */
export async function execute(command: readonly string[], { input = '', env = {} }: Given = {}): Promise<{ code: number | null; stdout: Buffer; stderr: string }> {
  const child = spawn(command[0]!, command.slice(1), { env: cleanEnvironment(env), timeout: 120_000, killSignal: 'SIGKILL' });
  const [stdout, stderr]: [Buffer[], Buffer[]] = [[], []];
  child.stdout.on('data', (chunk: Buffer) => stdout.push(chunk));
  child.stderr.on('data', (chunk: Buffer) => stderr.push(chunk));
  child.stdin.on('error', () => undefined);
  if (input instanceof PassThrough) input.pipe(child.stdin);
  else child.stdin.end(input);
  const [code] = (await once(child, 'close')) as [number | null];
  // A JVM tells of the options that it finds in the environment.
  return { code, stdout: Buffer.concat(stdout), stderr: Buffer.concat(stderr).toString().replace(/^(NOTE: )?Picked up .*\n/gm, '') };
}

/** Runs a program that must succeed; resolves with its output. */
export async function succeed(command: readonly string[], options?: Given): Promise<Buffer> {
  const { code, stdout, stderr } = await execute(command, options);
  assert.is(code, 0, `${command.join(' ')}: ${stderr}`);
  return stdout;
}

/** Of every four requests of a kind one is cut in half, and one is carried out and its answer lost. */
class Breaker implements Mutation {
  readonly cut = new Map<number, number>();
  duplicates = 0;
  readonly #seen = new Map<number, number>();

  request: Mutation['request'] = ({ op, payload }, link) => {
    const turn = (this.#seen.get(op) ?? 0) + 1;
    this.#seen.set(op, turn);
    if (op === HELLO || turn % 4 !== 1) return null;
    this.#count(op);
    const head = Buffer.from([0, 0, 0, 0, op, 0, 0, 0, 0, 0, 0, 9]);
    head.writeUInt32BE(8 + payload.length);
    link.toServer(Buffer.concat([head, payload.subarray(0, payload.length / 2)]));
    link.destroy();
    return [];
  };

  answer: Mutation['answer'] = ({ op, payload }, link) => {
    if (op === PRODUCE && payload[34] === DUPLICATE) this.duplicates += 1;
    if (op === HELLO || this.#seen.get(op)! % 4 !== 3) return null;
    this.#count(op);
    link.destroy();
    return [];
  };

  #count(op: number): void {
    this.cut.set(op, (this.cut.get(op) ?? 0) + 1);
  }
}

/** What comes of a batch: `bad`, or its records. */
function expected({ fields, expect }: Row, hasGzip: boolean): string {
  const { base_offset, attributes, records } = (fields ?? {}) as { base_offset: string; attributes: number; records: { client_time: string; key: string | null; value: string | null }[] };
  if (expect?.reader !== 'OK' || attributes > (hasGzip ? 1 : 0)) return 'bad';
  return records.map(({ client_time, key, value }, n) => [Number(base_offset) + n, client_time, key ?? '-', value ?? '-'].join(':')).join(' ');
}

/** Whether the clients can write it: they know no headers and do not compress. */
function canWrite({ id, fields, expect }: Row): boolean {
  // Only a server writes copies.
  if (id === 'copies') return false;
  const { attributes, records } = (fields ?? {}) as { attributes: number; records: { headers: unknown }[] };
  return expect?.reader === 'OK' && attributes === 0 && records.every(({ headers }) => headers === null);
}

function isInstalled({ ask, version }: Foreign['needs']): boolean {
  const { status, stdout } = spawnSync(ask[0]!, ask.slice(1), { encoding: 'utf8', timeout: 60_000 });
  return status === 0 && stdout.replace(/^\D+/, '').localeCompare(version, 'en', { numeric: true }) >= 0;
}

/** Runs a client through a proxy to a new server, which `ours` reaches directly. */
async function withProxy(mutation, use): Promise<void> {
  const server = await serve();
  const proxy = new Proxy(() => ({ host: '127.0.0.1', port: server.port }), mutation);
  const ours = await connect(server.address);
  try {
    await use(ours, { SIDELOG_TO: `127.0.0.1:${await proxy.listen()}` });
  } finally {
    await ours.close();
    await proxy.close();
    await server.end();
  }
}

function addPositionTests(test: Test, built: ReturnType<Foreign['build']>): void {
  const reader = async (log: string) => [...(await built).client, 'consume', log, '--position', 'reader'];

  test('a reader continues at its position, though requests and answers get lost', async () => {
    const breaker = new Breaker();
    await withProxy(breaker, async (ours, env) => {
      const read = async () => String(await succeed(await reader('default'), { env }));
      await ours.produce('default', { value: 'trimmed' });
      await ours.logs.trim('default', 1);
      assert.is(await read(), '');
      for (const value of ['a', 'b', 'c']) {
        const { nextOffset } = await ours.produce('default', { value });
        assert.is(await read(), `${value}\n`);
        assert.is(await ours.positions.get('default', 'reader'), nextOffset);
      }
      assert.is(await read(), '');
      assert.ok(breaker.cut.get(PUT_POSITION)! >= 2, 'a request and an answer were lost');
    });
  });

  const makeAnew = (ours) => ours.logs.delete('t').then(() => ours.logs.create('t'));
  const interferences = [
    ['another reader has moved', 307, 1, (ours) => ours.positions.put('t', 'reader', 1)],
    ['belongs to a new log of that name', 210, null, makeAnew],
  ] as const;
  for (const [what, code, left, interfere] of interferences) {
    test(`a position that ${what} is not overwritten`, async () => {
      let hasTried = false;
      let isAllowed = false;
      const request: Mutation['request'] = ({ op }, link) => {
        if (op !== PUT_POSITION || isAllowed) return null;
        hasTried = true;
        link.destroy();
        return [];
      };
      await withProxy({ request }, async (ours, env) => {
        await ours.logs.create('t');
        await ours.produce('t', [{ value: 'a' }, { value: 'b' }]);
        const ended = execute(await reader('t'), { env });
        await until(() => hasTried, 60_000);
        await interfere(ours);
        isAllowed = true;
        assert.match((await ended).stderr, new RegExp(`^sidelog: error ${code}: `));
        assert.is(await ours.positions.get('t', 'reader'), left);
      });
    });
  }
}

function addRollbackTests(test: Test, built: ReturnType<Foreign['build']>): void {
  // The first FETCH identifies the log, and the second returns its records.
  for (const [what, heldOp, passes] of [['next read', FETCH, 2], ['position', PUT_POSITION, 0]] as const) {
    test(`after a rollback, the reader's ${what} is refused`, async () => {
      const { client } = await built;
      const log = await RollingLog.start({ reader: 'reader' });
      let [count, isRolledBack] = [0, false];
      const request: Mutation['request'] = ({ op }, link) => {
        if (op !== heldOp || ++count <= passes || isRolledBack) return null;
        link.destroy();
        return [];
      };
      const proxy = new Proxy(() => ({ host: '127.0.0.1', port: log.server.port }), { request });
      try {
        const env = { SIDELOG_TO: `127.0.0.1:${await proxy.listen()}` };
        const ended = execute([...client, 'consume', 'clicks', '--position', 'reader'], { env });
        await until(() => count > passes, 60_000);
        await log.rollBack();
        isRolledBack = true;
        assert.match((await ended).stderr, /^sidelog: error 210: /);
        assert.is(await log.position('reader'), 0);
      } finally {
        await proxy.close();
        await log.server.end();
      }
    });
  }
}

export function addTests(test: Test, { needs, build, hasTls, hasGzip }: Foreign): void {
  test.after(endAll);
  if (!skipUnless(isInstalled(needs), `needs ${needs.ask[0]} ${needs.version} or newer`)) return test.skip('needs what is not here');
  let proxy: Proxy | undefined;
  test.after(() => proxy?.close());
  const built = build(temporaryFolder());
  const text = Buffer.concat([Buffer.from('\n\r\n'), ...Array.from({ length: 4000 }, (_, n) => Buffer.from(`${n} ${'ä\0'.repeat((n * 7) % 97)}\n`)), Buffer.from([0xff, 0xfe])]);
  const whole = Buffer.concat([text, Buffer.from('\n')]);

  test('a text is stored and read once and in order, though the connection breaks again and again', async () => {
    const { client } = await built;
    const server = await serve();
    const breaker = new Breaker();
    proxy = new Proxy(() => ({ host: '127.0.0.1', port: server.port }), breaker);
    const env = { SIDELOG_TO: `127.0.0.1:1,127.0.0.1:${await proxy.listen()}` };
    await succeed([...client, 'produce', 'default'], { input: text, env });
    assert.ok((await run(['consume', 'default', '--to', server.address])).bytes.equals(whole), 'what is stored');
    assert.ok(breaker.duplicates > 1, 'what was stored already was sent again');
    assert.ok((await succeed([...client, 'consume', 'default'], { env })).equals(whole), 'what is read');
    assert.equal([...breaker.cut.keys()].sort(), [0x20, 0x21, 0x30]);

    // Others write compressed batches, and mistakes are told in one line.
    const direct = { env: { SIDELOG_TO: server.address } };
    await run(['produce', 'default', '--compression', 'gzip', '--to', server.address], { input: 'a\nb\nc\n' });
    const last = await execute([...client, 'consume', 'default', '4002'], direct);
    assert.equal([last.code, last.stdout.toString('latin1')], hasGzip ? [0, '\xff\xfe\na\nb\nc\n'] : [1, '\xff\xfe\n']);
    if (!hasGzip) assert.match(last.stderr, /^sidelog: .*compress.*\n$/);
    if (!hasTls) assert.match((await execute([...client, 'consume', 'default'], { env: { ...direct.env, SIDELOG_TLS_DIR: 'certs' } })).stderr, /^sidelog: .*no TLS.*\n$/);
    for (const [args, said] of [['consume nothing', /^sidelog: error 200: .+\n$/], ['produce nothing', /^sidelog: error 200: .+\n$/], ['consume default 9999', /^sidelog: error 203: .+\n$/], ['consume default x', /^sidelog: .+\n$/], ['consume', /^usage: .+\n$/]] as const) {
      const { code, stderr } = await execute([...client, ...args.split(' ')], direct);
      assert.is(code, 1, args);
      assert.match(stderr, said);
    }
    await server.end();
    assert.match((await execute([...client, 'consume', 'default'], { env: { SIDELOG_TO: '127.0.0.1:1' } })).stderr, /^sidelog: .+\n$/);
  });

  test('lines are stored as they come, in batches that the server takes, and never in another log of the same name', async () => {
    const { client } = await built;
    const server = await serve({ args: ['--max-batch', '64KiB'] });
    const env = { SIDELOG_TO: server.address };
    const ours = await connect(server.address);
    const input = new PassThrough();
    try {
      await ours.logs.create('t');
      const ended = execute([...client, 'produce', 't'], { input, env });
      input.write(`${'\n'.repeat(19_999)}last\nhalf a li`);
      await until(async () => (await ours.logs.describe('t')).committedEnd === 20_000, 60_000);
      assert.is(String(await succeed([...client, 'consume', 't', '19999'], { env })), 'last\n', 'from the middle of a batch');
      await ours.logs.delete('t');
      await ours.logs.create('t');
      input.end();
      assert.match((await ended).stderr, /^sidelog: error 210: /);
    } finally {
      input.end();
      await ours.close();
    }
    await server.end();
  });

  addPositionTests(test, built);
  addRollbackTests(test, built);

  test('the batches of the vectors are read and written as they should be, and bad ones are refused', async () => {
    const { vectors } = await built;
    const rows = files.batches.rows.filter(({ id, hex }) => hex !== '' && !UNREAD.includes(id));
    const answers = (await succeed(vectors, { input: `${rows.map(({ hex }) => hex).join('\n')}\n` })).toString().split('\n');
    for (const [n, row] of rows.entries()) {
      const [read, written = ''] = answers[n]!.split(' | ');
      assert.is(read, expected(row, hasGzip), row.id);
      // The server's stamps are not the client's to write.
      if (canWrite(row)) assert.is(written.slice(80), row.hex.slice(80), row.id);
    }
    assert.ok(rows.filter(canWrite).length > 5);
  });

  if (hasTls) {
    test('with a folder of certificates it speaks TLS, and to nobody else', async () => {
      const { client } = await built;
      const folder = temporaryFolder();
      for (const name of ['ours', 'theirs']) assert.is((await run(['certs', 'init', '--dir', join(folder, name)])).code, 0);
      // Nobody is let in without a certificate.
      const server = await serve({ args: ['--tls-dir', join(folder, 'ours'), '--no-local-identity'] });
      const env = { SIDELOG_TO: `localhost:${server.port}`, SIDELOG_TLS_DIR: join(folder, 'ours') };
      await succeed([...client, 'produce', 'default'], { input: text, env });
      assert.ok((await succeed([...client, 'consume', 'default'], { env: { ...env, SIDELOG_TO: server.address } })).equals(whole));
      for (const other of [{ SIDELOG_TLS_DIR: join(folder, 'theirs') }, { SIDELOG_TLS_DIR: '' }]) {
        const { code, stderr } = await execute([...client, 'consume', 'default'], { env: { ...env, ...other } });
        assert.is(code, 1);
        assert.match(stderr, /^sidelog: .+\n$/);
      }
      await server.end();
    });
  }
}
