// A running server replaces the snapshots of a log while a backup opens its files.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { copyLog } from '../../../src/node/backup/log-copy.ts';
import { LogFiles } from '../../../src/node/logs/files.ts';
import { snapshotName } from '../../../src/replica/snapshot-store.ts';
import { sized, World } from '../../replica/support.ts';
import { SimDisk } from '../../support/sim-disk.ts';

const test = suite('node/backup/snapshots');

test('a backup does without an older snapshot that is deleted after it was listed', async () => {
  const world = await World.start();
  const client = await world.connect();
  await client.produce('default', sized(100));
  const { descriptor, log } = world.node.replicas.slots()[0].replica;
  const { directory } = log.parts.list.last;
  await world.stop();
  const [source, target] = [new SimDisk(), new SimDisk()];
  source.media = world.disk.crash({ keep: 'all' }).media;
  await new LogFiles(target).prepare();
  const list = source.list.bind(source);
  assert.ok((await list(directory)).some((name) => name.startsWith('snapshot-')));
  source.list = async (folder) => [
    ...(folder === directory ? [snapshotName(1)] : []),
    ...(await list(folder)),
  ];
  const { fault, state } = await copyLog(source, target, descriptor, async () => {});
  assert.equal([fault, state.nextOffset], ['', 1]);
});

test.run();
