// A crash can leave the directory of a new log without its first segment. That is not damage.
import { readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { run } from '../support/in-process.ts';
import { endAll, exitOf, serve, temporaryFolder } from '../support/sidecar.ts';

const test = suite('a crash while a log is being created');
test.after(endAll);

/** Kills the process when it creates a segment file, once the file `armed` exists. */
const CRASH = `const fs = require('fs');
for (const name of ['open', 'openSync']) {
  const real = fs[name];
  fs[name] = (path, ...rest) => {
    const isNewSegment = /\\.seg(\\.tmp)?$/.test(path) && !fs.existsSync(path);
    if (isNewSegment && fs.existsSync('armed')) process.kill(process.pid, 'SIGKILL');
    return real(path, ...rest);
  };
}`;

function crashOptions() {
  const cwd = temporaryFolder();
  writeFileSync(join(cwd, 'crash.cjs'), CRASH);
  const arm = () => writeFileSync(join(cwd, 'armed'), '');
  return { cwd, arm, env: { NODE_OPTIONS: '--require ./crash.cjs' }, dataDir: join(cwd, 'data') };
}

async function succeeds(args: string[], cwd: string): Promise<string> {
  const { code, stdout, stderr } = await run(args, { cwd });
  assert.is(code, 0, stdout + stderr);
  return stdout;
}

test('verify, backup and restore succeed, but still report a used log without segments', async () => {
  const options = crashOptions();
  const { cwd, dataDir } = options;
  const server = await serve(options);
  const [usedUid] = readdirSync(join(dataDir, 'logs'));
  await succeeds(['produce', 'default', 'kept', '--to', server.address], cwd);
  options.arm();
  await fetch(`http://${server.address}/v1/logs/half`, { method: 'PUT' }).catch(() => null);
  assert.is(await exitOf(server.child), null);

  assert.match(await succeeds(['verify'], cwd), /^half +records: 0/m);
  await succeeds(['backup', 'copy'], cwd);
  await succeeds(['restore', 'copy', '--data-dir', 'restored'], cwd);
  const { address } = await serve({ dataDir: join(cwd, 'restored') });
  assert.is(await succeeds(['consume', 'default', '--to', address], cwd), 'kept\n');
  await succeeds(['produce', 'half', 'new', '--to', address], cwd);
  assert.is(await succeeds(['consume', 'half', '--to', address], cwd), 'new\n');

  const generation = join(dataDir, 'logs', usedUid, '00000001');
  for (const name of readdirSync(generation)) rmSync(join(generation, name));
  const damaged = await run(['backup', 'second'], { cwd });
  assert.is(damaged.code, 1);
  assert.match(damaged.stderr, /log "default".*no segment file/);
});

test('verify and backup succeed after a crash in the very first startup', async () => {
  const options = crashOptions();
  options.arm();
  assert.match(await serve(options).catch(String), 'ended with null');
  assert.match(await succeeds(['verify'], options.cwd), /^default +records: 0/m);
  await succeeds(['backup', 'copy'], options.cwd);
});

test.run();
