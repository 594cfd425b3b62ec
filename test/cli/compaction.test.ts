// The commands on compacted logs. All tests share one wait for a pass.
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { explainLostRecords } from '../../src/cli/compaction/reading.ts';
import { type Client, connect } from '../../src/client/client.ts';
import { findingsOf } from '../../src/monitor/warnings.ts';
import { ErrorCode, ProtocolError } from '../../src/wire/errors.ts';
import { HOUR_MS, write } from '../client/compaction/support.ts';
import { errorOf } from '../client/support.ts';
import { run, serve } from '../support/in-process.ts';
import { endAll, type RunResult, type Server, skipUnless, until } from '../support/sidecar.ts';
import { hasTerminal, onTerminal } from '../support/terminal.ts';

const test = suite('cli/compaction');
let server: Server;
let client: Client;

test.before(async () => {
  server = await serve();
  client = await connect(server.address);
  await client.logs.create('expired', { keyIndex: true });
  await write(client, 'expired', 'a=1', 'b=1', '=x', 'a=2', 'b');
  await client.logs.alter('expired', { compact: true, retainMs: 1_000 });
  await client.positions.put('expired', 'cache', 2);
});
test.after(async () => {
  await client?.close();
  await endAll();
});

function sidelog(command: string, input?: string): Promise<RunResult> {
  return run(command.split(' '), { input, env: { SIDELOG_TO: server.address } });
}

async function output(command: string, input?: string): Promise<string> {
  const { code, stdout, stderr } = await sidelog(command, input);
  assert.equal([code, stderr], [0, ''], command);
  return stdout;
}

async function refusal(command: string): Promise<string> {
  const { code, stderr } = await sidelog(command);
  assert.ok(code === 1 || code === 2, `${command} exited with ${code}`);
  return stderr;
}

async function afterPass(): Promise<void> {
  await until(async () => (await client.logs.describe('expired')).logStart >= 5, 90_000);
  await client.logs.alter('expired', { retainMs: HOUR_MS });
}

test('log create refuses settings that contradict --compact, and leaves no log', async () => {
  const create = 'log create refused --compact';
  assert.match(await refusal(create), /must have a retention time.*--retain-time/);
  assert.match(await refusal(`${create} --retain-time 1h --retain-bytes 1GiB`), /size limit/);
  assert.match(await refusal(`${create} --retain-time 1h --durability memory`), /compacted log must.*fsync/);
  assert.match(await refusal(`${create} --retain-time 1h --content-type text/plain`), /--content-type/);
  assert.equal(await client.logs.list({ prefix: 'refused' }), []);
});

test('log list marks compacted logs', async () => {
  await client.logs.create('listed.compacted', { compact: true, retainMs: HOUR_MS });
  await client.logs.create('listed.indexed', { keyIndex: true });
  await client.logs.create('listed.plain');
  const lines = (await output('log list listed.')).trim().split('\n');
  assert.equal(
    lines.map((line) => JSON.parse(line).compact),
    [true, undefined, undefined],
  );
});

test('produce writes tombstones, and consume tells them from empty values', async () => {
  await output('log create table --compact --retain-time 1h');
  await output('produce table --input json', '{"key":"a","value":""}\n{"key":"a","value":null}\n');
  await output('produce table --key b --tombstone', 'stdin is not read\n');
  await output('produce table --key c --tombstone --unchanged-since 0');
  assert.is(await output('consume table --template {key}:{tombstone}'), 'a:false\na:true\nb:true\nc:true\n');
  assert.match(await refusal('produce table --tombstone'), /add --key/);
  assert.match(await refusal('produce table value --key a --tombstone'), /cannot be combined with VALUE/);
});

test('log alter asks before positions receive copies, and does not offer changes that the server refuses', async () => {
  await client.logs.create('altered', { compressions: ['none'] });
  await write(client, 'altered', 'a=1');
  await client.positions.put('altered', 'reader', 1);
  assert.match(await refusal('log alter altered --compact --retain-time 1ms'), /latest value is kept.*--yes/);
  assert.match(await refusal('log alter altered --compact --retain-time 1h'), /"reader".*copies.*--yes/);
  const { code, stderr } = await sidelog('log alter altered --compact --retain-time 1h --yes');
  assert.is(code, 0);
  assert.match(stderr, /^sidelog: warning: altered is now compacted: .*named position.*copies\n$/);
  for (const command of ['alter altered --drop-read', 'alter altered --retain-bytes 1B', 'trim altered 1']) {
    assert.match(await refusal(`log ${command}`), /altered is compacted, so it cannot/);
  }
});

