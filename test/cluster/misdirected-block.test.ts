// A disk writes a block of one log over the same block of another. The entries in it have valid checksums.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { DamageError } from '../../src/segment/damage.ts';
import { ignoreError } from '../../src/wire/errors.ts';
import type { SimNode } from '../sim/node/sim-node.ts';
import { kill, partOf, replicaOn, Story } from '../sim/story.ts';
import { LOG, poll } from './corruption.ts';

const test = suite('cluster/misdirected-block');
const OTHER = 'others';
const BLOCK_SIZE = 4096;
const COUNT = 30;

/** The order of the appends, by when the other log was written. */
const ORDERS = {
  earlier: [...Array(COUNT).fill(OTHER), ...Array(COUNT).fill(LOG)],
  later: [...Array(COUNT).fill(LOG), ...Array(COUNT).fill(OTHER)],
  'at the same time': Array.from({ length: COUNT }, () => [LOG, OTHER]).flat(),
};
/** With equal padding, the entries that cross the ends of the block stay valid too. */
type Padding = 'equal' | 'different';

async function twoLogs(order: keyof typeof ORDERS, padding: Padding) {
  const story = await new Story(3).start();
  for (const log of [LOG, OTHER]) await story.create(story.nodes[0]!, log);
  await story.pass(1);
  for (const [i, log] of ORDERS[order].entries()) {
    await story.produce(
      story.leaderOf(log)!,
      log,
      `<${log} ${i}>`.padEnd(600, padding === 'equal' ? '.' : log[1]),
    );
    await story.pass(0.02);
  }
  await story.pass(1);
  const [path, otherPath] = [LOG, OTHER].map(
    (log) => replicaOn(story.nodes[0]!, log)!.log.parts.list.first.path,
  );
  const misdirect = ({ disk }: SimNode, block: number): void => {
    const [own, other] = [Buffer.from(disk.contents(path)), disk.contents(otherPath)];
    for (let at = block * BLOCK_SIZE; at < (block + 1) * BLOCK_SIZE; at++)
      disk.corrupt(path, at, own[at]! ^ other[at]!);
    assert.ok(disk.contents(path).includes(OTHER));
  };
  const isRepaired = (): boolean => story.nodes.every(({ disk }) => !disk.contents(path).includes(OTHER));
  return { story, misdirect, isRepaired };
}

/** The last column has the overwritten block of each node. Block 1 begins with the log's first entry. */
const CASES: [keyof typeof ORDERS, Padding, number[]][] = [
  ['earlier', 'different', [1]],
  ['earlier', 'equal', [2, 3, 4]],
  ['later', 'different', [1, 2, 3]],
  ['later', 'equal', [2, 3, 4]],
  ['at the same time', 'different', [2]],
  ['at the same time', 'different', [2, 3, 4]],
];

for (const [order, padding, blocks] of CASES) {
  test(`blocks ${blocks} of a log that was written ${order}, with ${padding} padding, are replaced`, async () => {
    const { story, misdirect, isRepaired } = await twoLogs(order, padding);
    kill(...story.nodes);
    for (const [i, block] of blocks.entries()) misdirect(story.nodes[i]!, block);
    for (const node of story.nodes) node.start();
    await poll(story, isRepaired);
    await story.pass(5);
    const { logs } = await story.finish(partOf(story.nodes[0]!).status());
    assert.equal(logs.map(({ problem }) => problem).filter(Boolean), []);
    assert.is((await story.read(story.nodes[0]!, LOG)).length, COUNT);
  });
}

test('an open log notices entries whose append times differ from its index, and replaces them', async () => {
  const { story, misdirect, isRepaired } = await twoLogs('at the same time', 'equal');
  const node = story.nodes.find((one) => one !== story.leaderOf(LOG))!;
  misdirect(node, 2);
  const { log } = replicaOn(node, LOG)!;
  const reading = log.check(log.lastIndex, () => true).catch(ignoreError(DamageError, false));
  assert.is(await story.finish(reading), false);
  await poll(story, isRepaired);
});

test.run();
