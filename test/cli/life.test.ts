// A sidecar's life beside its app: it starts first and ends with it.
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../src/client/client.ts';
import { BUILT, endAll, exitOf, run, serve, skipUnless, spawnSidelog, temporaryFolder, until } from '../support/sidecar.ts';
import { shell } from '../support/shell.ts';
import { hasTerminal, onTerminal } from '../support/terminal.ts';

const test = suite('cli/life');

test.after(endAll);

const SIDELOG = shell`${process.execPath} ${BUILT}`;

/** Arguments that run a shell script beside a sidecar. */
const beside = (script: string, ...options: string[]): string[] => (
  ['run', '--data-dir', temporaryFolder(), '--listen', '127.0.0.1:0', ...options, '--', 'sh', '-c', script]
);

/** The last line of the log. */
const report = (stderr: string): unknown => JSON.parse(stderr.trim().split('\n').at(-1)!);

test('the app finds the sidecar, and its exit code is returned', async () => {
  const { code, stdout, stderr } = await run(beside(`echo hi | ${SIDELOG} produce default > /dev/null && ${SIDELOG} consume --help | head -n 1; exit 7`));
  assert.is(code, 7, stderr);
  assert.match(stdout, /^usage: sidelog consume/);
  const { event, records, behind } = report(stderr) as Record<string, unknown>;
  assert.equal([event, records, behind], ['stopped', 1, []]);
});

test('after the app has ended, readers go on until they have everything', async () => {
  const child = spawnSidelog(beside(`echo hi | ${SIDELOG} produce default > /dev/null; ${SIDELOG} position put default reader 0 > /dev/null; echo $SIDELOG_TO; exit 5`, '--drain', '1h'));
  const [address] = (await once(createInterface(child.stdout!), 'line')) as [string];
  const client = await connect(address);
  await client.positions.put('default', 'reader', 1);
  await client.close();
  assert.is(await exitOf(child), 5);
});

test('readers that do not come are named at the end', async () => {
  const { stderr } = await run(beside(`echo hi | ${SIDELOG} produce default; ${SIDELOG} position put default reader 0`, '--drain', '0'));
  assert.equal((report(stderr) as Record<string, unknown>)['behind'], [{ log: 'default', position: 'reader', offset: 0, lag: 1 }]);
});

test('SIGTERM is passed on, and the app decides what to do', async () => {
  const child = spawnSidelog(beside('trap "exit 9" TERM; echo up; while :; do sleep 0.02; done'));
  await once(child.stdout!, 'data');
  child.kill('SIGTERM');
  assert.is(await exitOf(child), 9);
});

test("a terminal's Ctrl-C reaches the app once", async () => {
  if (!skipUnless(hasTerminal, 'needs script(1) for a terminal')) return;
  const app = join(temporaryFolder(), 'app.sh');
  // Short sleeps, because the signal may come before the first one has begun.
  const awaitSignal = 'i=0; while [ $n -eq 0 ] && [ $i -lt 600 ]; do sleep 0.1; i=$((i+1)); done';
  const countSignals = "n=0; trap 'n=$((n+1))' INT";
  writeFileSync(app, `${countSignals}; printf 'go on? [y/N] '; ${awaitSignal}; sleep 0.3; echo signals: $n; exit 4\n`);
  const { code, screen } = await onTerminal(['run', '--data-dir', temporaryFolder(), '--listen', '127.0.0.1:0', '--log-level', 'error', '--', 'sh', app], '\x03');
  assert.match(screen, /signals: 1\n/);
  assert.is(code, 4, screen);
});

test('a program that is missing is said in one line', async () => {
  const { code, stderr } = await run(['run', '--data-dir', temporaryFolder(), '--listen', '127.0.0.1:0', '--', 'no-such-program']);
  assert.is(code, 127);
  assert.match(stderr, /sidelog: cannot run no-such-program: /);
});

test('without clients it ends by itself, and a client keeps it', async () => {
  const server = await serve({ args: ['--exit-when-idle-after', '300ms'] });
  const client = await connect(server.address);
  for (let asked = 0; asked < 3; asked++) {
    await fetch(`http://${server.address}/readyz`);
    await new Promise((done) => setTimeout(done, 200));
  }
  assert.is(server.child.exitCode, null);
  await client.close();
  assert.is(await exitOf(server.child), 0);
  assert.match(server.output.stderr, /no client was there/);
});

test('it ends when the process that started it is gone', async () => {
  const folder = temporaryFolder();
  const outer = spawnSidelog(['run', '--data-dir', `${folder}/a`, '--listen', '127.0.0.1:0', '--', process.execPath, BUILT, 'serve', '--data-dir', `${folder}/b`, '--listen', '127.0.0.1:0', '--exit-with-parent']);
  const [ready] = (await once(createInterface(outer.stdout!), 'line')) as [string];
  const { address } = JSON.parse(ready) as { address: string };
  outer.kill('SIGKILL');
  await until(() => fetch(`http://${address}/livez`).then(() => false, () => true));
});

test('status --wait waits for a server that is not there yet', async () => {
  const first = await serve();
  await first.end();
  const waiting = run(['status', '--wait', '30s', '--to', first.address]);
  const server = await serve({ listen: first.address });
  assert.is((await waiting).code, 0);
  await server.end();
  assert.is((await run(['status', '--wait', '100ms', '--to', first.address])).code, 3);
});

test.run();
