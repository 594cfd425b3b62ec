// The repair that precedes a recovery, while the log continues to change.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { repairEveryEntry } from '../../src/node/cluster/recovery/full-repair.ts';
import { trimRequest } from '../../src/wire/messages.ts';
import { Op } from '../../src/wire/ops.ts';
import { partOf, replicaOn, Story } from '../sim/story.ts';
import { LOG, poll } from './corruption.ts';

const test = suite('cluster/full-repair');

test('a segment that is trimmed during the search for missing files does not count as missing', async () => {
  const story = await new Story(3).start();
  const leader = story.nodes[0]!;
  await story.create(leader, LOG);
  await story.transfer(LOG, leader);
  await story.produce(leader, LOG, 'trimmed');
  const { log, group } = replicaOn(leader, LOG)!;
  log.completeSegment();
  await story.produce(leader, LOG, 'kept');
  await story.pass(1);

  const { disk } = leader;
  const { exists } = disk;
  let endSearch: (exists: boolean) => void = () => assert.unreachable('the search has not begun');
  disk.exists = () => {
    disk.exists = exists;
    return new Promise((resolve) => (endSearch = resolve));
  };
  const { directory, replicas } = leader.node!;
  const repair = repairEveryEntry({ replicas, own: partOf(leader).own } as never, directory.find(LOG)!.here!);
  await story.call(leader, Op.TRIM, trimRequest, { log: LOG, offset: 1 }, { read: () => null });
  await poll(story, () => log.firstOffset === 1);
  endSearch(true);
  await new Promise(setImmediate);
  assert.is(group.repairs.repairer.oldestRange, null);
  await story.finish(repair);
});

test.run();
