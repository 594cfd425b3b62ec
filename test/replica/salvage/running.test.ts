// `cluster recover` previews a salvage while the log may still accept records.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { checkLog, findLogs } from '../../../src/node/offline.ts';
import { trimRequest, trimResponse } from '../../../src/wire/messages.ts';
import { Op } from '../../../src/wire/ops.ts';
import { offlineDisk } from '../../sim/remedies/commands.ts';
import { replicaOn, Story } from '../../sim/story.ts';

const test = suite('replica/salvage/running');
const LOG = 'orders';

/** Previews a damaged log, which gets records, a trim and a snapshot before the check's `step`th listing of a folder. */
async function preview(step: number): Promise<{ effects: readonly string[]; listings: number }> {
  const story = new Story(1, {}, { isSingle: true });
  const node = story.nodes[0]!;
  node.start();
  await story.pass(1);
  await story.create(node, LOG);
  for (const value of ['first', 'damaged', 'third']) await story.produce(node, LOG, value);
  const { log, descriptor } = replicaOn(node, LOG)!;
  const { path } = log.parts.list.last;
  node.disk.corrupt(path, node.disk.contents(path).indexOf('damaged'), 1);
  const disk = offlineDisk(node);
  const found = (await findLogs(disk)).find(({ uid }) => uid === descriptor.uid)!;
  const list = disk.list.bind(disk);
  let listings = 0;
  disk.list = async (folder) => {
    if (++listings === step) {
      for (const value of ['fourth', 'fifth']) await story.produce(node, LOG, value);
      await story.call(node, Op.TRIM, trimRequest, { log: LOG, offset: 4 }, trimResponse);
      await story.finish(node.node!.replicas.get(descriptor.uid)!.upkeep!.freshSnapshot());
    }
    return list(folder);
  };
  const options = { disk, yieldTurn: async () => {}, repairIndex: false, progress: () => {} };
  return { effects: (await checkLog(found, options)).effects, listings };
}

test('a preview announces no lost end if the log grows at any point of the check', async () => {
  const { effects, listings } = await preview(0);
  assert.match(effects.join(), 'offsets 1..1 are lost');
  for (let step = 1; step <= listings; step++)
    assert.not.match((await preview(step)).effects.join(), 'will be reused');
});

test.run();
