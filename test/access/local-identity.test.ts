// Which clients on the server's own host have the identity `local` without a credential.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { type IncomingMessage, request, type RequestOptions } from 'node:http';
import { Socket } from 'node:net';
import { join } from 'node:path';
import { suite } from 'uvu';
import { connect } from '../../src/client/client.ts';
import { serve as embed } from '../../src/embedded.ts';
import { transportOf } from '../../src/tls/transport.ts';
import { connectTo, untilLogged } from '../kafka/support/server.ts';
import { run, serve } from '../support/in-process.ts';
import { BUILT, endAll, run as runProcess, type Server, temporaryFolder, until } from '../support/sidecar.ts';

const test = suite('access/local-identity');
const RECORDS = '/v1/logs/default/records';
const PROXIED = { 'x-forwarded-for': '203.0.113.9' };
const SQS = { 'x-amz-target': 'AmazonSQS.ListQueues', 'content-type': 'application/x-amz-json-1.0' };

test.after.each(endAll);

/** Resolves with the status and the body. */
async function ask({ port }: Server, path: string, options: RequestOptions = {}): Promise<string> {
  const sent = request({ host: '127.0.0.1', port, path, agent: false, ...options });
  sent.end(options.method === 'POST' ? '{}' : undefined);
  const [response] = (await once(sent, 'response')) as [IncomingMessage];
  return `${response.statusCode} ${Buffer.concat(await response.toArray())}`;
}

async function folderWithToken(): Promise<{ cwd: string; token: string }> {
  const cwd = temporaryFolder();
  return { cwd, token: (await run(['token', 'create', 'app'], { cwd })).stdout.trim() };
}

test('with tokens, loopback needs one on every interface, but probes do not', async () => {
  const { cwd, token } = await folderWithToken();
  const server = await serve({ cwd, args: ['--tokens', 'tokens.csv', '--kafka'] });
  assert.match(await ask(server, RECORDS), /^401 .*sidelog token create/);
  assert.match(await ask(server, '/v1/logs/default', { method: 'DELETE' }), /^401/);
  assert.match(await ask(server, '/v1/stream/default'), /^401/);
  assert.match(await ask(server, '/v1/spool/default', { method: 'POST' }), /^401/);
  assert.match(await ask(server, '/', { method: 'POST', headers: SQS }), /^40[13] .*sidelog token create/);
  for (const page of ['/metrics', '/status', '/events'])
    assert.match(await ask(server, page), /^403 .*token/);
  await assert.rejects(connect(server.address), /requires a token/);
  await assert.rejects((await connectTo(server)).fetch('default', 0));
  await untilLogged(server, 'kafka request refused', /must send a token/);

  for (const page of ['/', '/livez', '/readyz']) assert.match(await ask(server, page), /^200/);
  assert.equal((await run(['ready', '--to', server.address])).code, 0);
  const headers = { ...PROXIED, authorization: `Bearer ${token}` };
  assert.match(await ask(server, RECORDS, { headers }), /^200/);
});

test('a revoked token stops working on loopback', async () => {
  const { cwd, token } = await folderWithToken();
  const server = await serve({ cwd, args: ['--tokens', 'tokens.csv'] });
  const list = () => run(['log', 'list', '--to', server.address, `--token=${token}`]);
  assert.equal((await list()).code, 0);
  await run(['token', 'revoke', 'app'], { cwd });
  await until(() => server.output.stderr.includes('tokens renewed'));
  assert.match((await list()).stderr, /no longer valid/);
});

test('the Unix socket needs no token, unless the request was proxied', async () => {
  const { cwd } = await folderWithToken();
  const socketPath = join(cwd, 'socket');
  const server = await serve({ cwd, args: ['--tokens', 'tokens.csv', '--unix-socket', socketPath] });
  assert.equal((await run(['log', 'list', '--to', `unix:${socketPath}`])).code, 0);
  assert.match(await ask(server, RECORDS, { socketPath }), /^200/);
  assert.match(await ask(server, RECORDS, { socketPath, headers: PROXIED }), /^401/);
});

test('a socket without a remote address is not taken for the Unix socket', () => {
  assert.deepEqual(transportOf(new Socket()), { encrypted: false, local: false });
});

test('loopback needs no token while the policy names local', async () => {
  const { cwd } = await folderWithToken();
  writeFileSync(join(cwd, 'policy.csv'), 'p, readers, *, consume\ng, local, readers\n');
  const server = await serve({ cwd, args: ['--tokens', 'tokens.csv', '--policy', 'policy.csv'] });
  assert.equal((await run(['consume', 'default', '--to', server.address])).code, 0);
  assert.match(await ask(server, RECORDS), /^200/);
  assert.match(await ask(server, RECORDS, { headers: PROXIED }), /^401/);
  writeFileSync(join(cwd, 'policy.csv'), 'p, readers, *, consume\n');
  await until(() => server.output.stderr.includes('policy renewed'));
  assert.match(await ask(server, RECORDS), /^401/);
});

test('with certificates alone, only a proxied request needs one', async () => {
  const cwd = temporaryFolder();
  await run(['certs', 'init'], { cwd });
  const server = await serve({ cwd, args: ['--tls-dir', 'certs'] });
  assert.match(await ask(server, RECORDS), /^200/);
  for (const name of [
    'forwarded',
    'x-forwarded-for',
    'x-forwarded-host',
    'x-forwarded-proto',
    'x-real-ip',
    'via',
  ]) {
    const refusal = new RegExp(`^401 .*it has ${name}.*sidelog certs issue client`);
    assert.match(await ask(server, RECORDS, { headers: { [name]: 'x' } }), refusal);
  }
  assert.match(await ask(server, '/readyz', { headers: PROXIED }), /^200/);
});

test('a server without credentials serves a proxied request', async () => {
  assert.match(await ask(await serve(), RECORDS, { headers: PROXIED }), /^200/);
});

test('the app of sidelog run gets a token, unless it has its own or local is disabled', async () => {
  const { cwd, token } = await folderWithToken();
  const flags = ['--listen', '127.0.0.1:0', '--data-dir', 'data', '--tokens', 'tokens.csv'];
  const list = ['--', process.execPath, BUILT, 'log', 'list'];
  const listed = await runProcess(['run', ...flags, ...list], { cwd });
  assert.equal(listed.code, 0, listed.stderr);
  const refused = await runProcess(['run', ...flags, '--no-local-identity', ...list], { cwd });
  assert.match(refused.stderr, /requires a token/);
  const print = ['--', process.execPath, '-p', 'process.env.SIDELOG_TOKEN'];
  const own = await runProcess(['run', ...flags, ...print], { cwd, env: { SIDELOG_TOKEN: token } });
  assert.equal(own.stdout.trim(), token);
});

test('an embedded server with tokens gives its program a token', async () => {
  const { cwd } = await folderWithToken();
  const { address, token, stop } = await embed({
    dataDir: join(cwd, 'data'),
    tokens: join(cwd, 'tokens.csv'),
  });
  try {
    await assert.rejects(connect(address), /requires a token/);
    const client = await connect({ address, token });
    await client.produce('default', { value: 'a' });
    await client.close();
  } finally {
    await stop();
  }
});

test.run();
