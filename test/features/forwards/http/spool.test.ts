// The spool and the control of forwards on one real server: over HTTP, in the client, and by command.
import { gzipSync } from 'node:zlib';
import { randomBytes } from 'node:crypto';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../../../src/client/client.ts';
import { run, serve } from '../../../support/in-process.ts';
import { endAll, freePort, skipUnless, until } from '../../../support/sidecar.ts';
import { hasTerminal, onTerminal } from '../../../support/terminal.ts';
import { ask, drained, fileWith, Receiver, recordsOf, statusOf } from './support.ts';

const test = suite('features/forwards/http/spool');

const SECRET = 'Zq7wXv1PmT4k';
const TRACE = `00-${'1'.repeat(32)}-${'2'.repeat(16)}-01`;
let server = null;
let client = null;
let open = null;
let locked = null;

test.before(async () => {
  [open, locked] = await Promise.all([Receiver.start(), Receiver.start()]);
  locked.refuseWith(401, `no such key: ${SECRET}`);
  const port = await freePort();
  const forward = {
    open: `${open.url}/base`,
    stuck: `${locked.url}/?key=${SECRET}`,
    // A spelling of its own log that the check at the start does not see.
    loop: `http://127.0.0.1:${port}/v1/spool/%6coop`,
  };
  const config = fileWith(JSON.stringify({ forward, logLevel: 'debug' }));
  server = await serve({ listen: `127.0.0.1:${port}`, args: ['--config', config] });
  client = await connect(server.address);
});
test.after(async () => {
  await client?.close();
  await endAll();
});

const post = (path, body = 'v', headers = {}) => ask(server, 'POST', path, body, headers);
const command = (...args) => run(['forward', ...args, '--to', server.address]);
const codeOf = (call) =>
  call.then(
    () => 'none',
    ({ code }) => code,
  );

test('a request arrives as it came, without its credentials', async () => {
  const body = gzipSync('{"a":1}');
  const kept = {
    'content-type': 'application/json',
    'content-encoding': 'gzip',
    traceparent: TRACE,
    'ce-id': '7',
  };
  const answer = await post('/v1/spool/open/v1/a%20b?x=1&y', body, {
    ...kept,
    cookie: 'c',
    'x-api-key': 'k',
  });
  assert.equal([answer.status, answer.text], [200, '{}']);
  const plain = await post('/v1/spool/open', '', {
    'content-type': 'application/x-protobuf',
    'content-encoding': 'br',
  });
  assert.equal([plain.status, plain.text], [200, '']);
  assert.is((await drained(server, 'open')).sent, 2);
  const [first, second] = open.requests;
  assert.equal(
    [first.url, first.body, second.url, second.body.length],
    ['/base/v1/a%20b?x=1&y', body, '/base', 0],
  );
  assert.equal({ ...first.headers, ...kept }, first.headers);
  assert.not.ok('cookie' in first.headers || 'x-api-key' in first.headers);
  await post('/v1/spool/default/p?q', 'v', { authorization: 'Basic eDp5', cookie: 'c' });
  const [{ headers }] = await recordsOf(server, 'default');
  assert.equal(headers.map(String), ['http-path,/p', 'http-query,q']);
});

test('what the spool refuses is not stored', async () => {
  await client.logs.create('soft', { durability: 'memory' });
  const before = (await statusOf(server, 'open')).end;
  const refusals = [
    [400, post('/v1/spool/open/a/../../b')],
    [400, post('/v1/spool/open/%2e%2e/b')],
    [400, post('/v1/spool/.open')],
    [403, post('/v1/spool/open', 'v', { origin: 'https://other.example' })],
    [404, post('/v1/spool/opem')],
    [405, ask(server, 'GET', '/v1/spool/open')],
    [409, post('/v1/spool/soft')],
    [413, post('/v1/spool/open', randomBytes(1 << 20))],
    [413, post('/v1/spool/open', Buffer.alloc(1 << 20), { 'content-encoding': 'br' })],
    [421, post('/v1/spool/open', 'v', { host: 'other.example' })],
  ];
  for (const [status, answer] of refusals) assert.is((await answer).status, status, (await answer).text);
  assert.is((await statusOf(server, 'open')).end, before);
});

test('a forward that comes back to its own log appends nothing, and says why', async () => {
  await post('/v1/spool/loop');
  await until(async () => /508.*forwarded to itself/.test((await statusOf(server, 'loop')).lastError));
  assert.is((await statusOf(server, 'loop')).end, 1);
});

