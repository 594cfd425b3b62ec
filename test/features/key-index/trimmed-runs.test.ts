import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { KeySearch } from '../../../src/features/key-index/search.ts';
import { TRIM } from '../../../src/wire/operations/kafka-offsets.ts';
import { KeyedNode, LOG, SMALL, cycling } from './support.ts';

const test = suite('key index: trimmed runs');

const VALUE = 'v'.repeat(30_000);

function rangesOf(node: KeyedNode): string[] {
  return node.index().parts!.runs.map(({ coverage }) => `${coverage.firstOffset}-${coverage.endOffset}`);
}

test('a merge directly after a trim leaves no hole between runs, in which a search would never end', async () => {
  const node = await KeyedNode.start(SMALL, { segmentBytes: 1 << 20 });
  await node.produce(cycling(112, 112, VALUE));
  await node.world.advance(2_000);
  assert.equal(rangesOf(node), ['0-64', '64-80', '80-96', '96-112']);

  await node.use((logs) => logs.invoke(TRIM, { log: LOG, offset: 100 }));
  const { log } = node.replica();
  for (let ms = 0; ms < 5_000 && log.firstOffset < 64; ms += 10) await node.world.advance(10);
  assert.is(rangesOf(node)[0], '0-64', 'the next tick has not discarded the oldest run yet');
  await node.produce(cycling(16, 16));
  await node.world.settle();
  assert.equal(rangesOf(node), [`${log.firstOffset}-128`]);

  const search = new KeySearch(node.index(), Buffer.from('k5'));
  assert.match(await search.first(64, 128).catch(String), 'the segment files are missing');
  assert.is((await search.first(100, 128))?.record.offset, 117);
});

test.run();
