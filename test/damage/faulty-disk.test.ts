// The unreadable blocks of rounds.test.ts must reach a real server as errors of the disk.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { BUILT, endAll, run, serve } from '../support/sidecar.ts';
import { damageOf, readReplica } from './files.ts';

const test = suite('damage/faulty-disk');
test.after(endAll);

test('a marked block fails with EIO, and the checker of the files finds the damage', async () => {
  const server = await serve();
  const { dataDir, address } = server;
  await run(['produce', 'default', '--to', address], { input: 'x'.repeat(20_000) });
  await server.end();
  const [uid] = readdirSync(join(dataDir, 'logs')) as [string];
  const replica = readReplica(dataDir, uid)!;
  assert.is(damageOf(replica), '');
  const { path } = replica.segments[0]!;
  writeFileSync(path, readFileSync(path).fill('UNREADABLE BLOCK', 2 * 4096, 3 * 4096));
  assert.match(damageOf(readReplica(dataDir, uid)!), /^entry \d+ is damaged/);
  const program = [process.execPath, '--require', resolve('test/damage/faulty-disk.cjs'), BUILT];
  const { code, stdout } = await run(['verify', '--data-dir', dataDir], { program });
  assert.is(code, 1);
  assert.match(stdout, 'EIO');
});

test.run();
