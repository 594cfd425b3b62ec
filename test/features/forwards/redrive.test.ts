// Listing, retrying and discarding the dead letters of a forward, on a simulated disk and clock.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { RANGES_MAX } from '../../../src/features/forwards/redrive/state.ts';
import { buildBatch } from '../../../src/wire/batch.ts';
import { deadLetterRecord } from '../../../src/wire/dead-letter.ts';
import { DEFAULT_SETTINGS } from '../../../src/wire/session/logs.ts';
import { ADMIN, Edge, Endpoint, forwardTo, Hub, numbered } from './edge.ts';

const test = suite('dead letters of a forward');

const DEAD = 'orders.dead';

/** `values` have become dead letters, and the endpoint takes everything from now on. */
async function withLetters(values, changes = {}, options = {}) {
  const endpoint = new Endpoint();
  const edge = await Edge.start([forwardTo(endpoint, changes)], options);
  endpoint.answer = ([value]) => (value.startsWith('partly') ? { status: 200, isPartial: true } : 400);
  await edge.produce(values);
  const keys = endpoint.deliveries.map((delivery) => endpoint.keyOf(delivery));
  endpoint.answer = () => 200;
  endpoint.requests = [];
  endpoint.deliveries = [];
  return { edge, endpoint, keys };
}

const countsOf = ({ letters, skipped, partlyAccepted }) => [letters, skipped, partlyAccepted];
const retry = async (edge, choice = {}) =>
  countsOf(await edge.run(edge.forwards.retryDead(ADMIN, 'out', choice)));
const discard = async (edge, letters) =>
  countsOf(await edge.run(edge.forwards.discardDead(ADMIN, 'out', letters)));
const page = (edge, from, limit) => edge.run(edge.forwards.deadLetters(ADMIN, 'out', from, limit));
const waiting = async (edge) => (await page(edge)).letters.map(({ preview }) => preview);
const wait = async (edge, timeoutMs) =>
  (await edge.run(edge.forwards.wait(ADMIN, 'out', { timeoutMs }))).isDone;

async function undelete(edge, log) {
  const { logUid } = await edge.run(edge.logs.state({ log }));
  await edge.run(edge.logs.delete({ log }));
  await edge.run(edge.logs.create(log, { ...DEFAULT_SETTINGS, restoreUid: logUid }));
  await edge.advance(1000);
}

test('retrying all keeps a dead letter that arrived after the count', async () => {
  const { edge, endpoint } = await withLetters(['a', 'b']);
  const { position } = await edge.status();
  endpoint.answer = ([value]) => (value === 'new' ? 400 : 200);
  await edge.produce(['new']);
  assert.equal(await retry(edge, { before: position }), [2, 0, 0]);
  await edge.advance(1_000);
  assert.equal(endpoint.requests.flat(), ['new', 'a', 'b']);
});

test('discarding all keeps a dead letter that arrived after the count', async () => {
  const { edge, endpoint } = await withLetters(['a', 'b']);
  const { position } = await edge.status();
  endpoint.answer = () => 400;
  await edge.produce(['new']);
  assert.is((await edge.run(edge.forwards.discardDead(ADMIN, 'out', 'all', position))).letters, 2);
  assert.equal([await waiting(edge), (await edge.status()).deadWaiting], [['new'], 1]);
});

test("handled dead letters expire with the log's retention, up to the first waiting one", async () => {
  const { edge, endpoint } = await withLetters(['partly'], { deadLetterLog: 'out.dead' });
  await discard(edge, 'all');
  await edge.run(edge.logs.alter({ log: 'orders' }, { retainMs: 60_000 }));
  endpoint.answer = () => 400;
  for (const value of ['discarded', 'resent', 'waiting']) await edge.produce([value]);
  endpoint.answer = () => 200;
  await discard(edge, [1]);
  await retry(edge, { letters: [2] });
  await edge.advance(50_000, 2_000);
  assert.is((await edge.values('out.dead')).length, 4);
  await edge.advance(30_000, 2_000);
  assert.equal([await edge.values('out.dead'), await waiting(edge)], [['waiting'], ['waiting']]);
});

