// What a forward does with requests that do not pass, on a simulated disk and clock.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { UpstreamTimeout } from '../../../src/outbound/timeout.ts';
import { ADMIN, Edge, Endpoint, forwardTo, numbered } from './edge.ts';

const test = suite('rules of sending');

async function start(changes = {}) {
  const endpoint = new Endpoint();
  return { endpoint, edge: await Edge.start([forwardTo(endpoint, changes)]) };
}

const sizesOf = ({ requests }) => requests.map(({ length }) => length);
const eventsOf = ({ world }, name) => world.events.filter(({ event }) => event === name);

function timeOut() {
  throw new UpstreamTimeout('no answer within 30s');
}

test('after a 400 the records go one by one, so none is sent more than twice', async () => {
  const { edge, endpoint } = await start({ joinRecords: 4 });
  endpoint.answer = (values) => (values.includes('r3') ? 400 : 200);
  await edge.produce(numbered(0, 8));
  assert.equal(sizesOf(endpoint), [4, 1, 1, 1, 1, 4]);
  assert.equal(await edge.figures('sent', 'dead'), { sent: 7, dead: 1 });
});

for (const [what, fail] of Object.entries({ 'a timeout': timeOut, 'a 429': () => 429 })) {
  test(`${what} repeats a request once as it is, then halves it, and the size grows back`, async () => {
    const { edge, endpoint } = await start({ joinRecords: 8 });
    endpoint.answer = ({ length }) => (length > 2 && endpoint.requests.length <= 4 ? fail() : 200);
    await edge.produce(numbered(100, 140));
    await edge.advance(10_000);
    assert.equal(sizesOf(endpoint), [8, 8, 4, 4, 2, 2, 2, 2, 4, 4, 4, 4, 8, 8]);
    assert.equal(endpoint.requests.slice(4).flat(), numbered(100, 140));
  });
}

test('a link that stays slow is tried with larger requests ever more seldom', async () => {
  const { edge, endpoint } = await start({ joinRecords: 4 });
  endpoint.answer = ({ length }) => (length > 2 ? timeOut() : 200);
  await edge.produce(numbered(100, 160));
  await edge.advance(10_000);
  const runs = sizesOf(endpoint).join('').split('44');
  assert.equal(
    runs.map(({ length }) => length),
    [0, 4, 8, 16, 2],
  );
});

test('parallel requests leave as soon as a commit has made room, and do not wait for the next', async () => {
  const { edge, endpoint } = await start({ parallel: 3 });
  const answers = new Map();
  const storedPositions = [];
  endpoint.answer = ([value]) => {
    storedPositions.push(edge.forwards.local()[0].position);
    return new Promise((resolve) => answers.set(value, resolve));
  };
  await edge.produce(numbered(0, 6));
  answers.get('r0')(200);
  // The position is staged now, and the simulated disk has not moved.
  await new Promise((resolve) => process.nextTick(resolve));
  answers.get('r1')(200);
  await edge.settle();
  assert.equal(storedPositions, [0, 0, 0, 1, 2]);
});

test('an outage of any other kind leaves a request as it is', async () => {
  const { edge, endpoint } = await start({ joinRecords: 8 });
  endpoint.answer = () => (endpoint.requests.length % 2 ? 503 : Promise.reject(new Error('refused')));
  await edge.produce(numbered(0, 8));
  await edge.advance(10_000);
  assert.equal(sizesOf(endpoint), Array(6).fill(8));
});

test('each record of a partly accepted request gets a dead letter, and none is sent again', async () => {
  const { edge, endpoint } = await start({ joinRecords: 300 });
  endpoint.answer = ([first]) => ({ status: 200, isPartial: first === 'r0', text: '7 spans are too old' });
  await edge.produce(numbered(0, 301));
  assert.equal(sizesOf(endpoint), [300, 1]);
  assert.equal(
    (await edge.deadLetters()).map(({ value, reason, status, answer }) => [value, reason, status, answer]),
    numbered(0, 300).map((value) => [value, 'partly accepted', '200', '7 spans are too old']),
  );
  assert.equal(await edge.figures('sent', 'dead', 'lastError'), { sent: 1, dead: 300, lastError: '' });
  assert.is(eventsOf(edge, 'forward wrote a dead letter')[0].fields.reason, 'partly accepted 200');
});

test('ten refusals in a row are a problem that names retry-dead, until a record is accepted', async () => {
  const { edge, endpoint } = await start();
  endpoint.answer = ([value]) => (value === 'good' ? 200 : { status: 400, text: 'bad signature' });
  await edge.produce([...numbered(0, 9), 'good', ...numbered(0, 9)]);
  assert.equal(await edge.figures('refusalsInARow', 'lastError'), { refusalsInARow: 9, lastError: '' });
  await edge.produce(numbered(0, 3));
  const { lastError, dead } = await edge.status();
  assert.match(
    lastError,
    /^12 records in a row were refused with 400.*bad signature.*forward retry-dead out/,
  );
  assert.is(dead, 21);
  const logged = eventsOf(edge, 'forward is refused again and again');
  assert.equal(
    logged.map(({ fields }) => fields.remedy.includes('retry-dead')),
    [true],
  );
  await edge.produce(['good']);
  assert.equal(await edge.figures('refusalsInARow', 'lastError'), { refusalsInARow: 0, lastError: '' });
});

test('with onRefusals=hold the tenth refusal holds, with growing pauses, and the rest arrives later', async () => {
  const { edge, endpoint } = await start({ onRefusals: 'hold', parallel: 4 });
  endpoint.answer = () => 400;
  await edge.produce(numbered(0, 30));
  await edge.advance(60_000);
  assert.equal(await edge.figures('state', 'dead', 'position'), { state: 'held', dead: 9, position: 9 });
  assert.match((await edge.status()).lastError, 'sidelog forward skip out --offset 9');
  assert.ok(endpoint.requests.length < 25, `${endpoint.requests.length} requests`);
  endpoint.answer = () => 200;
  await edge.advance(31_000);
  assert.equal(await edge.figures('state', 'dead', 'sent'), { state: 'idle', dead: 9, sent: 21 });
});

test('deadStatuses says which answers make a dead letter, and others name the way on at once', async () => {
  const { edge, endpoint } = await start({ deadStatuses: [409] });
  endpoint.answer = ([value]) => Number(value);
  await edge.produce(['409', '400', '200']);
  assert.equal(await edge.figures('dead', 'position', 'failures'), { dead: 1, position: 1, failures: 1 });
  const skip = 'sidelog forward skip out --offset 1';
  assert.match((await edge.status()).lastError, skip);
  assert.match(eventsOf(edge, 'forward is retrying')[0].fields.remedy, skip);
});

test('a rate spreads requests evenly, parallel ones and dead letters too, and idling earns no burst', async () => {
  const { edge, endpoint } = await start({ rate: 2, parallel: 8 });
  const times = [];
  endpoint.answer = () => (times.push(edge.world.clock.monotonic) <= 3 ? 400 : 200);
  await edge.advance(10_000);
  await edge.produce(numbered(0, 8));
  await edge.advance(2000, 50);
  await edge.run(edge.forwards.retryDead(ADMIN, 'out', {}));
  await edge.advance(5000, 50);
  const gaps = times.slice(1).map((ms, i) => ms - times[i]);
  assert.is(gaps.length, 10);
  assert.ok(
    gaps.every((ms) => ms >= 350 && ms <= 650),
    `${gaps}`,
  );
  assert.ok(times.at(-1) - times[0] >= 5000);
});

test.run();
