// The rows of keys against a plain list, through growth, shrinking, colliding buckets, snapshots and leaders' views.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import type { StoredKey } from '../../../src/replica/modules/idempotency/key-rows.ts';
import { KeyRows, rowOf } from '../../../src/replica/modules/idempotency/key-rows.ts';
import { Reader, Writer } from '../../../src/wire/bytes.ts';
import { digestOf } from '../../../src/wire/idempotency.ts';
import { Prng } from '../../support/prng.ts';

const test = suite('replica/idempotency/rows');
const SEED = Number(process.env['SEED'] ?? 1);

/** Every fourth has the same first bytes, and so the same bucket. */
const DIGESTS = Array.from({ length: 400 }, (_, i) => digestOf(String(i)).fill(0, 0, i % 4 === 0 ? 4 : 0));

function bytesOf(rows: KeyRows): Buffer {
  const w = new Writer();
  w.u32(rows.size);
  for (const slice of rows.slices()) w.raw(slice);
  return w.copy();
}

test(`it finds the newest row of each key that it still has (SEED=${SEED})`, () => {
  const prng = new Prng(SEED);
  const below = (count: number): number => prng.next32() % count;
  const model: StoredKey[] = [];
  let rows = new KeyRows();
  for (let step = 0; step < 20_000; step++) {
    const digest = DIGESTS[below(DIGESTS.length)]!;
    const key = {
      digest,
      fingerprint: digestOf(`${step}`),
      storedAt: step,
      first: 2 ** 40,
      count: 3,
      time: 9,
    };
    model.push(key);
    rows.add(rowOf(key));
    const dropped = below(300) === 0 ? below(model.length + 1) : below(2);
    model.splice(0, dropped);
    rows.dropOldest(dropped);
    if (below(200) === 0) {
      const bytes = bytesOf(rows);
      assert.ok(bytes.subarray(4).equals(Buffer.concat(model.map(rowOf))));
      rows = new KeyRows();
      rows.read(new Reader(bytes));
    }
    const sought = DIGESTS[below(DIGESTS.length)]!;
    assert.is(rows.find(sought)?.storedAt, model.findLast((one) => one.digest === sought)?.storedAt);
    if (model.length > 0) assert.equal([rows.find(digest), rows.storedAt(0)], [key, model[0]!.storedAt]);
  }
});

test(`a view runs ahead of its table, and a snapshot keeps its bytes (SEED=${SEED})`, () => {
  const prng = new Prng(SEED);
  const below = (count) => prng.next32() % count;
  const committed = { rows: new KeyRows(), model: [] };
  const apply = ({ rows, model }, { dropped, key }) => {
    rows.dropOldest(dropped);
    rows.add(rowOf(key));
    model.splice(0, dropped);
    model.push(key);
  };
  const changeOf = ({ model }, storedAt) => ({
    dropped: below(500) === 0 ? below(model.length + 1) : Math.min(model.length, below(2)),
    key: { digest: DIGESTS[below(400)], fingerprint: DIGESTS[0], storedAt, first: 1, count: 1, time: 1 },
  });
  let view = null;
  let tail = [];
  let snapshot = { slices: [], bytes: Buffer.alloc(0) };
  for (let step = 0; step < 30_000; step++) {
    if (below(300) === 0) {
      // The next leader commits only a part of the tail.
      for (const change of tail.slice(0, below(tail.length + 1))) apply(committed, change);
      tail = [];
      view = below(2) === 0 ? null : { rows: committed.rows.fork(), model: [...committed.model] };
    } else if (view === null) apply(committed, changeOf(committed, step));
    else if (below(50) === 0) for (const change of tail.splice(0, below(200))) apply(committed, change);
    else apply(view, tail[tail.push(changeOf(view, step)) - 1]);
    const sought = DIGESTS[below(400)];
    for (const { rows, model } of view === null ? [committed] : [committed, view])
      assert.is(rows.find(sought)?.storedAt, model.findLast((one) => one.digest === sought)?.storedAt);
    if (step % 500 !== 0) continue;
    assert.ok(Buffer.concat(snapshot.slices).equals(snapshot.bytes));
    snapshot = { slices: committed.rows.slices(), bytes: Buffer.concat(committed.model.map(rowOf)) };
  }
});

test.run();