test('a wait that times out is a failure everywhere, and says why', async () => {
  for (let i = 0; i < 8; i++) await post('/v1/spool/stuck', `r${i}`);
  await until(async () => (await statusOf(server, 'stuck')).state === 'retrying');
  const late = await ask(server, 'GET', '/v1/forwards/stuck/wait?timeout=50ms');
  assert.equal([late.status, late.json.behind, late.json.outcomeUnknown], [504, 8, false]);
  assert.is(await codeOf(client.forwards.wait('stuck', { timeoutMs: 50 })), 'TIMED_OUT');
  assert.is(await codeOf(client.forwards.wait('nothing')), 'POSITION_NOT_FOUND');
  const { code, stderr } = await command('wait', 'stuck', '--timeout', '50ms');
  assert.is(code, 1);
  assert.match(stderr, /^sidelog: timed out: forward stuck has 8 .*401.*\n$/);
});

test('the list is a table at a terminal and JSON in a pipe, and no secret shows anywhere', async () => {
  const { stdout } = await command('list');
  const rows = stdout
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
  assert.equal(
    rows.map(({ name, behind }) => `${name} ${behind}`),
    ['loop 1', 'open 0', 'stuck 8'],
  );
  const pages = await Promise.all(
    ['/v1/forwards', '/status', '/metrics'].map((path) => ask(server, 'GET', path)),
  );
  assert.equal(Object.keys(pages[0].json.forwards[0]), Object.keys(rows[0]));
  const shown = [stdout, server.output.stderr, ...pages.map(({ text }) => text)];
  assert.not.match(shown.join(), SECRET);
  if (!skipUnless(hasTerminal, 'it needs script')) return;
  const { screen } = await onTerminal(['forward', 'list', '--to', server.address]);
  assert.match(screen, /^stuck +stuck +(retrying|sending) +0 +8 +\d+s +0 +0 +http:/m);
  assert.match(screen, /^stuck: .*401.*no such key: \[hidden\]/m);
});

test('skip and move give up exactly the records that were named', async () => {
  assert.is((await post('/v1/forwards/stuck/skip', '{"offset":0}')).json.skipped, 0);
  assert.is((await post('/v1/forwards/stuck/skip', '{"offset":0}')).status, 409);
  assert.is((await post('/v1/forwards/stuck/skip?offset=0', '')).status, 400);
  assert.is((await client.forwards.skip('stuck', { discard: true })).skipped, 1);
  assert.is(JSON.parse((await command('skip', 'stuck')).stdout).skipped, 2);
  assert.match((await command('move', 'stuck', '4')).stderr, /never send 1 record; .*--yes/);
  assert.is((await command('move', 'stuck', '9', '--yes')).code, 1);
  assert.is(JSON.parse((await command('move', 'stuck', '4', '--yes')).stdout).position, 4);
  assert.is((await post('/v1/forwards/stuck/move', '{"offset":5}')).json.position, 5);
  assert.equal(
    (await recordsOf(server, 'stuck.dead')).map(({ value }) => value),
    ['r0', 'r2'],
  );
  const { dead, discarded, behind } = await client.forwards.status('stuck');
  assert.equal({ dead, discarded, behind }, { dead: 2, discarded: 3, behind: 3 });
  assert.is(await codeOf(client.forwards.newOrigin('stuck')), 'INVALID_ARGUMENT');
  assert.is((await command('forget', 'stuck', '--yes')).code, 1, 'it is still in the settings');
});

test('a position outlives its settings until it is forgotten, and permissions hold', async () => {
  await client.close();
  await server.end();
  const policy = fileWith('p, local, stuck, admin\np, local, loop, consume\n');
  const args = ['--policy', policy, '--forward', `open=${open.url}`];
  server = await serve({ dataDir: server.dataDir, args });
  const listed = async () => (await ask(server, 'GET', '/v1/forwards')).json.forwards.map(({ name }) => name);
  assert.equal(await listed(), ['loop', 'stuck']);
  assert.is((await post('/v1/spool/open')).status, 403);
  assert.is((await ask(server, 'DELETE', '/v1/forwards/loop')).status, 403);
  assert.match((await command('forget', 'stuck')).stderr, /3 records .*--yes/);
  assert.is((await command('forget', 'stuck', '--yes')).code, 0);
  assert.equal(await listed(), ['loop']);
});

test('a wrong target ends the start in one line, before anything is made', async () => {
  const wrong = [[`a=http://u:${SECRET}@a.example`], ['a', `https://u:${SECRET}@a.example`]];
  for (const words of wrong) {
    const { code, stderr } = await run(['serve', '--data-dir', '/proc/none', '--forward', ...words]);
    assert.is(code, 2);
    assert.match(stderr, /^sidelog: .*(unencrypted|one too many).*\n$/);
    assert.not.match(stderr, SECRET);
  }
});

test.run();
