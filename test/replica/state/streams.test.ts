// What HTTP sets in a log: the same on the leader, on a replica that reads the entries, and after a snapshot; and a
// producer's requests judged like a table that knows the last one of each.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { buildStreamBatch } from '../../support/stream-batch.ts';
import { decodeSnapshot, encodeSnapshot } from '../../../src/replica/snapshot.ts';
import { judgeStream } from '../../../src/replica/streams.ts';
import { NO_NOTE, Outcome } from '../../../src/wire/streams/stream.ts';
import type { StreamNote } from '../../../src/wire/streams/stream.ts';
import { controlBatch, Leader, LOG_UID, NONE, Random, seeds, SMALL } from './support.ts';

const test = suite('replica/state/streams');

const VALUE = Buffer.from('v');

/** Judges a note and appends it if that is right, with a record or alone. */
function write(leader: Leader, note: Partial<StreamNote>, hasRecord = true, expected = NONE): Outcome {
  const whole = { ...NO_NOTE, ...note };
  const outcome = judgeStream(leader.overlay.stream, whole, leader.overlay, expected);
  if (outcome === Outcome.APPENDED) leader.append(hasRecord ? buildStreamBatch([VALUE], whole) : controlBatch({}, { type: 8, note: whole }));
  return outcome;
}

test('leader, follower and snapshot have the same state, wherever commits and elections fall', () => {
  for (const seed of seeds(60)) {
    const random = new Random(seed);
    const leader = new Leader();
    /** The last request of each producer, as of each entry. */
    const accepted: { index: number; id: string; epoch: number; seq: number }[] = [];
    if (random.chance(50)) write(leader, { made: { contentType: 'text/plain', ttlSeconds: 5, expiresAtMs: NONE } }, random.chance(50));
    for (let step = 0; step < 60; step++) {
      const id = random.pick(['a', 'b', 'c']);
      const producer = { id, epoch: random.below(3), seq: random.below(4) };
      const last = accepted.filter((one) => one.id === id).at(-1);
      const outcome = write(leader, { producer }, random.chance(70));
      assert.is(outcome, expectedOutcome(last, producer), `seed ${seed}, step ${step}`);
      if (outcome === Outcome.APPENDED) accepted.push({ index: leader.lastIndex, ...producer });
      if (random.chance(30)) leader.commit(random.between(leader.state.appliedIndex, leader.lastIndex));
      if (random.chance(10)) {
        leader.restart(random.between(leader.state.appliedIndex, leader.lastIndex));
        while ((accepted.at(-1)?.index ?? 0) > leader.lastIndex) accepted.pop();
      }
    }
    write(leader, { closes: true }, false);
    leader.commit();
    const bytes = encodeSnapshot(leader.state);
    assert.equal(encodeSnapshot(leader.follower(leader.lastIndex)), bytes, `seed ${seed}`);
    const restored = decodeSnapshot(bytes, LOG_UID, SMALL);
    assert.equal(encodeSnapshot(restored), bytes, `seed ${seed}`);
    assert.ok(restored.stream.closed);
  }
});

function expectedOutcome(last: { epoch: number; seq: number } | undefined, { epoch, seq }: { epoch: number; seq: number }): Outcome {
  if (last === undefined) return seq === 0 ? Outcome.APPENDED : Outcome.SEQ_GAP;
  if (epoch < last.epoch) return Outcome.STALE_EPOCH;
  if (epoch > last.epoch) return seq === 0 ? Outcome.APPENDED : Outcome.EPOCH_START;
  if (seq <= last.seq) return Outcome.DUPLICATE;
  return seq === last.seq + 1 ? Outcome.APPENDED : Outcome.SEQ_GAP;
}

test('a full table forgets the producer that was used least recently', () => {
  const leader = new Leader();
  for (const id of ['a', 'b', 'c', 'd']) write(leader, { producer: { id, epoch: 7, seq: 0 } });
  write(leader, { producer: { id: 'a', epoch: 7, seq: 1 } });
  write(leader, { producer: { id: 'e', epoch: 0, seq: 0 } });
  leader.commit();
  assert.equal(['a', 'b', 'c', 'd', 'e'].filter((id) => leader.state.stream.find(id) === null), ['b']);
});

test('a closed log takes nothing, but knows the retries of what it has', () => {
  const leader = new Leader();
  assert.is(leader.init('p', 10), 0);
  assert.is(leader.produce({ producerId: 10, seq: 0 }), 0);
  const last = { producer: { id: 'a', epoch: 0, seq: 0 }, closes: true };
  assert.is(write(leader, last), Outcome.APPENDED);
  assert.is(write(leader, last), Outcome.DUPLICATE);
  assert.is(write(leader, { producer: { id: 'a', epoch: 0, seq: 1 } }), Outcome.CLOSED);
  assert.is(write(leader, {}), Outcome.CLOSED);
  assert.is(leader.produce({ producerId: 10, seq: 0 }), -1);
  assert.is(leader.produce({ producerId: 10, seq: 1 }), 308);
  assert.is(leader.produce({}), 308);
});

test('an expected offset, a Stream-Seq and a fence are kept', () => {
  const leader = new Leader();
  assert.is(write(leader, { streamSeq: '2' }, true, 0), Outcome.APPENDED);
  assert.is(write(leader, {}, true, 0), Outcome.OFFSET_MISMATCH);
  assert.is(write(leader, { streamSeq: '10' }), Outcome.STREAM_SEQ);
  assert.is(write(leader, { made: { contentType: 'text/plain', ttlSeconds: NONE, expiresAtMs: NONE } }), Outcome.EXISTS);
  leader.fence(3);
  assert.is(write(leader, {}), Outcome.FENCED);
});

test.run();
