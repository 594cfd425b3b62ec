// Setting up a forward, and the position that holds its backlog.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { ForwardPosition } from '../../../src/features/forwards/position.ts';
import { nodeLags } from '../../../src/monitor/local-logs.ts';
import { ErrorCode, ProtocolError } from '../../../src/wire/errors.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { DEFAULT_SETTINGS } from '../../../src/wire/session/logs.ts';
import { ADMIN, Edge, Endpoint, forwardTo, numbered } from './edge.ts';

const test = suite('the position of a forward');
const ORDERS = { log: 'orders' };

function failing(status = 503) {
  const endpoint = new Endpoint();
  endpoint.answer = () => status;
  return endpoint;
}

const stateOf = (edge) => edge.run(edge.logs.state(ORDERS));

test('a missing log becomes a buffer, and an existing one keeps its rules', async () => {
  const made = await Edge.start([forwardTo(new Endpoint(), { budgetBytes: 2 ** 24 })]);
  assert.equal((await stateOf(made)).rules, { budgetBytes: 2 ** 24, dropRead: true });
  assert.ok(made.world.events.some(({ event }) => event === 'log created as a buffer for a forward'));
  const kept = await Edge.start([forwardTo(new Endpoint())], {}, (edge) =>
    edge.run(edge.logs.create('orders', DEFAULT_SETTINGS)),
  );
  assert.equal((await stateOf(kept)).rules, { budgetBytes: 0, dropRead: false });
});

test('a buffer keeps delivered records for its retention, or until its budget needs the room', async () => {
  const endpoint = new Endpoint();
  const edge = await Edge.start([forwardTo(endpoint, { budgetBytes: 2 ** 20 })]);
  await edge.run(edge.logs.alter(ORDERS, { retainMs: 120_000 }));
  await edge.produce(numbered(0, 20));
  await edge.advance(60_000, 5_000);
  assert.equal([endpoint.requests.length, await edge.values()], [20, numbered(0, 20)]);
  await edge.advance(100_000, 5_000);
  assert.equal(await edge.values(), []);
  for (let i = 0; i < 60; i++) {
    await edge.produce(['v'.repeat(50_000)]);
    await edge.advance(200, 50);
  }
  await edge.advance(10_000);
  const { length } = await edge.values();
  assert.ok(length >= 10 && length <= 15, `${length} records of 50 kB are kept in a budget of 1 MiB`);
});

test('a first start that ends before the log is a buffer is followed by a warning, once', async () => {
  const warningsOf = ({ world }) =>
    world.events.filter(({ event }) => event === 'forwarded log has no limit');
  const configured = [forwardTo(new Endpoint(), { budgetBytes: 2 ** 24 })];
  const edge = await Edge.start([]);
  await edge.crash(configured, ({ service }) => {
    const open = service.open.bind(service);
    const alter = () => Promise.reject(new ProtocolError(ErrorCode.CANCELED));
    service.open = (identity) => Object.assign(open(identity), { alter });
  });
  await edge.crash();
  assert.equal((await stateOf(edge)).rules, { budgetBytes: 0, dropRead: false });
  assert.is(warningsOf(edge).length, 1);
  assert.match(warningsOf(edge)[0].fields.remedy, '"sidelog log buffer orders --budget 16MiB --drop-read"');
  await edge.crash();
  assert.equal(warningsOf(edge), []);
  const limited = (edge) =>
    edge.run(edge.logs.create('orders', { ...DEFAULT_SETTINGS, retainMs: 3_600_000 }));
  assert.equal(warningsOf(await Edge.start(configured, {}, limited)), []);
  assert.equal(warningsOf(await Edge.start(configured)), []);
});

test('a dead-letter log that another node is making is no cause for a warning', async () => {
  const warningsAfter = async (code) => {
    const edge = await Edge.start([forwardTo(new Endpoint())], {}, ({ world: { service } }) => {
      const open = service.open.bind(service);
      const appendOrigin = () => Promise.reject(new ProtocolError(code));
      service.open = (identity) => Object.assign(open(identity), { appendOrigin });
    });
    return edge.world.events.filter(({ event }) => event === 'dead-letter log is not ready').length;
  };
  assert.equal(
    [await warningsAfter(ErrorCode.NO_LEADER), await warningsAfter(ErrorCode.STORAGE_FULL)],
    [0, 1],
  );
});