test('each letter is sent once, in order and with its key, after the log has dropped its record', async () => {
  const { edge, endpoint, keys } = await withLetters(numbered(0, 12));
  await edge.trim(12);
  assert.equal(await retry(edge), [12, 0, 0]);
  assert.equal(await retry(edge), [0, 0, 0]);
  await edge.crash();
  assert.equal(await retry(edge), [0, 0, 0]);
  assert.equal(endpoint.requests.flat(), numbered(0, 12));
  assert.equal(
    endpoint.deliveries.map(({ key }) => key),
    keys,
  );
  assert.equal(await edge.figures('state', 'dead', 'deadWaiting', 'resent', 'resending'), {
    state: 'idle',
    dead: 12,
    deadWaiting: 0,
    resent: 12,
    resending: 0,
  });
});

test('a letter that is refused again is replaced by one with the new answer, which waits', async () => {
  const { edge, endpoint, keys } = await withLetters(numbered(0, 4), { parallel: 3 });
  endpoint.answer = ([value]) => (value === 'r1' ? 200 : { status: 422, text: 'still no' });
  await retry(edge);
  assert.equal(endpoint.requests.flat(), numbered(0, 4));
  assert.equal(
    (await page(edge)).letters.map(({ letter, offset, status, answer }) => [letter, offset, status, answer]),
    [0, 2, 3].map((offset, at) => [4 + at, offset, '422', 'still no']),
  );
  assert.equal(await edge.figures('dead', 'deadWaiting'), { dead: 4, deadWaiting: 3 });
  assert.is((await edge.deadLetters())[4].forward, 'out');
  endpoint.answer = () => 200;
  assert.equal(await retry(edge, { limit: 1 }), [1, 0, 0]);
  assert.equal([endpoint.deliveries.at(-1).key, await waiting(edge)], [keys[0], ['r2', 'r3']]);
});

test('the queue outlasts an outage and a crash, a wait covers it, and new records do not wait for it', async () => {
  const { edge, endpoint } = await withLetters(numbered(0, 3));
  endpoint.answer = ([value]) => (value === 'r1' ? 500 : 200);
  await retry(edge);
  await edge.produce(['new']);
  assert.is(await wait(edge, 3000), false);
  const { state, sent, resending, lastError } = await edge.status();
  assert.equal([state, sent, resending], ['retrying', 1, 2]);
  assert.match(lastError, 'sidelog forward discard-dead out 1');
  endpoint.answer = () => 200;
  endpoint.requests = [];
  await edge.crash();
  assert.equal([await wait(edge, 0), endpoint.requests.flat()], [true, ['r1', 'r2']]);
});

test('single letters are retried or discarded out of turn, and come back no second time', async () => {
  const { edge, endpoint } = await withLetters(numbered(0, 6));
  assert.equal(await retry(edge, { letters: [4, 2, 2, 99] }), [2, 1, 0]);
  assert.equal(await discard(edge, [1, 2]), [1, 1, 0]);
  assert.equal(await retry(edge, { letters: [] }), [0, 0, 0]);
  assert.equal(await retry(edge, { letters: [1, 4] }), [0, 2, 0]);
  assert.equal([await waiting(edge), (await edge.status()).deadWaiting], [['r0', 'r3', 'r5'], 3]);
  const { letters, next } = await page(edge, 1, 1);
  assert.equal([letters.map(({ letter }) => letter), next], [[3], 4]);
  assert.equal(await retry(edge), [3, 0, 0]);
  assert.equal(endpoint.requests.flat(), ['r2', 'r4', 'r0', 'r3', 'r5']);
});

test('partly accepted letters are sent only by name, and discarding all takes them too', async () => {
  const { edge, endpoint } = await withLetters(['a', 'partly 1', 'b', 'partly 2']);
  assert.equal(await retry(edge), [2, 0, 2]);
  assert.equal(await waiting(edge), ['partly 1', 'partly 2']);
  assert.equal(await retry(edge, { letters: [1] }), [1, 0, 0]);
  assert.equal(await discard(edge, 'all'), [1, 0, 0]);
  assert.equal(await retry(edge, { letters: [3] }), [0, 1, 0]);
  assert.equal([endpoint.requests.flat(), await waiting(edge)], [['a', 'b', 'partly 1'], []]);
});

