// The copy of a log with bad blocks, as a backup or `restore --accept-loss` makes it, has all records that can be read.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { tryCopy } from '../../../src/node/backup/copy-logs.ts';
import { LogFiles } from '../../../src/node/logs/files.ts';
import { stateAt } from '../../../src/node/offline.ts';
import { acceptLoss } from '../../../src/node/recover.ts';
import { sized, World } from '../../replica/support.ts';
import { SimDisk } from '../../support/sim-disk.ts';

const test = suite('node/backup/unreadable');
const yieldTurn = () => Promise.resolve();

/** Three batches of 10,000 bytes. A power cut leaves the last one after the mark. */
async function afterPowerCut() {
  const world = await World.start();
  const client = await world.connect();
  await client.produce('default', sized(10_000));
  await world.node.replicas.slots()[0].upkeep.snapshot();
  await client.produce('default', sized(10_000));
  await client.produce('default', sized(10_000));
  const source = new SimDisk();
  source.media = world.disk.crash({ keep: 'none' }).media;
  return source;
}

for (const [what, pattern, block, fault, nextOffset] of [
  ['below the mark', /\.seg$/, 2, /bad body checksum/, 3],
  ['after the mark', /\.seg$/, 7, /how much was durable is not known/, 2],
  ['in a snapshot', /snapshot-/, 0, /snapshot-/, 3],
] as const) {
  test(`a bad block ${what} is a fault of the copy, and costs no other record`, async () => {
    const source = await afterPowerCut();
    source.makeUnreadable(source.media.files().find(([path]) => pattern.test(path))[0], block);
    const target = new SimDisk();
    await new LogFiles(target).prepare();
    const [found] = await new LogFiles(source).look();
    const faults = [];
    assert.ok(await tryCopy({ source, target, yieldTurn, sleep: yieldTurn }, found, faults, 1));
    assert.match(faults.join(), fault);
    await acceptLoss(found, target, yieldTurn);
    const copy = await stateAt(
      target,
      `${found.folder}/00000001`,
      Buffer.from(found.uid, 'hex'),
      '',
      yieldTurn,
    );
    assert.equal([copy.nextOffset, copy.isEndUnknown], [nextOffset, false]);
  });
}

test.run();
