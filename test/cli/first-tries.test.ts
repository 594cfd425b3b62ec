// What people type first: a dash for stdin, a negative number, an address in any form.
import { statfsSync } from 'node:fs';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../src/client/client.ts';
import { run, serve } from '../support/in-process.ts';
import { endAll, type Server, skipUnless, temporaryFolder } from '../support/sidecar.ts';
import { hasTerminal, onTerminal } from '../support/terminal.ts';

const test = suite('cli/first-tries');
let server: Server;

test.before(async () => {
  server = await serve();
});
test.after(endAll);
test.after.each(() => {
  delete process.env.SIDELOG_TO;
});

test('a lone dash reads stdin, and after two dashes it is a value', async () => {
  const options = { input: 'a\nb\n', env: { SIDELOG_TO: server.address } };
  await run(['produce', 'default', '-'], options);
  await run(['produce', 'default', '--', '-'], options);
  assert.is((await run(['consume', 'default'], options)).stdout, 'a\nb\n-\n');
});

test('a negative number is told where to go', async () => {
  assert.match((await run(['produce', 'default', '-52'])).stderr, 'after two dashes: -- -52');
});

test('a bad --to lists every form', async () => {
  assert.match((await run(['status', '--to', 'a:b'])).stderr, /HOST:PORT, HOST, PORT, .* or a URL/);
});

test('the client takes the forms of the command line from SIDELOG_TO, but not as an option', async () => {
  const port = server.address.split(':')[1];
  for (const form of [port, `http://${server.address}/`, `sidelog://localhost:${port},:${port}`]) {
    process.env.SIDELOG_TO = form;
    const client = await connect();
    assert.is((await client.logs.describe('default')).log, 'default');
    await client.close();
  }
  assert.instance(await connect(port).catch((error) => error), TypeError);
});

test('https in SIDELOG_TO never falls back to plaintext', async () => {
  process.env.SIDELOG_TO = `https://${server.address}`;
  assert.is((await connect({ connectTimeoutMs: 300 }).catch((error) => error)).code, 'CONNECT_FAILED');
});

test('a full disk gets a remedy, no doubt about the outcome, and no empty progress line', async () => {
  const { blocks, bsize } = statfsSync(temporaryFolder());
  const full = await serve({ args: ['--reserve', `${blocks * bsize - 4096}B`] });
  const args = ['produce', 'default', 'x', '--timeout', '700ms', '--to', full.address];
  const { code, stderr } = await run(args);
  assert.is(code, 1);
  assert.match(stderr, /TIMED_OUT: .*disk is nearly full.*free some space/);
  assert.not.match(stderr, 'taken effect');
  if (skipUnless(hasTerminal, 'no terminal')) assert.not.match((await onTerminal(args)).screen, '0 B/s');
});

test.run();
