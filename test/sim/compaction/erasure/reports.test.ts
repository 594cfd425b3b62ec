// What a cluster reports about erasures that it cannot complete.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { describe } from '../../../../src/cli/cluster/status.ts';
import { buildBatch } from '../../../../src/wire/batch.ts';
import { NONE } from '../../../../src/wire/limits.ts';
import { UNCOMPRESSED_ONLY } from '../../../../src/wire/session/keyed-logs.ts';
import { DEFAULT_SETTINGS } from '../../../../src/wire/session/logs.ts';
import { BUDGET_BYTES_MIN, NO_NOTE } from '../../../../src/wire/streams/stream.ts';
import { schedulesOf } from '../../../features/schedules/calls.ts';
import { ADMIN } from '../../delivery/stage.ts';
import { kill, partOf, Story } from '../../story.ts';

const test = suite('sim/compaction/erasure/reports');
const TABLE = { log: 'customers' };
const RETAIN_SECONDS = 10;

async function begin(clocksAheadMs = 0) {
  const story = new Story(3);
  for (const { clock } of story.nodes) clock.jumpWall(clocksAheadMs);
  await story.start();
  const logs = story.nodes[0]!.service!.open(ADMIN);
  await story.finish(logs.create(TABLE.log, { ...DEFAULT_SETTINGS, compressions: UNCOMPRESSED_ONLY }));
  await story.finish(logs.alter(TABLE, { compact: true, retainMs: RETAIN_SECONDS * 1_000 }));
  const write = (key, value) =>
    story.finish(
      logs.append(TABLE, { batch: buildBatch([{ key, value }]), note: NO_NOTE, expectedOffset: NONE }),
    );
  return { story, logs, write, status: () => story.finish(partOf(story.nodes[0]!).status()) };
}

test('cluster status names a stopped node that misses an erasure, until it has returned', async () => {
  const { story, write, status } = await begin();
  await write('a', 'secret');
  await story.transfer(TABLE.log, story.nodes[0]!);
  kill(story.nodes[2]!);
  await write('a', null);
  await story.pass(2 * RETAIN_SECONDS + 70);
  assert.equal((await status()).overdueErasures, [{ log: TABLE.log, nodes: ['n3'] }]);
  assert.match(describe(await status()), 'customers: erasure is overdue on n3');
  await story.start();
  await story.pass(20);
  assert.match(describe(await status()), 'All is well.');
});

test('a follower that learns late of a trim erases the value, although append times do not advance', async () => {
  const { story, write } = await begin(86_400_000);
  const [leader, , follower] = story.nodes;
  await write('first', 'written in the future');
  await story.transfer(TABLE.log, leader);
  for (const { clock } of story.nodes) clock.correct();
  // The nodes believe the corrected time after ten minutes.
  await story.pass(660);
  await write('a', 'secret');
  await write('a', null);
  await story.pass(RETAIN_SECONDS / 2);
  await write('neighbor', 'kept');
  await story.until(() => leader.node.directory.find(TABLE.log).here.replica.logStart > 2, 900);
  kill(follower);
  await story.pass(0.5);
  await write('later', 'kept');
  await story.start();
  await story.pass(2 * RETAIN_SECONDS + 70);
  const files = story.nodes.flatMap(({ name, disk }) =>
    disk.media
      .files()
      .flatMap(([path]) => (disk.contents(path).includes('secret') ? [`${name} ${path}`] : [])),
  );
  assert.equal(files, []);
});

test('a schedule log is reported while it has a due value that the full log refuses', async () => {
  const { story, logs, write, status } = await begin();
  const schedule = (key, value, afterMs) =>
    story.finish(schedulesOf(logs).add(TABLE, { batch: buildBatch([{ key, value }]), due: { afterMs } }));
  const otherCopies = () =>
    story.nodes.flatMap(({ features }) => features!.compaction.stats().flatMap((one) => one.otherCopies));
  for (let count = 0; count < 30; count++) await write(`k${count}`, '.'.repeat(50_000));
  await story.finish(logs.alter(TABLE, { budgetBytes: BUDGET_BYTES_MIN }));
  await schedule('a', 'secret', 0);
  await write('a', null);
  await story.pass(2 * RETAIN_SECONDS + 70);
  assert.match(otherCopies().join(), /^\$schedule\.\w+\.customers$/);
  assert.is((await status()).overdueErasures!.length, 1);
  await story.finish(logs.alter(TABLE, { budgetBytes: 0 }));
  await story.pass(30);
  assert.equal([otherCopies(), (await status()).overdueErasures], [[], []]);
});

test.run();
