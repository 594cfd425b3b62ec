// The outbox and the transactional consumer of docs/guides/exactly-once.md, as printed, on SQLite and on PostgreSQL.
// Each run begins with the recipes of release 0.10, upgrades, and then has two copies of each program, concurrent
// writers, a forward and kills. It needs node:sqlite, and the package pg in the folder that PG_CLIENT names.
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { builtinModules, createRequire } from 'node:module';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../src/client/client.ts';
import { POSTGRES_FOLDER, Postgres } from '../external/kafka/pipelines/postgres.ts';
import { hasHistory } from '../releases/builds.mjs';
import { Prng, testSeed } from '../support/prng.ts';
import {
  BUILT,
  cleanEnvironment,
  endAll,
  run as command,
  serve,
  skipUnless,
  temporaryFolder,
  until,
} from '../support/sidecar.ts';

const GUIDE = 'docs/guides/exactly-once.md';
const RELEASE_0_10 = '80e7994d';
const WRITERS = 8;
const ROWS_PER_WRITER = 250;
const TIMEOUT_MS = 40_000;
const { PG_CLIENT = '' } = process.env;
const canRun = builtinModules.includes('node:sqlite') && PG_CLIENT !== '' && POSTGRES_FOLDER && hasHistory();

const test = suite('cli/database-recipes');
const whenReady = skipUnless(canRun, 'the database recipes need the long piece database-recipes')
  ? test
  : test.skip;
const programs = new Set<Program>();

test.after.each(async () => {
  for (const program of programs) await program.stop();
  programs.clear();
  await endAll();
});

function blockOf(guide: string, heading: string): string {
  return /```js\n(.*?)```/s.exec(guide.slice(guide.indexOf(`### ${heading}`)))![1]!;
}

const printed = (heading: string) => blockOf(readFileSync(GUIDE, 'utf8'), heading);
const released = (heading: string) =>
  blockOf(execFileSync('git', ['show', `${RELEASE_0_10}:${GUIDE}`], { encoding: 'utf8' }), heading);

/** A recipe under a supervisor. */
class Program {
  errors = '';
  exits = 0;
  #child;
  #isStopped = false;