test('a log that acknowledges before it syncs is not forwarded', async () => {
  const endpoint = new Endpoint();
  const unsynced = (edge) => edge.run(edge.logs.create('orders', { ...DEFAULT_SETTINGS, durability: 3 }));
  const edge = await Edge.start([forwardTo(endpoint)], {}, unsynced);
  await edge.produce(['a']);
  await edge.advance(2000);
  assert.match(edge.forwards.conflict, 'durability fsync');
  assert.equal([(await edge.status()).state, endpoint.requests], ['held', []]);
});

test('drop-read waits for every forward, whatever other readers have read', async () => {
  const slow = failing();
  const edge = await Edge.start([
    forwardTo(slow),
    forwardTo(new Endpoint(), { name: 'fast', deadLetterLog: 'fast.dead' }),
  ]);
  await edge.produce(numbered(0, 5));
  await edge.run(edge.logs.putPosition(ORDERS, 'reader', 5, NONE));
  await edge.advance(12_000);
  assert.is((await stateOf(edge)).logStart, 0);
  assert.equal(nodeLags(edge.world.node, 1), [{ log: 'orders', position: 'forward:out', offset: 0, lag: 5 }]);
  assert.is(
    (await edge.refusal(edge.logs.putPosition(ORDERS, 'forward:out', 5, NONE))).code,
    'INVALID_ARGUMENT',
  );
  slow.answer = () => 200;
  await edge.advance(36_000);
  assert.is((await stateOf(edge)).logStart, 5);
});

test('drop-read does not act before a new forward has its position', async () => {
  const edge = await Edge.start([], {}, (edge) => edge.run(edge.logs.create('orders', DEFAULT_SETTINGS)));
  await edge.produce(numbered(0, 5));
  await edge.run(edge.logs.putPosition(ORDERS, 'reader', 5, NONE));
  await edge.run(edge.logs.alter(ORDERS, { dropRead: true }));
  const endpoint = new Endpoint();
  const { create } = ForwardPosition.prototype;
  ForwardPosition.prototype.create = () => {
    throw new ProtocolError(ErrorCode.STORAGE_FULL);
  };
  try {
    await edge.crash([forwardTo(endpoint)]);
    await edge.advance(12_000);
    assert.equal(await edge.figures('state', 'behind'), { state: 'held', behind: 5 });
  } finally {
    ForwardPosition.prototype.create = create;
  }
  await edge.crash();
  assert.equal(endpoint.requests.flat(), numbered(0, 5));
});

test('a position outlives its forward, is listed without being asked for, and goes when it is forgotten', async () => {
  const edge = await Edge.start([forwardTo(failing())]);
  await edge.produce(numbered(0, 3));
  await edge.run(edge.logs.putPosition(ORDERS, 'reader', 3, NONE));
  assert.match((await edge.refusal(edge.forwards.forget(ADMIN, 'out'))).message, 'in its settings');
  await edge.crash([]);
  const [{ name, state, behind, lastError }] = await edge.run(edge.forwards.list(ADMIN));
  assert.equal([name, state, behind], ['out', 'unconfigured', 3]);
  assert.match(lastError, 'sidelog forward forget out');
  await edge.advance(12_000);
  assert.is((await stateOf(edge)).logStart, 0);
  await edge.run(edge.forwards.forget(ADMIN, 'out'));
  await edge.advance(6000);
  assert.equal([await edge.run(edge.forwards.list(ADMIN)), (await stateOf(edge)).logStart], [[], 3]);
});

test('looking takes a permission on the log, and changing takes admin', async () => {
  const allows = ({ name }, action) => name === 'admin' || (name === 'app' && action !== 'manage');
  const edge = await Edge.start([forwardTo(failing())], { policy: { version: 0, allows } });
  const [app, stranger] = ['app', 'stranger'].map((name) => ({ name, mechanism: 'token', admin: false }));
  const { forwards } = edge;
  await edge.produce(['a']);
  assert.is((await edge.run(forwards.status(app, 'out'))).behind, 1);
  assert.equal(await edge.run(forwards.list(stranger)), []);
  const refused = [
    forwards.wait(stranger, 'out', { timeoutMs: 0 }),
    forwards.skip(app, 'out', { discard: true }),
    forwards.move(app, 'out', 'next'),
    forwards.newOrigin(app, 'out'),
  ];
  const errors = await edge.run(Promise.allSettled(refused));
  assert.equal(
    errors.map(({ reason }) => reason?.code),
    ['POSITION_NOT_FOUND', ...Array(3).fill('FORBIDDEN')],
  );
  assert.is((await edge.refusal(forwards.move(ADMIN, 'out', 2))).code, 'OFFSET_OUT_OF_RANGE');
  assert.is((await edge.run(forwards.move(ADMIN, 'out', 'next'))).discarded, 1);
});

