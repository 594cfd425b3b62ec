// Runs the scenarios of a cluster's backup, and the command on the files of a node that lags.
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { LOGS } from '../../../src/node/logs/files.ts';
import { Settle } from '../../../src/wire/groups/groups.ts';
import { filesBelow } from '../../support/folder-copy.ts';
import { endAll, exitOf, run, spawnSidelog, temporaryFolder } from '../../support/sidecar.ts';
import { SimDisk } from '../../support/sim-disk.ts';
import { LONG_LAG_MS, SCENARIOS, Site } from './lagging-backups.ts';

const test = suite('node/backup/cluster');
test.after.each(endAll);

/** Writes the files of `n1` to a real directory. */
async function exportDirectory({ n1 }: Site): Promise<string> {
  const [root, disk] = [temporaryFolder(), new SimDisk()];
  disk.media = n1.disk.media;
  for (const path of [...(await filesBelow(disk, LOGS)).keys(), 'node.json']) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), disk.contents(path));
  }
  return root;
}

for (const [title, scenario] of SCENARIOS) test(title, scenario);

test('the command exits with 1 for a replica that stays behind, and that backup is not restored', async () => {
  const site = await Site.start(5);
  await site.createGroup('jobs', 'mail', { resultsMs: 3_600_000 });
  await site.runJob('mail', Settle.DONE);
  const earlier = join(temporaryFolder(), 'earlier');
  const warned = await run(['backup', earlier, '--data-dir', await exportDirectory(site)]);
  assert.is(warned.code, 0, warned.stderr);
  assert.match(warned.stderr, /^sidelog: warning: the backup cannot check the results/);

  await site.lag('jobs.mail.dead', LONG_LAG_MS);
  await site.runJob('mail', Settle.DEAD);
  const folder = join(temporaryFolder(), 'new');
  // The command takes longer than `run` allows.
  const child = spawnSidelog(['backup', folder, '--data-dir', await exportDirectory(site)]);
  const [code, stderr] = await Promise.all([exitOf(child), text(child.stderr!)]);
  assert.is(code, 1);
  assert.match(stderr, /waiting for up to 30 s.*"jobs.mail.dead" is behind/);
  const refused = await run(['restore', folder, '--data-dir', join(temporaryFolder(), 'data')]);
  assert.match(refused.stderr, /nothing was restored: .*"jobs.mail.dead" is behind/);
  assert.is((await run(['restore', earlier, '--data-dir', join(temporaryFolder(), 'data')])).code, 0);
});

test.run();
