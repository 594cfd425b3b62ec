// deploy/docker/Dockerfile without Docker: what it copies is enough for the build, and what it runs works as process 1 of its
// user, with nothing to write to but /data.
import { spawn, spawnSync } from 'node:child_process';
import { chownSync, cpSync, readFileSync, symlinkSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { BUILT, exitOf, skipUnless, temporaryFolder, until } from '../support/sidecar.ts';

const test = suite('deploy/image');

const instructions = readFileSync('deploy/docker/Dockerfile', 'utf8').split('\n').filter((line) => /^[A-Z]+ /.test(line));

/** What follows the last instruction of this name. */
function given(name: string): string {
  return instructions.findLast((line) => line.startsWith(`${name} `))!.slice(name.length + 1);
}

const command = (text: string): string[] => JSON.parse(text.slice(text.indexOf('['))) as string[];

test('the build needs no file that is not copied', () => {
  const folder = temporaryFolder();
  const copied = instructions.filter((line) => line.startsWith('COPY ') && !line.includes('--from')).map((line) => line.split(' ').slice(1));
  const ignored = readFileSync('deploy/docker/Dockerfile.dockerignore', 'utf8').trim().split('\n');
  for (const words of copied) {
    const target = words.pop()!;
    for (const source of words) {
      assert.ok(ignored.includes(`!${source}`), `${source} is in the .dockerignore`);
      cpSync(source, target.endsWith('/') ? join(folder, target, source.split('/').at(-1)!) : join(folder, target), { recursive: true });
    }
  }
  symlinkSync(resolve('node_modules'), join(folder, 'node_modules'));
  const { status, stderr } = spawnSync(process.execPath, ['build.mjs'], { cwd: folder, encoding: 'utf8' });
  assert.is(status, 0, stderr);
});

/** Lays out the file system of the image in $ROOT, read-only, then becomes the command. */
const CONTAINER = `set -e
mount --make-rprivate /
mount -t tmpfs tmpfs "$ROOT"
cd "$ROOT"
mkdir -p usr etc proc dev data
for name in usr etc; do mount --bind /$name $name; mount -o remount,bind,ro $name; done
for name in bin sbin lib lib64; do [ ! -e /$name ] || ln -s usr/$name $name; done
mount -t tmpfs tmpfs usr/local/bin
cp "$BUILT" usr/local/bin/sidelog
cp "$HEALTH" usr/local/bin/sidelog-health
mount -t tmpfs tmpfs usr/local/lib
install -D "$LAUNCHER" usr/local/lib/sidelog/sidelog
ln -s ../../bin/sidelog usr/local/lib/sidelog/sidelog.cjs
touch usr/local/bin/node
mount --bind "$NODE" usr/local/bin/node
mount --rbind /dev dev
mount -t proc proc proc
mount --bind "$DATA" data
mount -o remount,ro usr/local/bin
mount -o remount,ro .
ip link set lo up
exec chroot --userspec="$OWNER" . env -i $VARIABLES PATH=/usr/local/bin:/usr/bin "$@"`;

test('it serves as its user with a read-only root, is found healthy, and stops in order', async () => {
  const hasRights = spawnSync('unshare', ['--mount', '--net', 'ip', 'link', 'set', 'lo', 'up']).status === 0;
  if (!skipUnless(hasRights, 'namespaces: needs root, unshare and ip')) return;
  const [folder, data, user] = [temporaryFolder(), temporaryFolder(), given('USER')];
  const [uid, gid] = user.split(':').map(Number) as [number, number];
  chownSync(data, uid, gid);
  const entry = command(given('ENTRYPOINT'));
  const child = spawn('unshare', ['--mount', '--net', '--pid', '--fork', '--kill-child', 'sh', '-c', CONTAINER, 'sh', ...entry, ...command(given('CMD'))], {
    env: { PATH: process.env['PATH'], ROOT: folder, DATA: data, OWNER: user, VARIABLES: given('ENV'), BUILT, HEALTH: resolve('dist/health.cjs'), LAUNCHER: resolve('dist/launcher.cjs'), NODE: process.execPath },
  });
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk: Buffer) => (output += chunk.toString('utf8')));
  try {
    await until(() => output.includes('"event":"ready"') || child.exitCode !== null, 20_000);
    assert.match(output, '"dataDir":"/data"');
    const [first] = readFileSync(`/proc/${child.pid}/task/${child.pid}/children`, 'utf8').split(' ');
    const inside = (args: readonly string[], input = ''): string => {
      const result = spawnSync('nsenter', ['--target', first!, '--mount', '--net', '--pid', '--root', '--wd', '--setuid', String(uid), '--setgid', String(gid), ...args], { input, encoding: 'utf8', env: { PATH: process.env['PATH'] } });
      assert.is(result.status, 0, result.stderr);
      return result.stdout;
    };
    inside(command(given('HEALTHCHECK')));
    inside([...entry, 'produce', 'default'], 'hello\n');
    assert.is(inside([...entry, 'consume', 'default']), 'hello\n');
    process.kill(Number(first), 'SIGTERM');
    assert.is(await exitOf(child), 0, output);
    assert.match(output, '"event":"stopped"');
  } finally {
    child.kill('SIGKILL');
  }
});

test.run();