test('a letter that is stuck is discarded from the queue, and the next ones follow at once', async () => {
  const { edge, endpoint } = await withLetters(numbered(0, 2));
  endpoint.answer = ([value]) => (value === 'r0' ? 500 : 200);
  await retry(edge);
  await edge.advance(60_000);
  await discard(edge, [0]);
  assert.equal(await edge.figures('state', 'resent', 'deadWaiting'), {
    state: 'idle',
    resent: 1,
    deadWaiting: 0,
  });
});

test("letters of release 0.3 are sent, but not another series, another log's, or a plain record", async () => {
  const { edge, endpoint } = await withLetters(['own']);
  const logUid = (await edge.run(edge.logs.state({ log: 'orders' }))).logUid.toString('hex');
  const letter = (value, details) =>
    deadLetterRecord(
      { log: 'orders', kind: 'forward', name: 'out' },
      { offset: 0, record: { value }, details },
    );
  const records = [
    letter('other series', { 'log-uid': logUid, series: 'f'.repeat(32), number: '0' }),
    letter('other log', { 'log-uid': 'f'.repeat(32) }),
    { value: 'plain' },
    letter('old', { 'log-uid': logUid }),
  ];
  await edge.produceBatch(buildBatch(records), DEAD);
  assert.equal(await retry(edge), [2, 3, 0]);
  assert.equal([endpoint.requests.flat(), await wait(edge, 0)], [['own', 'old'], true]);
});

test('an undeleted dead-letter log keeps what was handled, and a new one starts over', async () => {
  const { edge, endpoint } = await withLetters(numbered(0, 3));
  await retry(edge, { letters: [0, 1] });
  await undelete(edge, DEAD);
  assert.equal(await waiting(edge), ['r2']);
  await edge.run(edge.logs.delete({ log: DEAD }));
  endpoint.answer = () => 400;
  await edge.produce(numbered(3, 7));
  assert.equal(await waiting(edge), numbered(3, 7));
});

test('queued letters that are deleted meanwhile are reported, and end the wait', async () => {
  const { edge, endpoint } = await withLetters(numbered(0, 3));
  endpoint.answer = () => 503;
  await retry(edge);
  await edge.run(edge.logs.delete({ log: DEAD }));
  await edge.crash();
  assert.is(await wait(edge, 1000), true);
  const { fields } = edge.world.events.find(({ event }) => event.startsWith('dead letters were deleted'));
  assert.equal([fields.letters, (await edge.status()).lost], [3, 3]);
});

test('queued letters that are trimmed are counted as lost, also if a request notices it first', async () => {
  const { edge, endpoint } = await withLetters(numbered(0, 3));
  endpoint.answer = () => 503;
  await retry(edge);
  await (await edge.world.connect()).trim(DEAD, 2);
  await retry(edge);
  endpoint.answer = () => 200;
  assert.is(await wait(edge, 60_000), true);
  assert.equal(await edge.figures('lost', 'resent'), { lost: 2, resent: 1 });
});

test('drop-read keeps queued letters until they are sent', async () => {
  const { edge, endpoint } = await withLetters(numbered(0, 3));
  endpoint.answer = () => 503;
  await retry(edge);
  await edge.run(edge.logs.alter({ log: DEAD }, { dropRead: true }));
  await edge.run(edge.logs.putPosition({ log: DEAD }, 'audit', 3, -1));
  await edge.advance(10_000);
  endpoint.answer = () => 200;
  await edge.crash();
  await edge.advance(20_000);
  assert.equal(await edge.figures('lost', 'resent'), { lost: 0, resent: 3 });
  assert.equal(await edge.values(DEAD), []);
});

test('the count of waiting letters is put right after retention has deleted some', async () => {
  const { edge, endpoint } = await withLetters(numbered(0, 5));
  await (await edge.world.connect()).trim(DEAD, 3);
  assert.equal(await retry(edge), [2, 0, 0]);
  assert.equal([endpoint.requests.flat(), (await edge.status()).deadWaiting], [['r3', 'r4'], 0]);
});

