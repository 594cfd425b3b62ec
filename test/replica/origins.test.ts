import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { ControlType, encodeControl } from '../../src/replica/control.ts';
import { ORIGINS, OriginTable } from '../../src/replica/modules/forwards/origins.ts';
import { decodeSnapshot, encodeSnapshot } from '../../src/replica/snapshot.ts';
import { ReplicaState } from '../../src/replica/state.ts';
import { buildControlBatch, linkedCopy, stampBatch } from '../../src/wire/batch.ts';
import { NONE } from '../../src/wire/limits.ts';
import { fenceRequest, fenceResponse } from '../../src/wire/messages.ts';
import { Durability, Op } from '../../src/wire/ops.ts';
import { appendOriginRequest, appendOriginResponse, ORIGINS_MAX } from '../../src/wire/forwards/origin.ts';
import { encode, records, valuesOf, World } from './support.ts';

const test = suite('replica/origins');
const EMPTY = Buffer.alloc(0);

function request(expected, next, values, more = {}) {
  const batch = values.length === 0 ? EMPTY : records(...values);
  return { log: 'default', origin: 'edge', expected, next, check: Buffer.from(`at ${next}`), batch, ...more };
}

const append = (client, expected, next, values = [], more = {}) =>
  client.call(
    Op.APPEND_ORIGIN,
    appendOriginRequest,
    request(expected, next, values, more),
    appendOriginResponse,
  );
const cursorOf = async (client) => (await append(client, NONE, NONE)).value.cursor;
const all = async (client) => valuesOf((await client.fetch('default')).value.batches);

test('a retry that is cut differently is refused, and told the cursor and its check', async () => {
  const client = await (await World.start()).connect();
  const first = await append(client, NONE, 2, ['a', 'b']);
  assert.equal([first.value.baseOffset, first.value.nextOffset, first.value.cursor], [0, 2, 2]);
  const retry = await append(client, NONE, 3, ['a', 'b', 'c']);
  assert.is(retry.code, 'CURSOR_MISMATCH');
  assert.equal([retry.error.detail.nextOffset, `${retry.error.detail.check}`], [2, 'at 2']);
  assert.is((await append(client, 2, 3, ['c'])).code, 'OK');
  assert.equal(await all(client), ['0:a', '1:b', '2:c']);
});

test('requests of one turn are judged against each other, with and without records', async () => {
  const world = await World.start();
  const client = await world.connect();
  const sent = [request(NONE, 1, ['a']), request(1, 5, []), request(1, 2, ['b']), request(5, 6, ['f'])];
  const ids = sent.map((one) => client.send(Op.APPEND_ORIGIN, encode(appendOriginRequest, one)));
  await world.settle();
  const codes = ids.map((id) => client.result(id, appendOriginResponse).code);
  assert.equal(codes, ['OK', 'OK', 'CURSOR_MISMATCH', 'OK']);
  assert.equal(await all(client), ['0:a', '1:f']);
});

test('the cursor survives a power cut and a restart from a snapshot', async () => {
  const world = await World.start();
  await append(await world.connect(), NONE, 7, ['a']);
  const cut = await world.crash({ mode: 'power', keep: 'none' });
  assert.is(await cursorOf(await cut.connect()), 7);
  assert.is(await cursorOf(await (await cut.restart()).connect()), 7);
});

test('wrong requests are refused in words and change nothing', async () => {
  const client = await (await World.start()).connect();
  await append(client, NONE, 5, ['a']);
  await client.createLog('soft', { durability: Durability.MEMORY });
  const refusals = [
    [await append(client, 5, 5, ['b']), /only moves forward/],
    [await append(client, 5, 4), /only moves forward/],
    [await append(client, 5, NONE, ['b']), /specify the next cursor/],
    [await append(client, NONE, 1, ['b'], { origin: '$default' }), /the server's own/],
    [await append(client, NONE, 1, ['b'], { origin: 'two words' }), /visible ASCII/],
    [await append(client, NONE, 1, ['b'], { log: 'soft' }), /durability fsync/],
  ];
  for (const [{ code, error }, words] of refusals) {
    assert.is(code, 'INVALID_ARGUMENT');
    assert.match(error.message, words);
  }
  assert.equal([await cursorOf(client), await all(client)], [5, ['0:a']]);
});

test('a fence shuts an origin out, but a retry still learns that it was stored', async () => {
  const client = await (await World.start()).connect();
  await append(client, NONE, 1, ['a']);
  await client.call(Op.FENCE, fenceRequest, { log: 'default', token: 9 }, fenceResponse);
  assert.is((await append(client, NONE, 1, ['a'])).code, 'CURSOR_MISMATCH');
  assert.is((await append(client, 1, 2, ['b'])).code, 'FENCED');
  assert.is((await append(client, 1, 2, ['b'], { fence: 9 })).code, 'OK');
});

function applyNext(state, batch) {
  stampBatch(batch, 0, state.appliedIndex + 1, 1, state.nextOffset, 0);
  state.apply(batch, 0);
}

function announce(state, next) {
  const changes = [
    { moduleId: ORIGINS.id, data: encode(ORIGINS.codec, { origin: 'edge', next, check: EMPTY }) },
  ];
  applyNext(
    state,
    buildControlBatch(encodeControl({ type: ControlType.MODULES, isAnnouncement: true, changes })),
  );
}

test('a move takes effect with its batch and never without, also across a snapshot between the two', () => {
  const uid = Buffer.alloc(16, 3);
  const state = new ReplicaState(uid);
  announce(state, 4);
  applyNext(state, records('of another producer, after a crash'));
  assert.is(state.modules.of(ORIGINS).get('edge'), undefined);
  announce(state, 2);
  const restored = decodeSnapshot(encodeSnapshot(state), uid);
  applyNext(restored, linkedCopy(records('a', 'b')));
  assert.is(restored.modules.of(ORIGINS).get('edge').next, 2);
  assert.throws(() => applyNext(restored, linkedCopy(records('c'))), /does not follow an entry/);
});

test("the origin that was moved least recently is forgotten, and never the server's own", () => {
  const table = new OriginTable();
  const move = (origin) => table.apply({ origin, next: 1, check: EMPTY });
  for (const origin of ['$jobs', 'busy', 'quiet', 'busy']) move(origin);
  for (let i = 1; i < ORIGINS_MAX; i++) move(`edge ${i}`);
  const known = ['$jobs', 'busy', 'quiet'].map((origin) => table.get(origin) !== undefined);
  assert.equal(known, [true, true, false]);
});

test.run();
