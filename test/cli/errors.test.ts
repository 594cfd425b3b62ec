// What the commands say and how they exit when something is wrong: one line that names it, and the exit
// codes of `sidelog --help`.
import { openSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { endAll, exitOf, run, serve, skipUnless, spawnSidelog, temporaryFolder } from '../support/sidecar.ts';
import type { RunResult, Server } from '../support/sidecar.ts';

const test = suite('cli/errors');

let server: Server;

test.before(async () => {
  server = await serve();
});
test.after(async () => {
  await server.end();
  await endAll();
});

function sidelog(args: string[], input?: string | Buffer): Promise<RunResult> {
  return run(args, { input, env: { SIDELOG_TO: server.address } });
}

/** Nothing listens there: whatever is checked first must be checked before. */
const NOWHERE = '127.0.0.1:1';

test('wrong usage exits 2 with one line, before anything is connected', async () => {
  const wrong: [string[], string][] = [
    [['bogus'], 'there is no command "bogus"; see: sidelog help --all'],
    [['consme', 'a'], 'there is no command "consme"; did you mean sidelog consume?'],
    [['log', 'crate', 'a'], 'log needs one of: create, list, describe, alter, buffer, delete, undelete, unfence, wait, promote, trim; did you mean sidelog log create?'],
    [['log', 'alter', 'a', '--retan-time', '7d'], "Unknown option '--retan-time'; did you mean --retain-time?"],
    [['log'], 'log needs one of: create, list, describe, alter, buffer, delete, undelete, unfence, wait, promote, trim'],
    [['produce'], 'something is missing; usage: sidelog produce LOG [VALUE] [OPTIONS]'],
    [['produce', 'a', 'b', 'c'], '"c" is one too many; usage: sidelog produce LOG [VALUE] [OPTIONS]'],
    [['produce', 'a', '--nope'], "Unknown option '--nope'; see: sidelog produce --help"],
    [['produce', 'a', '--batch', '0'], '--batch: "0" is not accepted; expected a whole number from 1 to 65535'],
    [['produce', 'a', '--expect', '-1'], "Option '--expect' argument is ambiguous"],
    [['produce', 'a', '--expect', '1', '--producer', 'p'], '--expect and --producer do not go together'],
    [['produce', 'a', '--resume', 'r', '--batch', '9'], '--resume and --batch do not go together'],
    [['produce', 'a', '--input', 'xml'], '--input: "xml" is not accepted; expected lines, text or json'],
    [['produce', 'a', '--compression', 'lz4'], '--compression: "lz4" is not accepted; expected none, gzip or zstd'],
    [['consume', 'a', '--format', 'xml'], '--format: "xml" is not accepted; expected value or json'],
    [['consume', 'a', '--from', 'here'], '--from: "here" is not accepted; expected N, earliest, table, next, time:ISO or position:NAME'],
    [['consume', 'a', '--from', '2026-01-31T12:00'], '--from: "2026-01-31T12:00" is not accepted; expected N, earliest, table, next, time:ISO'],
    [['consume', 'a', '--from', 'time:now'], '--from: "time:now" is not accepted; expected a time such as 2026-01-31, 2026-01-31T12:00:00Z'],
    [['consume', 'a', '--count', 'ten'], '--count: "ten" is not accepted; expected a whole number from 0'],
    [['log', 'create', 'a', '--segment-bytes', 'big'], '--segment-bytes: "big" is not accepted; expected a size with its unit, such as 4096B, 64MiB or 1GiB'],
    [['log', 'create', 'a', '--retain-time', '30'], '--retain-time: "30" is not accepted; expected a duration with its unit, such as 500ms, 30s, 5m, 1h or 7d'],
    [['produce', 'a', '--timeout', '30x'], '--timeout: "30x" is not accepted; expected a duration with its unit'],
    [['log', 'create', 'a', '--durability', 'none'], '--durability: "none" is not accepted; expected fsync, interval:TIME or memory'],
    [['log', 'alter', 'a'], 'nothing to change: give --retain-bytes, --retain-time, --budget'],
    [['log', 'undelete', 'a'], '"a" is not a log_uid: it has 32 hex digits; see: sidelog log list --deleted'],
    [['log', 'trim', 'a', 'b'], '"b" is not an offset; expected a whole number, or end'],
    [['position', 'put', 'a', 'p', 'x'], '"x" is not an offset; expected a whole number, or end'],
    [['consume', 'a', '--to', 'no:where'], '--to: address "no:where" is not accepted; expected HOST:PORT'],
    [['consume', 'a', '--tls-ca', '/nope'], "--tls-ca /nope: cannot be read: ENOENT: no such file or directory, open '/nope'"],
    [['consume', 'a', '--tls-cert', 'x'], '--tls-cert and --tls-key go together: give both'],
    [['verify', '--data-dir', '/nope'], '--data-dir /nope: there is no such directory'],
    [['verify', '--data-dir', '/'], '--data-dir /: this is not a data directory of sidelog'],
    [['dump', '/nope'], '/nope: there is no such file'],
  ];
  const results = await Promise.all(wrong.map(([args]) => run(args, { env: { SIDELOG_TO: NOWHERE } })));
  for (const [i, [args, message]] of wrong.entries()) {
    const { code, stderr, stdout } = results[i]!;
    assert.is(code, 2, `${args.join(' ')}: ${stderr}`);
    assert.ok(stderr.startsWith(`sidelog: ${message}`), `${args.join(' ')}: ${stderr}`);
    assert.is(stdout, '');
  }
});

test('a token goes over plaintext to nobody but this host', async () => {
  const { code, stderr } = await run(['consume', 'default', '--to', '192.0.2.1:8400'], { env: { SIDELOG_TOKEN: 'secret' } });
  assert.is(code, 2);
  assert.is(stderr, 'sidelog: --token: would go to 192.0.2.1:8400 unencrypted; add --tls or --tls-ca FILE\n');
});

test('nobody listening is said at once, with exit code 3', async () => {
  const started = performance.now();
  const results = await Promise.all([
    run(['consume', 'default', '--to', NOWHERE]),
    run(['produce', 'default', '--to', 'unix:/nowhere/at.all']),
    run(['status', '--to', NOWHERE]),
  ]);
  for (const { code, stderr } of results) {
    assert.is(code, 3, stderr);
    assert.match(stderr, /^sidelog: cannot reach a sidelog server at [^\n]+\n$/);
  }
  assert.ok(performance.now() - started < 8000, 'it did not go on trying');
});

test('of several addresses the first that answers is used; when none does, each is named', async () => {
  for (const args of [['log', 'list'], ['status']]) {
    const found = await run([...args, '--to', `${NOWHERE},${server.address}`]);
    assert.is(found.code, 0, found.stderr);
    const { code, stderr } = await run([...args, '--to', `${NOWHERE}, 127.0.0.1:2`]);
    assert.is(code, 3, stderr);
    assert.is(stderr, 'sidelog: cannot reach a sidelog server at 127.0.0.1:1: connect ECONNREFUSED 127.0.0.1:1; nor at 127.0.0.1:2: connect ECONNREFUSED 127.0.0.1:2\n');
  }
});

test('a log that is not there, or has no such name, is said with what to do', async () => {
  const missing = await sidelog(['produce', 'missing'], 'a\n');
  assert.is(missing.code, 1);
  assert.is(missing.stderr, 'sidelog: LOG_NOT_FOUND: there is no log of this name (log missing); see: sidelog log create\n');
  assert.match(missing.stdout, '"records":0,"firstOffset":null,"lastOffset":null');
  for (const args of [['produce', 'defualt'], ['log', 'trim', 'Default', 'end']]) {
    const { code, stderr } = await sidelog(args, 'a\n');
    assert.is(code, 1);
    assert.match(stderr, /^sidelog: LOG_NOT_FOUND: there is no log "\w+"; did you mean default\?\n$/);
  }
  const wrong: [string[], string][] = [
    [['log', 'create', 'a b'], '"a b"'],
    [['produce', ''], '""'],
    [['consume', '../etc'], '"../etc"'],
    [['position', 'put', 'default', '.hidden', '1'], '".hidden"'],
    [['produce', 'default', '--producer', 'ä'], '--producer: "ä"'],
    [['log', 'undelete', '0'.repeat(32), '--as', 'x'.repeat(201)], `--as: "${'x'.repeat(201)}"`],
  ];
  const results = await Promise.all(wrong.map(([args]) => run(args)));
  for (const [i, [, what]] of wrong.entries()) {
    const { code, stderr } = results[i]!;
    assert.is(code, 2, stderr);
    assert.is(stderr, `sidelog: ${what} is not a name; expected 1 to 200 of the characters A-Z a-z 0-9 . _ - and no dot in front\n`);
  }
});

test('a line that no batch can hold is named; what came before it is stored', async () => {
  const line = 'x'.repeat(1024 * 1024);
  for (const options of [[], ['--expect', '1']]) {
    const { code, stdout, stderr } = await sidelog(['produce', 'default', ...options], `before\n${line}\nafter\n`);
    assert.is(code, 1);
    assert.is(stderr, 'sidelog: line 2: a record of 1048589 bytes does not fit a batch of 1048576\n');
    assert.match(stdout, '"records":1,');
  }
  assert.is((await sidelog(['consume', 'default'])).stdout, 'before\nbefore\n');
});

test('wrong JSON is named by its line; what came before it is stored', async () => {
  const wrong: [string | Buffer, RegExp][] = [
    ['{bad', /^sidelog: line 2: not JSON: /],
    ['[1]', /^sidelog: line 2: expected an object with "value"/],
    ['{"value":"\\ud83d"}', /^sidelog: line 2: "value" contains half of a surrogate pair/],
    ['{"key":"k"}', /^sidelog: line 2: "value" is missing/],
    ['{"value":1,"headers":{"a":null}}', /^sidelog: line 2: header "a" must not be null/],
    ['{"value":"v","vlaue":1}', /^sidelog: line 2: unknown field "vlaue"/],
    ['{"value":{"base64":"!!"}}', /^sidelog: line 2: "value" is not base64/],
    ['{"value":"v","headers":[["a"]]}', /^sidelog: line 2: each header must be a pair/],
    ['{"value":"v","clientTime":"now"}', /^sidelog: line 2: "clientTime" must be/],
    [`{"value":"v","key":"${'k'.repeat(70_000)}"}`, /^sidelog: line 2: key has \d+ bytes; at most 65,535/],
    [Buffer.from([0x22, 0xff, 0x22]), /^sidelog: line 2: not UTF-8/],
  ];
  await sidelog(['log', 'create', 'wrong-json']);
  const results = await Promise.all(
    wrong.map(([line]) => sidelog(['produce', 'wrong-json', '--input', 'json'], Buffer.concat([Buffer.from('{"value":"ok"}\n'), Buffer.from(line), Buffer.from('\n')]))),
  );
  for (const [i, [, message]] of wrong.entries()) {
    assert.is(results[i]!.code, 1);
    assert.match(results[i]!.stderr, message);
    assert.match(results[i]!.stdout, '"records":1,');
  }
});

test('stdin that cannot be read is a failure, not an empty input', async () => {
  const folder = openSync(temporaryFolder(), 'r');
  const { code, stderr } = await run(['produce', 'default', '--to', server.address], { stdio: [folder, 'pipe', 'pipe'] });
  assert.is(code, 1);
  assert.is(stderr, 'sidelog: cannot read stdin: it is a directory\n');
});

test('a reader of stdout that goes away ends the command quietly', async () => {
  await sidelog(['log', 'create', 'long']);
  await sidelog(['produce', 'long'], 'some text that is long enough\n'.repeat(20_000));
  for (const args of [['consume', 'long'], ['consume', 'long', '--format', 'json']]) {
    const child = spawnSidelog([...args, '--to', server.address]);
    let stderr = '';
    child.stderr!.on('data', (chunk: Buffer) => (stderr += chunk.toString()));
    child.stdout!.once('data', () => child.stdout!.destroy());
    assert.is(await exitOf(child), 0, stderr);
    assert.is(stderr, '');
  }
});

test('a full disk behind stdout is a failure', async () => {
  if (!skipUnless(process.platform === 'linux', 'there is no /dev/full')) return;
  const { code, stderr } = await run(['log', 'list', '--to', server.address], { stdio: ['ignore', openSync('/dev/full', 'w'), 'pipe'] });
  assert.is(code, 1);
  assert.match(stderr, /^sidelog: cannot write to stdout: ENOSPC/);
});

test('a file behind stdout gets every byte', async () => {
  const file = join(temporaryFolder(), 'out');
  const { code } = await run(['consume', 'long', '--to', server.address], { stdio: ['ignore', openSync(file, 'w'), 'pipe'] });
  assert.is(code, 0);
  assert.is(readFileSync(file, 'utf8'), 'some text that is long enough\n'.repeat(20_000));
});

test('the server dying in the middle of produce is exit code 1, with what was acked', async () => {
  const own = await serve();
  const producer = spawnSidelog(['produce', 'default', '--to', own.address, '--timeout', '1s']);
  let [stdout, stderr] = ['', ''];
  producer.stdout!.on('data', (chunk: Buffer) => (stdout += chunk.toString()));
  producer.stderr!.on('data', (chunk: Buffer) => (stderr += chunk.toString()));
  producer.stdin!.write('acked\n');
  const { connect } = await import('../../src/client/client.ts');
  const client = await connect({ address: own.address });
  const { records } = await client.fetch('default', { maxWaitMs: 10_000 });
  assert.is(records.length, 1);
  await client.close();
  await own.end('SIGKILL');
  producer.stdin!.write('never acked\n');
  assert.is(await exitOf(producer), 1);
  assert.match(stdout, '"records":1,');
  assert.match(stderr, /^sidelog: (TIMED_OUT|CONNECTION_LOST|CONNECT_FAILED).*; records stored before that: 1\n$/);
});

test('help is there for everything, on stdout, with exit code 0', async () => {
  const overview = await run(['help', '--all']);
  assert.is(overview.code, 0);
  assert.match(overview.stdout, 'exit codes: 0 done');
  const commands = [...overview.stdout.matchAll(/^ {2}([a-z]+(?: [a-z]+)?) {2,}/gm)].map((match) => match[1]!);
  assert.ok(commands.length >= 15, commands.join(', '));
  // One after the other, so that no process waits for the others within its time limit.
  const helps = [];
  for (const command of commands) helps.push(await run([...command.split(' '), '--help']));
  for (const [i, { code, stdout, stderr }] of helps.entries()) {
    assert.is(code, 0, stderr);
    assert.ok(stdout.startsWith(`usage: sidelog ${commands[i]}`), stdout);
  }
  assert.match(overview.stdout, /\n\nappend and read:\n {2}produce /);
  assert.match(helps[commands.indexOf('serve')]!.stdout, /\n\na cluster:\n {2}--bootstrap-expect .{1,79}\n {20,}\w/);
  assert.match((await run(['log', '--help'])).stdout, /^usage: sidelog log COMMAND/);
  assert.is((await run(['help', 'log', 'create'])).stdout, helps[commands.indexOf('log create')]!.stdout);
  const nothing = await run([]);
  assert.is(nothing.code, 2);
  assert.is(nothing.stdout, (await run(['--help'])).stdout);
  assert.match((await run(['--version'])).stdout, /^\d+\.\d+\.\d+\n$/);
});

test.run();
