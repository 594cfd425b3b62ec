// The program inside a test's process must behave as it does in its own, and must leave that process unchanged.
import { readdirSync } from 'node:fs';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { run, serve } from '../support/in-process.ts';
import { endAll, temporaryFolder } from '../support/sidecar.ts';

const test = suite('runner/in-process');
test.after.each(endAll);

const failureOf = (promise: Promise<unknown>): Promise<string> => promise.then(() => 'no failure', String);

test('a command has the same output and exit code as in its own process', async () => {
  const { address } = await serve();
  const env = { SIDELOG_TO: address };
  const input = Buffer.from([0x61, 0xff, 0x0a]);
  assert.is((await run(['produce', 'default'], { env, input })).code, 0);
  assert.equal((await run(['consume', 'default'], { env })).bytes, input);
  for (const args of [
    ['consume', 'default'],
    ['consume', 'missing'],
    ['consume', '--wrong'],
  ]) {
    assert.equal(await run(args, { env }), await run(args, { env, ownProcess: true }));
  }
});

test('concurrent commands each have their working directory', async () => {
  const before = process.cwd();
  const folders = [temporaryFolder(), temporaryFolder()];
  await Promise.all(folders.map((cwd) => run(['token', 'create', 'app'], { cwd })));
  for (const folder of folders) assert.equal(readdirSync(folder), ['tokens.csv']);
  assert.is(process.cwd(), before);
});

test('a server that cannot start rejects with its exit code and its stderr', async () => {
  const { dataDir } = await serve();
  assert.match(await failureOf(serve({ dataDir })), /ended with 1: .*in use/s);
  assert.match(await failureOf(serve({ args: ['--max-batch', 'x'] })), /ended with 2: .*--max-batch/s);
});

test('each server has its own log, and endAll stops all of them', async () => {
  const servers = await Promise.all([serve(), serve()]);
  await endAll();
  for (const { output, address } of servers) {
    const lines = output.stderr.trim().split('\n');
    const events = lines.map((line) => JSON.parse(line)).filter(({ level }) => level === 'info');
    assert.equal(
      events.map(({ event }) => event),
      ['started', 'stopping', 'stopped'],
    );
    assert.is(events[0].address, address);
  }
});

test('the program changes neither the handlers nor the title of this process', async () => {
  const state = () => [process.title, process.eventNames().filter((name) => name !== 'exit')];
  const before = state();
  const { address } = await serve();
  await run(['status', '--to', address, '--token', 'secret']);
  assert.equal(state(), before);
});

test('a kill needs a real process, which an option that only a process has also selects', async () => {
  const hosted = await serve();
  assert.throws(() => hosted.pid, /pid needs a real process/);
  assert.throws(() => hosted.child, /child needs a real process/);
  assert.match(await failureOf(hosted.end('SIGKILL')), 'SIGKILL needs a real process');
  const real = await serve({ cwd: temporaryFolder() });
  assert.is(await real.end('SIGKILL'), null);
});

test.run();
