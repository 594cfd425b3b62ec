// Signals that supervisors and log rotation send, and the message on a Node.js that is too old.
import { writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { canIsolate } from '../support/network.ts';
import { BUILT, endAll, run, serve, skipUnless, temporaryFolder, until } from '../support/sidecar.ts';

const test = suite('deploy/signals');
test.after(endAll);

function programAfter(code: string): string[] {
  const preload = join(temporaryFolder(), 'preload.cjs');
  writeFileSync(preload, code);
  return [process.execPath, '--require', preload, BUILT];
}

const serveWith = (program: string[]) =>
  run(['serve', '--listen', '127.0.0.1:0', '--exit-when-idle-after', '1s'], {
    program,
    cwd: temporaryFolder(),
  });

test('SIGUSR1 opens no debugger', async () => {
  for (const file of [BUILT, resolve('dist/launcher.cjs')]) {
    const server = await serve({ program: [process.execPath, '--inspect-port=0', file] });
    server.child.kill('SIGUSR1');
    server.child.kill('SIGUSR2');
    await until(() => server.output.stderr.includes('log level changed'));
    assert.is(await server.end(), 0);
    assert.not.match(server.output.stderr, 'Debugger');
  }
});

test('--inspect opens the debugger', async () => {
  const server = await serve({ program: [process.execPath, '--inspect=127.0.0.1:0', BUILT] });
  const [, address] = await until(() => /ws:\/\/([^/]+)/.exec(server.output.stderr));
  assert.is((await fetch(`http://${address}/json/version`)).status, 200);
});

test('process 1 ends if it got SIGTERM while the program was loading', async () => {
  if (!skipUnless(canIsolate(), 'namespaces need root and unshare')) return;
  const asFirst = ['unshare', '--pid', '--fork', '--kill-child', '--mount-proc'];
  const { code, stdout } = await serveWith([...asFirst, ...programAfter('process.kill(1)')]);
  assert.equal([code, stdout], [143, '']);
});

test('the server names the version of Node.js that it needs', async () => {
  const { code, stderr } = await serveWith(programAfter('delete process.getBuiltinModule'));
  assert.is(code, 1);
  assert.match(stderr, /^sidelog: this command needs Node.js 20.19.*\n$/);
});

test.run();
