// The table of idempotent producers, and the rule that recognizes their retries.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { findOriginal, SEQUENCE_END } from '../../../src/kafka/leader/sequences.ts';
import { KafkaCode, KafkaError } from '../../../src/kafka-wire/errors.ts';
import { KAFKA_PRODUCERS, type ProducerBatch } from '../../../src/replica/modules/kafka/kafka-producers.ts';
import { ModuleStates } from '../../../src/replica/modules/states.ts';
import { NONE, PRODUCERS_MAX } from '../../../src/wire/limits.ts';

const test = suite('kafka/leader/sequences');

const { OUT_OF_ORDER_SEQUENCE_NUMBER: OUT_OF_ORDER, INVALID_PRODUCER_EPOCH, UNKNOWN_PRODUCER_ID } = KafkaCode;

function batch(fields: Partial<ProducerBatch>): ProducerBatch {
  const { count = 1 } = fields;
  return {
    producerId: 7,
    epoch: 0,
    sequence: 0,
    count,
    checksum: 1,
    storedCount: count,
    offset: 0,
    ...fields,
  };
}

function statesWith(batches: readonly Partial<ProducerBatch>[]): ModuleStates {
  const states = new ModuleStates();
  for (const fields of batches) states.of(KAFKA_PRODUCERS).apply(batch(fields));
  return states;
}

/** Returns 'new', the original of a retry, or Kafka's error code. */
function classify(states: ModuleStates, fields: Partial<ProducerBatch>): ProducerBatch | 'new' | number {
  const incoming = batch(fields);
  try {
    return findOriginal(states.of(KAFKA_PRODUCERS).batchesOf(incoming.producerId), incoming, false) ?? 'new';
  } catch (error) {
    if (!(error instanceof KafkaError)) throw error;
    return error.code;
  }
}

test('sequence numbers wrap around at 2^31, inside a batch or between two', () => {
  const across = { sequence: SEQUENCE_END - 2, count: 5 };
  const states = statesWith([across]);
  assert.is(classify(states, { sequence: 3 }), 'new');
  assert.is(classify(states, { sequence: 0 }), OUT_OF_ORDER);
  states.of(KAFKA_PRODUCERS).apply(batch({ sequence: 3 }));
  assert.equal(classify(states, across), batch(across));
  assert.is(classify(statesWith([{ sequence: SEQUENCE_END - 2, count: 2 }]), { sequence: 0 }), 'new');
});

test('the last five batches are recognized, and an older one is refused', () => {
  const batches = [0, 1, 2, 3, 4, 5].map((sequence) => ({ sequence, offset: 10 * sequence }));
  const states = statesWith(batches);
  for (const retry of batches.slice(1)) assert.equal(classify(states, retry), batch(retry));
  assert.is(classify(states, batches[0]!), OUT_OF_ORDER);
});

test('the parts of a split batch count as one of the five', () => {
  const parts = [2, 4, 6].map((storedCount) => ({ sequence: 4, count: 6, storedCount }));
  const states = statesWith([...[0, 1, 2, 3].map((sequence) => ({ sequence })), ...parts]);
  assert.equal(classify(states, { sequence: 0 }), batch({ sequence: 0 }));
  assert.equal(classify(states, { sequence: 4, count: 6 }), batch(parts[2]!));
});

test('a reused sequence number with another count or checksum is not a retry', () => {
  const states = statesWith([{ count: 2 }]);
  assert.is(classify(states, { count: 2, checksum: 2 }), OUT_OF_ORDER);
  assert.is(classify(states, { count: 1 }), OUT_OF_ORDER);
});

test('only a retry or a new epoch may follow a batch that is stored in part', () => {
  const partial = { count: 6, storedCount: 2 };
  const states = statesWith([partial]);
  assert.equal(classify(states, { count: 6 }), batch(partial));
  for (const sequence of [2, 6]) assert.is(classify(states, { sequence }), OUT_OF_ORDER);
  assert.is(classify(states, { epoch: 1 }), 'new');
});

test('a new epoch must begin at sequence 0, and ends the older ones', () => {
  const states = statesWith([{ epoch: 0 }]);
  assert.is(classify(states, { epoch: 1, sequence: 1 }), OUT_OF_ORDER);
  states.of(KAFKA_PRODUCERS).apply(batch({ epoch: 1, checksum: 2 }));
  for (const sequence of [0, 1]) assert.is(classify(states, { epoch: 0, sequence }), INVALID_PRODUCER_EPOCH);
  assert.is(classify(states, { epoch: 1, checksum: 1 }), OUT_OF_ORDER);
});

test('a snapshot keeps every field, and an incomplete last batch', () => {
  const producer = { producerId: Number.MAX_SAFE_INTEGER, epoch: 32_767, checksum: 2 ** 32 - 1 };
  const batches = [
    { ...producer, sequence: SEQUENCE_END - 1, offset: NONE },
    { ...producer, sequence: 0, count: 6, storedCount: 2, offset: 2 ** 40 },
  ];
  const restored = statesWith([{}, ...batches])
    .fork()
    .of(KAFKA_PRODUCERS);
  assert.equal(restored.batchesOf(producer.producerId), batches.map(batch));
  assert.equal(restored.batchesOf(7), [batch({})]);
});

test('a full table forgets the least recently active producer, also after a snapshot', () => {
  const producers = Array.from({ length: PRODUCERS_MAX }, (_, producerId) => ({ producerId }));
  const states = statesWith([...producers, { producerId: 0, sequence: 1 }]).fork();
  states.of(KAFKA_PRODUCERS).apply(batch({ producerId: PRODUCERS_MAX }));
  assert.is(classify(states, { producerId: 0, sequence: 2 }), 'new');
  assert.is(classify(states, { producerId: 1, sequence: 1 }), UNKNOWN_PRODUCER_ID);
  assert.is(classify(states, { producerId: 2, sequence: 1 }), 'new');
});

test.run();
