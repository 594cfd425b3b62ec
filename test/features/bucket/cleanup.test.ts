// Which objects the owner of a bucket lists and deletes, on simulated time.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { FENCE_SIZE, PACKS, packKey, RUNS } from '../../../src/features/bucket/format/objects.ts';
import { BUCKET_LIMITS } from '../../../src/features/bucket/ports.ts';
import { summarize } from '../../../src/features/bucket/read/summary.ts';
import { RETRY_BRIEFLY, Requests, Traffic } from '../../../src/features/bucket/requests.ts';
import { eraseData } from '../../../src/features/pool/erase.ts';
import { instanceId, listInstances, markerKey } from '../../../src/features/pool/markers.ts';
import { append } from '../../sim/bucket/calls.ts';
import { addForeignObjects } from '../../sim/bucket/foreign.ts';
import { LOG, Story } from '../../sim/bucket/story.ts';
import { testSeed } from '../../support/prng.ts';

const test = suite('bucket/cleanup');
const SEED = testSeed('bucket/cleanup');

test('erasing a pool instance leaves its fence and foreign objects', async () => {
  const story = new Story(SEED);
  const foreign = addForeignObjects(story.store).filter((key) => !/^checks\/[0-9a-f]{32}$/.test(key));
  const life = await story.start();
  await story.finish(append(life, LOG, 'delivered'));
  await story.finish(eraseData(story.store.reachedBy(life.process)));
  assert.equal(story.store.keys(), [...foreign, packKey(1)].sort());
});

test('a foreign object under markers/ is not an instance, so no adopter deletes it', async () => {
  const story = new Story(SEED);
  const instance = instanceId('web', '0123456789abcdef');
  for (const key of [markerKey(instance, 1), markerKey('customers', 1)])
    story.store.objects.set(key, { bytes: Buffer.alloc(1), modifiedMs: 0 });
  const { process } = await story.start();
  const views = await story.finish(listInstances(story.store.reachedBy(process)));
  assert.equal(
    views.map((view) => view.instance),
    [instance],
  );
});

test('the summary of a prefix does not count foreign objects', async () => {
  const story = new Story(SEED);
  const host = story.newHost();
  const { process } = await story.start(host);
  await story.stage.pass(1);
  const requests = new Requests(new Traffic(host.ports(process)), RETRY_BRIEFLY);
  const before = await story.finish(summarize(requests));
  addForeignObjects(story.store);
  assert.equal(await story.finish(summarize(requests)), before);
});

test('a sweep lists packs after the last complete sweep, and runs from their start', async () => {
  const story = new Story(SEED);
  const { store, stage } = story;
  story.limits = { ...BUCKET_LIMITS, basePacks: 2, keepMs: 0 };
  const life = await story.start();
  const appendSome = async (): Promise<void> => {
    for (let i = 0; i < 6; i++) await story.finish(append(life, LOG, 'x'));
    await stage.pass(5);
  };
  await appendSome();
  const sweptKey = packKey(life.owner!.status.lastBase);
  const starts = { [PACKS]: new Set<string>(), [RUNS]: new Set<string>() };
  store.fate = ({ kind, key, after = '' }) => {
    if (kind === 'list') starts[key]?.add(after);
    return kind === 'delete' ? { failure: 'refused' } : {};
  };
  await appendSome();
  assert.is([...starts[PACKS]].sort()[0], sweptKey);
  assert.equal([...starts[RUNS]], ['']);

  // The failed sweeps have not moved the start.
  store.fate = () => ({});
  await stage.pass(5);
  const replaced = store.keys(PACKS).filter((key) => key <= packKey(life.owner!.status.lastBase));
  assert.equal(
    replaced.map((key) => store.objects.get(key)!.bytes.length),
    [FENCE_SIZE],
  );
});

test.run();
