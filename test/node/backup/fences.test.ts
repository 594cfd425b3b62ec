// Fences keep rising through a restore and both kinds of recovery, on every replica. A stream keeps its expiry.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { planRecovery } from '../../../src/node/recover.ts';
import { raisedClaim } from '../../../src/node/remedy/fences.ts';
import { propertiesOf } from '../../../src/replica/streams.ts';
import { Settle } from '../../../src/wire/groups/groups.ts';
import { fenceOf } from '../../../src/wire/groups/tokens.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { NO_NOTE } from '../../../src/wire/streams/stream.ts';
import { groupCalls } from '../../features/groups/calls.ts';
import { offlineDisk } from '../../sim/remedies/commands.ts';
import { kill, replicaOn } from '../../sim/story.ts';
import { Prng } from '../../support/prng.ts';
import { Site } from './lagging-backups.ts';

const test = suite('node/backup/fences');
const NOW_MS = Date.UTC(2030, 0);
const TTL_SECONDS = 3_600;

async function nextFence(site: Site): Promise<number> {
  const { story } = site;
  const calls = groupCalls(site.logs, 'jobs', 'mail');
  await story.finish(site.append('jobs', 'job'));
  const [{ token }] = (await story.finish(calls.claim({ waitMs: 5_000 }))).records;
  await story.finish(calls.settle([{ token, action: Settle.DONE, delayMs: NONE, error: '' }]));
  return fenceOf(token);
}

async function recover({ story, n2 }: Site): Promise<void> {
  kill(...story.nodes);
  const prng = new Prng(2);
  const newId = (): string => prng.bytes(16).toString('hex');
  const plan = await planRecovery({ disk: offlineDisk(n2), newId, nowMs: NOW_MS, yieldTurn: async () => {} });
  await plan.carryOut();
  for (const node of story.nodes) if (node !== n2) node.wipe();
  await story.start();
}

/** Makes the catalog's change that `cluster recover` makes. */
async function recoverLog({ story, n2 }: Site): Promise<void> {
  const { own } = n2.node!.cluster!;
  const { uid, replicaId } = replicaOn(n2, 'jobs')!.descriptor;
  const command = { kind: 'recoverLog', uid, newUid: 'b'.repeat(32), replicaId } as const;
  await story.finish(own.ask({ ask: 'command', command }, Infinity));
}

const REMEDIES = {
  restore: async (site: Site) => site.restore((await site.backUp()).disk, 9),
  recover,
  'cluster recover': recoverLog,
};

async function apply(site: Site, remedy: (site: Site) => Promise<void>): Promise<void> {
  await site.story.pass(3);
  await remedy(site);
  await site.story.pass(10);
  await site.story.until(() => site.story.cluster.unfinished() === '');
}

for (const [name, remedy] of Object.entries(REMEDIES)) {
  test(`after ${name}, every replica continues with higher fences`, async () => {
    const site = await Site.start(9);
    await site.createGroup('jobs', 'mail');
    const before = await nextFence(site);
    await apply(site, remedy);
    const after = await nextFence(site);
    assert.ok(after > before + 2 ** 32, `${after}`);
    await site.story.transfer('jobs', site.story.leaderOf('jobs') === site.n1 ? site.n2 : site.n1);
    assert.is(await nextFence(site), after + 1);
  });

  test(`after ${name}, a stream keeps its expiry`, async () => {
    const site = await Site.start(9);
    const note = {
      ...NO_NOTE,
      made: { contentType: 'text/plain', ttlSeconds: TTL_SECONDS, expiresAtMs: NONE },
    };
    await site.story.finish(
      site.logs.append({ log: 'jobs' }, { batch: Buffer.alloc(0), note, expectedOffset: NONE }),
    );
    await apply(site, remedy);
    const ttls = site.story.nodes.map((node) => propertiesOf(replicaOn(node, 'jobs')!)!.ttlSeconds);
    assert.equal(ttls, Array(3).fill(TTL_SECONDS));
  });
}

test('a later restore of the same backup has higher fences, and a wrong clock leaves them exact', () => {
  assert.is(raisedClaim(10, NOW_MS + 1) - raisedClaim(10, NOW_MS), 1_024);
  // This backup was taken directly after another restore.
  const restored = raisedClaim(10, NOW_MS);
  assert.is(raisedClaim(restored, NOW_MS + 2, 2) - raisedClaim(restored, NOW_MS + 1, 1), 1_024);
  assert.is(raisedClaim(10, 0), 10 + 2 ** 32);
  assert.ok(Number.isSafeInteger(raisedClaim(10, Date.UTC(9999, 0)) + 2 ** 40));
});

test.run();
