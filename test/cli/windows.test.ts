// What the program does when `process.platform` says Windows. No test runs on Windows itself.
import { readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { BUILT, endAll, freePort, run, serve, temporaryFolder } from '../support/sidecar.ts';

const test = suite('cli/windows');

test.after(endAll);

const preload = join(temporaryFolder(), 'windows.cjs');
writeFileSync(
  preload,
  `Object.defineProperty(process, 'platform', { value: 'win32' });
  for (const name of ['getuid', 'geteuid', 'getgid', 'getegid', 'getgroups']) delete process[name];`,
);
const node = [process.execPath, '--require', preload];
const program = [...node, BUILT];

test('each way to start a server says in one line that it cannot, and writes nothing', async () => {
  const port = String(await freePort(3));
  const listen = ['--listen', '127.0.0.1:0'];
  const embedded = `require(${JSON.stringify(BUILT)}).serve().catch(({ message }) => {
    console.error('sidelog: ' + message);
    process.exitCode = 1;
  })`;
  const starts = [
    [...program, 'serve', ...listen],
    [...program, 'run', ...listen, '--', 'true'],
    [...program, 'playground', '--port', port],
    [...node, '--eval', embedded],
  ];
  for (const start of starts) {
    const cwd = temporaryFolder();
    const { code, stderr } = await run([], { program: start, cwd });
    assert.match(stderr, /^sidelog: the server does not run on Windows: start it in WSL 2 [^\n]*\n$/);
    assert.is(code, 1);
    assert.equal(readdirSync(cwd), []);
  }
});

test('the commands reach a server elsewhere, and make certificates', async () => {
  const { address } = await serve();
  const options = { program, cwd: temporaryFolder(), env: { SIDELOG_TO: address } };
  assert.is((await run(['produce', 'default'], { ...options, input: 'hello\n' })).code, 0);
  assert.is((await run(['consume', 'default'], options)).stdout, 'hello\n');
  assert.is((await run(['status'], options)).code, 0);
  assert.is((await run(['certs', 'init'], options)).code, 0);
});

test.run();
