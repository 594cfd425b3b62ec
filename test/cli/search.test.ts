// Searching a log or a topic by time and by key.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { type Client, connect } from '../../src/client/client.ts';
import { meansUnixMs } from '../../src/text/units.ts';
import { run, serve } from '../support/in-process.ts';
import { endAll, type RunResult, type Server, skipUnless, until } from '../support/sidecar.ts';
import { hasTerminal, onTerminal } from '../support/terminal.ts';

const test = suite('cli/search');
let server: Server;
let client: Client;
/** Unix milliseconds after the records "old", and not after any other record. */
let middleMs: number;

const consume = (line: string): Promise<RunResult> =>
  run(['consume', ...line.split(' '), '--to', server.address]);
const shown = async (line: string): Promise<string> =>
  (await onTerminal(['consume', ...line.split(' '), '--to', server.address])).screen;
const timeOf = async (log: string, offset: number): Promise<number> =>
  (await client.fetch(log, { from: { offset } })).records[0]!.appendTime;

test.before(async () => {
  server = await serve();
  client = await connect(server.address);
  for (const topic of ['orders', 'trimmed']) {
    await run(['log', 'create', topic, '--partitions', '6', '--to', server.address]);
  }
  const logs = ['default', 'orders.p0', 'orders.p4'];
  for (const log of logs) await client.produce(log, { key: 'k', value: 'old' });
  middleMs = (await timeOf('orders.p4', 0)) + 1;
  await until(async () => (await (await fetch(`http://${server.address}/status`)).json()).timeMs > middleMs);
  for (const log of logs) {
    await client.produce(log, [
      { key: 'other', value: 'other' },
      { key: 'k', value: 'new' },
    ]);
  }
  for (const value of ['a', 'b', 'c']) await client.produce('trimmed.p1', { key: 'k', value });
  await client.logs.trim('trimmed.p1', 2);
});
test.after(async () => {
  await client.close();
  await endAll();
});

test('--until reads Unix milliseconds as a time, in a log and in a topic', async () => {
  const { stdout, stderr } = await consume(`default --until ${middleMs}`);
  assert.equal([stdout, stderr], ['old\n', '']);
  assert.is((await consume(`orders --until ${middleMs}`)).stdout, 'old\nold\n');
});

test('a large number that stands for "no limit" still prints every record', async () => {
  for (const limit of [1e9, 1e12, 9_999_999_999_999, 1e14]) {
    const { stdout, stderr } = await consume(`default --until ${limit}`);
    assert.equal([stdout, stderr], ['old\nother\nnew\n', ''], String(limit));
  }
});

test('13 digits are an offset in a log that has such offsets', () => {
  assert.is(meansUnixMs(1_800_000_000_000, 999_999_999_999), true);
  assert.is(meansUnixMs(1_800_000_000_000, 1_700_000_000_000), false);
});

test('--until refuses Unix seconds, which it would read as an offset', async () => {
  const advice = 'if you meant Unix seconds, use --until 2023-11-14T22:13:20.000Z';
  const { code, stdout, stderr } = await consume('default --until 1700000000');
  assert.equal([code, stdout], [2, '']);
  assert.match(stderr, `would be an offset far beyond the end of log "default"; ${advice}`);
  assert.match((await consume('orders --until 1700000000')).stderr, advice);
});

test('--from refuses a Unix time, and names the option that accepts it', async () => {
  for (const [log, code] of [['default', 1] as const, ['orders', 2] as const]) {
    for (const time of ['1700000000', '1700000000000']) {
      const result = await consume(`${log} --from ${time}`);
      assert.is(result.code, code);
      assert.match(result.stderr, 'use --since 2023-11-14T22:13:20.000Z');
    }
  }
  assert.not.match((await consume('default --from 99')).stderr, 'Unix');
});

test('--key --scan searches every partition of a topic', async () => {
  const scan = async (options = ''): Promise<string> =>
    (await consume(`orders --key k --scan --template {partition}:{value}${options}`)).stdout;
  assert.is(await scan(), '0:old\n0:new\n4:old\n4:new\n');
  assert.is(await scan(' --from table'), '0:old\n0:new\n4:old\n4:new\n');
  assert.is(await scan(' --count 3'), '0:old\n0:new\n4:old\n');
  assert.is(await scan(' --last'), '0:new\n4:new\n');
  assert.is(await scan(' --last --count 1'), '0:new\n');
  assert.is((await consume('trimmed --key k --scan')).stdout, 'c\n');
  assert.match(
    (await consume('orders --key k --scan --from 1')).stderr,
    'an offset belongs to one partition',
  );
  assert.match((await consume('orders --key k')).stderr, '--scan searches all of them');
});

test('a terminal is told which partitions have lost records of the range', async () => {
  assert.is((await consume('trimmed --since 1h')).stderr, '');
  if (!skipUnless(hasTerminal, 'no terminal')) return;
  const note = 'sidelog: older records are deleted in 1 partition, so this began in trimmed.p1 at offset 2\n';
  assert.is(await shown('trimmed --since 1h'), `c\n${note}`);
  assert.is(await shown('trimmed --last 2'), `c\n${note}`);
  assert.not.match(await shown('orders --since 1h'), 'sidelog:');
  assert.match(await shown('orders --until 1h'), 'no records: no partition of topic "orders"');
});

test('a terminal is told about deleted records even if the range has no others', async () => {
  if (!skipUnless(hasTerminal, 'no terminal')) return;
  assert.match(await shown('trimmed.p1 --since 2h --until 1h'), 'the records before offset 2 are deleted');
});

test.run();