  constructor(source: string, { folder, env }) {
    const file = join(folder, `recipe-${programs.size}.mjs`);
    writeFileSync(file, source);
    programs.add(this);
    const start = () => {
      this.#child = spawn(process.execPath, ['--no-warnings', file], { cwd: folder, env });
      this.#child.stderr.on('data', (chunk) => (this.errors += chunk));
      this.#child.once('close', () => {
        this.exits++;
        setTimeout(() => this.#isStopped || start(), 200);
      });
    };
    start();
  }

  kill(): void {
    this.#child.kill('SIGKILL');
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    if (this.#child.exitCode !== null || this.#child.signalCode !== null) return;
    this.kill();
    await once(this.#child, 'close');
  }
}

async function sqlite(folder: string) {
  const { DatabaseSync } = await import('node:sqlite');
  const open = async (name: string) => {
    const db = new DatabaseSync(join(folder, name));
    db.exec('PRAGMA busy_timeout = 5000');
    return async (sql: string) => db.prepare(sql).all();
  };
  return { env: {}, adapt: (source: string) => source, open, holdsTransactions: false, stop: async () => {} };
}

async function postgresql(folder: string) {
  const server = await Postgres.start();
  symlinkSync(join(PG_CLIENT, 'node_modules/pg'), join(folder, 'node_modules/pg'));
  const { Client } = createRequire(join(PG_CLIENT, 'index.js'))('pg');
  const open = async () => {
    const db = new Client({ host: '127.0.0.1', port: server.port, user: 'postgres' }).on('error', () => {});
    await db.connect();
    return async (sql: string) => (await db.query(sql)).rows;
  };
  const adapt = (source: string) =>
    source
      .replace(/.*node:sqlite.*\n/, '')
      .replace(/const db = new DatabaseSync.*?\n\n/s, () => printed('With PostgreSQL'));
  const env = { PGHOST: '127.0.0.1', PGPORT: `${server.port}`, PGUSER: 'postgres' };
  return { env, adapt, open, holdsTransactions: true, stop: () => server.stop() };
}

/** Leaves the tables and the log as the recipes of 0.10 do, with ten rows that were sent and consumed. */
async function runReleased(site, database, app, results): Promise<void> {
  const values = Array.from({ length: 10 }, (_, i) => `old ${i + 1}`);
  const insert = `INSERT INTO outbox (body) VALUES ${values.map((value) => `('${value}')`)}`;
  if (database.holdsTransactions) {
    // That release printed its recipes only for SQLite.
    await app('CREATE TABLE outbox (id BIGSERIAL PRIMARY KEY, body TEXT)');
    await app(insert);
    await site.client.produce(
      'orders',
      values.map((value, i) => ({ key: `${i + 1}`, value })),
    );
    const { logUid } = await site.client.logs.describe('orders');
    await results('CREATE TABLE result AS SELECT body FROM outbox');
    await results(`CREATE TABLE position AS SELECT '${logUid}' AS log, 10 AS next`);
    return;
  }
  const old = ['From a database', 'Into a database'].map((heading) => new Program(released(heading), site));
  await until(() => app(insert).catch(() => null), TIMEOUT_MS);
  await until(async () => (await results('SELECT * FROM result').catch(() => [])).length === 10, TIMEOUT_MS);
  for (const program of old) await program.stop();
}

/** Runs the statements that a recipe has printed as its remedy. */
async function follow(program: Program, query, pattern: RegExp, placeholder: string, value: number) {
  await until(() => program.exits > 0, TIMEOUT_MS);
  const statements = [...program.errors.matchAll(pattern)].at(-1)![0].replace(placeholder, `${value}`);
  for (const statement of statements.split(';').filter(Boolean)) await query(statement);
}

async function write(database, writer: number, random: Prng): Promise<string[]> {
  const query = await database.open('app.db');
  const bodies = Array.from({ length: ROWS_PER_WRITER }, (_, i) => `row ${writer} ${i}`);
  for (const body of bodies) {
    if (database.holdsTransactions) await query('BEGIN');
    await query(`INSERT INTO outbox (body) VALUES ('${body}')`);
    await sleep(random.next(60));
    if (database.holdsTransactions) await query('COMMIT');
  }
  return bodies;
}

async function valuesOf(client): Promise<string[]> {
  const values: string[] = [];
  for (let page = await client.fetch('orders'); page.records.length > 0;) {
    values.push(...page.records.map(({ value }) => String(value)));
    page = await client.fetch('orders', { from: { offset: page.nextOffset } });
  }
  return values;
}

for (const start of [sqlite, postgresql]) {
  whenReady(
    `on ${start.name}, each row arrives once through an upgrade, two copies, kills and an undelete`,
    async () => {
      const random = new Prng(testSeed('database recipes'));
      const folder = temporaryFolder();
      mkdirSync(join(folder, 'node_modules/sidelog'), { recursive: true });
      symlinkSync(BUILT, join(folder, 'node_modules/sidelog/index.js'));
      const database = await start(folder);
      try {
        const { address: hubAddress } = await serve();
        const hub = await connect(hubAddress);
        await hub.logs.create('orders');
        const args = ['--forward', `orders=sidelog://${hubAddress}/orders`];
        let server = await serve({ args });
        const { address, dataDir } = server;
        const client = await connect({ address, connectTimeoutMs: TIMEOUT_MS });
        const site = { folder, client, env: cleanEnvironment({ SIDELOG_TO: address, ...database.env }) };
        const run = (heading: string) => new Program(database.adapt(printed(heading)), site);
        const [app, results] = [await database.open('app.db'), await database.open('result.db')];
        const stored = async () => (await results('SELECT body FROM result')).map(({ body }) => body);

        await runReleased(site, database, app, results);
        const copies = [run('From a database'), run('Into a database'), run('Into a database')];
        await follow(copies[0]!, app, /DELETE FROM outbox WHERE id <= KEY.*TEXT;/g, 'KEY', 10);
        await until(
          async () => (await client.positions.list('orders')).some(({ name }) => name === 'results'),
          TIMEOUT_MS,
        );
        copies.push(run('From a database'));
        await app(`INSERT INTO outbox (body) VALUES ('${'x'.repeat(1_100_000)}')`);
        const writing = Promise.all(
          Array.from({ length: WRITERS }, (_, i) => write(database, i, random.fork())),
        );
        for (const victim of random.shuffle([...copies, ...copies, 'server', 'server'])) {
          await sleep(random.between(300, 1_000));
          if (victim instanceof Program) victim.kill();
          else server = await server.end('SIGKILL').then(() => serve({ dataDir, listen: address, args }));
        }
        const written = await writing;
        const expected = [...Array.from({ length: 10 }, (_, i) => `old ${i + 1}`), ...written.flat()];
        await until(
          async () => (await app('SELECT id FROM outbox WHERE error IS NULL')).length === 0,
          TIMEOUT_MS,
        );
        await until(async () => (await stored()).length >= expected.length, TIMEOUT_MS);
        await until(async () => (await client.forwards.status('orders')).behind === 0, TIMEOUT_MS);
        assert.equal((await valuesOf(hub)).sort(), expected.toSorted());
        assert.is((await app('SELECT id FROM outbox')).length, 1, 'the oversized row is set aside');

        for (const program of copies) await program.stop();
        const { logUid, committedEnd } = await client.logs.describe('orders');
        await client.logs.delete('orders');
        assert.is((await command(['log', 'undelete', logUid, '--to', address])).code, 0);
        const consumer = run('Into a database');
        await follow(consumer, results, /UPDATE progress SET log_uid = '\w+'.*;/g, 'OFFSET', committedEnd);
        assert.is((await command(['produce', 'orders', 'last', '--to', address])).code, 0);
        await until(async () => (await stored()).includes('last'), TIMEOUT_MS);
        assert.equal((await stored()).sort(), [...expected, 'last'].sort());
        await Promise.all([client.close(), hub.close()]);
      } catch (error) {
        for (const { errors } of programs) console.log(errors.slice(-1_000));
        throw error;
      } finally {
        await database.stop();
      }
    },
  );
}

test.run();