test('letters that are handled out of turn are bounded, and handling all makes room', async () => {
  const count = 2 * RANGES_MAX + 2;
  const { edge } = await withLetters(numbered(0, count, 'partly '), { joinRecords: count });
  const odd = Array.from({ length: RANGES_MAX + 1 }, (_, i) => 2 * i + 1);
  const refusal = await edge.refusal(edge.forwards.discardDead(ADMIN, 'out', odd));
  assert.match(refusal.message, 'retry or discard all');
  assert.equal(await discard(edge, odd.slice(1)), [RANGES_MAX, 0, 0]);
  assert.equal(await discard(edge, 'all'), [count - RANGES_MAX, 0, 0]);
});

test('a record keeps its key over an undelete, and over a move back after it', async () => {
  const endpoint = new Endpoint();
  const edge = await Edge.start([forwardTo(endpoint, { joinRecords: 8 })]);
  await edge.run(edge.logs.alter({ log: 'orders' }, { dropRead: false }));
  endpoint.answer = () => 503;
  await edge.produce(['a', 'b']);
  await undelete(edge, 'orders');
  await edge.produce(['c']);
  endpoint.answer = () => 200;
  await edge.crash();
  await edge.run(edge.forwards.move(ADMIN, 'out', 0));
  assert.equal(endpoint.requests.slice(-4), [['a', 'b'], ['c'], ['a', 'b'], ['c']]);
  assert.is(new Set(endpoint.deliveries.map((delivery) => endpoint.keyOf(delivery))).size, 2);
});

test('a sidelog gets a letter exactly once, also when its answer is lost in a crash', async () => {
  const hub = await Hub.start();
  const edge = await Edge.start([forwardTo(hub)]);
  hub.isDown = true;
  await edge.produceBatch(
    buildBatch(['a', 'b', 'c'].map((value) => ({ value, key: 'k', headers: [['h', 'v']] }))),
  );
  for (const offset of [0, 1]) await edge.run(edge.forwards.skip(ADMIN, 'out', { discard: false, offset }));
  hub.mend();
  await wait(edge, 10_000);
  hub.losesAnswers = true;
  await retry(edge, { letters: [1] });
  await retry(edge);
  hub.mend();
  await edge.crash();
  assert.equal([await wait(edge, 10_000), await hub.values()], [true, ['c', 'b', 'a']]);
  const { key, headers } = (await hub.records())[2];
  assert.equal([`${key}`, `${headers}`], ['k', 'h,v']);
});

test('listing takes read on both logs, and changing takes admin', async () => {
  const grants = { half: 'read orders', reader: `read orders read ${DEAD}`, admin: 'manage orders' };
  const allows = ({ name }, action, log) =>
    action === 'describe' || `${grants[name]} `.includes(`${action} ${log} `);
  const { edge } = await withLetters(['a'], {}, { policy: { version: 0, allows } });
  const [half, reader] = ['half', 'reader'].map((name) => ({ name, mechanism: 'token', admin: false }));
  const { forwards } = edge;
  const asked = [
    forwards.deadLetters(reader, 'out'),
    forwards.deadLetters(half, 'out'),
    forwards.deadLetters(ADMIN, 'out'),
    forwards.retryDead(reader, 'out', {}),
    forwards.discardDead(reader, 'out', 'all'),
  ];
  assert.equal(
    (await edge.run(Promise.allSettled(asked))).map(({ reason }) => reason?.code),
    [undefined, ...Array(4).fill('FORBIDDEN')],
  );
});

test('a dead letter that is rejected again stays waiting if its replacement is too large', async () => {
  const large = 'x'.repeat(100_000);
  const { edge, endpoint } = await withLetters([large, 'small']);
  await edge.crash(undefined, undefined, { maxBatchBytes: 65_536 });
  endpoint.answer = ([value]) => (value === large ? 400 : 200);
  await retry(edge);
  await edge.advance(1_000);
  assert.equal(await edge.figures('resent', 'deadWaiting'), { resent: 1, deadWaiting: 1 });
  assert.is((await waiting(edge)).length, 1);
  endpoint.answer = () => 200;
  endpoint.requests = [];
  await retry(edge);
  await edge.advance(1_000);
  assert.equal(endpoint.requests, [[large]]);
});

test.run();
