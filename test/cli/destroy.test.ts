// Commands that could destroy records by a slip: each refuses or asks, and what was there is there afterwards.
import { existsSync, readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { offsetWithin } from '../../src/cli/operands.ts';
import { connect } from '../../src/client/client.ts';
import type { Client } from '../../src/client/client.ts';
import { TestCluster } from '../support/cluster.ts';
import { run, serve } from '../support/in-process.ts';
import { endAll, skipUnless, until } from '../support/sidecar.ts';
import type { RunResult, Server } from '../support/sidecar.ts';
import { hasTerminal, onTerminal } from '../support/terminal.ts';

const test = suite('cli/destroy');

const RECORDS = 1000;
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

function sidelog(...args: string[]): Promise<RunResult> {
  return run(args, { env: { SIDELOG_TO: server.address } });
}

async function filled(log: string): Promise<void> {
  await client.logs.create(log);
  await client.produce(log, Array.from({ length: RECORDS }, (_, i) => ({ value: Buffer.from(`record ${i}`) })));
}

test('a trim or a position beyond the end is refused, and end means all records', async () => {
  await filled('cut');
  const beyond = `sidelog: offset 10000 is beyond the end of log "cut", which is ${RECORDS}; to mean all records, say end\n`;
  const refused = await Promise.all([sidelog('log', 'trim', 'cut', '10000'), sidelog('position', 'put', 'cut', 'reader', '10000')]);
  for (const { code, stderr, stdout } of refused) assert.equal([code, stderr, stdout], [1, beyond, '']);
  assert.is((await client.logs.describe('cut')).logStart, 0);
  assert.equal(await client.positions.list('cut'), []);
  assert.is((await sidelog('position', 'put', 'cut', 'reader', 'end')).stdout, `{"log":"cut","name":"reader","offset":${RECORDS}}\n`);
  const trimmed = await sidelog('log', 'trim', 'cut', 'end');
  assert.is(trimmed.stdout, `{"log":"cut","logStart":${RECORDS}}\n`);
  assert.match(trimmed.stderr, 'trimmed records can stay on disk');
  assert.is((await sidelog('log', 'trim', 'cut', String(RECORDS))).code, 0, 'the end itself is no slip');
});

test('a retention that deletes records says how many, and wants --yes where nobody can answer', async () => {
  await filled('kept');
  const { bytes } = await client.logs.describe('kept');
  const half = Math.ceil(bytes / 2);
  const results = await Promise.all([
    sidelog('log', 'alter', 'kept', '--retain-time', '1ms'),
    sidelog('log', 'alter', 'kept', '--retain-bytes', `${half}B`, '--retain-time', '7d'),
  ]);
  assert.equal(results.map(({ code, stderr }) => [code, stderr]), [
    [1, 'sidelog: --retain-time 1ms deletes 1,000 of the 1,000 records of log "kept", permanently; if that is meant, add --yes\n'],
    [1, `sidelog: --retain-bytes ${half}B deletes about 500 of the 1,000 records of log "kept", permanently; if that is meant, add --yes\n`],
  ]);
  const { retainMs, retainBytes, logStart } = await client.logs.describe('kept');
  assert.equal([retainMs, retainBytes, logStart], [0, 0, 0]);
  const harmless = await sidelog('log', 'alter', 'kept', '--retain-time', '1h', '--retain-bytes', '1GiB');
  assert.is(harmless.code, 0, harmless.stderr);
  const meant = await sidelog('log', 'alter', 'kept', '--retain-time', '1ms', '--yes');
  assert.is(meant.code, 0, meant.stderr);
  assert.is((JSON.parse(meant.stdout) as { retainMs: number }).retainMs, 1);
  assert.is((await sidelog('log', 'alter', 'kept', '--retain-time', '1m')).code, 0, 'a longer time than now deletes nothing');
});

test('a retention that deletes unread records now or soon names their consumer', async () => {
  await filled('needed');
  await client.positions.put('needed', 'billing', 600);
  await client.positions.put('needed', 'audit', RECORDS);
  const refusalOf = async (...options: string[]): Promise<string> =>
    (await sidelog('log', 'alter', 'needed', ...options)).stderr;
  const unread = '400 records that consumer "billing" has not read; if that is meant, add --yes\n';
  assert.is(await refusalOf('--retain-time', '10m'), `sidelog: --retain-time 10m on log "needed" soon deletes ${unread}`);
  assert.match(await refusalOf('--retain-time', '1ms'), `permanently; now or soon, it deletes ${unread}`);
  await client.groups.create('needed', 'mail');
  assert.match(await refusalOf('--retain-bytes', '1B'), '1,000 records that group "mail" has not read, and unread records of 1 other consumer');
  assert.is((await client.logs.describe('needed')).retainMs, 0);
  assert.is(await refusalOf('--retain-time', '1d'), '', 'the consumers have a day');
});

test('at a terminal it asks, and anything but yes changes nothing', async () => {
  if (!skipUnless(hasTerminal, 'needs script(1) for a terminal')) return;
  await filled('asked');
  for (const [answer, expected, retainMs] of [['\n', 1, 0], ['\x04', 1, 0], ['y\n', 0, 1]] as const) {
    const { code, screen } = await onTerminal(['log', 'alter', 'asked', '--retain-time', '1ms', '--to', server.address], answer);
    assert.is(code, expected, screen);
    assert.match(screen, '--retain-time 1ms deletes 1,000 of the 1,000 records of log "asked", permanently. Go on? [y/N] ');
    assert.is((await client.logs.describe('asked')).retainMs, retainMs, screen);
  }
});

test('a follower that cannot find out where a log ends does not take its own end for that', async () => {
  const follower = {
    server: { node: 'n2' },
    logs: { describe: () => Promise.resolve({ leader: 'n1', committedEnd: 5 }) },
    fetch: () => Promise.reject(new Error('forbidden')),
  } as unknown as Client;
  assert.is(await offsetWithin(follower, 'orders', 5), 5);
  for (const place of ['end', 6] as const) assert.match(String(await offsetWithin(follower, 'orders', place).catch(String)), /cannot say where.*ask its leader, n1$/);
});

test('a node that is catching up does not take what it has so far for the whole log', async () => {
  const cluster = await TestCluster.start(3, { args: () => ['--catch-up-rate', '1MiB'] });
  await cluster.voters('default', 3);
  const leader = await cluster.leaderOf('default');
  const late = cluster.nodes.find((node) => node !== leader)!;
  await late.end();
  await leader.ask(async (writer) => {
    for (let i = 0; i < 16; i++) await writer.produce('default', [{ value: Buffer.alloc(500_000) }]);
    await writer.positions.put('default', 'reader', 16);
  });
  await late.start();
  const [altered, dropped, put] = await Promise.all([
    ['log', 'alter', 'default', '--retain-bytes', '4MiB'], ['log', 'buffer', 'default', '--drop-read'], ['position', 'put', 'default', 'other', 'end'],
  ].map((words) => run([...words, '--to', late.address])));
  assert.match(altered!.stderr, /deletes about 8 of the 16 records/);
  assert.match(dropped!.stderr, /deletes the 16 records/);
  assert.match(put!.stdout, '"offset":16');

  // A new copy has the entry that names it only when it has all before it.
  const { logUid } = await leader.ask((writer) => writer.logs.create('grown', { replication: 1 }));
  await leader.ask(async (writer) => {
    for (let i = 0; i < 16; i++) await writer.produce('grown', [{ value: Buffer.alloc(500_000) }]);
    await writer.logs.alter('grown', { replication: 3 });
  });
  const holder = await cluster.leaderOf('grown');
  const learner = cluster.nodes.find((node) => node !== holder && node !== leader)!;
  const folder = join(learner.dataDir, 'logs', logUid);
  // With a first record it knows its leader.
  await until(() => existsSync(folder) && readdirSync(folder, { recursive: true, encoding: 'utf8' }).some((path) => path.endsWith('.seg') && statSync(join(folder, path)).size > 500_000));
  const { committedEnd, replicas } = await learner.ask((reader) => reader.logs.describe('grown'));
  assert.equal([committedEnd, replicas.length > 1], [16, true]);
  assert.match((await run(['log', 'alter', 'grown', '--retain-bytes', '4MiB', '--to', learner.address])).stderr, /of the 16 records/);
  await Promise.all(cluster.running.map((node) => node.end()));
});

test.run();
