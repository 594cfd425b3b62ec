// A request over HTTP that lacks its permission changes nothing, whatever its route.
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { request } from 'node:http';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { ask, Receiver } from '../features/forwards/http/support.ts';
import { run, serve } from '../support/in-process.ts';
import { endAll, type Server, temporaryFolder } from '../support/sidecar.ts';

const test = suite('access/permission-first');

const POLICY = 'p, local, *, admin\np, local, *, produce\np, local, *, consume\np, box*, hooks, produce\n';
const cwd = temporaryFolder();
let server: Server;
let asGuest: Record<string, string>;

test.before(async () => {
  const receiver = await Receiver.start();
  receiver.refuseWith(503);
  asGuest = { authorization: `Bearer ${(await run(['token', 'create', 'box1'], { cwd })).stdout.trim()}` };
  writeFileSync(join(cwd, 'policy.csv'), POLICY);
  const files = ['--tokens', 'tokens.csv', '--policy', 'policy.csv', '--audit-log', 'audit'];
  server = await serve({ cwd, args: [...files, '--forward', `hooks=${receiver.url}`] });
});
test.after(endAll);

/** Every method of every path that names a log. */
async function routesOf(log: string): Promise<string[][]> {
  const { paths } = (await ask(server, 'GET', '/v1/openapi.json')).json;
  return Object.entries<object>(paths)
    .filter(([path]) => path.includes('{log}'))
    .flatMap(([path, item]) => {
      const methods = Object.keys(item).filter((key) => /^(get|put|post|patch|delete)$/.test(key));
      return methods.map((method) => [method, path.replace('{log}', log).replace(/\{\w+\}/g, 'x')]);
    });
}

test('no route brings back a deleted log, or touches another, for a client without permission', async () => {
  assert.is((await ask(server, 'POST', '/v1/spool/hooks', 'unsent')).status, 200);
  const { logUid } = (await ask(server, 'GET', '/v1/logs/hooks')).json;
  assert.is((await ask(server, 'DELETE', '/v1/logs/hooks')).status, 204);
  const pages = ['/v1/logs', '/v1/logs/default', '/v1/logs/default/positions', '/v1/logs/default/groups'];
  const state = () => Promise.all(pages.map(async (page) => (await ask(server, 'GET', page)).text));
  const before = await state();
  const routes = [...(await routesOf('hooks')), ...(await routesOf('default'))];
  assert.ok(routes.length > 30);
  for (const [method, path] of routes) {
    const body = method === 'get' || method === 'delete' ? undefined : '{}';
    const { status } = await ask(server, method, path, body, asGuest);
    assert.ok(status === 403 || status === 400, `${method} ${path}: ${status}`);
  }
  assert.equal(await state(), before);
  assert.is((await run(['log', 'undelete', logUid, '--to', server.address])).code, 0);
});

test('an append is refused before its body is asked for', async () => {
  for (const path of ['/v1/spool/hooks', '/v1/stream/hooks', '/v1/logs/hooks/records']) {
    const headers = { ...asGuest, expect: '100-continue', 'content-length': 1000 };
    const sent = request({ port: server.port, host: '127.0.0.1', method: 'POST', path, headers });
    const [response] = await Promise.race([once(sent, 'response'), once(sent, 'continue')]);
    sent.on('error', () => undefined).destroy();
    assert.is(response?.statusCode, 403, path);
  }
});

test('a star in the name of a client is no pattern, and the start and the check say so', async () => {
  assert.match(server.output.stderr, /policy has a doubtful line.*line 4: .*box\*.* no pattern/);
  const { code, stderr } = await run(['policy', 'check', 'box1', 'produce', 'hooks'], { cwd });
  assert.is(code, 1);
  assert.match(stderr, /^sidelog: warning: policy.csv: line 4: "box\*" is no pattern.*g, USER, GROUP\n$/);
  writeFileSync(join(cwd, 'groups.csv'), 'p, fleet, hooks, produce\ng, *, fleet\n');
  const grouped = await run(['policy', 'check', 'box1', 'produce', 'hooks', '--policy', 'groups.csv'], {
    cwd,
  });
  assert.match(grouped.stderr, /line 2: "\*" is no pattern/);
});

test('the refused appends are in the audit log', async () => {
  await server.end();
  assert.match(readFileSync(join(cwd, 'audit'), 'utf8'), /"refused".*"box1".*"APPEND_STREAM","log":"hooks"/);
});

test.run();