test('wait ends when what was there at its start has passed, or at its timeout', async () => {
  const endpoint = new Endpoint();
  const held = endpoint.hold();
  const edge = await Edge.start([forwardTo(endpoint)]);
  await edge.produce(['a']);
  const late = await edge.run(edge.forwards.wait(ADMIN, 'out', { timeoutMs: 1000 }));
  assert.equal([late.isDone, late.until], [false, 1]);
  const waiting = edge.forwards.wait(ADMIN, 'out', { timeoutMs: 60_000 });
  await edge.advance(100);
  await edge.produce(['b']);
  held.get('a')(200);
  const { isDone, status } = await edge.run(waiting);
  assert.equal([isDone, status.behind], [true, 1]);
  assert.is(
    (await edge.refusal(edge.forwards.wait(ADMIN, 'other', { timeoutMs: 0 }))).code,
    'POSITION_NOT_FOUND',
  );
});

test('at a stop, a wait goes on while the last answers come, and ends with the node', async () => {
  const endpoint = new Endpoint();
  const held = endpoint.hold();
  const edge = await Edge.start([forwardTo(endpoint)]);
  await edge.produce(['a', 'b']);
  const waitUntil = (until) => edge.forwards.wait(ADMIN, 'out', { timeoutMs: 600_000, until });
  const [first, second] = [waitUntil(1), waitUntil(2)];
  void edge.forwards.finish();
  await edge.advance(1000);
  held.get('a')(200);
  assert.ok((await edge.run(first)).isDone);
  edge.forwards.stop();
  assert.not.ok((await edge.run(second)).isDone);
});

/** An edge with one record, whose upstream has just failed and is to be left alone for 30 s. */
async function inLongPause(endpoint) {
  const edge = await Edge.start([forwardTo(endpoint)]);
  await edge.produce(['a']);
  while (endpoint.requests.length < 9) await edge.advance(500);
  return edge;
}

test('a wait cuts the pause short, at its start and while it lasts', async () => {
  for (const outageMs of [0, 1000]) {
    const endpoint = failing();
    const edge = await inLongPause(endpoint);
    const backAtMs = edge.world.clock.monotonic + outageMs;
    endpoint.answer = () => (edge.world.clock.monotonic < backAtMs ? 503 : 200);
    const timeoutMs = outageMs === 0 ? 500 : 6000;
    assert.ok((await edge.run(edge.forwards.wait(ADMIN, 'out', { timeoutMs }))).isDone, `${outageMs} ms`);
  }
});

test('a client that polls with waits causes one try in 5 s, and the pauses stay as long as they were', async () => {
  const endpoint = failing();
  const edge = await inLongPause(endpoint);
  const triesDuring = async (ms, poll) => {
    const before = endpoint.requests.length;
    for (let left = ms; left > 0; left -= 500) {
      await edge.run(poll());
      await edge.advance(500);
    }
    return endpoint.requests.length - before;
  };
  const wait = () => edge.forwards.wait(ADMIN, 'out', { timeoutMs: 0 });
  assert.is(await triesDuring(20_000, wait), 4);
  assert.is(await triesDuring(20_000, () => edge.forwards.status(ADMIN, 'out')), 0);
  endpoint.answer = () => ({ status: 429, retryAfterMs: 60_000 });
  assert.is(await triesDuring(20_000, wait), 1);
});

test('a forward makes no request that would keep an idle sidecar alive, and an idle one touches no disk', async () => {
  const edge = await Edge.start([forwardTo(failing(400))]);
  const { counters } = edge.world.node;
  await edge.produce(['a']);
  assert.is((await edge.status()).dead, 1);
  // The produce.
  assert.is(
    counters.requests.reduce((sum, count) => sum + count),
    1,
  );
  await edge.advance(10_000);
  const { replica } = edge.world.node.directory.find('orders').here;
  const { commitIndex, activity } = replica;
  await edge.advance(60_000, 1000);
  assert.equal([replica.commitIndex, replica.activity], [commitIndex, activity]);
});

test.run();
