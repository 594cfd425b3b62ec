// Which producer a full table evicts.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { PRODUCERS_MAX } from '../../../src/wire/limits.ts';
import { initProducerRequest, initProducerResponse } from '../../../src/wire/messages.ts';
import { Op } from '../../../src/wire/ops.ts';
import { encode, World } from '../support.ts';

const test = suite('replica/idempotency/evicted-producers');
const log = 'default';

function generated(number) {
  return `python-${String(number).padStart(8, '0')}-0000-4000-8000-000000000000`;
}

async function register(world, names) {
  const client = await world.connect();
  for (const [at, name] of names.entries()) {
    client.send(Op.INIT_PRODUCER, encode(initProducerRequest, { log, name }));
    if (at % 100 === 99) await world.settle();
  }
  await world.settle();
}

/** A name that the log has forgotten gets the epoch 0. */
async function nextEpochOf(world, name) {
  const client = await world.connect();
  return (await client.call(Op.INIT_PRODUCER, initProducerRequest, { log, name }, initProducerResponse)).value
    .epoch;
}

test('short-lived producers do not displace a named one, also in a replay', async () => {
  let world = await World.start({ segmentBytes: 64 * 1024 * 1024 });
  await register(world, [
    'events.csv',
    ...Array.from({ length: PRODUCERS_MAX + 100 }, (_, i) => generated(i)),
  ]);
  world = await world.crash();
  assert.is(await nextEpochOf(world, 'events.csv'), 1);
  assert.is(await nextEpochOf(world, generated(101)), 1);
  assert.is(await nextEpochOf(world, generated(100)), 0);
});

test('a recently used producer with a generated name outlasts idle named ones', async () => {
  const world = await World.start({ segmentBytes: 64 * 1024 * 1024 });
  const named = Array.from({ length: PRODUCERS_MAX - 1 }, (_, i) => `file-${i}`);
  await register(world, [...named, generated(0), generated(1)]);
  assert.is(await nextEpochOf(world, generated(0)), 1);
  assert.is(await nextEpochOf(world, 'file-0'), 0);
});

test.run();
