// A command that is killed leaves none of the programs running that it has started.
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import {
  run,
  type Server,
  serve,
  skipUnless,
  spawnSidelog,
  temporaryFolder,
  until,
} from '../support/sidecar.ts';

const test = suite('cli/orphans');
let server: Server;

/** Each process of a command inherits its stdout, so that pipe closes only when all of them have ended. */
function start(args: string[], cwd = temporaryFolder()) {
  const child = spawnSidelog([args[0]!, '--to', server.address, ...args.slice(1)], { cwd });
  let output = '';
  child.stdout!.on('data', (chunk) => (output += chunk));
  return {
    child,
    prints: (pattern: RegExp) => until(() => pattern.test(output), 30_000),
    allEnded: () => until(() => child.stdout!.closed, 20_000),
  };
}

async function startWorker(group: string, script: string) {
  assert.is((await run(['group', 'create', 'default', group, '--to', server.address])).code, 0);
  return start(['work', 'default', group, '--parallel', '2', '--', 'sh', '-c', script]);
}

test.before(async () => {
  server = await serve();
  await run(['produce', 'default', '--to', server.address], { input: 'a\nb\n' });
});
test.after(() => server.end());

test('the commands of a killed worker get SIGTERM, and their children end even if they ignore it', async () => {
  const script = `(trap '' TERM; echo ready; exec sleep 60) & trap 'echo terminated' TERM; wait; wait`;
  const worker = await startWorker('killed', `exec 2>/dev/null; ${script}`);
  await worker.prints(/ready\nready/);
  worker.child.kill('SIGKILL');
  await worker.allEnded();
  await worker.prints(/terminated/);
});

test('a command that starts just before the worker dies is stopped', async () => {
  if (!skipUnless(process.platform === 'linux', 'the command is found through /proc')) return;
  await (await startWorker('early', 'kill -9 $PPID; sleep 60; sleep 1')).allEnded();
});

test('a killed worker does not stop what a successful command has left in the background', async () => {
  const folder = temporaryFolder();
  const background = '(for i in $(seq 300); do [ -e go ] && break; sleep 0.1; done; echo alive > after)';
  const script = `if [ "$(cat)" = a ]; then ${background} >/dev/null 2>&1 & else trap '' TERM; echo ready; sleep 60; fi`;
  assert.is((await run(['group', 'create', 'default', 'daemon', '--to', server.address])).code, 0);
  const worker = start(['work', 'default', 'daemon', '--', 'sh', '-c', script], folder);
  await worker.prints(/ready/);
  worker.child.kill('SIGKILL');
  await worker.allEnded();
  writeFileSync(join(folder, 'go'), '');
  await until(() => existsSync(join(folder, 'after')));
});

for (const signal of ['SIGKILL', 'SIGTERM'] as const) {
  test(`consume --exec leaves no part of a pipeline running after ${signal}`, async () => {
    const command = `(trap '' TERM; echo ready; exec sleep 60) | cat`;
    const consumer = start(['consume', 'default', '--position', signal, '--exec', `sleep 60 & ${command}`]);
    await consumer.prints(/ready/);
    consumer.child.kill(signal);
    await consumer.allEnded();
  });
}

test.run();
