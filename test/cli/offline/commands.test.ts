// The offline commands as processes: after a kill, on a backup, and when root runs them for another user.
import {
  chmodSync,
  chownSync,
  cpSync,
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { withClient } from '../../support/clients.ts';
import { damageBatch, folderOf, loseEnd, segmentsOf } from '../../support/damaged-files.ts';
import { run, serve } from '../../support/in-process.ts';
import { canBeNobody, NOBODY } from '../../support/nobody.ts';
import {
  endAll,
  exitOf,
  type RunOptions,
  skipUnless,
  spawnSidelog,
  temporaryFolder,
  until,
} from '../../support/sidecar.ts';

const test = suite('cli/offline/commands');
test.after(endAll);

const fresh = (): string => join(temporaryFolder(), 'new');

/** The process sends itself `signal` right after it has created a file or folder whose path matches. */
function signalAt(pattern: RegExp, signal = 'SIGKILL'): RunOptions {
  const preload = join(temporaryFolder(), 'signal.cjs');
  writeFileSync(
    preload,
    `const fs = require('fs');
    const { open, openSync } = fs;
    const check = (path, flags) => flags === 'wx+' && ${pattern}.test(path) && process.kill(process.pid, '${signal}');
    fs.open = (path, flags, ...rest) => {
      const done = rest.pop();
      open(path, flags, ...rest, (...result) => (check(path, flags), done(...result)));
    };
    fs.openSync = (path, flags, mode) => [openSync(path, flags, mode), check(path, flags)][0];`,
  );
  return { env: { NODE_OPTIONS: `--require ${preload}` } };
}

async function exits(code: number | null, args: string[], options: RunOptions = {}): Promise<string> {
  const result = await run(args, options);
  assert.is(result.code, code, `${args.join(' ')}: ${result.stdout}${result.stderr}`);
  return result.stdout + result.stderr;
}

async function newBackup(args: string[] = []): Promise<{ backup: string; dataDir: string }> {
  const server = await serve({ args });
  await withClient(server.address, async (client) => {
    await client.logs.create('other');
    for (const value of ['first', 'second']) await client.produce('default', [{ value }]);
  });
  await server.end();
  const backup = fresh();
  await exits(0, ['backup', backup, '--data-dir', server.dataDir]);
  return { backup, dataDir: server.dataDir };
}

async function servedValues(dataDir: string, from = '0', options: RunOptions = {}): Promise<string> {
  const server = await serve({ dataDir, ...options });
  const values = await exits(0, ['consume', 'default', '--from', from, '--to', server.address]);
  await exits(0, ['produce', 'default', 'new', '--to', server.address]);
  await server.end();
  return values;
}

test('after a killed restore, everything names the restore, and the same command completes it', async () => {
  const { backup } = await newBackup();
  const dataDir = fresh();
  const restore = ['restore', backup, '--data-dir', dataDir];
  await exits(null, restore, signalAt(/\.seg$/));
  const advice = /"sidelog restore" has not finished there: run that command again/;
  const others = [
    ['serve', '--listen', '127.0.0.1:0'],
    ['serve', '--check'],
    ['verify'],
    ['recover'],
    ['backup', fresh()],
  ];
  for (const args of others) assert.match(await exits(1, [...args, '--data-dir', dataDir]), advice);

  cpSync(join(backup, 'node.json.copy'), join(dataDir, 'node.json'));
  assert.match(await serve({ dataDir }).catch(String), 'run that command with an empty directory');
  assert.match(await exits(2, restore), 'is not empty');
  rmSync(join(dataDir, 'node.json'));

  writeFileSync(join(dataDir, 'notes.txt'), '');
  await exits(0, restore);
  assert.equal(readdirSync(dataDir).sort(), ['logs', 'node.json', 'notes.txt']);
  assert.match(await exits(2, restore), 'a restore has already finished there');
  assert.is(await servedValues(dataDir), 'first\nsecond\n');
  assert.match(await exits(2, restore), 'nothing is overwritten: give a new folder');
});

test('a backup that still runs is left alone, and can be repeated once it is killed', async () => {
  const { dataDir } = await newBackup();
  const folder = fresh();
  const backup = ['backup', folder, '--data-dir', dataDir];
  const paused = spawnSidelog(backup, signalAt(/\.seg$/, 'SIGSTOP'));
  await until(() => existsSync(join(folder, 'logs')));
  assert.match(await exits(1, backup), 'is in use');
  paused.kill('SIGKILL');
  await exitOf(paused);
  assert.match(await exits(1, ['verify', '--data-dir', folder]), '"sidelog backup" has not finished');
  assert.match(
    await exits(2, ['restore', folder, '--data-dir', fresh()]),
    '"sidelog backup" has not finished',
  );
  await exits(0, backup);
  await exits(0, ['verify', '--data-dir', folder]);
});

test('verify names an accepted loss in a backup', async () => {
  const { dataDir } = await newBackup();
  const backup = fresh();
  damageBatch(dataDir, 'default', 'first', 'body');
  await exits(0, ['verify', '--data-dir', dataDir, '--accept-loss']);
  await exits(0, ['backup', backup, '--data-dir', dataDir]);
  assert.match(
    await exits(0, ['verify', '--data-dir', backup]),
    /is complete, and the damage above is a loss/,
  );
});

test('verify passes a backup exactly if restore accepts it, and never changes it', async () => {
  const { backup } = await newBackup();
  const changedMs = lstatSync(backup).mtimeMs;
  assert.match(await exits(0, ['verify', '--data-dir', backup]), /^the backup of .* is complete/m);
  assert.match(await exits(2, ['verify', '--data-dir', backup, '--accept-loss']), 'is a backup');
  assert.is(lstatSync(backup).mtimeMs, changedMs);

  const older = await newBackup();
  const changes: [(copy: string) => void, RegExp | null][] = [
    [(copy) => writeFileSync(segmentsOf(copy, 'default')[0]!.replace(/seg$/, 'idx'), 'junk'), null],
    [(copy) => damageBatch(copy, 'default', 'first', 'body'), /DAMAGE .*offsets/],
    [(copy) => rmSync(folderOf(copy, 'other'), { recursive: true }), /INCOMPLETE the folder of log "other"/],
    [(copy) => rmSync(segmentsOf(copy, 'default')[0]!), /INCOMPLETE log "default" does not end where/],
    [(copy) => cpSync(join(older.backup, 'backup.json'), join(copy, 'backup.json')), /INCOMPLETE/],
  ];
  for (const [change, finding] of changes) {
    const copy = fresh();
    cpSync(backup, copy, { recursive: true });
    change(copy);
    const code = finding === null ? 0 : 1;
    assert.match(await exits(code, ['verify', '--data-dir', copy]), finding ?? 'is complete');
    await exits(code, ['restore', copy, '--data-dir', fresh()]);
  }
});

function filesOfOthers(directory: string): string[] {
  return readdirSync(directory, { recursive: true, encoding: 'utf8' }).filter((path) => {
    const { uid, gid } = lstatSync(join(directory, path));
    return uid !== NOBODY || gid !== NOBODY;
  });
}

test('what root writes belongs to the owner of the directory, also after a kill', async () => {
  if (!skipUnless(canBeNobody, 'this needs root')) return;
  const secret = join(temporaryFolder(), 'secret');
  writeFileSync(secret, '5e'.repeat(32));
  const { backup } = await newBackup(['--cluster-secret-file', secret]);
  // The owner may enter neither the backup nor, for now, the parent of its own directory.
  const dataDir = fresh();
  mkdirSync(dataDir, 0o700);
  chownSync(dataDir, NOBODY, NOBODY);
  const killThenRepeat = async (file: RegExp, ...args: string[]): Promise<void> => {
    for (const [code, options] of [
      [null, signalAt(file)],
      [0, { ownProcess: true }],
    ] as const) {
      assert.not.match(await exits(code, [...args, '--data-dir', dataDir], options), 'belongs to root');
      assert.equal(filesOfOthers(dataDir), []);
    }
  };
  const served = (from = '0'): Promise<string> =>
    servedValues(dataDir, from, { uid: NOBODY, gid: NOBODY, env: { SIDELOG_CLUSTER_SECRET_FILE: secret } });
  await killThenRepeat(/\.seg$/, 'restore', backup);
  for (const folder of [dirname(dataDir), dirname(secret)]) chmodSync(folder, 0o755);
  assert.is(await served(), 'first\nsecond\n');

  loseEnd(dataDir, 'default');
  await killThenRepeat(/./, 'recover', '--accept-loss');
  assert.is(await served(), 'first\nsecond\nnew\n');
  damageBatch(dataDir, 'default', 'first', 'body');
  loseEnd(dataDir, 'default');
  await killThenRepeat(/./, 'verify', '--accept-loss');
  assert.is(await served('1'), 'second\nnew\nnew\n');

  chownSync(segmentsOf(dataDir, 'default')[0]!, 0, 0);
  const warning = /\.seg belongs to root.*chown -R 65534:65534/;
  assert.match(await exits(0, ['verify', '--data-dir', dataDir], { uid: 0 }), warning);
});

test.run();
