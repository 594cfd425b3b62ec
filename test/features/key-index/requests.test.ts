// Reads by key and conditional appends on one simulated node.
import { gzipSync } from 'node:zlib';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { BatchBuilder, buildBatch, stampBodyCrc } from '../../../src/wire/batch.ts';
import { FETCH_KEY_LAST } from '../../../src/wire/keys.ts';
import { BATCH_HEADER_SIZE, NONE } from '../../../src/wire/limits.ts';
import { trimRequest, trimResponse } from '../../../src/wire/messages.ts';
import { SET_KEY_INDEX } from '../../../src/wire/operations/keys.ts';
import { Op } from '../../../src/wire/ops.ts';
import { readRetained } from '../../../src/wire/session/keyed-logs.ts';
import { NO_NOTE } from '../../../src/wire/streams/stream.ts';
import { Prng } from '../../support/prng.ts';
import { appendIf, cycling, KeyedNode, LOG } from './support.ts';

const test = suite('features/key-index/requests');
const LAST = { flags: FETCH_KEY_LAST };

for (const hashBits of [8, 64] as const) {
  test(`with a ${hashBits}-bit hash, reads agree with the log across tables, merged runs and a restart`, async () => {
    const node = await KeyedNode.start({ hashBits, tableRowsMax: 64 });
    const prng = new Prng(hashBits);
    const keys = Array.from({ length: 3_000 }, () => (prng.chance(0.4) ? 'hot' : `k${prng.next(400)}`));
    const batches = [];
    for (let at = 0; at < keys.length; at += 5) {
      batches.push(keys.slice(at, at + 5).map((key) => ({ key, value: 'v' })));
    }
    await node.produce(batches);
    for (const isRestarted of [false, true]) {
      if (isRestarted) await node.continueIn(node.world.restart());
      for (const key of ['hot', 'absent', ...keys.slice(0, 40)]) {
        const offsets = keys.flatMap((other, offset) => (other === key ? [offset] : []));
        const found = await node.use((logs) => readRetained(logs, { log: LOG }, Buffer.from(key)));
        assert.equal(
          found.map(({ offset }) => offset),
          offsets,
          key,
        );
        assert.is(await node.read(key, LAST), `${offsets.at(-1) ?? ''} to 3000`);
        const later = offsets.filter((offset) => offset >= 1_500);
        assert.is(await node.read(key, { from: 1_500 }), `${later.join(',')} to 3000`);
      }
    }
    assert.ok((await node.files()).length < 10, '46 tables were merged into a few runs');
  });
}

test('a page ends at its limits, and its nextOffset is where the next page begins', async () => {
  const node = await KeyedNode.start({ tableRowsMax: 16 });
  await node.produce(cycling(100, 30));
  assert.is(await node.read('k1', { maxRecords: 2 }), '1,31 to 61');
  assert.is(await node.read('k1', { maxRecords: 2, from: 61 }), '61,91 to 100');
  assert.is(await node.read('k1', { maxBytes: 1 }), '1 to 31');
  assert.is(await node.read('k1', { from: 101 }), 'OFFSET_OUT_OF_RANGE');
});

test('a page reads the batches of scattered records concurrently, and each of them once', async () => {
  const node = await KeyedNode.start({ tableRowsMax: 100, recordCacheBytes: 0 });
  await node.produce(cycling(100, 5, 'v'.repeat(10_000)));
  const { reader } = node.index();
  const batchWith = reader.batchWith.bind(reader);
  let [total, open, openMax] = [0, 0, 0];
  reader.batchWith = (...place) => {
    total++;
    openMax = Math.max(openMax, ++open);
    return batchWith(...place).finally(() => open--);
  };
  assert.is((await node.read('k1')).split(',').length, 20);
  assert.equal([total, openMax > 1], [20, true]);
  assert.is(await node.read('k1', { maxRecords: 2 }), '1,6 to 11');
  assert.is(total, 22);
});

test('a refusal names the earliest record that violates any condition', async () => {
  const node = await KeyedNode.start();
  await node.produce(cycling(100, 30));
  assert.is(await node.appendIf({ k5: 40, k2: 50 }), 'KEY_CHANGED 1 at 62');
  assert.is(await node.appendIf({ k5: 95, k2: 93 }), 'KEY_CHANGED 0 at 95');
  assert.is(await node.appendIf({ k5: 96, k2: 93, unused: 0 }), 'stored at 100');
  assert.is(await node.appendIf({ k5: 102 }), 'OFFSET_OUT_OF_RANGE');
});

test('of concurrent appends with the same condition, exactly one is stored', async () => {
  const node = await KeyedNode.start();
  await node.produce(cycling(500, 500));
  const results = await node.use((logs) =>
    Promise.all([1, 2, 3].map((id) => appendIf(logs, { fresh: 0 }, id))),
  );
  assert.equal(results.sort(), ['KEY_CHANGED 0 at 500', 'KEY_CHANGED 0 at 500', 'stored at 500']);
});

