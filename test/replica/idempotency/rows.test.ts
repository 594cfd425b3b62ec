// The ring of keys against a plain list, through growth, shrinking, colliding buckets and snapshots.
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
  rows.write(w);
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

test.run();
