// The exactly-once recipes as they stand in the guide: an outbox, a consumer, and a file that is shipped through its rotations, all at
// once, while they and the server are killed at random moments. Nothing may be lost, doubled or out of order.
import { spawn } from 'node:child_process';
import type { ChildProcess } from 'node:child_process';
import { chmodSync, closeSync, existsSync, mkdirSync, openSync, readFileSync, renameSync, symlinkSync, writeFileSync, writeSync } from 'node:fs';
import { once } from 'node:events';
import { builtinModules } from 'node:module';
import { delimiter, join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../src/client/client.ts';
import type { Client } from '../../src/client/client.ts';
import { Prng, testSeed } from '../support/prng.ts';
import { BUILT, cleanEnvironment, endAll, hasProgram, run, serve, skipUnless, spawnSidelog, temporaryFolder, until } from '../support/sidecar.ts';
import type { RunResult, Server } from '../support/sidecar.ts';

const test = suite('cli/recipes');

const TICK_MS = 5;
const PAUSE_MS_MAX = 250;
const DONE_TIMEOUT_MS = 40_000;
const hasSqlite = builtinModules.some((name) => name.endsWith('sqlite'));

const [, guide = ''] = readFileSync('docs/guides/exactly-once.md', 'utf8').split('## Exactly-once recipes');
const recipes = [...guide.matchAll(/```(?:js|sh)\n([\s\S]*?)```/g)].map((match) => match[1]!);

/** What the guide says is enough for a file that is never rotated. */
const forOneFile = /`(tail -n \+1 -F [^`]*)`/.exec(guide)![1]!;

/** A program that is started again whenever it ends. */
class Kept {
  private readonly start: () => ChildProcess;
  private readonly pids: number[] = [];
  private isOver = false;

  constructor(start: () => ChildProcess) {
    this.start = start;
    this.begin();
  }

  /** kill -9 of the process, or of all that it has begun too. */
  kill(isGroup: boolean): void {
    const pid = this.pids.at(-1)!;
    signal(isGroup ? -pid : pid);
  }

  end(): void {
    this.isOver = true;
    for (const pid of this.pids) signal(-pid);
  }

  private begin(): void {
    const child = this.start();
    this.pids.push(child.pid!);
    child.once('exit', () => this.isOver || this.begin());
  }
}

function signal(pid: number): void {
  try {
    process.kill(pid, 'SIGKILL');
  } catch {
    // It has ended already.
  }
}

/** What writes to app.log: in pieces, so that there is half a line at any moment, and for a while to a file that was renamed. */
class App {
  written = '';
  private readonly path: string;
  private fd: number;
  private lines = 0;
  private ticksToReopen = 0;

  constructor(path: string) {
    this.path = path;
    this.fd = openSync(path, 'a');
  }

  write(): void {
    if (this.ticksToReopen > 0 && --this.ticksToReopen === 0) {
      this.put('\n');
      closeSync(this.fd);
      this.fd = openSync(this.path, 'a');
    }
    // Lines that are the same are not to be taken for each other.
    this.put(`e\nsame\nline ${this.lines++} is whol`);
  }

  async rotate(): Promise<void> {
    await until(() => this.ticksToReopen === 0);
    if (existsSync(`${this.path}.1`)) renameSync(`${this.path}.1`, `${this.path}.2`);
    renameSync(this.path, `${this.path}.1`);
    this.ticksToReopen = 20;
  }

  end(): void {
    while (this.ticksToReopen > 0) this.write();
    this.put('\n');
    closeSync(this.fd);
  }

  private put(text: string): void {
    this.written += text;
    writeSync(this.fd, text);
  }
}

async function readAll(client: Client, log: string): Promise<string[]> {
  const values: string[] = [];
  for (let from = 0; ; ) {
    const { records, nextOffset, committedEnd } = await client.fetch(log, { from: { offset: from } });
    for (const { value } of records) values.push(String(value));
    if (nextOffset >= committedEnd) return values;
    from = nextOffset;
  }
}

test('produce --resume stores each line of an input once, however often it begins again', async () => {
  const server = await serve();
  const produce = (input: string, ...more: string[]): Promise<RunResult> => run(['produce', 'default', '--to', server.address, ...more], { input });
  const half = await produce('same\nsame\nha', '--resume', 'in');
  assert.is(half.code, 0, half.stderr);
  assert.match(half.stdout, '"records":2,');
  assert.is(half.stderr, 'sidelog: the last line has no newline and was left out (2 bytes)\n');
  assert.match((await produce('same\nsame\nhalf\nsame\n', '--resume', 'in')).stdout, '"records":2,"firstOffset":2,');
  const shorter = await produce('same\n', '--resume', 'in');
  assert.equal([shorter.code, shorter.stderr], [1, 'sidelog: the input has 1 of the 4 records of "in" that are stored already; is it another input?\n']);
  const waiting = spawnSidelog(['produce', 'default', '--to', server.address, '--resume', 'in']);
  waiting.stdin!.write('same\n');
  // Another input, and a producer of the same name, whose batches are no lines.
  assert.match((await produce('{"value":"x"}\n\n{"value":"y"}\n', '--resume', 'json', '--input', 'json')).stdout, '"records":2,');
  await produce('1\n2\n3\n', '--producer', 'json');
  assert.match((await produce('{"value":"x"}\n\n{"value":"y"}\n{"value":"z"}\n', '--resume', 'json', '--input', 'json')).stdout, '"records":1,');
  assert.is((await run(['consume', 'default', '--to', server.address])).stdout, 'same\nsame\nhalf\nsame\nx\ny\n1\n2\n3\nz\n');
  const [told] = (await once(waiting.stderr!, 'data')) as [Buffer];
  assert.match(String(told), 'so far the input has 1 of the 4 records of "in"');
  waiting.kill('SIGKILL');
  await server.end();
});

test('the guide has three recipes, and the lines for PostgreSQL', () => assert.is(recipes.length, 4));

test('kill -9 of apps and server loses, doubles and reorders nothing', async () => {
  const hasShell = process.platform === 'linux' && ['bash', 'tail', 'stat'].every(hasProgram);
  skipUnless(hasSqlite, 'the outbox and the consumer need node:sqlite');
  if (!skipUnless(hasShell, 'needs bash, and tail and stat of GNU')) return;
  const random = new Prng(testSeed('recipes'));
  const folder = temporaryFolder();
  let server: Server = await serve();
  const { address, dataDir } = server;
  const client = await connect({ address, connectTimeoutMs: 30_000 });
  for (const log of ['orders', 'app', 'still']) await client.logs.create(log);

  // As after `npm install`, with `sidelog` on the PATH.
  mkdirSync(join(folder, 'node_modules/sidelog'), { recursive: true });
  symlinkSync(BUILT, join(folder, 'node_modules/sidelog/index.js'));
  const command = join(folder, 'sidelog');
  writeFileSync(command, `#!/bin/sh\nexec '${process.execPath}' '${BUILT}' "$@"\n`);
  chmodSync(command, 0o755);
  const env = cleanEnvironment({ SIDELOG_TO: address, PATH: `${folder}${delimiter}${process.env['PATH']}` });
  const errors = openSync(join(folder, 'errors'), 'a');
  const keep = (file: string, program: string, recipe: string): Kept => {
    writeFileSync(join(folder, file), recipe);
    return new Kept(() => spawn(program, [file], { cwd: folder, env, detached: true, stdio: ['ignore', 'ignore', errors] }));
  };

  const app = new App(join(folder, 'app.log'));
  const still = new App(join(folder, 'still.log'));
  const kept = [keep('ship.sh', 'bash', recipes[2]!), keep('still.sh', 'bash', `while sleep 1; do ${forOneFile.replaceAll('app', 'still')}; done`)];
  let rows = 0;
  let insert = (): unknown => undefined;
  let results = (): string[] => [];
  if (hasSqlite) {
    kept.push(keep('outbox.mjs', process.execPath, recipes[0]!), keep('consumer.mjs', process.execPath, recipes[1]!));
    const { DatabaseSync } = await import('node:sqlite');
    const outbox = new DatabaseSync(join(folder, 'app.db'));
    outbox.exec(`PRAGMA synchronous = OFF; PRAGMA busy_timeout = 5000; ${/CREATE TABLE IF NOT EXISTS outbox[^']*/.exec(recipes[0]!)![0]}`);
    const row = outbox.prepare('INSERT INTO outbox (body) VALUES (?)');
    insert = () => row.run(`row ${rows++}`);
    results = () => {
      const db = new DatabaseSync(join(folder, 'result.db'));
      db.exec('PRAGMA busy_timeout = 5000');
      const values = db.prepare('SELECT body FROM result ORDER BY rowid').all().map(({ body }) => String(body));
      db.close();
      return values;
    };
  }
  const writer = setInterval(() => {
    insert();
    app.write();
    still.write();
  }, TICK_MS);

  try {
    // Everything works before anything is killed.
    const end = async (log: string): Promise<number> => (await client.logs.describe(log)).committedEnd;
    await until(async () => (await end('app')) > 0 && (!hasSqlite || (await end('orders')) > 0), DONE_TIMEOUT_MS);
    const victims = random.shuffle(['server', 'server', 'rotate', 'rotate', ...kept, kept[0]!]);
    for (const victim of victims) {
      await new Promise((done) => setTimeout(done, random.next(PAUSE_MS_MAX)));
      if (victim === 'rotate') await app.rotate();
      else if (victim instanceof Kept) victim.kill(random.chance(0.5));
      else {
        await server.end('SIGKILL');
        server = await serve({ dataDir, listen: address });
      }
    }
    clearInterval(writer);
    for (const [log, file] of [['app', app], ['still', still]] as const) {
      file.end();
      const lines = file.written.split('\n').slice(0, -1);
      await until(async () => (await end(log)) >= lines.length, DONE_TIMEOUT_MS);
      assert.equal(await readAll(client, log), lines, log);
    }
    if (!hasSqlite) return;
    const expected = Array.from({ length: rows }, (_, i) => `row ${i}`);
    await until(async () => (await end('orders')) >= rows, DONE_TIMEOUT_MS);
    assert.equal(await readAll(client, 'orders'), expected);
    await until(() => results().length >= rows, DONE_TIMEOUT_MS);
    assert.equal(results(), expected);
  } catch (error) {
    console.log(readFileSync(join(folder, 'errors'), 'utf8').slice(-4000));
    throw error;
  } finally {
    clearInterval(writer);
    for (const program of kept) program.end();
    await client.close();
    await endAll();
  }
});

test.run();