test('a retry gets the first receipt after later changes of the key and after a power cut', async () => {
  const node = await KeyedNode.start();
  assert.is(await node.appendIf({ k0: 0 }, 7), 'stored at 0');
  await node.produce(cycling(100, 3));
  await node.continueIn(node.world.crash({ mode: 'power', keep: 'none' }));
  assert.is(await node.appendIf({ k0: 0 }, 7), 'duplicate of 0');
  assert.is(await node.appendIf({ k0: 0 }, 8), 'KEY_CHANGED 0 at 0');
});

test('a named producer whose seq equals the append id is not mistaken for the first attempt', async () => {
  const node = await KeyedNode.start();
  const client = await node.world.connect();
  const { producerId, epoch } = (await client.initProducer(LOG, 'p')).value;
  await client.produce(LOG, buildBatch([{ value: 'no key' }], { producerId, epoch, seq: 0 }));
  await client.produce(LOG, buildBatch([{ key: 'a', value: 'v' }], { producerId, epoch, seq: 1 }));
  assert.is(await node.appendIf({ a: 0 }, 1), 'KEY_CHANGED 0 at 1');
});

test('a trimmed history is out of range, and never looks complete or absent', async () => {
  const node = await KeyedNode.start();
  await node.produce(cycling(100, 60));
  await (await node.world.connect()).call(Op.TRIM, trimRequest, { log: LOG, offset: 50 }, trimResponse);
  assert.is(await node.read('k1'), 'OFFSET_OUT_OF_RANGE');
  assert.is(await node.read('k1', { from: 50 }), '61 to 100');
  assert.is(await node.read('k1', LAST), '61 to 100');
  assert.is(await node.read('k45', LAST), 'OFFSET_OUT_OF_RANGE');
  assert.is(await node.read('k45', { ...LAST, from: 50 }), ' to 100');
  assert.equal(await node.use((logs) => readRetained(logs, { log: LOG }, Buffer.from('k45'))), []);
  assert.is(await node.appendIf({ k45: 0 }), 'OFFSET_OUT_OF_RANGE');
  assert.is(await node.appendIf({ k45: 50 }), 'stored at 100');
});

test('an index that is enabled later covers compressed batches, and skips malformed records', async () => {
  const node = await KeyedNode.start();
  const log = 'default';
  const builder = new BatchBuilder();
  for (const key of ['a', 'b', 'a']) builder.add({ key, value: 'v' });
  const packed = { compression: 1, rawLen: builder.records().length, packed: gzipSync(builder.records()) };
  const compressed = builder.finish({}, packed);
  builder.add({ key: 'a', value: 'v' });
  const undecodable = builder.finish({}, { ...packed, packed: Buffer.from('not gzip') });
  const malformed = buildBatch([
    { key: 'a', value: 'v' },
    { key: 'a', value: 'v' },
  ]);
  malformed.writeUInt16BE(9_999, BATCH_HEADER_SIZE + 13);
  stampBodyCrc(malformed, 0);
  await node.use(async (logs) => {
    for (const batch of [compressed, undecodable, malformed]) {
      await logs.append({ log }, { batch, note: NO_NOTE, expectedOffset: NONE });
    }
  });
  assert.is(await node.read('a', { log }), 'NO_KEY_INDEX');
  const enable = (): Promise<unknown> => node.use((logs) => logs.invoke(SET_KEY_INDEX, { log, enabled: 1 }));
  assert.match(await enable().then(String, String), '--compressions none');
  await node.use((logs) => logs.alter({ log }, { compressions: 1 }));
  await enable();
  node.isClockStopped = true;
  assert.is(await node.read('a', { log }), '0,2,5 to 6');
  assert.match(
    await node.use((logs) => logs.alter({ log }, { compressions: 3 })).then(String, String),
    'key index',
  );
});

test('disabling the index deletes its files and frees its memory, and enabling it rebuilds it', async () => {
  const node = await KeyedNode.start();
  await node.produce(cycling(100, 30));
  assert.ok((await node.files()).length > 0);
  await node.use((logs) => logs.invoke(SET_KEY_INDEX, { log: LOG, enabled: 0 }));
  await node.world.advance(1_000);
  assert.equal(await node.files(), []);
  const { budget } = node.world.features.keyIndex.indexes!;
  assert.equal([budget.reservedBytes, budget.filterBytes], [0, 0]);
  assert.equal([await node.read('k1'), await node.appendIf({ k1: 0 })], ['NO_KEY_INDEX', 'NO_KEY_INDEX']);
  await node.use((logs) => logs.invoke(SET_KEY_INDEX, { log: LOG, enabled: 1 }));
  assert.is(await node.read('k1'), '1,31,61,91 to 100');
});

test.run();
