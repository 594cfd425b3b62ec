import { createHash } from 'node:crypto';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { walkBatches } from '../../src/client/batches.ts';
import { DeadLetterWriter, LetterTooLargeError } from '../../src/features/dead-letters/writer.ts';
import { SERVER_IDENTITY } from '../../src/serve/permissions/policy.ts';
import { splitDeadHeaders } from '../../src/wire/dead-letter.ts';
import { World } from './support.ts';

const test = suite('replica/dead letters');
const BATCH_BYTES = 65_536;

function writerOf(world, source = 'default', logs = world.service.open(SERVER_IDENTITY)) {
  return new DeadLetterWriter(logs, 'dead', { log: source, kind: 'group', name: 'mail' }, BATCH_BYTES);
}

/** Record 13 is unreadable, and record 14 is too large for a dead letter. */
function dying(first, offsets, more = {}) {
  const load = async (at) => {
    if (offsets[at] === 13) return { offset: 13, record: null, details: { lost: 'damaged' } };
    const value = offsets[at] === 14 ? Buffer.alloc(BATCH_BYTES + 4_096) : `job ${offsets[at]}`;
    return {
      offset: offsets[at],
      record: { value, headers: [['dead-offset', 'own']] },
      details: { reason: 'no' },
    };
  };
  return { series: 'one', first, offsets, load, confirm: async () => {}, ...more };
}

async function settled(world, work) {
  const outcome = work.catch((error) => error);
  await world.settle();
  return outcome;
}

async function letters(world) {
  const { batches } = (await (await world.connect()).fetch('dead')).value;
  return walkBatches(batches, 0, batches.length, 0)
    .spans.flatMap((span) => span.records())
    .map(({ headers }) => splitDeadHeaders(headers).facts)
    .map(({ offset, record }) => `${offset} ${record}`);
}

test('letters that were written before a crash are found, with their stubs, and not written again', async () => {
  const world = await World.start();
  assert.equal(await settled(world, writerOf(world).write(dying(0, [20, 13]))), { count: 2, lost: 1 });
  assert.equal(await settled(world, writerOf(world).write(dying(0, [20, 13, 5]))), { count: 2, lost: 1 });
  assert.equal(await settled(world, writerOf(world).write(dying(2, [5]))), { count: 1, lost: 0 });
  assert.equal(await letters(world), ['20 whole', '13 lost', '5 whole']);
});

test('a letter that was written before a crash is no stub, although its record was trimmed since', async () => {
  const world = await World.start();
  await settled(world, writerOf(world).write(dying(0, [20, 13, 21])));
  const load = async (at) => ({ offset: [20, 13, 21][at], record: null, details: { lost: 'trimmed' } });
  const found = await settled(world, writerOf(world).write(dying(0, [20, 13, 21], { load })));
  assert.equal(found, { count: 3, lost: 1 });
  assert.equal(await letters(world), ['20 whole', '13 lost', '21 whole']);
});

test('letters that were written below active version 9 are found after the upgrade', async () => {
  const world = await World.start();
  const logs = world.service.open(SERVER_IDENTITY);
  const appendOrigin = logs.appendOrigin.bind(logs);
  // The old check covers the series, the cursor and the last offset, but not the number of stubs.
  const check = createHash('sha256').update('one 2 13').digest().subarray(0, 16);
  logs.appendOrigin = (ref, move) => appendOrigin(ref, move.batch.length > 0 ? { ...move, check } : move);
  await settled(world, writerOf(world, 'default', logs).write(dying(0, [20, 13])));
  assert.equal(await settled(world, writerOf(world).write(dying(0, [20, 13]))), { count: 2, lost: 1 });
  assert.equal(await letters(world), ['20 whole', '13 lost']);
});

test('a write ends before a record that does not fit, and the next write fails', async () => {
  const world = await World.start();
  assert.equal(await settled(world, writerOf(world).write(dying(0, [20, 14, 5]))), { count: 1, lost: 0 });
  assert.is((await settled(world, writerOf(world).write(dying(1, [14, 5])))).offset, 14);
  assert.equal(await letters(world), ['20 whole']);
});

test('a cursor of an earlier group, or of a history that was lost, makes no letter pass for written', async () => {
  const world = await World.start();
  await settled(world, writerOf(world).write(dying(0, [1])));
  await settled(world, writerOf(world).write(dying(0, [1], { series: 'two' })));
  await settled(world, writerOf(world).write(dying(0, [2], { series: 'two' })));
  assert.equal(await letters(world), ['1 whole', '1 whole', '2 whole']);
});

test('a deposed leader writes nothing', async () => {
  const world = await World.start();
  await settled(world, writerOf(world).write(dying(0, [1, 2, 3])));
  const confirm = () => Promise.reject(new Error('deposed'));
  assert.is((await settled(world, writerOf(world).write(dying(0, [1], { confirm })))).message, 'deposed');
  assert.equal(await letters(world), ['1 whole', '2 whole', '3 whole']);
});

test('a dead-letter log has one source, and reading it takes the permission to consume both', async () => {
  const allows = ({ name }, _action, log) => name === 'tester' || log === 'dead';
  const world = await World.start({ policy: { version: 0, allows } });
  await settled(world, writerOf(world).prepare());
  assert.match((await settled(world, writerOf(world, 'other').prepare())).message, /dead letters of default/);
  const refusal = await (await world.connect({ name: 'curious' })).fetch('dead');
  assert.is(refusal.code, 'FORBIDDEN');
  assert.is((await (await world.connect()).fetch('dead')).code, 'OK');
});

test('a limit that the dead-letter log had earlier does not apply to the next attempt', async () => {
  let world = await World.start({ maxBatchBytes: BATCH_BYTES });
  const logs = {
    create: (...args) => open().create(...args),
    appendOrigin: (...args) => open().appendOrigin(...args),
  };
  const open = () => world.service.open(SERVER_IDENTITY);
  const source = { log: 'default', kind: 'group', name: 'mail' };
  const writer = new DeadLetterWriter(logs, 'dead', source, 2 * BATCH_BYTES);
  await settled(world, writer.prepare());
  assert.instance(await settled(world, writer.write(dying(0, [14]))), LetterTooLargeError);
  world = await world.restart({ maxBatchBytes: 2 * BATCH_BYTES });
  await settled(world, writer.write(dying(0, [14])));
  assert.equal(await letters(world), ['14 whole']);
});

test.run();
