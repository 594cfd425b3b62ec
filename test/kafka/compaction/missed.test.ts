// What listings, status and the server's log say about a Kafka group that is behind in a compacted topic.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { OFFSET_COMMIT } from '../../../src/kafka/requests/offset-commit.ts';
import { overtakenPositions } from '../../../src/monitor/local-logs.ts';
import { describeLoss } from '../../../src/monitor/lost-records.ts';
import { missedAt } from '../../../src/replica/modules/kafka/missed-records.ts';
import { Reader, Writer } from '../../../src/wire/bytes.ts';
import { pagesOf } from '../../../src/wire/layout.ts';
import { FRAME_HEADER_SIZE, NONE } from '../../../src/wire/limits.ts';
import {
  listedPositionSize,
  readPositionList,
  writePositionList,
} from '../../../src/wire/operations/position-list.ts';
import { track } from '../support/node.ts';
import { EARLIEST, Table, TOPIC } from './support.ts';

const test = suite('kafka/compaction/missed');

async function commit(table: Table, offsets: Record<string, number>): Promise<void> {
  for (const [group, offset] of Object.entries(offsets)) {
    const topics = [{ name: TOPIC, partitions: [{ index: 0, offset, metadata: '' }] }];
    const { client } = table.node.connect();
    const response = track(client.call(OFFSET_COMMIT, { group, generation: -1, memberId: '', topics }));
    await table.until(() => response.value !== undefined);
    assert.is(response.value!.topics[0]!.partitions[0]!.error, 0);
  }
}

/** Returns the groups that may have missed deletions. The listing must agree with the status. */
async function reported(table: Table): Promise<string[]> {
  const { node } = table;
  const listed = await node.finish(node.logs.positions({ log: TOPIC }));
  const names = listed.filter(({ kafka }) => kafka!.mayHaveMissedDeletions).map(({ name }) => name);
  const inStatus = overtakenPositions(node.world.node, 10).map(({ position, lost }) => `${position} ${lost}`);
  assert.equal(
    inStatus.sort(),
    names.map((name) => `${name} 1`),
  );
  return names;
}

function warnedGroups({ node }: Table): unknown[] {
  const warnings = node.world.events.filter(({ event }) => event === 'kafka consumer behind compaction');
  return warnings.map(({ fields }) => fields.group);
}

/** The tombstone has the offset 4. */
async function expireTombstone(table: Table, offsets: Record<string, number>): Promise<void> {
  await table.write('a=1', 'b=1', 'c=1', 'd=1', 'a', 'e=1');
  await commit(table, offsets);
  await table.compact();
  assert.equal(await reported(table), [], 'the tombstone can still be read');
  await table.until(() => table.order.bounds!.tombstoneStart === 5);
  await table.pass(1_000);
}

test('a group below an expired tombstone is reported, unless it began loading after the expiry', async () => {
  const table = await Table.start();
  await expireTombstone(table, { stopped: 1, slow: 1, rewound: 1, unread: 0, ahead: 5 });
  assert.equal(await reported(table), ['rewound', 'slow', 'stopped']);
  assert.match(describeLoss(overtakenPositions(table.node.world.node, 10)[0]!), 'may have missed deletions');

  await commit(table, { rewound: EARLIEST, new: 1 });
  await commit(table, { slow: 2, rewound: 2, unread: 2, new: 2, ahead: 2 });
  assert.equal(warnedGroups(table), ['slow']);
  await table.continueIn((world) => world.crash());
  assert.equal(await reported(table), ['slow', 'stopped']);
  await table.continueIn((world) => world.restart());
  await commit(table, { stopped: 6, new: 3 });
  assert.equal([await reported(table), warnedGroups(table).at(-1)], [['slow'], 'stopped']);

  const at = await table.write('b', 'f=1');
  await commit(table, { stopped: at + 2 });
  await table.until(() => table.order.bounds!.tombstoneStart > at);
  assert.equal(await reported(table), ['ahead', 'new', 'rewound', 'slow', 'unread']);
});

test('a commit from active version 8 may have missed deletions, unless it is newer than their expiry', () => {
  const bounds = { start: 0, tombstoneStart: 5, purgeMs: 1_000 };
  const missed = (committedMs: number) =>
    missedAt(bounds, 1, { committedMs, unusedSinceMs: NONE, metadata: '' });
  assert.equal([missed(999), missed(1_001)], ['deletions', null]);
});

test('each page of a listing fits its frame, and marks its own Kafka groups', () => {
  const frameSize = 200;
  const positions = Array.from({ length: 60 }, (_, i) => {
    const kafka = { logStart: 1, nextOffset: 99, mayHaveMissedDeletions: i % 2 === 0 };
    return { name: `p${i}`, offset: i, updated: 1, ...(i % 7 === 0 && { kafka }) };
  });
  const decoded = pagesOf(positions, listedPositionSize, frameSize).flatMap((page) => {
    const w = new Writer();
    writePositionList(w, page, 0);
    assert.ok(FRAME_HEADER_SIZE + w.length <= frameSize);
    return readPositionList(new Reader(w.view()));
  });
  assert.equal(decoded, positions);
});

test.run();
