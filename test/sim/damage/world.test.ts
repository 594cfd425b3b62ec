// A few runs of the damage simulation. `npm run sim -- --damage` runs more.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { replaceFile } from '../../../src/index/disk.ts';
import { SimDisk } from '../../support/sim-disk.ts';
import { Counters } from '../counters.ts';
import { Fault } from './faults.ts';
import { type DamageWishes, DamageWorld } from './world.ts';

const test = suite('sim/damage');
const FIRST_SEED = Number(process.env['SEED'] ?? 1);

async function run(count: number, wishes: DamageWishes): Promise<Counters> {
  const totals = new Counters();
  for (let seed = FIRST_SEED; seed < FIRST_SEED + count; seed++) {
    const { violation, counters } = await new DamageWorld(seed, null, wishes).run();
    assert.is(violation?.message, undefined, `seed ${seed}`);
    totals.addAll(counters);
  }
  assert.ok(totals.bitRot > 0, 'no file was damaged');
  assert.ok(totals.recordsRead > 0, 'no record was read');
  return totals;
}

test('a single node repairs or reports the damage to its files', async () => {
  const { journalFrames } = await run(4, { nodeCount: 1 });
  assert.ok(journalFrames > 0, 'the write journal was not used');
});

test('three replicas that are damaged at once repair each other', async () => {
  await run(1, { nodeCount: 3, targets: ['entry', 'last entry'] });
});

test('three replicas that lack different segments repair each other', async () => {
  await run(1, { nodeCount: 3, targets: ['older segment'] });
});

test('an absent file returns only if its folder still exists', async () => {
  for (const keepsFolder of [true, false]) {
    const disk = new SimDisk();
    await disk.makeDirectory('generation');
    await replaceFile(disk, 'generation/segment', Buffer.from('entries'));
    const fault = new Fault('absent', 'older segment', 'generation/segment', 0);
    fault.apply(disk);
    if (!keepsFolder) await disk.removeTree('generation');
    fault.undo(disk);
    assert.is(await disk.exists(fault.path), keepsFolder);
  }
});

test.run();
