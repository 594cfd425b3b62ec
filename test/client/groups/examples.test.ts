// The workers of examples/workers, against a real server that crashes once.
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../../src/client/client.ts';
import * as real from '../../support/sidecar.ts';

const test = suite('client/groups/examples');
test.after(real.endAll);

const mail = (to) => ({ value: JSON.stringify({ to }) });

async function check(program) {
  const listen = `127.0.0.1:${await real.freePort()}`;
  const server = await real.serve({ listen });
  const client = await connect({ address: listen, backoff: { maxMs: 50 } });
  const options = { program, env: { SIDELOG_TO: listen, no_proxy: '*' } };
  const describe = () => client.groups.describe('default', 'mail');

  const missing = await real.run(['default', 'mail'], options);
  assert.is(missing.code, 1);
  assert.match(missing.stderr, 'has no group mail');

  await client.groups.create('default', 'mail', { maxAttempts: 2, delayMs: 1 });
  await client.produce('default', [mail('ada'), { value: 'not JSON' }, { value: Buffer.from([255]) }]);
  const worker = real.spawnSidelog(['default', 'mail'], options);
  let printed = '';
  worker.stdout.on('data', (chunk) => (printed += chunk));
  await real.until(async () => (await describe()).backlog === 0);

  await server.end('SIGKILL');
  await real.serve({ listen, dataDir: server.dataDir });
  await client.produce('default', mail('grace'));
  await real.until(async () => (await describe()).waitingClaims === 1 && printed.includes('grace'));

  // Whether the signal or the record reaches it first, it must end without holding the record.
  worker.kill('SIGTERM');
  await client.produce('default', mail('linus'));
  assert.is(await real.exitOf(worker), 0);
  assert.match(printed, /^sent ada\nsent grace\n(sent linus\n)?$/);
  const { done, dead, held } = await describe();
  const left = (await client.claim('default', 'mail')).map(({ attempt }) => attempt);
  assert.equal([done, dead, held, left], printed.includes('linus') ? [3, 2, 0, []] : [2, 2, 0, [1]]);
  await client.close();
}

/** Against a stand-in that hands out one record, and says that its settlement came too late. */
async function checkWarning(program) {
  const records = [{ offset: 7, token: 't', ...mail('ada') }];
  const server = createServer(({ url }, response) => {
    const answer = url.includes('/claim') ? { records: records.splice(0) } : { outcomes: ['taken-over'] };
    response.end(JSON.stringify(answer));
  });
  await once(server.listen(0, '127.0.0.1').unref(), 'listening');
  const env = { SIDELOG_TO: `127.0.0.1:${server.address().port}`, no_proxy: '*' };
  const worker = real.spawnSidelog(['default', 'mail'], { program, env });
  let warned = '';
  worker.stderr.on('data', (chunk) => (warned += chunk));
  await real.until(() => /offset 7: taken-over.*lease/.test(warned)).finally(() => worker.kill('SIGKILL'));
  server.close();
}

test('the worker in Python', async () => {
  if (!real.skipUnless(real.hasProgram('python3'), 'it needs python3')) return;
  await check(['python3', '-B', 'examples/workers/worker.py']);
  await check(['python3', 'examples/workers/http/worker.py']);
  await checkWarning(['python3', 'examples/workers/http/worker.py']);
});

test('the worker in Go', async () => {
  if (!real.skipUnless(real.hasProgram('go'), 'it needs go')) return;
  const program = join(real.temporaryFolder(), 'worker');
  execFileSync('go', ['build', '-C', 'examples/workers', '-o', program, 'worker.go']);
  await check([program]);
  execFileSync('go', ['build', '-o', program, 'examples/workers/http/worker.go']);
  await check([program]);
  await checkWarning([program]);
});

test.run();
