// Keys and tokens in the hands of a person who slips, on a host that fails.
import { spawn, spawnSync } from 'node:child_process';
import { chmodSync, chownSync, existsSync, readFileSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { run, serve } from '../support/in-process.ts';
import { BUILT, endAll, hasProgram, skipUnless, temporaryFolder, until } from '../support/sidecar.ts';

const test = suite('access/slips');
const onLinux = skipUnless(existsSync('/proc/self') && hasProgram('prlimit'), 'tokens and the host: there is no /proc or no prlimit') ? test : test.skip;

test.after(endAll);

const create = async (cwd: string): Promise<string> => (await run(['token', 'create', 'app'], { cwd })).stdout.trim();

test('a key or token in the wrong place is not repeated in the error', async () => {
  const cwd = temporaryFolder();
  await run(['certs', 'init'], { cwd });
  const key = readFileSync(join(cwd, 'certs/server-key.pem'), 'utf8');
  for (const command of ['serve', 'status']) {
    const { stderr } = await run([command, '--tls-cert', 'certs/server.pem'], { cwd, env: { SIDELOG_TLS_KEY: key } });
    assert.match(stderr, /^sidelog: --tls-key \[a key, not the name of its file\].*\n$/);
  }
  const token = await create(cwd);
  const { stderr } = await run(['token', 'list', '--tokens', token], { cwd });
  assert.match(stderr, `there is no ${token.slice(0, 16)}…;`);
});

test('a token that was found somewhere is revoked as it is', async () => {
  const cwd = temporaryFolder();
  const token = await create(cwd);
  assert.match((await run(['token', 'revoke', token], { cwd })).stdout, '"client":"app"');
});

test('a revocation reaches the server: its file keeps owner and mode, also behind a link', async () => {
  const cwd = temporaryFolder();
  const file = join(cwd, 'tokens.csv');
  await create(cwd);
  chmodSync(file, 0o640);
  if (process.getuid!() === 0) chownSync(file, 1234, 1234);
  symlinkSync(file, join(cwd, 'link'));
  const before = statSync(file);
  await run(['token', 'revoke', 'app', '--tokens', 'link'], { cwd });
  const { mode, uid, gid } = statSync(file);
  assert.equal([mode, uid, gid], [before.mode, before.uid, before.gid]);
  assert.match(readFileSync(file, 'utf8'), /^# revoked [0-9a-f]{64} \d{4}-\d\d-\d\d\n$/);
});

onLinux('a token that finds no room leaves no half line, with which no server would start', () => {
  const cwd = temporaryFolder();
  writeFileSync(join(cwd, 'tokens.csv'), '# ours\n');
  const { status } = spawnSync('prlimit', ['--fsize=30', process.execPath, BUILT, 'token', 'create', 'app'], { cwd });
  assert.equal([status, readFileSync(join(cwd, 'tokens.csv'), 'utf8')], [1, '# ours\n']);
});

onLinux('--token does not stay in the list of processes', async () => {
  const { address } = await serve();
  const child = spawn(process.execPath, [BUILT, 'consume', 'default', '--follow', '--to', address, '--token', 'hush'], { stdio: 'ignore' });
  try {
    await until(() => /^sidelog consume\0*$/.test(readFileSync(`/proc/${child.pid}/cmdline`, 'utf8')), 30_000);
  } finally {
    child.kill('SIGKILL');
  }
});

test.run();
