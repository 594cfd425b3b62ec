// `sidelog verify` tells a replica that was never begun from one that has lost its segments.
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { decodeDescriptor, encodeDescriptor } from '../../src/replica/settings.ts';
import { run, serve } from '../support/in-process.ts';
import { endAll } from '../support/sidecar.ts';

const test = suite('cli/verify-new-replica');

test.after(endAll);

/** Makes the folder of a replica that waits to be added to its group, as it is before its first opening. */
function makeEmpty(dataDir, descriptor) {
  const folder = join(dataDir, 'logs', descriptor.uid);
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(join(folder, '00000001'), { recursive: true });
  writeFileSync(join(folder, 'CURRENT'), '00000001\n');
  writeFileSync(join(folder, 'log.json'), encodeDescriptor({ ...descriptor, voters: [] }));
}

test('a folder without segments is damage only if its replica has taken part in a term', async () => {
  const server = await serve();
  await server.end();
  const { dataDir } = server;
  const [uid] = readdirSync(join(dataDir, 'logs'));
  const used = decodeDescriptor(readFileSync(join(dataDir, 'logs', uid, 'log.json')));
  makeEmpty(dataDir, { ...used, name: 'new', uid: 'ab'.repeat(16) });
  const fresh = await run(['verify', '--data-dir', dataDir]);
  assert.is(fresh.code, 0, fresh.stdout);
  makeEmpty(dataDir, used);
  const lost = await run(['verify', '--data-dir', dataDir]);
  assert.is(lost.code, 1);
  assert.match(lost.stdout, `logs/${uid}/00000001 at byte 0: no segment file`);
});

test.run();
