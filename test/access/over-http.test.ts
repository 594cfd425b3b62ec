// Rights over HTTP: what a refusal says, what the audit log gets, and who reads on after a revocation.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { run, serve } from '../support/in-process.ts';
import { endAll, temporaryFolder, until } from '../support/sidecar.ts';

const test = suite('access/over-http');

test.after.each(endAll);

/** A server on which `root` may administer and produce, and `app` may consume. */
async function guarded() {
  const cwd = temporaryFolder();
  const tokens: Record<string, string> = {};
  for (const name of ['root', 'app']) tokens[name] = (await run(['token', 'create', name], { cwd })).stdout.trim();
  writeFileSync(join(cwd, 'policy'), 'p, root, *, admin\np, root, *, produce\np, app, default, consume\n');
  const files = Object.entries({ tokens: 'tokens.csv', policy: 'policy', 'audit-log': 'audit' }).flatMap(([flag, file]) => [`--${flag}`, join(cwd, file)]);
  const server = await serve({ args: [...files, '--no-local-identity'] });
  const ask = async (who: string, method: string, path: string, more = {}): Promise<string> => {
    const headers = { ...(who in tokens && { authorization: `Bearer ${tokens[who]}` }), ...more };
    const answer = await fetch(`http://${server.address}${path}`, { method, headers, ...(method === 'POST' && { body: 'news' }) });
    return `${answer.status} ${await answer.text()}`;
  };
  return { cwd, server, ask };
}

test('changes, refusals and strangers are in the audit log; a refusal names the right', async () => {
  const { cwd, server, ask } = await guarded();
  assert.match(await ask('app', 'GET', '/status'), /^403 .*consume or admin on \*/);
  assert.match(await ask('app', 'DELETE', '/v1/stream/default'), /^403 .*it needs admin/);
  assert.match(await ask('nobody', 'GET', '/v1/stream/default'), /^401/);
  const changes = ['$keyring/install', '$level?to=warn'].map((change) => `/v1/stream/${change}`);
  for (const path of changes) {
    assert.match(await ask('root', 'POST', path, { origin: 'http://evil.example' }), /^403/);
    assert.match(await ask('app', 'POST', path), /^403/);
    await ask('root', 'POST', path);
  }
  assert.match(await ask('root', 'GET', '/status'), /^200/);
  await server.end();
  const lines = readFileSync(join(cwd, 'audit'), 'utf8').trim().split('\n').map((line) => JSON.parse(line) as Record<string, string>);
  assert.equal(lines.map(({ event, subject, op }) => [event, subject, op].join(' ').trim()), [
    'refused app GET /status', 'refused app DELETE_LOG', 'not authenticated',
    ...changes.flatMap((path) => ['refused app', 'allowed root'].map((who) => `${who} POST ${path.split('?')[0]}`)),
  ]);
});

test('a long-poll that began before a revocation gets no record that came after it', async () => {
  const { cwd, ask } = await guarded();
  const waiting = ask('app', 'GET', '/v1/stream/default?offset=-1&live=long-poll');
  await run(['token', 'revoke', 'app'], { cwd });
  await until(async () => (await ask('app', 'GET', '/v1/stream/default')).startsWith('401'), 30_000);
  assert.match(await ask('root', 'POST', '/v1/stream/default'), /^204/);
  assert.not.match(await waiting, 'news');
});

test('a DELETE that names a part of a log deletes nothing', async () => {
  const stream = `http://${(await serve()).address}/v1/stream/default`;
  for (const part of ['buffer', 'offset=5']) assert.is((await fetch(`${stream}?${part}`, { method: 'DELETE' })).status, 400);
  assert.is((await fetch(stream)).status, 200);
});

test.run();
