// Pages and live readers over HTTP are refused, counted and ended as any other client is.
import { renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { run, serve } from '../support/in-process.ts';
import { endAll, temporaryFolder } from '../support/sidecar.ts';

const test = suite('access/withdrawn');
test.after.each(endAll);

const ROOT_RULE = 'p, root, *, admin\n';

async function guarded() {
  const cwd = temporaryFolder();
  const tokens: Record<string, string> = { stranger: 'sl_unknown' };
  for (const name of ['root', 'app'])
    tokens[name] = (await run(['token', 'create', name], { cwd })).stdout.trim();
  writeFileSync(join(cwd, 'policy'), `${ROOT_RULE}p, app, default, consume\n`);
  const server = await serve({
    ownProcess: true,
    cwd,
    args: ['--tokens', 'tokens.csv', '--policy', 'policy', '--no-local-identity'],
  });
  const get = (who: string, path: string) =>
    fetch(`http://${server.address}${path}`, { headers: { authorization: `Bearer ${tokens[who]}` } });
  return { cwd, server, get };
}

test('the refusal of a page says its reason, and is counted', async () => {
  const { get } = await guarded();
  assert.match(await (await get('stranger', '/status')).text(), 'this token is not known');
  for (const page of ['/status', '/metrics']) {
    assert.match(await (await get('app', page)).text(), `"app" has no permission for GET ${page}`);
  }
  assert.match(await (await get('root', '/metrics')).text(), 'sidelog_errors_total{code="FORBIDDEN"} 2');
});

const WITHDRAWALS: Record<string, (cwd: string) => unknown> = {
  token: (cwd) => run(['token', 'revoke', 'app'], { cwd }),
  permission(cwd) {
    writeFileSync(join(cwd, 'policy.new'), ROOT_RULE);
    renameSync(join(cwd, 'policy.new'), join(cwd, 'policy'));
  },
};

for (const [what, withdraw] of Object.entries(WITHDRAWALS)) {
  test(`a live reader that loses its ${what} is ended at once, though no record comes`, async () => {
    const { cwd, server, get } = await guarded();
    const events = await get('app', '/v1/stream/default?offset=-1&live=sse');
    assert.is(events.status, 200);
    let isEnded = false;
    const ending = events.text().then(() => (isEnded = true));
    await withdraw(cwd);
    server.child.kill('SIGHUP');
    // The server's answers are the clock: it ends the reader in the step in which it begins to refuse.
    while ((await get('app', '/v1/stream/default')).ok);
    for (let asked = 0; asked < 50 && !isEnded; asked++) await get('app', '/livez');
    assert.ok(isEnded);
    await ending;
  });
}

test.run();
