// `sidelog token`, and clients that are known by a token.
import { appendFileSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../src/client/client.ts';
import { makeToken, parseTokens, tokenLine, Tokens } from '../../src/access/tokens.ts';
import { run, serve } from '../support/in-process.ts';
import { endAll, temporaryFolder, until } from '../support/sidecar.ts';
import type { Server } from '../support/sidecar.ts';

const test = suite('access/tokens');

test.after(endAll);

const folder = temporaryFolder();
const file = join(folder, 'tokens.csv');

async function create(...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await run(['token', 'create', ...args], { cwd: folder });
  assert.is(code, 0, stderr);
  return stdout.trim();
}

/** What `sidelog log list` says to a client with this token. */
async function listed(server: Server, token?: string): Promise<string> {
  const { code, stderr } = await run(['log', 'list', '--to', server.address], { env: token === undefined ? {} : { SIDELOG_TOKEN: token } });
  return code === 0 ? 'listed' : stderr;
}

test('only hashes are kept; a wrong, old or revoked token is none', () => {
  const bytes = (size: number): Buffer => Buffer.alloc(size, 7);
  const { secret, token } = makeToken('app', 1000, bytes);
  assert.match(secret, /^sl_(07){6}_/);
  const line = tokenLine(token);
  assert.not.match(line, secret.slice(16));
  const tokens = new Tokens(parseTokens(`# of the team\n\n${line}`));
  assert.is(tokens.find(secret, 999)!.name, 'app');
  assert.is(tokens.find(secret, 1000), null);
  for (const wrong of ['', 'x', `${secret}x`, secret.slice(0, -1), secret.replace(/.$/, 'A'), secret.replace('07', '08')]) assert.is(tokens.find(wrong, 0), null, wrong);
  assert.throws(() => parseTokens(`${line}${secret}`), (error: Error) => /^line 2 is not ID, NAME/.test(error.message) && !error.message.includes(secret));
});

test('a server takes tokens at once, over TCP and HTTP, and ends the connections of those that are taken back', async () => {
  const app = await create('app');
  const other = await create('other', '--valid-for', '90d');
  assert.is(statSync(file).mode & 0o777, 0o600);
  const server = await serve({ args: ['--tokens', file, '--no-local-identity'] });
  assert.is(await listed(server, app), 'listed');
  assert.match(await listed(server), /token/);
  assert.match(await listed(server, `${app.slice(0, -2)}xx`), 'not known, or no longer valid');

  const stream = `http://${server.address}/v1/stream/default`;
  const status = async (token?: string): Promise<number> => (await fetch(stream, token === undefined ? {} : { headers: { authorization: `Bearer ${token}` } })).status;
  assert.equal([await status(app), await status(), await status('sl_x')], [200, 401, 401]);

  const client = await connect({ address: server.address, token: app });
  const stays = await connect({ address: server.address, token: other });
  const reading = (async () => {
    for await (const _ of client.subscribe('default'));
  })().then(() => '', (error: Error) => error.message);
  const events = await fetch(`${stream}?offset=now&live=sse`, { headers: { authorization: `Bearer ${app}` } });
  const { stdout } = await run(['token', 'revoke', 'app'], { cwd: folder });
  assert.is((JSON.parse(stdout) as { client: string }).client, 'app');
  assert.match(await reading, 'this token is not known, or no longer valid');
  assert.match(await listed(server, app), 'not known, or no longer valid');
  await stays.produce('default', { value: 'for others' });
  assert.not.match(await events.text(), 'for others');
  await client.close().catch(() => undefined);
  await stays.close();

  const late = await create('late');
  await until(async () => (await listed(server, late)) === 'listed');
  appendFileSync(file, `${late}\n`);
  await until(() => server.output.stderr.includes('tokens not renewed'));
  assert.is(await server.end(), 0);
  const said = server.output.stderr + readFileSync(join(folder, 'tokens.csv'), 'utf8').replace(late, '');
  for (const secret of [app, other, late]) assert.not.match(said, secret.slice(16));
});

test('list shows whose they are; what is not there is named', async () => {
  const cwd = temporaryFolder();
  assert.match((await run(['token', 'list'], { cwd })).stderr, 'there is no tokens.csv; make a token with `sidelog token create CLIENT`');
  await run(['token', 'create', 'a', '--tokens', 't', '--valid-for', '2d'], { cwd });
  const { stdout } = await run(['token', 'list', '--tokens', 't'], { cwd });
  const { client, expired, expires } = JSON.parse(stdout) as Record<string, unknown>;
  assert.equal([client, expired], ['a', false]);
  assert.ok(Date.parse(expires as string) > Date.now() + 86_400_000);
  assert.match((await run(['token', 'revoke', 'b', '--tokens', 't'], { cwd })).stderr, 't has no token of "b"');
  const misnamed = await run(['token', 'create', 'a b', '--tokens', 't'], { cwd });
  assert.match(misnamed.stderr, 'sidelog: "a b" is not a name');
  assert.match((await run(['token', 'create', 'local', '--tokens', 't'], { cwd })).stderr, '"local" is kept for clients without');
});

test.run();
