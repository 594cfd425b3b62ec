// The pure core beside a plain model: random schedules, cancels, releases, copies and trims.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { recordEnd } from '../../../src/replica/records/unpack.ts';
import { ScheduleIndex } from '../../../src/features/schedules/core/schedule-index.ts';
import { decodeEntry, EntryKind, encodeEntry } from '../../../src/features/schedules/core/entries.ts';
import { Outbox } from '../../../src/features/schedules/core/outbox.ts';
import { contentOf } from '../../../src/wire/groups/groups.ts';
import { BATCH_HEADER_SIZE } from '../../../src/wire/limits.ts';
import { Prng, testSeed } from '../../support/prng.ts';
import { batchOf } from './support.ts';

const test = suite('the book of a schedule log');

const FIRST = { due: 0, id: 0 };
const decoded = (bytes) => decodeEntry(bytes, 0, bytes.length);

class Life {
  book = new ScheduleIndex();
  log = [];
  logStart = 0;
  checkpoint = this.book.checkpoint;
  /** The model: id → due time of what waits, and the keys by the id of their last record. */
  waiting = new Map();
  keys = new Map();

  append(entry) {
    const bytes = encodeEntry(entry);
    this.book.apply(decoded(bytes), this.log.push(bytes) - 1, bytes.length);
  }

  get order() {
    return [...this.waiting].sort((a, b) => a[1] - b[1] || a[0] - b[0]).map(([id]) => id);
  }

  schedule(nowMs, due, count, hash) {
    const firstId = this.book.idAt(nowMs);
    const ids = Array.from({ length: count }, (_, i) => firstId + i);
    const records = batchOf(ids.map(String)).subarray(BATCH_HEADER_SIZE);
    const key = hash === 0 ? null : { hash, fingerprint: 1, firstId, count, due };
    this.append({ kind: EntryKind.SCHEDULED, firstId, count, due, by: 'ann', key, records });
    for (const id of ids) this.waiting.set(id, due);
    if (key !== null) this.keys.set(ids.at(-1), key);
  }

  release(nowMs, countMax) {
    const expected = this.order.filter((id) => this.waiting.get(id) <= nowMs).slice(0, countMax);
    assert.equal(this.book.takeDue(nowMs, countMax), expected);
    if (expected.length > 0) this.append(this.book.releaseOf(expected));
    for (const id of expected) this.waiting.delete(id);
  }

  compact() {
    for (const [offset, bytes] of [...this.log.entries()].slice(this.logStart)) {
      const entry = decoded(bytes);
      if (entry.kind !== EntryKind.SCHEDULED) continue;
      for (const copy of this.book.copiesOf(entry, offset)) this.append(copy);
    }
  }

  trim() {
    this.checkpoint = this.book.checkpoint;
    this.logStart = Math.min(this.book.lowestOffset(), this.log.length);
  }

  /** A new leader reads the log, and asks the target. */
  reload() {
    const { outbox, nextId } = this.book;
    const book = new ScheduleIndex();
    for (const [offset, bytes] of [...this.log.entries()].slice(this.logStart)) {
      book.apply(decoded(bytes), offset, bytes.length);
    }
    book.restore(this.checkpoint);
    assert.ok(book.outbox.leadsTo(outbox.start));
    book.entered(outbox.start.next);
    assert.equal([book.outbox.ids, book.outbox.end, book.nextId], [outbox.ids, outbox.end, nextId]);
    this.book = book;
  }

  check() {
    const { table, outbox, keys } = this.book;
    const { order } = this;
    const idsOf = (slots) => slots.map((slot) => table.idAt(slot));
    assert.equal(idsOf(table.page(FIRST, 10)), order.slice(0, 10));
    const after = { id: order[4] ?? Infinity, due: this.waiting.get(order[4]) ?? Infinity };
    assert.equal(idsOf(table.page(after, 3)), order.slice(5, 8));
    assert.is(table.size, order.length + outbox.ids.length);
    for (const id of [...order, ...outbox.ids]) {
      const slot = table.find(id);
      const [bytes, start] = [this.log[table.offsets[slot]], table.starts[slot]];
      assert.is(String(contentOf(bytes.subarray(start, recordEnd(bytes, start))).value), String(id));
    }
    for (const [id, key] of this.keys) assert.equal(keys.find(key.hash), table.find(id) < 0 ? null : key);
  }
}

test('a book that is read from the log is the one that wrote it', () => {
  const prng = new Prng(testSeed('schedule book'));
  const life = new Life();
  for (let step = 1; step <= 3000; step++) {
    const choice = prng.between(0, 19);
    if (choice < 6) {
      life.schedule(step, step + prng.between(0, 200), prng.between(1, 6), prng.chance(0.3) ? step : 0);
    } else if (choice < 10 && life.waiting.size > 0) {
      // Also of a record that is released: that comes first, and counts.
      const id = prng.pick([...life.waiting.keys(), ...life.book.outbox.ids]);
      life.append({ kind: EntryKind.CANCELED, ids: [id] });
      life.waiting.delete(id);
    } else if (choice < 14) life.release(step, prng.between(1, 20));
    else if (choice < 17) life.book.entered(life.book.outbox.start.next + prng.between(0, 20));
    else if (choice === 17) life.trim();
    else if (choice === 18) life.reload();
    else if (prng.chance(0.3)) life.compact();
    if (step % 20 === 0) life.check();
  }
  assert.ok(life.logStart > 0 && life.book.outbox.end.next > 1000);
});

test('a cursor that counts other ids under the same numbers is not believed', () => {
  const cursorOf = (ids) => {
    const outbox = new Outbox();
    outbox.push(ids);
    return outbox.end;
  };
  const outbox = new Outbox();
  outbox.push([1, 2, 3]);
  const others = [[], [1, 2], [2, 1], [4, 2], [1, 2 + 2 ** 32], [1, 2, 3, 4]];
  assert.equal(
    others.map((ids) => outbox.leadsTo(cursorOf(ids))),
    [true, true, false, false, false, false],
  );
});

test.run();
