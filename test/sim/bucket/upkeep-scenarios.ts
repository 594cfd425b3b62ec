// Scripted scenarios for what an owner deletes, keeps and rewrites. Each throws a Violation if a rule does not hold.
import { CHECKS } from '../../../src/features/bucket/format/objects.ts';
import { BUCKET_LIMITS } from '../../../src/features/bucket/ports.ts';
import { demand } from '../core/failure.ts';
import { append } from './calls.ts';
import { addForeignObjects } from './foreign.ts';
import { expectValues } from './openings.ts';
import { LOG, type Story } from './story.ts';

export const UPKEEP_SCENARIOS: Readonly<Record<string, (story: Story) => Promise<void>>> = {
  'a sweep deletes an old test object, and no foreign object': foreignObjects,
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
