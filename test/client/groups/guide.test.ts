// The guides to job queues, as a reader follows them: their commands in one shell, and then their programs.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import * as real from '../../support/sidecar.ts';

const test = suite('client/groups/guide');
test.after(real.endAll);

const NAMES = ['guides/workers', 'guides/failed-jobs', 'reference/groups'];
const PAGES = NAMES.map((name) => readFileSync(`docs/${name}.md`, 'utf8')).join('');

function blocksOf(language) {
  return [...PAGES.matchAll(new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\``, 'gms'))].map(([, block]) => block);
}

/** A comment shows what the command before it prints; … stands for anything. */
function patternOf(shown) {
  const parts = shown.split('…').map((part) => part.replace(/[$()*+.?[\\\]^{|}]/g, '\\$&'));
  return new RegExp(`^${parts.join('.*')}`, 'm');
}

/** A folder with the examples, in which `sidelog` is a command and a package. */
function readersFolder() {
  const folder = real.temporaryFolder();
  cpSync('examples/workers', folder, { recursive: true });
  symlinkSync(resolve('examples/clients/sidelog.py'), join(folder, 'sidelog.py'));
  writeFileSync(join(folder, 'sidelog'), `#!/bin/sh\nexec "${process.execPath}" "${real.BUILT}" "$@"\n`, {
    mode: 0o755,
  });
  mkdirSync(join(folder, 'node_modules/sidelog'), { recursive: true });
  symlinkSync(real.BUILT, join(folder, 'node_modules/sidelog/index.js'));
  return folder;
}

/** Resolves with its stdout. What it has left in the background is ended. */
async function runScript(script, cwd, env) {
  const shell = spawn('sh', ['-ec', script], { cwd, env: real.cleanEnvironment(env), detached: true });
  const output = { stdout: '', stderr: '' };
  for (const name of Object.keys(output)) shell[name].on('data', (chunk) => (output[name] += chunk));
  const end = () => process.kill(-shell.pid, 'SIGKILL');
  const timer = setTimeout(end, 120_000);
  const closed = once(shell, 'close');
  const code = await real.exitOf(shell);
  clearTimeout(timer);
  try {
    end();
  } catch {
    // It has left nothing.
  }
  await closed;
  assert.is(code, 0, output.stderr);
  return output.stdout;
}

test('the commands and programs of the guide print what it shows', async () => {
  if (!real.skipUnless(real.hasProgram('python3') && real.hasProgram('curl'), 'it needs python3 and curl'))
    return;
  const { address } = await real.serve();
  const cwd = readersFolder();
  const env = { SIDELOG_TO: address, PATH: `${cwd}:${process.env.PATH}`, no_proxy: '*' };
  const commands = blocksOf('sh').join('');
  const script = commands.replaceAll('localhost:8400', address).replace(/\b8000\b/g, await real.freePort());
  const printed = await runScript(script, cwd, env);
  let rest = printed;
  for (const [, shown] of commands.matchAll(/^# (.*)/gm)) {
    const found = patternOf(shown).exec(rest);
    assert.ok(found, `${shown}\nis not in\n${rest}`);
    rest = rest.slice(found.index + found[0].length);
  }
  assert.equal(printed.match(/sent user-\d/g).sort(), ['sent user-1', 'sent user-2', 'sent user-3']);

  const [worker, byHand] = blocksOf('js').map((source, i) => {
    writeFileSync(join(cwd, `${i}.mjs`), source);
    return { cwd, env, program: [process.execPath, `${i}.mjs`] };
  });
  const { stdout, stderr } = await real.run([], byHand);
  assert.is(stdout, '0 ok\n1 ok\n2 ok\n3 ok\n', stderr);
  const child = real.spawnSidelog([], worker);
  let said = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (said += chunk));
  await real.until(
    () => said.includes('welcome, user-3 (attempt 1)') && said.includes('the job has no user'),
  );
  child.kill('SIGTERM');
  assert.is(await real.exitOf(child), 0);
});

test.run();
