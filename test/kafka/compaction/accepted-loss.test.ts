// An ordered topic after `sidelog verify --accept-loss`.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { RECORD_ORDER, withBounds } from '../../../src/replica/modules/kafka/record-order.ts';
import { World } from '../../replica/support.ts';
import {
  acceptDamage,
  acceptLossOfValue,
  destroy,
  storedLog,
} from '../../features/compaction/accept-loss.ts';
import type { StoredEntry } from '../../sim/remedies/stored-log.ts';
import { RETAIN_MS, Table, TOPIC } from './support.ts';

const test = suite('kafka/compaction/accepted-loss');

/** Returns what a reader of records such as `a=1`, `7:a=1` and `a` ends with. */
function latestOf(texts: readonly string[]): string {
  const latest = new Map(texts.map((text) => [/[a-z]+/.exec(text)?.[0], text]));
  return [...latest.values()]
    .filter((text) => text.includes('='))
    .sort()
    .join(' ');
}

function latestIn(entries: readonly StoredEntry[], start: number): string {
  const records = entries.flatMap((entry) => entry.records).filter(({ offset }) => offset >= start);
  return latestOf(records.map(({ key, value }) => (value === null ? `${key}` : `${key}=${value}`)));
}

async function consume(table: Table): Promise<string> {
  return latestOf((await table.load()).replaceAll(/\d+:/g, '').split(' '));
}

/** Returns a topic with old blocks, whose latest pass has written its blocks, and may have trimmed. */
async function duringPass(hasTrimmed: boolean): Promise<Table> {
  const table = await Table.start();
  await table.write('a=1', 'b=1', 'c=1', 'x');
  await table.compact();
  await table.write('d=1', 'e=1');
  const end = await table.write('c');
  await table.pass(12_000);
  await table.write('a=2', 'd=2');
  await table.until(() => (hasTrimmed ? table.replica().logStart : table.order.bounds!.horizon) > end);
  await table.write('f=1');
  return table;
}

for (const hasTrimmed of [false, true]) {
  test(`consumers get each key's last intact value after any loss ${hasTrimmed ? 'after' : 'before'} a trim`, async () => {
    const count = storedLog((await duringPass(hasTrimmed)).node.world, TOPIC).entries.length;
    for (let at = 0; at < count; at++) {
      for (const width of [1, 4]) {
        const table = await duringPass(hasTrimmed);
        const { entries, snapshots } = storedLog(table.node.world, TOPIC);
        const { logStart } = table.replica();
        const lost = entries.slice(at, at + width);
        const effects: string[] = [];
        const withOffsets = async (): Promise<string> => latestOf((await table.load()).split(' '));
        const offsets = await withOffsets();
        await table.continueIn(
          (world) =>
            acceptDamage(
              world,
              (disk) => {
                // Without the snapshot of the shutdown, the remedy must replay the pass.
                for (const path of storedLog(world, TOPIC).snapshots)
                  if (!snapshots.includes(path)) disk.vanish(path);
                destroy(disk, lost);
              },
              effects,
            ),
          0,
        );
        const found = await consume(table);
        const start = table.replica().logStart;
        const label = `${width} entries from ${lost[0]!.index}`;
        assert.ok(start <= logStart, label);
        assert.is(
          found,
          latestIn(
            entries.filter((entry) => !lost.includes(entry)),
            start,
          ),
          label,
        );
        if (!effects.some((line) => /^(keys|Kafka):/.test(line)))
          assert.is(await withOffsets(), offsets, label);
        await table.pass(3_000);
        assert.is(await consume(table), found, label);
        await table.write('trigger');
        await table.compact();
        assert.is(await consume(table), found, label);
      }
    }
  });
}

test('consumers get the blocks of a pass whose trim is lost, if a later change of the map includes that trim', async () => {
  const table = await Table.start();
  await table.write('a=1', 'b=1', 'c');
  await table.until(() => table.replica().log.firstOffset === 3);
  const { modules } = table.replica();
  modules.stage(RECORD_ORDER, withBounds(table.order.bounds!));
  await table.write('g=1');
  const expected = await table.load();
  const { logStart } = table.replica();
  const trims = storedLog(table.node.world, TOPIC).entries.filter(
    ({ control }) => control?.offset === logStart,
  );
  await table.continueIn(
    (world) =>
      acceptDamage(world, (disk) => {
        for (const path of storedLog(world, TOPIC).snapshots)
          if (Number(path.slice(-20)) >= trims[0]!.index) disk.vanish(path);
        destroy(disk, trims);
      }),
    0,
  );
  assert.is(await table.load(), expected);
});

test('the table start moves past a lost original, and the other records keep their offsets', async () => {
  const table = await Table.start();
  for (const text of ['a=1', 'b=1', 'a=lost', 'c']) await table.write(text);
  await table.continueIn((world) => acceptLossOfValue(world, TOPIC, 'lost'), 0);
  assert.is(await table.load(), '0:a=1 1:b=1 3:c');
  await table.pass(3_000);
  assert.is(table.node.world.features.compaction.stats()[0]!.tableStart, 3);
  assert.is(await table.load(), '0:a=1 1:b=1 3:c');
  assert.is((await table.fetch(2)).error, KafkaCode.NONE);
  await table.compact();
  assert.is(await table.load(), '0:a=1 1:b=1 3:c');
});

test('a block that is partly below the start keeps its offsets if no pass follows the loss', async () => {
  const table = await Table.start();
  for (const text of ['a=1', 'b=1', 'c']) await table.write(text);
  await table.until(() => table.order.blocks.length > 0);
  table.replica().writes.trimByRetention(1);
  await table.write('d=lost');
  await table.write('e=lost');
  const lost = storedLog(table.node.world, TOPIC).entries.slice(-2);
  await table.continueIn((world) => acceptDamage(world, (disk) => destroy(disk, lost)), 0);
  assert.is(await table.load(), '0:a=1 1:b=1 2:c');
});

test('a missing segment of tombstones is reported as corrupt, until its loss is accepted', async () => {
  const table = await Table.start();
  await table.write('a=1', 'a');
  await table.until(() => table.replica().log.firstOffset === 2);
  await table.pass(RETAIN_MS / 8);
  const { segments } = storedLog(table.node.world, TOPIC);
  table.replica().log.completeSegment();
  await table.write('b=1');
  await table.continueIn(async (world) => {
    const { disk, clock, config } = world;
    await world.stop();
    for (const path of segments) disk.vanish(path);
    return World.start({ ...config, createDefault: false, disk, clock });
  });
  assert.is((await table.fetch(0)).error, KafkaCode.CORRUPT_MESSAGE);
  const effects: string[] = [];
  await table.continueIn((world) => acceptDamage(world, () => {}, effects));
  assert.match(effects.join('\n'), /^Kafka: .* miss deletions/m);
  assert.is(await table.load(), '2:b=1');
  await table.write('c');
  await table.compact();
  assert.is(await table.load(), '2:b=1 3:c');
});

test.run();
