// Runs the scenarios of a cluster's backup, and the command on the files of a node that lags.
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Settle } from '../../../src/wire/groups/groups.ts';
import { endAll, exitOf, run, spawnSidelog, temporaryFolder } from '../../support/sidecar.ts';
import { exportDirectory } from './export-directory.ts';
import { LONG_LAG_MS, SCENARIOS, Site } from './lagging-backups.ts';

const test = suite('node/backup/cluster');
test.after.each(endAll);

for (const [title, scenario] of SCENARIOS) test(title, scenario);

test('the command exits with 1 for a replica that stays behind, and that backup is not restored', async () => {
  const site = await Site.start(5);
  await site.createGroup('jobs', 'mail', { resultsMs: 3_600_000 });
  await site.runJob('mail', Settle.DONE);
  const earlier = join(temporaryFolder(), 'earlier');
  const warned = await run(['backup', earlier, '--data-dir', await exportDirectory(site.n1)]);
  assert.is(warned.code, 0, warned.stderr);
  assert.match(warned.stderr, /^sidelog: warning: the backup cannot check the results/);

  await site.lag('jobs.mail.dead', LONG_LAG_MS);
  await site.runJob('mail', Settle.DEAD);
  const folder = join(temporaryFolder(), 'new');
  // The command takes longer than `run` allows.
  const child = spawnSidelog(['backup', folder, '--data-dir', await exportDirectory(site.n1)]);
  const [code, stderr] = await Promise.all([exitOf(child), text(child.stderr!)]);
  assert.is(code, 1);
  assert.match(stderr, /waiting for up to 30 s.*"jobs.mail.dead" is behind/);
  const refused = await run(['restore', folder, '--data-dir', join(temporaryFolder(), 'data')]);
  assert.match(refused.stderr, /nothing was restored: .*"jobs.mail.dead" is behind/);
  assert.is((await run(['restore', earlier, '--data-dir', join(temporaryFolder(), 'data')])).code, 0);
});

test.run();
