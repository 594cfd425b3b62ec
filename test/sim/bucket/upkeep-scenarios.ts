// Scripted scenarios for what an owner deletes, keeps and rewrites. Each throws a Violation if a rule does not hold.
import { CHECKS, RUNS } from '../../../src/features/bucket/format/objects.ts';
import { BUCKET_LIMITS } from '../../../src/features/bucket/ports.ts';
import { DEFAULT_SETTINGS } from '../../../src/wire/session/logs.ts';
import { demand } from '../core/failure.ts';
import { append, createTable, put, valuesOf } from './calls.ts';
import { addForeignObjects } from './foreign.ts';
import { expectValues } from './openings.ts';
import { watchVersions } from './promises.ts';
import { LOG, type Story } from './story.ts';

const DAY_MS = 86_400_000;
const SECRET = 'secret-address';

export const UPKEEP_SCENARIOS: Readonly<Record<string, (story: Story) => Promise<void>>> = {
  'a sweep deletes an old test object, and no foreign object': foreignObjects,
  'a deleted log can be undeleted after a deploy, and leaves the bucket with the trash': trash,
  'nodes that each run for seconds outlast a lifecycle rule': lifecycleRule,
  'an erasure deletes the old versions of replaced objects, and no others': erasedVersions,
};

async function foreignObjects(story: Story): Promise<void> {
  const { store } = story;
  story.limits = { ...BUCKET_LIMITS, keepMs: 0 };
  const foreign = addForeignObjects(store);
  const leftover = CHECKS + 'a'.repeat(32);
  store.objects.set(leftover, { bytes: Buffer.of(0), modifiedMs: 0 });
  const host = story.newHost();
  await story.finish(append(await story.start(host), LOG, 'own'));
  await story.finish(host.stop(5_000));
  const gone = foreign.find((key) => !store.objects.has(key));
  demand(gone === undefined, 'foreign objects', () => `${gone} was deleted`);
  demand(!store.objects.has(leftover), 'liveness', () => 'an old test object was not deleted');
  await expectValues(story, ['own']);
}

async function trash(story: Story): Promise<void> {
  const { store, stage } = story;
  story.limits = { ...BUCKET_LIMITS, keepMs: 0 };
  const host = story.newHost();
  const { logs } = await story.start(host);
  for (const log of ['wanted', 'unwanted']) {
    await story.finish(logs.create(log, DEFAULT_SETTINGS));
    await story.finish(append(host.life!, log, `in ${log}`));
    await story.finish(logs.delete({ log }));
  }
  if (stage.prng.chance(0.5)) await story.finish(host.stop(2_000));
  host.kill();
  const next = await story.start();
  const [deleted] = next.node.directory.listDeleted('wanted');
  demand(deleted !== undefined, 'trash', () => 'a deploy has emptied the trash');
  await story.finish(next.node.directory.undelete('wanted', deleted.uid));
  const values = await story.finish(valuesOf(next, 'wanted'));
  demand(values.join() === 'in wanted', 'trash', () => 'an undeleted log has lost its record');
  await stage.pass(host.trashKeepMs / 1_000 + 5);
  const [left] = store.keysWith('in unwanted');
  demand(left === undefined, 'trash', () => `${left} has a log that has left the trash`);
}

/** No node appends anything after the first, so only the rule is a reason to write. */
async function lifecycleRule(story: Story): Promise<void> {
  const { store, stage } = story;
  store.lifetimeMs = 30 * DAY_MS;
  let host = story.newHost();
  await story.finish(append(await story.start(host), LOG, 'old'));
  for (let deploys = 0; deploys < 5; deploys++) {
    await stage.pass(1);
    if (stage.prng.chance(0.5)) await story.finish(host.stop(2_000));
    host.kill();
    store.clockAheadMs += 14 * DAY_MS;
    host = story.newHost();
    await expectValues(story, ['old'], host);
  }
}

/** An operator deletes a run by mistake while an erasure is pending. Its old version is then the only copy. */
async function erasedVersions(story: Story): Promise<void> {
  const { store, stage } = story;
  story.limits = { ...BUCKET_LIMITS, keepMs: 0 };
  store.versioning = 'on';
  watchVersions(store, stage);
  const life = await story.start();
  await story.finish(createTable(life, 'people', 1_000));
  await story.finish(put(life, 'people', 'customer', 'former-address'));
  await story.finish(put(life, 'people', 'customer', SECRET));
  await stage.pass(6);
  const isKept = store.keysWith('former-address').length > 0;
  demand(isKept, 'old versions', () => 'a version was deleted without an erasure');
  store.fate = ({ kind, key }) => {
    if (kind === 'versions' && key === RUNS) store.remove(store.keys(RUNS).at(-1) ?? '');
    return {};
  };
  await story.finish(put(life, 'people', 'customer', null));
  await stage.pass(10);
  const [left] = store.keysWith(SECRET);
  demand(left === undefined, 'erasure', () => `${left} has an erased value`);
}
