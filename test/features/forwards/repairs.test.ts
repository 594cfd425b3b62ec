// What a forward says when its surroundings change, and whether the remedies that it names work.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { notInSettings } from '../../../src/features/forwards/status/status.ts';
import { DEFAULT_SETTINGS } from '../../../src/wire/session/logs.ts';
import { ADMIN, Edge, Endpoint, forwardTo, Hub, numbered } from './edge.ts';

const test = suite('repairing a forward');

const keeping = (edge) => edge.run(edge.logs.create('orders', DEFAULT_SETTINGS));
const warnings = (edge, pattern) =>
  edge.world.events.filter(({ level, event }) => level === 'warn' && pattern.test(event));

async function delivered(count) {
  const hub = await Hub.start();
  const edge = await Edge.start([forwardTo(hub)], {}, keeping);
  for (const value of numbered(0, count)) await edge.produce([value]);
  return { hub, edge };
}

test('an upstream without a cursor is reported, and a move back fills it', async () => {
  const { edge } = await delivered(3);
  assert.equal(warnings(edge, /no cursor/), []);
  const other = await Hub.start({ seed: 123 });
  await edge.crash([forwardTo(other)]);
  await edge.produce(['r3']);
  await edge.advance(31_000, 1000);
  assert.equal(await other.values(), ['r3']);
  assert.match((await edge.status()).lastError, /before offset 3.*offsets 0 to 2.*forward move out 0/);
  await edge.run(edge.forwards.move(ADMIN, 'out', 1));
  await edge.advance(31_000, 1000);
  assert.equal(await other.values(), ['r3', 'r1', 'r2', 'r3']);
  assert.equal([(await edge.status()).lastError, warnings(edge, /no cursor/).length], ['', 1]);
});

test('a move back during an outage sends again once, through a crash and a lost answer', async () => {
  const { edge, hub } = await delivered(3);
  hub.isDown = true;
  await edge.run(edge.forwards.move(ADMIN, 'out', 1));
  hub.isDown = false;
  hub.losesAnswers = true;
  await edge.crash();
  hub.mend();
  await edge.advance(5000);
  assert.equal(await hub.values(), ['r0', 'r1', 'r2', 'r1', 'r2']);
  assert.equal(await edge.figures('sent', 'lastError'), { sent: 5, lastError: '' });
});

test('a copy of the directory still holds after the original has moved back', async () => {
  const hub = await Hub.start();
  // The same seed gives the same log_uid.
  const first = await Edge.start([forwardTo(hub)], {}, keeping);
  const second = await Edge.start([forwardTo(hub)], {}, keeping);
  await first.produce(['a']);
  await first.run(first.forwards.move(ADMIN, 'out', 'earliest'));
  await second.produce(['b']);
  await second.advance(2000);
  assert.match((await second.status()).lastError, 'two logs share one identity');
});

test('records that went to another target are not said to have been unsent', async () => {
  const { edge, hub } = await delivered(1);
  await edge.crash([forwardTo(await Hub.start({ seed: 123 }))]);
  for (const value of numbered(1, 4)) await edge.produce([value]);
  await edge.trim(3);
  await edge.crash([forwardTo(hub)]);
  const [letter, ...more] = await edge.deadLetters();
  assert.equal([letter.offset, letter.count, more], ['1', '2', []]);
  assert.match(letter.lost, 'another target');
  assert.equal(await hub.values(), ['r0', 'r3']);
});

async function renamed() {
  const { edge, hub } = await delivered(2);
  const status = () => edge.status('new');
  await edge.crash([forwardTo(hub, { name: 'new' })]);
  await edge.produce(['r2']);
  await edge.advance(5000);
  await edge.crash();
  await edge.advance(60_000);
  assert.equal(await hub.values(), ['r0', 'r1']);
  assert.is((await status()).state, 'held');
  assert.match((await status()).lastError, /forward move new 2.*forward forget out/);
  return { edge, hub };
}

test('a renamed forward is held until it is moved, and then repeats nothing', async () => {
  const { edge, hub } = await renamed();
  await edge.run(edge.forwards.move(ADMIN, 'new', 2));
  await edge.advance(100);
  assert.equal(await hub.values(), ['r0', 'r1', 'r2']);
});

test('a forward that replaces another sends the whole log once the other is forgotten', async () => {
  const { edge, hub } = await renamed();
  await edge.run(edge.forwards.forget(ADMIN, 'out'));
  await edge.advance(100);
  assert.equal(await hub.values(), ['r0', 'r1', 'r0', 'r1', 'r2']);
});

test('in a cluster, a leader that lacks the forward advises a transfer before forget', () => {
  assert.match(notInSettings('n3', { name: 'o', log: 'l' }, true), /cluster transfer.*no node.*forget o/);
});

test('a skip ends the request that hangs, so the next record leaves at once', async () => {
  const endpoint = new Endpoint();
  const held = endpoint.hold();
  endpoint.abort = ({ records }) => held.get(String(records[0].value))(Promise.reject(new Error('ended')));
  const edge = await Edge.start([forwardTo(endpoint)]);
  await edge.produce(['a', 'b']);
  await edge.run(edge.forwards.skip(ADMIN, 'out', { discard: false }));
  assert.equal([endpoint.requests, (await edge.status()).failures], [[['a'], ['b']], 0]);
});

test('an error names the settings to look at, and goes when the forward works again', async () => {
  const endpoint = new Endpoint();
  endpoint.answer = () => 401;
  const edge = await Edge.start([forwardTo(endpoint)]);
  await edge.produce(['a']);
  assert.match((await edge.status()).lastError, 'tokenFile');
  endpoint.answer = () => 200;
  await edge.advance(2000);
  assert.equal(await edge.figures('state', 'lastError'), { state: 'idle', lastError: '' });
});

test('the advice for a deleted log is one that brings its rules back', async () => {
  const edge = await Edge.start([forwardTo(new Endpoint())]);
  await edge.run(edge.logs.delete({ log: 'orders' }));
  assert.match((await edge.status()).lastError, /log undelete.*restart/);
});

test.run();