test('a compacted log at its budget does not advise a trim', async () => {
  await output('log create full --compact --retain-time 1h --budget 1MiB');
  for (const key of ['a', 'b']) await client.produce('full', { key, value: Buffer.alloc(600 * 1024) });
  assert.match(await refusal('produce full 1 --key c --timeout 2s'), /budget: lower its retention time/);
});

test('consume marks copies or warns about them, and produce accepts its JSON', async () => {
  await afterPass();
  const json = await output('consume expired --json');
  assert.match(
    json,
    /^\{"offset":5,"appendTime":\d+,"copy":true,"clientTime":\d+,"key":"a","value":"2"\}\n$/,
  );
  await output('produce default --input json', json);
  assert.is(await output('consume default --template {key}={value}:{copy}'), 'a=2:false\n');
  const { stdout, stderr } = await sidelog('consume expired');
  assert.is(stdout, '2\n');
  assert.match(stderr, /^sidelog: warning: record 5 is a copy.*--json/);
});

test('consume --key finds a copy by default, with --last and from the earliest record', async () => {
  await afterPass();
  for (const start of [
    '--count 9',
    '--follow --count 1',
    '--last',
    '--last 3',
    '--from earliest',
    '--scan',
  ]) {
    assert.is(await output(`consume expired --key a ${start} --template {value}:{copy}`), '2:true\n', start);
  }
  assert.is(await output('consume expired --key b --last'), '');
  assert.is(await output('consume expired --key b'), '');
});

test('status, the dashboard and the errors of the library tell an overtaken reader to clear its state', async () => {
  await afterPass();
  const status = await (await fetch(`http://${server.address}/status`)).json();
  const [warning] = findingsOf({ ...status, status }).filter(({ message }) =>
    message.includes('position cache'),
  );
  assert.match(
    warning!.message,
    /tombstones, so clear the consumer's state.* position put expired cache none$/,
  );
  const from = { position: 'cache' };
  const reads = [
    client.fetch('expired', { from }),
    client.subscribe('expired', { from })[Symbol.asyncIterator]().next(),
  ];
  for (const { message } of await Promise.all(reads.map(errorOf)))
    assert.match(message, /tombstones: clear the reader's state/);
  assert.not.match((await errorOf(client.fetch('expired', { from: { offset: 99 } }))).message, 'tombstones');
  assert.match(await refusal('consume expired --key b --from 1'), /deleted, so discard its value/);
  assert.match(await refusal('consume expired --key b --from 1 --scan'), /clear the reader's state/);
});

test('a reader is not told to skip unreadable records of a log that may be compacted', async () => {
  const error = new ProtocolError(ErrorCode.DATA_LOSS, { range: { logStart: 2, committedEnd: 4 } });
  const explain = (log: string) =>
    explainLostRecords(client, { log, from: 'earliest', position: 'cache' }, error);
  assert.match(
    String(await explain('expired')),
    /offsets 2 to 3 .* can keep deleted keys; .*restore the file/,
  );
  assert.is(await explain('default'), null);
  assert.is(await explain('unknown'), error);
});

test('an overtaken reader is told to clear its state, and the advised command works', async () => {
  await afterPass();
  assert.match(await refusal('consume expired --from 1'), /missed tombstones.*--from table/);
  assert.not.match(await refusal('consume expired --from 99'), /tombstones/);
  const advice = await refusal('consume expired --position cache');
  assert.match(advice, /missed tombstones, so clear the state/);
  await output(/with: sidelog (.*)\n/.exec(advice)![1]!);
  assert.match(await output('consume expired --position cache --json'), '"key":"a"');
});

test('log describe shows the status, and dump marks a batch of copies', async () => {
  await afterPass();
  const { compact, compaction } = JSON.parse(await output('log describe expired'));
  assert.equal([compact, compaction.liveKeys, compaction.keylessExpired], [true, 1, 1]);
  assert.is(JSON.parse(await output('log describe default')).compact, false);
  const { logUid } = await client.logs.describe('expired');
  const files = readdirSync(server.dataDir, { recursive: true }) as string[];
  const segments = files.filter((path) => path.includes(logUid) && path.endsWith('.seg'));
  const dumps = await Promise.all(segments.map((path) => sidelog(`dump ${join(server.dataDir, path)}`)));
  assert.match(dumps.map(({ stdout }) => stdout).join(''), /"baseOffset":5,"count":1,.*"copy":true/);
  if (!skipUnless(hasTerminal, 'needs script(1) for a terminal')) return;
  const { screen } = await onTerminal(['log', 'describe', 'expired', '--to', server.address]);
  assert.match(
    screen,
    /\ncompacted +yes\n.*\ntable start +5\nlive keys +1 .*\nretained without a key +0\nexpired without a key +1\nerasure overdue on +none/s,
  );
});

test.run();
