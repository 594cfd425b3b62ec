// A power cut or a full disk interrupts a remedy at each of its writes. The operator then repeats the remedy.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { findLogs, tryAcceptLossOf } from '../../../src/node/offline.ts';
import { DONE, ok, replicaOf, textOf, Worker, withGroup } from '../../features/groups/support.ts';
import { acceptAll, cutEnd, destroy, removeFiles, startOn, storedLog } from './damage.ts';

const test = suite('replica/salvage/interrupted');
const READS = ['read', 'size', 'list', 'exists', 'close', 'open'];

const DAMAGES = {
  'a gap': (disk, { segments, snapshots }) => removeFiles(disk, [segments[1], ...snapshots]),
  'a gap below the snapshot': (disk, { segments }) => removeFiles(disk, [segments[1]]),
  'a missing newest segment': (disk, { segments }) => removeFiles(disk, segments.slice(-1)),
  'a destroyed end': (disk, { entries }) => cutEnd(disk, entries.slice(-2)),
  'a destroyed last entry': (disk, { entries, snapshots }) => {
    destroy(disk, entries.slice(-1));
    removeFiles(disk, snapshots);
  },
  'no segment': (disk, { segments }) => removeFiles(disk, segments),
};

async function history() {
  const { world, worker } = await withGroup({}, ['a', 'b', 'c', 'd']);
  for (const value of ['e', 'f', 'g']) {
    replicaOf(world).log.completeSegment();
    await worker.produce(value);
    await worker.settle(await worker.claim(), DONE);
  }
  ok(await (await Worker.of(world, {}, { group: 'audit' })).create());
  await world.stop();
  return world;
}

async function remedy(disk, onWrite) {
  const found = (await findLogs(disk)).find(({ descriptor }) => descriptor.name === 'jobs');
  disk.fail(({ call }) => (READS.includes(call) ? null : onWrite()));
  await tryAcceptLossOf(found, disk, async () => {});
  disk.clearFaults();
}

async function jobsAfterRemedy(disk, world) {
  await acceptAll(disk);
  const next = await startOn(disk, world);
  await (await Worker.of(next)).produce('new');
  const jobs = [];
  for (const group of ['mail', 'audit']) {
    const worker = await Worker.of(next, {}, { group });
    for (let count = -1; count < jobs.length;) {
      count = jobs.length;
      jobs.push(...((await worker.tryClaim({ maxRecords: 9 })).value?.records.map(textOf) ?? []));
    }
  }
  return jobs;
}

for (const [name, damage] of Object.entries(DAMAGES)) {
  test(`an interrupted remedy of ${name} can be repeated, also after a startup`, async () => {
    const world = await history();
    damage(world.disk, storedLog(world.disk, 'jobs'));
    const copyOf = (disk) => disk.after({ keep: 'all' });
    const complete = copyOf(world.disk);
    const interrupted = [];
    await remedy(complete, () => {
      interrupted.push(complete.after());
      return null;
    });
    for (let writes = interrupted.length - 1; writes >= 0; writes--) {
      let left = writes;
      interrupted.push(copyOf(world.disk));
      await remedy(interrupted.at(-1), () => (left-- > 0 ? null : 'ENOSPC'));
    }
    const expected = await jobsAfterRemedy(complete, world);
    for (const [at, disk] of interrupted.entries()) {
      assert.equal(await jobsAfterRemedy(copyOf(disk), world), expected, `interruption ${at}`);
      const started = await startOn(disk, world);
      await (await Worker.of(started)).describe();
      await started.advance(2_000);
      await started.stop();
      assert.equal(await jobsAfterRemedy(disk, world), expected, `interruption ${at}, and a startup`);
    }
  });
}

test.run();
