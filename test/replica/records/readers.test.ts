// HTTP, groups and both kinds of forward read the same log, and must make the same of it.
import { gzipSync } from 'node:zlib';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { buildStreamBatch } from '../../support/stream-batch.ts';
import { scan } from '../../../src/http/chunk.ts';
import { ChunkCache, RecordBudget } from '../../../src/replica/records/cache.ts';
import { chunkOf } from '../../../src/replica/records/chunk.ts';
import { BatchBuilder, buildBatch, stampBatch } from '../../../src/wire/batch.ts';
import { contentOf } from '../../../src/wire/groups/groups.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { Compression, From } from '../../../src/wire/ops.ts';
import { DEFAULT_SETTINGS } from '../../../src/wire/session/logs.ts';
import { NO_NOTE } from '../../../src/wire/streams/stream.ts';
import { Edge, Endpoint, forwardTo, Hub, numbered } from '../../features/forwards/edge.ts';
import { ok, Worker } from '../../features/groups/support.ts';

const test = suite('one reader of records');

const MIB = 1024 * 1024;
const shown = (value, headers) => [String(value).trimEnd(), ...headers.map(([name]) => name)].join(' ');

/** Large enough to travel compressed to another sidelog. */
function packed(values, { spoil = (_raw) => {}, extraLength = 0 }) {
  const builder = new BatchBuilder();
  for (const value of values) builder.add({ value: value.padEnd(20_000), key: 'k' });
  const raw = builder.records();
  spoil(raw);
  const body = { compression: Compression.GZIP, rawLen: raw.length + extraLength, packed: gzipSync(raw) };
  return builder.finish({}, body);
}

async function overHttp(edge) {
  const seen = [];
  const { nextOffset: end } = await edge.run(edge.logs.state({ log: 'orders' }));
  for (let value = 0; value < end;) {
    const limits = { maxBytes: MIB, waitMs: 0 };
    const read = await edge.run(edge.logs.read({ log: 'orders' }, { from: From.OFFSET, value }, limits));
    value = await scan(read, Infinity, (record) => seen.push(shown(record.value(), record.headers()))).then(
      (chunk) => chunk.nextOffset,
      (error) => error.detail.nextOffset,
    );
  }
  return seen;
}

/** What each reader gets of the records that `fill` appends. */
async function readByAll(fill) {
  const endpoint = new Endpoint();
  const sent = [];
  endpoint.send = async ({ records }) => {
    for (const { value, headers } of records) sent.push(shown(value, headers));
    return { status: 200, retryAfterMs: 0, text: '' };
  };
  const hub = await Hub.start();
  const forwards = [forwardTo(endpoint), forwardTo(hub, { name: 'hub', deadLetterLog: 'hub.dead' })];
  const edge = await Edge.start(forwards, {}, (site) =>
    site.run(site.logs.create('orders', DEFAULT_SETTINGS)),
  );
  await fill(edge);
  await edge.advance(5000);
  const worker = await Worker.of(edge.world, {}, { log: 'orders' });
  ok(await worker.create());
  const claimed = (await worker.claim(100)).map(({ record }) => contentOf(record));
  return {
    http: await overHttp(edge),
    group: claimed.map(({ value, headers }) => shown(value, headers)),
    endpoint: sent,
    hub: (await hub.records()).map(({ value, headers }) => shown(value, headers)),
  };
}

const byAll = (seen) => ({ http: seen, group: seen, endpoint: seen, hub: seen });

test("nobody gets the server's note, and everybody a producer's own header of that name", async () => {
  const seen = await readByAll(async (edge) => {
    const append = (values, streamSeq, headers) => {
      const note = { ...NO_NOTE, streamSeq };
      const batch = buildStreamBatch(
        values.map((value) => Buffer.from(value)),
        note,
        headers,
      );
      return edge.run(edge.logs.append({ log: 'orders' }, { batch, note, expectedOffset: NONE }));
    };
    await append(['a', 'b'], '1');
    await append(['c'], '2', [['trace', Buffer.from('t')]]);
    await edge.produceBatch(buildBatch([{ value: 'd', headers: [['stream', 'mine']] }]));
  });
  assert.equal(seen, byAll(['a', 'b', 'c trace', 'd stream']));
});

test('a batch that unpacks to another size than it says is unreadable for all', async () => {
  const seen = await readByAll(async (edge) => {
    await edge.produce(['a']);
    await edge.produceBatch(packed(['b', 'c'], { extraLength: 1 }));
    await edge.produce(['d']);
  });
  assert.equal(seen, byAll(['a', 'd']));
});

test('a malformed record spoils only itself, for all', async () => {
  // The key of the second record becomes longer than the record.
  const spoil = (raw) => raw.writeUInt16BE(0xffff, raw.length / 3 + 13);
  const seen = await readByAll((edge) => edge.produceBatch(packed(['a', 'b', 'c'], { spoil })));
  assert.equal(seen, byAll(['a', 'c']));
});

function stamped(values, first, appendTime = 1) {
  const batch = buildBatch(values.map((value) => ({ value })));
  stampBatch(batch, 0, 1, appendTime + 100, first, appendTime);
  return batch;
}

test('a chunk knows the time and term of each batch, and costs four bytes a record', () => {
  const batches = [stamped(['a'], 5, 10), stamped(numbered(0, 50_000), 6, 20), stamped(['z'], 50_006, 30)];
  const chunk = chunkOf([Buffer.concat(batches)]);
  const stamps = [5, 6, 50_005, 50_006].map((offset) => [chunk.at(offset).appendTime, chunk.at(offset).term]);
  assert.equal(stamps.flat(), [10, 110, 20, 120, 20, 120, 30, 130]);
  assert.ok(chunk.bytes < Buffer.concat(batches).length + 4 * 50_002 + 4096);
});

test('all caches share one budget, which drops what was used least, and what is not used', () => {
  const budget = new RecordBudget(MIB);
  const chunk = chunkOf([stamped(['x'.repeat(MIB)], 0)]);
  const caches = Array.from({ length: 100 }, () => new ChunkCache(budget));
  for (const cache of caches) {
    cache.add(chunk);
    assert.ok(caches[0].get(0));
    assert.ok(budget.bytes <= 32 * MIB);
  }
  assert.equal([caches[1].get(0), caches[99].get(0).fault], [null, '']);
  budget.tick(0);
  caches[0].get(0);
  budget.tick(5_000);
  assert.is(budget.bytes, chunk.bytes);
  budget.tick(10_000);
  assert.equal([budget.bytes, caches[0].get(0)], [0, null]);
});

test.run();
