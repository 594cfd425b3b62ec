// What a backup learns from the server of a cluster node, on simulated time.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { readSyncNote, stalenessOf } from '../../../src/node/backup/sync-note.ts';
import { keepStanding } from '../../../src/node/standing-note.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { offlineDisk } from '../../sim/remedies/commands.ts';
import { kill } from '../../sim/story.ts';
import { LONG_LAG_MS, Site } from './lagging-backups.ts';

const test = suite('node/backup/in-sync');

async function startSite(): Promise<Site> {
  const site = await Site.start(9);
  site.hasSyncNote = true;
  await site.story.pass(5);
  return site;
}

async function verdict(site: Site): Promise<string[]> {
  const { staleness, faults, warnings } = await site.backUp();
  return [staleness, ...faults, ...warnings].filter((line) => line !== '');
}

test('an idle node is in sync without writing, and a crash shows after a while', async () => {
  const site = await startSite();
  const read = async () => (await readSyncNote(offlineDisk(site.n1)))!;
  const before = await read();
  await site.story.pass(120);
  assert.equal([await verdict(site), await read()], [[], before]);
  await site.story.pass(200);
  assert.ok((await read()).checkedMs > before.checkedMs);
  kill(site.n1);
  assert.match(stalenessOf(await read(), before.checkedMs + 3_600_000), /crashed or hangs/);
});

test('a node that is cut off is stale, also after a restart, until it has caught up', async () => {
  const site = await startSite();
  const { story, n1 } = site;
  story.cutOff(n1);
  await story.pass(12);
  await story.finish(site.append('jobs', 'a'));
  assert.equal(await verdict(site), ['this node has lost contact with its cluster']);
  kill(n1);
  n1.start();
  await story.pass(2);
  assert.match((await verdict(site)).join(), /has not caught up/);
  story.network.heal();
  const { staleness, logs } = await site.backUp();
  assert.equal([staleness, logs.find(({ log }) => log === 'jobs')!.nextOffset], ['', 1]);
});

test('a node stays in sync while another one is down', async () => {
  const site = await startSite();
  kill(site.story.nodes[2]!);
  await site.story.pass(20);
  assert.equal(await verdict(site), []);
});

test('a node that was replaced is stale', async () => {
  const site = await startSite();
  await keepStanding(offlineDisk(site.n1), { state: 'removed', address: 'a', peer: 'b' });
  assert.match((await verdict(site)).join(), /out of service/);
});

for (const [lagMs, isComplete] of [
  [4_000, true],
  [LONG_LAG_MS, false],
] as const) {
  test(`a backup ${isComplete ? 'waits' : 'fails'} if the replica of a consumer's output lags for ${lagMs} ms`, async () => {
    const site = await startSite();
    const { story } = site;
    await site.create('invoices');
    await story.finish(site.append('jobs', 'order'));
    await story.finish(site.logs.putPosition({ log: 'jobs' }, 'billing', 0, NONE));
    await site.lag('invoices', lagMs);
    await story.finish(site.append('invoices', 'invoice'));
    await story.finish(site.logs.putPosition({ log: 'jobs' }, 'billing', 1, NONE));
    await story.pass(0.2);
    const { faults, logs } = await site.backUp();
    const { nextOffset } = logs.find(({ log }) => log === 'invoices')!;
    assert.equal([faults.length, nextOffset], isComplete ? [0, 1] : [1, 0]);
  });
}

test.run();
