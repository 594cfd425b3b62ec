// Which reads share an encoding, and how encodings are charged to the budget.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Budget } from '../../src/memory-gate/budget.ts';
import { Encodings } from '../../src/http/encodings.ts';
import { buildBatch } from '../../src/wire/batch.ts';

const test = suite('http/encodings');
const VALUES = {
  id: 'values',
  countMax: Infinity,
  add: (body, record) => body.raw(record.value()),
  finish: (body) => body.view(),
};

function readOf(values, fields = {}) {
  const batches = [buildBatch(values.map((value) => ({ value })))];
  const range = { startOffset: 0, logStart: 0, committedEnd: values.length };
  return { ...range, closed: false, isConfirmed: true, batches, ...fields };
}

function setUp() {
  const budget = new Budget(150_000, 150_000);
  return { budget, encodings: new Encodings(budget) };
}

test('readers of the same records share bytes that are charged once, and keep their own end', async () => {
  const { budget, encodings } = setUp();
  const values = ['x'.repeat(100_000)];
  const reads = [readOf(values), readOf(values, { committedEnd: 5 })];
  const [first, second] = await Promise.all(reads.map((read) => encodings.acquire(read, VALUES)));
  assert.is(first.bytes, second.bytes);
  assert.equal([first.chunk.upToDate, second.chunk.upToDate], [true, false]);
  first.release();
  assert.is(budget.bytes, 100_000);
  const uncalled = { ...VALUES, id: 'other', add: () => assert.unreachable('copied without room') };
  assert.is(await encodings.acquire(reads[0], uncalled), null);
  second.release();
  assert.is(budget.bytes, 0);
});

test('reads that differ in start, limit, content or form do not share bytes', async () => {
  const { encodings } = setUp();
  const all = await Promise.all([
    encodings.acquire(readOf(['a', 'b']), VALUES),
    encodings.acquire(readOf(['a', 'b'], { startOffset: 1 }), VALUES),
    encodings.acquire(readOf(['a', 'b']), { ...VALUES, countMax: 1 }),
    encodings.acquire(readOf(['c', 'd']), VALUES),
    encodings.acquire(readOf(['a', 'b']), { ...VALUES, id: 'reversed', finish: (w) => w.view().reverse() }),
  ]);
  assert.equal(
    all.map(({ bytes }) => String(bytes)),
    ['ab', 'b', 'a', 'cd', 'ba'],
  );
});

test('a damaged batch fails all of its readers, and is neither charged nor remembered', async () => {
  const { budget, encodings } = setUp();
  const damaged = readOf(['a']);
  damaged.batches[0].fill(0, damaged.batches[0].length - 1);
  const codeOf = () => encodings.acquire(damaged, VALUES).catch(({ code }) => code);
  assert.equal(await Promise.all([codeOf(), codeOf()]), ['CORRUPT_BATCH', 'CORRUPT_BATCH']);
  assert.is(budget.bytes, 0);
  assert.is(String((await encodings.acquire(readOf(['a']), VALUES)).bytes), 'a');
});

test.run();
